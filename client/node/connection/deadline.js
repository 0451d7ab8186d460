'use strict';
// The deadline of one connection's wait: for `connect`, or for a statement on PostgreSQL.
const { now } = require('../clock');

/** @typedef {(error: any, result?: any) => void} Done */

class Deadline {
  #onTimeout;
  /** Ends the wait that is under way. @type {Done | null} */
  #pending = null;
  #dueAt = Infinity;
  #wakeAt = Infinity;
  /** @type {NodeJS.Timeout | undefined} */
  #timer;

  /** @param {() => void} onTimeout must call `fail` */
  constructor(onTimeout) { this.#onTimeout = onTimeout; }

  /**
   * Waits for `start` to call back, or for `fail`.
   * @param {number} deadline @param {(done: Done) => void} start
   * @returns {Promise<any>}
   */
  wait(deadline, start) {
    return new Promise((resolve, reject) => {
      /** @type {Done} */
      const done = this.#pending = (error, result) => {
        if (this.#pending === done) this.#pending = null;
        if (error) reject(error);
        else resolve(result);
      };
      this.#dueAt = now() + deadline;
      if (this.#dueAt < this.#wakeAt) this.#watch();
      start(done);
    });
  }

  /** Ends the wait, if there is one. @param {Error} error */
  fail(error) { this.#pending?.(error); }

  /** From now on, only its own callback ends the wait. */
  disarm() { this.#pending = null; }

  /** One timer serves many statements, because one for each would make an append dearer. */
  #watch() {
    clearTimeout(this.#timer);
    this.#wakeAt = this.#pending ? this.#dueAt : Infinity;
    if (this.#wakeAt === Infinity) return;
    // After a pause of this process, the answer may be waiting to be read.
    this.#timer = setTimeout(setImmediate, Math.max(this.#wakeAt - now(), 1), () => {
      if (this.#pending && now() >= this.#dueAt) this.#onTimeout();
      this.#watch();
    }).unref();
  }
}

module.exports = { Deadline };
