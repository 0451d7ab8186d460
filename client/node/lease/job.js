'use strict';
// One run of a scheduled job, from fence_once to fence_finish. The database decides whether it is
// due, and whether it is done.
const { after } = require('../clock');
const { SQL, isTrue, portable } = require('../connection/statements');
const { SetupError } = require('../errors');
const older = require('./older_jobs');
const { scopes } = require('./scope');
/** @import { Query, Sql } from '../connection/statements' */

/**
 * @typedef {object} Poll how a campaign asks for the key
 * @property {(sql: Sql, values: unknown[]) => Promise<any>} ask by this statement
 * @property {() => Promise<any>} campaign as for any key
 * @property {number} waited milliseconds since the call began
 */
/**
 * @typedef {object} Calls
 * @property {(job: Job, poll: Poll) => Promise<any>} once
 * @property {(job: Job, query: Query, steps: string[]) => any} step gives `[steps, xid]`
 * @property {(job: Job, query: Query, steps?: string[]) => any} finish gives a boolean
 */

/** @type {Calls} */
const current = {
  once: ({ lease: { session, namespace, key, writer }, tick, minInterval }, { ask, waited }) => ask(
    SQL.once, [namespace, key, writer, tick, minInterval, session.lease, session.label, waited]),
  step: ({ lease }, query, steps) => query(...portable(lease, 'fence_step', steps.join(' '))),
  finish: ({ lease, token }, query, steps) => after(
    query(...portable(lease, 'fence_finish', token, ...steps ? [steps.join(' ')] : [])),
    ([done]) => isTrue(done)),
};

class Job {
  /** What `fence_once` returned for `fence_finish`. */
  token = '';
  /** Those that granted the key, even if the server is upgraded afterwards. */
  #calls = current;
  /** The answer that the job is not due. @type {{state: string, tick: any} | undefined} */
  #notDue;
  #onOvertaken;

  /**
   * @param {import('./states').Lease} lease @param {bigint | null} tick
   * @param {import('../index').OnceOptions} options
   */
  constructor(lease, tick, { minInterval, onOvertaken, signal }) {
    this.lease = lease;
    this.tick = tick;
    this.minInterval = minInterval === undefined ? null : Math.ceil(minInterval);
    this.signal = signal;
    this.#onOvertaken = onOvertaken;
  }

  toString() { return `${this.tick === null ? 'the run' : `tick ${this.tick}`} of ${this.lease}`; }

  /** Returns the campaign's answer, or null if the job is not due. @param {Poll} poll */
  async poll(poll) {
    const { calls } = this.lease.session;
    if (this.minInterval && !calls.hasOnce) {
      await calls.queue.run(() => calls.probe());  // it may have been upgraded since
      if (!calls.hasOnce) throw new SetupError('minInterval needs Fence 0.4 or later; upgrade it');
    }
    if (!this.lease.epoch) this.#calls = calls.hasOnce ? current : older;
    const { state, run, tick, ...answer } = await this.#calls.once(this, poll);
    this.token = run;
    if (state !== 'done' && state !== 'overtaken') return answer;
    this.#notDue = { state, tick };
    return null;
  }

  /** Reports a run that was not due. */
  async skip() {
    if (!this.#notDue) return;
    const { state, tick } = this.#notDue;
    if (state === 'done') {
      return this.logSkip(this.minInterval === null || this.tick !== null && `${this.tick}` === tick
        ? 'it is done' : `it last ran less than ${this.minInterval / 1000} s ago`);
    }
    this.logSkip(`the later tick ${tick} is done`, this.#onOvertaken ? 'skipped' : 'overtaken');
    await this.#onOvertaken?.(BigInt(tick));
  }

  /**
   * A skip inside the work of the same key is a warning, because it is likely to recur each time.
   * @param {string} reason @param {'skipped' | 'overtaken'} event
   */
  logSkip(reason, event = 'skipped') {
    const { lease } = this;
    const isNested = scopes().some((outer) => `${outer.lease}` === `${lease}` && !outer.lease.loss);
    const advice = isNested ? '; the caller itself holds this key, so give the job its own' : '';
    lease.session.logger[isNested || event === 'overtaken' ? 'warn' : 'info'](event,
      `skipped ${this}, because ${reason}${advice}`, { subject: lease });
  }

  /** Asserts the key, and gives `[steps, xid]`. @param {Query} query @param {string[]} sent */
  step(query, sent) {
    // On SQLite, the application's connection may have an older library than the session's.
    const fallBack = (/** @type {unknown} */ error) => {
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

  /** Marks the run if the steps stand. @param {Query} query @param {string[]} [steps] */
  finish(query, steps) { return this.#calls.finish(this, query, steps); }
}

module.exports = { Job };
