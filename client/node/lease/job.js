'use strict';
// One run of a scheduled job. The database decides whether it is due, and whether it is done.
const { SetupError } = require('../errors');
const older = require('./older_jobs');
const { SQL, isTrue, portable } = require('../connection/statements');
const { after } = require('../clock');

/** @import { Lease } from './states' */
/** @import { Query, Sql } from '../connection/statements' */
/**
 * @typedef {object} Poll how a campaign asks for the key
 * @property {(sql: Sql, values: unknown[]) => Promise<any>} ask by this statement
 * @property {() => Promise<any>} campaign as for any key
 * @property {number} waited milliseconds since the call began
 */
/**
 * @typedef {object} Calls
 * @property {(run: Run, poll: Poll) => Promise<any>} once
 * @property {(run: Run, query: Query, steps: string[]) => any} step gives `[steps, xid]`
 * @property {(run: Run, query: Query, steps?: string[]) => any} finish gives a boolean
 */

const FAILED = 'failed';

/** @type {Calls} */
const current = {
  once: ({ lease: { link, namespace, key, writer }, tick, minInterval }, { ask, waited }) =>
    ask(SQL.once, [namespace, key, writer, tick, minInterval, link.lease, link.label, waited]),
  step: ({ lease }, query, steps) => query(...portable(lease, 'fence_step', steps.join(' '))),
  finish: ({ lease, token }, query, steps) => after(
    query(...portable(lease, 'fence_finish', token, ...steps ? [steps.join(' ')] : [])),
    ([done]) => isTrue(done)),
};

class Run {
  /** What `fence_once` returned for `fence_finish`. */
  token = '';
  /** The application has called `finish`, or taken the assertion, so only `finish` can mark it. */
  explicit = false;
  /** Those that granted the key, even if the server is upgraded afterwards. */
  #calls = current;
  /** @type {Set<string>} */
  #steps = new Set();
  #attempts = 0;
  /** @type {bigint | undefined} */
  #overtakenBy;
  #onOvertaken;

  /**
   * @param {Lease} lease @param {bigint | null} tick
   * @param {import('../index').OnceOptions} options
   */
  constructor(lease, tick, { minInterval, onOvertaken }) {
    this.lease = lease;
    this.tick = tick;
    this.minInterval = minInterval === undefined ? null : Math.ceil(minInterval);
    this.#onOvertaken = onOvertaken ?? ((/** @type {bigint} */ stored) =>
      lease.link.log.warn('overtaken', `${lease.link.label} skipped tick ${tick} of ${lease},`
        + ` because tick ${stored} is done`, { subject: lease }));
  }

  /** Returns the campaign's answer, or null if the job is not due. @param {Poll} poll */
  async poll(poll) {
    const { calls } = this.lease.link;
    if (this.minInterval && !calls.hasOnce) {
      await calls.queue.run(() => calls.probe());  // it may have been upgraded since
      if (!calls.hasOnce) throw new SetupError('minInterval needs Fence 0.4 or later; upgrade it');
    }
    if (!this.lease.epoch) this.#calls = calls.hasOnce ? current : older;
    const { state, run, tick, ...answer } = await this.#calls.once(this, poll);
    this.token = run;
    if (state === 'overtaken') this.#overtakenBy = BigInt(tick);
    return state === 'done' || state === 'overtaken' ? null : answer;
  }

  /** Reports a run that was not due. */
  async skip() {
    if (this.#overtakenBy !== undefined) await this.#onOvertaken(this.#overtakenBy);
  }

  /** A transaction begins. It counts as failed until a step follows. */
  attempt() {
    this.#steps.add(FAILED);
    return ++this.#attempts;
  }

  /** Asserts the key, and gives the row `[steps, xid]`. @param {Query} query */
  step(query) {
    const attempt = this.attempt(), sent = [...this.#steps];
    return after(this.#step(query, sent), (row) => {
      // The answer says nothing of an attempt that has begun meanwhile.
      const later = attempt !== this.#attempts;
      for (const word of sent) if (word !== FAILED || !later) this.#steps.delete(word);
      for (const word of row[0].split(' ')) this.#steps.add(word);
      return row;
    });
  }

  /**
   * On SQLite, the application's connection may have an older library than the session's.
   * @param {Query} query @param {string[]} sent
   */
  #step(query, sent) {
    /** @param {unknown} error */
    const fallBack = (error) => {
      if (!(error instanceof SetupError) || error.code || this.minInterval) throw error;
      return (this.#calls = older).step(this, query, sent);
    };
    try {
      const row = this.#calls.step(this, query, sent);
      return row.then ? row.catch(fallBack) : row;
    } catch (error) {
      return fallBack(error);
    }
  }

  /** Marks the run in the query's transaction. @param {Query} query */
  finish(query) { return this.#calls.finish(this, query); }

  /**
   * Marks the run if its steps stand, and gives whether it is done. After a loss, this only asks.
   * @param {Query} query
   */
  end(query) {
    const asks = this.explicit || this.lease.loss;
    return this.#calls.finish(this, query, asks ? [FAILED] : [...this.#steps]);
  }
}

module.exports = { Run };
