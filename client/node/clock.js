'use strict';
// Which clock the client reads, and the ways to wait.
const os = require('node:os');
const { performance } = require('node:perf_hooks');  // the global is a slower getter
const { setTimeout: sleep } = require('node:timers/promises');

const LONGEST = 2 ** 31 - 1;  // a longer timer would fire at once

/** How far the wall clock and the machine's uptime were last seen ahead of `performance`. */
let wall = Date.now() - performance.now(), boot = 1000 * os.uptime() - performance.now();
let slept = 0;

/**
 * Milliseconds on a clock that goes on while the machine sleeps, unlike `performance` on Linux.
 * The uptime does, but is slow to read, so only a jump of the wall clock makes this consult it.
 */
function now() {
  const time = performance.now(), jump = Date.now() - time - wall;
  if (Math.abs(jump) > 50) {
    const ahead = 1000 * os.uptime() - performance.now();
    slept += Math.max(Math.min(jump, ahead - boot), 0);
    [wall, boot] = [wall + jump, ahead];
  }
  return time + slept;
}

/** Like `then`, but synchronous for a value. @type {(value: any, next: (v: any) => any) => any} */
const after = (value, next) => value?.then ? value.then(next) : next(value);

/** Sleeps, but wakes at an abort. @type {(ms: number, signal?: AbortSignal) => Promise<void>} */
const pause = (ms, signal) =>
  sleep(Math.min(Math.max(ms, 1), LONGEST), undefined, { signal }).catch(() => {});

/**
 * Settles like `promise`, or rejects with the signal's reason if that comes first.
 * @type {<T>(promise: Promise<T>, signal?: AbortSignal) => Promise<T>}
 */
const unlessAborted = (promise, signal) => new Promise((resolve, reject) => {
  const abort = () => reject(signal?.reason);
  if (signal?.aborted) abort();
  signal?.addEventListener('abort', abort);
  promise.then(resolve, reject).finally(() => signal?.removeEventListener('abort', abort));
});

module.exports = { LONGEST, after, now, pause, unlessAborted };
