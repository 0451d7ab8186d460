'use strict';
const { performance } = require('node:perf_hooks');  // the global is a slower getter
const { setTimeout: sleep } = require('node:timers/promises');

const now = () => performance.now();

/** Sleeps, but wakes at an abort. @type {(ms: number, signal?: AbortSignal) => Promise<void>} */
const pause = (ms, signal) => sleep(Math.max(ms, 1), undefined, { signal }).catch(() => {});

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

module.exports = { now, pause, unlessAborted };
