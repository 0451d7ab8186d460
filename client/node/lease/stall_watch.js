'use strict';
// How long the work for one key has gone without progress. docs/guide/leases.md says what counts.
const { now } = require('../clock');

class Progress {
  /** Nothing runs that could stall, as for a member key, or a shard without work or admissions. */
  idle = false;
  /** The work of a leader or a shard is running. */
  working = false;
  #at = now();
  #waits = 0;

  note() { this.#at = now(); }

  /** In milliseconds. */
  get gap() { return this.idle || this.#waits > 0 ? 0 : now() - this.#at; }

  /** Counts the whole wait as progress. @param {Promise<unknown>} wait */
  async during(wait) {
    this.#waits += 1;
    try {
      await wait;
    } finally {
      this.#waits -= 1;
      this.note();
    }
  }

  /** Calls the work of a leader or a shard. @type {<T>(work: () => T) => Promise<Awaited<T>>} */
  async watch(work) {
    this.working = true;
    try {
      return await work();
    } finally {
      this.working = false;
    }
  }
}

module.exports = { Progress };
