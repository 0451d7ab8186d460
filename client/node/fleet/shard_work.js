'use strict';
// Runs the work of a member's shards.
const { now } = require('../clock');
const { isOutage } = require('../connection/transient_errors');
const { outside } = require('../current');
const { Refused, driverError, hide, refusalIn } = require('../errors');
const { WorkPauses, logFailedWork } = require('../lease/failed_work');
/** @import { Lease } from '../lease/states' */

class ShardWork {
  #pauses = new WorkPauses();
  /** The shards whose work runs, even if they are long gone. @type {Set<Lease>} */
  #running = new Set();

  /** @param {string} key */
  isPaused(key) { return now() < this.#pauses.until(key); }

  /** Whether the work has stalled while the shard's earlier work is stuck. @param {Lease} lease */
  isStuck(lease) {
    return lease.stallWatch.stalled
      && [...this.#running].some((other) => other !== lease && other.key === lease.key);
  }

  /**
   * @param {import('./drain').Drain} drain @param {(shard: any) => unknown} work
   * @param {(error: any) => void} onError is called before an error of the work stops the shard
   */
  start(drain, work, onError) {
    const { lease } = drain, began = now();
    this.#running.add(lease);
    outside(() => drain.use((shard) => lease.stallWatch.watch(() => work(shard)))).then(() => {
      this.#running.delete(lease);
      this.#pauses.reset(lease);
    }, (error) => {
      hide(error, lease.writer);
      // A library of the application's may have wrapped the refusal.
      const refusal = lease.noteIfMine(refusalIn(driverError(error)));
      const expected = lease.loss && (refusal instanceof Refused || error === lease.loss)
        || drain.stopping.aborted && error?.name === 'AbortError';
      if (!expected) logFailedWork(lease, 'the shard with', error);
      this.#running.delete(lease);
      if (drain.active) onError(error);
      this.#pauses.failed(lease, began, !expected && !isOutage(error));
      drain.stop();
    });
  }
}

module.exports = { ShardWork };
