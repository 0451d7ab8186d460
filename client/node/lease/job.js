'use strict';
// One run of a scheduled job, from fence_once to fence_finish. The database decides whether it is
// due, and whether it is done.
const { after } = require('../clock');
const { isTrue, portable } = require('../connection/statements');
const { scopes } = require('./scope');
/** @import { Query } from '../connection/statements' */

const DAY = 86_400;
/** Ticks in this range are taken for Unix seconds. It ends with the year 9999. */
const FIRST_TIME = 1e9, LAST_TIME = 253_402_300_799;

/** Adds the date to a tick that is a midnight in UTC. @param {bigint | number | string} tick */
function describeTick(tick) {
  const time = Number(tick), isDate = time >= FIRST_TIME && time <= LAST_TIME && time % DAY === 0;
  return `tick ${tick}${isDate ? ` (${new Date(time * 1000).toISOString().slice(0, 10)})` : ''}`;
}

class Job {
  /** What `fence_once` returned for `fence_finish`. */
  #token = '';
  /** The answer that the job is not due. @type {{state: string, tick: any} | undefined} */
  #notDue;
  #onOvertaken;

  /**
   * @param {import('./states').Lease} lease @param {bigint | null} tick
   * @param {import('../index').OnceOptions} options
   */
  constructor(lease, tick, { minInterval, onOvertaken, signal }) {
    this.lease = lease;
    lease.stallWatch.runsJob = true;
    this.tick = tick;
    this.minInterval = minInterval === undefined ? null : Math.ceil(minInterval);
    this.signal = signal;
    this.#onOvertaken = onOvertaken;
  }

  toString() {
    return `${this.tick === null ? 'the run' : describeTick(this.tick)} of ${this.lease}`;
  }

  /**
   * Takes the answer of `fence_once`. Returns the campaign's part, or null if the job is not due.
   * @param {any} polled
   */
  note({ state, run, tick, ...answer }) {
    this.#token = run;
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
    this.logSkip(`the later ${describeTick(tick)} is done`,
      this.#onOvertaken ? 'skipped' : 'overtaken');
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

  /** Gives the answer of `fence_finish`. @param {Query} query @param {[] | [string]} steps */
  finish(query, ...steps) {
    return after(query(...portable(this.lease, 'fence_finish', this.#token, ...steps)),
      ([done]) => isTrue(done));
  }
}

module.exports = { Job, describeTick };
