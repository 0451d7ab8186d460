'use strict';
// Measures how long a key's work has gone without progress, and decides that it has stalled.
const { now } = require('../clock');

const QUIET = 10;  // leases without progress that are logged if there is no maxStall
/** For each session, twice the gap that it logged last. @type {WeakMap<object, number>} */
const nextWarning = new WeakMap();

class StallWatch {
  /** `maxStall` has ended the renewals. */
  stalled = false;
  /** Nothing runs that could stall, as for a member key, or a shard without work or admissions. */
  idle = false;
  /** The work of a leader or a shard is running. */
  working = false;
  /** The key is held for a job. */
  runsJob = false;
  #at = now();
  #waits = 0;

  note() { this.#at = now(); }

  /**
   * Before each renewal, returns whether the work has stalled. Without `maxStall` it only warns.
   * @param {import('./states').Lease} lease
   */
  check(lease) {
    const { session } = lease, { logger, maxStall } = session;
    const gap = this.idle || this.#waits > 0 ? 0 : now() - this.#at;
    const limit = maxStall ?? nextWarning.get(session) ?? QUIET * session.lease;
    if (gap < limit || lease.loss) return this.stalled;
    const duration = `${(gap / 1000).toFixed(1)} s`;
    if (maxStall) {
      this.stalled = true;
      logger.warn('stalled', `stops renewing ${lease}, whose work has stalled for ${duration}`,
        { subject: lease });
    } else if (this.working || this.runsJob && lease.heldUntil === Infinity) {
      nextWarning.set(session, 2 * gap);
      logger.warn('no-progress', `keeps ${lease}, whose work has shown no progress for ${duration};`
        + ' set maxStall to give up the key of work that hangs, or to Infinity to end this warning',
      { subject: lease });
    }
    return this.stalled;
  }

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

module.exports = { StallWatch };
