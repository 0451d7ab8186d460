'use strict';
// Logs the failure of a leader's or a shard's work. Work that keeps failing is tried less often.
const { inspect } = require('node:util');
const { now } = require('../clock');
const { isOutage } = require('../connection/transient_errors');
const { hide } = require('../errors');
const { workPause } = require('../timing');
/** @import { Lease } from './states' */

/**
 * @param {Lease} lease @param {string} what has stopped @param {unknown} error
 * @param {number} [retryAt] the time of the next attempt
 */
function logFailedWork(lease, what, error, retryAt) {
  const next = !retryAt ? ''
    : `; it tries again in ${(Math.max(retryAt - now(), 0) / 1000).toFixed(1)} s`;
  const reason = hide(error instanceof Error ? `${error}` : inspect(error), lease.writer);
  lease.session.logger.warn('work-failed', `stopped ${what} ${lease}, because its work failed:`
    + ` ${reason}${next}`, { subject: lease, error, traced: !isOutage(error) });
}

class WorkPauses {
  /** By key, its work's failures in a row. @type {Map<string, {count: number, until: number}>} */
  #failures = new Map();

  /** When the key may be taken again. @param {string} key */
  until(key) { return this.#failures.get(key)?.until ?? 0; }

  /** @param {Lease} lease whose work has returned */
  reset({ key }) { this.#failures.delete(key); }

  /**
   * Work that has run for as long as the longest pause starts again with the shortest.
   * @param {Lease} lease whose work has thrown @param {number} began when that work began
   * @param {boolean} pauses the error calls for a pause
   */
  failed(lease, began, pauses) {
    const { key, session } = lease;
    if (now() - began >= workPause(session.lease, Infinity)) this.reset(lease);
    if (!pauses) return;
    const count = (this.#failures.get(key)?.count ?? 0) + 1;
    this.#failures.set(key, { count, until: now() + workPause(session.lease, count) });
  }
}

module.exports = { WorkPauses, logFailedWork };
