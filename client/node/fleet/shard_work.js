'use strict';
// Runs the work of a member's shards. Work that keeps failing is tried less often.
const { inspect } = require('node:util');
const { now } = require('../clock');
const { isOutage } = require('../connection/transient_errors');
const { Refused, driverError, hide, refusalIn } = require('../errors');
const { fleetInterval } = require('../timing');
/** @import { Lease } from '../lease/states' */

const LONGEST_PAUSE = 32;  // in poll intervals, before failed work is tried again

class ShardWork {
  /** By key, its work's failures in a row. @type {Map<string, {count: number, until: number}>} */
  #failures = new Map();
  /** The shards whose work runs, even if they are long gone. @type {Set<Lease>} */
  #running = new Set();

  /** @param {string} key */
  isPaused(key) { return now() < (this.#failures.get(key)?.until ?? 0); }

  /** Whether the work has stalled while the shard's earlier work is stuck. @param {Lease} lease */
  isStuck(lease) {
    return lease.stallWatch.stalled
      && [...this.#running].some((other) => other !== lease && other.key === lease.key);
  }

  /**
   * @param {import('./drain').Drain} drain @param {(shard: any) => unknown} work
   * @param {() => void} onError is called before an error of the work stops the shard
   */
  start(drain, work, onError) {
    const { lease } = drain, { key, session } = lease, failures = this.#failures;
    const interval = fleetInterval(session.lease), provenAt = now() + LONGEST_PAUSE * interval;
    this.#running.add(lease);
    drain.use((shard) => lease.stallWatch.watch(() => work(shard))).then(() => {
      this.#running.delete(lease);
      failures.delete(key);
    }, (error) => {
      hide(error, lease.writer);
      // A library of the application's may have wrapped the refusal.
      const refusal = lease.noteIfMine(refusalIn(driverError(error)));
      const expected = lease.loss && (refusal instanceof Refused || error === lease.loss)
        || drain.stopping.aborted && error?.name === 'AbortError';
      if (!expected) {
        const reason = error instanceof Error ? error : inspect(error);
        session.logger.warn('work-failed', `stopped the shard with ${lease}, because its work`
          + ` failed: ${reason}`, { subject: lease, error, traced: !isOutage(error) });
      }
      this.#running.delete(lease);
      if (drain.active) onError();
      if (now() >= provenAt) failures.delete(key);
      if (!expected && !isOutage(error)) {
        const count = (failures.get(key)?.count ?? 0) + 1;
        failures.set(key, { count, until: now() + Math.min(2 ** count, LONGEST_PAUSE) * interval });
      }
      drain.stop();
    });
  }
}

module.exports = { ShardWork };
