'use strict';
// Limits the connections that the transactions of one member of a fleet use, and logs a long wait.
const { Queue } = require('../connection/queue');
const { SQL } = require('../connection/statements');
/** @import { Lease } from '../lease/states' */

const CONNECTIONS = 2;
const LONG_WAIT = 5000;

class ConnectionLimit {
  turns = new Queue(CONNECTIONS);
  /** The keys that have a turn. @type {Set<Lease>} */
  holders = new Set();
  #roster;
  #waiting = 0;
  /** A long wait has been logged, and the line has not emptied since. */
  #reported = false;

  /** @param {import('./roster').Roster} roster @param {AbortSignal} leaving */
  constructor(roster, leaving) {
    this.#roster = roster;
    this.leaving = leaving;
  }

  /** Logs it if the wait for a turn is long. @param {Promise<unknown>} wait */
  watch(wait) {
    const timer = setTimeout(this.#report, LONG_WAIT), ended = () => {
      clearTimeout(timer);
      if (--this.#waiting === 0) this.#reported = false;
    };
    this.#waiting += 1;
    wait.then(ended, ended);
  }

  #report = async () => {
    const { logger, sqlite } = this.#roster.session;
    if (this.#reported) return;
    this.#reported = true;
    const uses = await Promise.all([...this.holders].map((lease) => this.#useBy(lease)));
    const problem = `has been waiting for a connection for ${LONG_WAIT / 1000} s: the`
      + ` transactions of ${this.#roster} share ${sqlite ? 'one' : 'two'}`;
    const parts = [problem, ...uses, ...sqlite ? [] : ['for long ones, use assertOn or wrap']];
    logger.warn('waiting-for-connection', parts.join('; '), { subject: this.#roster });
  };

  /** Names the key, and what its transaction waits for if the server tells. @param {Lease} lease */
  async #useBy(lease) {
    const { session, namespace, key } = lease;
    const row = !session.sqlite && await session.call(SQL.waitsFor, [namespace, key])
      .then(({ rows }) => rows[0], () => null);
    return `one is used for ${lease}${row ? `, where ${row[0]}` : ''}`;
  }
}

module.exports = { ConnectionLimit };
