'use strict';
// Logs it when transactions wait long for one of a limited number of connections.
const { unlessAborted } = require('../clock');
const { SQL } = require('../connection/statements');
/** @import { Lease } from './states' */

const LONG_WAIT = 5000;
const LOOKUP = 5000;  // asking what is in the way may itself find no connection
const MOST_NAMED = 2;  // of the transactions that are in the way, oldest first

class ConnectionWaits {
  /** The keys that have one of the connections. @type {Set<Lease>} */
  holders = new Set();
  #limit; #subject;
  #waiting = 0;
  /** A long wait has been logged, and the line has not emptied since. */
  #reported = false;

  /**
   * @param {() => string} limit describes it
   * @param {{namespace: string}} [subject] of the event; by default, the key that waits
   */
  constructor(limit, subject) {
    this.#limit = limit;
    this.#subject = subject;
  }

  /** The wait counts as progress. @param {Lease} lease @param {Promise<unknown>} wait */
  async watch(lease, wait) {
    const timer = setTimeout(() => this.#report(lease), LONG_WAIT);
    this.#waiting += 1;
    try {
      await lease.stallWatch.during(wait);
    } finally {
      clearTimeout(timer);
      if (--this.#waiting === 0) this.#reported = false;
    }
  }

  /** @param {Lease} lease */
  async #report(lease) {
    const { logger, sqlite } = lease.session;
    if (this.#reported) return;
    this.#reported = true;
    const uses = await Promise.all([...this.holders].slice(0, MOST_NAMED).map(useBy));
    const problem = `has been waiting for a connection for ${LONG_WAIT / 1000} s: ${this.#limit()}`;
    const parts = [problem, ...uses, ...sqlite ? [] : ['for long ones, use assertOn or wrap']];
    logger.warn('waiting-for-connection', parts.join('; '), { subject: this.#subject ?? lease });
  }
}

/** Names the key, and what its transaction waits for if the server tells. @param {Lease} lease */
async function useBy(lease) {
  const { session, namespace, key } = lease;
  const row = !session.sqlite && await unlessAborted(session.call(SQL.waitsFor, [namespace, key]),
    AbortSignal.timeout(LOOKUP)).then(({ rows }) => rows[0], () => null);
  return `one is used for ${lease}${row ? `, where ${row[0]}` : ''}`;
}

module.exports = { ConnectionWaits };
