'use strict';
// Whether a job whose work has returned is done: see "When a job is done" in
// docs/reference/clients.md.
const { asQuery } = require('../connection/statements');
const { ConnectionLost, FenceError, UnknownOutcome } = require('../errors');
const { scopes } = require('../lease/scope');
/** @import { Query } from '../connection/statements' */
/** @import { Ownership } from './ownership' */

/** As the argument `steps`, these make `fence_finish` mark the job, or only say whether it is. */
const MARK = '', ONLY_ASK = 'failed';
/** A job finds out by these, of a unique or an exclusion constraint, that its row exists. */
const DUPLICATES = ['23505', '23P01'];

const WHY_NOT = {
  finish: 'finish has failed, or its transaction has not committed; call owner.finish first in the'
    + " job's main transaction, and commit that",
  leftOpen: 'a transaction or statement of the job is still open; end it before the work returns',
  aborted: 'it has left a transaction open that an error has aborted; roll that back before the'
    + ' work returns, or put a savepoint around a statement that may fail',
};

class JobVerdict {
  #ownership;
  /** If so, only the transaction of that call decides. */
  #hasCalledFinish = false;
  /** The first cause that keeps the job due, with its remedy. @type {string | undefined} */
  #whyNot;
  /** The SQLSTATE of the last hooked statement that has failed. @type {string | undefined} */
  #caught;

  /** @param {import('../lease/job').Job} job @param {Ownership} ownership */
  constructor(job, ownership) {
    this.job = job;
    this.#ownership = ownership;
  }

  noteFinish() { this.#hasCalledFinish = true; }

  /** @param {string} whyNot the cause and its remedy */
  keepDue(whyNot) { this.#whyNot ??= whyNot; }

  /** @param {any} error of a hooked statement, which the work may catch */
  noteFailure(error) {
    // Only the server's errors have a severity. A code such as EPIPE looks like a SQLSTATE too.
    if (error?.severity && !DUPLICATES.includes(error.code)) this.#caught = error.code;
  }

  /** @param {string} whyNot */
  notDone(whyNot) { return new FenceError(`${this.job} is not done, because ${whyNot}`); }

  /**
   * Marks the job, leaves that to a hooked transaction that is still open, or throws.
   * @param {{obstacle?: string}[]} asserted the open and unhooked transactions of `assertOn`
   * @param {Query} [inside] the only one of them, if it can commit
   */
  async settle(asserted, inside = this.#alone) {
    const { lease, hooked, own, checkouts } = this.#ownership, deciding = [];
    for (const one of lease.loss ? [] : [...hooked]) if (await one.decidesJob()) deciding.push(one);
    const open = [...asserted, ...deciding];
    const obstacle = open.length > 1 || own.size > 0 || checkouts > 0 ? WHY_NOT.leftOpen
      : open[0]?.obstacle;
    if (!this.#hasCalledFinish) this.#requireDone(obstacle);
    if (deciding.length > 0 && !obstacle) return deciding[0].takeMark();
    await this.mark(inside);
    this.logDone();
  }

  /** @param {string} [obstacle] of the work that is left open */
  #requireDone(obstacle) {
    this.job.lease.limits.guard();
    const lost = scopes().find(({ lease }) => lease.loss && lease.state === 'lost')?.lease;
    if (lost) this.keepDue(`the enclosing ${lost} is lost; let its next owner run the job`);
    const whyNot = this.#whyNot ?? obstacle;
    if (whyNot) throw this.notDone(whyNot);
  }

  /** Runs the mark in a transaction of its own. */
  #alone = asQuery((sql, values) => this.#ownership.askAtEnd(sql, values).catch((error) => {
    const { job } = this;
    if (!(error instanceof ConnectionLost) || this.#hasCalledFinish) throw job.lease.note(error);
    throw new UnknownOutcome(`cannot confirm that ${job} is done: ${error.message}`,
      { cause: error });
  }));

  /** Marks the job unless that was left to `finish`, or throws. @param {Query} query */
  async mark(query) {
    if (await this.job.finish(query, this.#hasCalledFinish ? ONLY_ASK : MARK)) return;
    const { lease, isOutlasted } = this.#ownership;
    throw !isOutlasted && lease.loss || this.notDone(WHY_NOT.finish);
  }

  /** Warns if the job, which is marked, has caught an error. */
  logDone() {
    const { job } = this, code = this.#caught;
    if (!code || this.#hasCalledFinish) return;
    job.lease.session.logger.warn('done-despite-failure', `reports that ${job} is done, although a`
      + ` statement failed with ${code}; to have a run repeated, let the error leave the work`,
    { subject: job.lease, error: { code } });
  }

  /**
   * Warns that the transaction which was to mark the job has failed. No caller is left to throw to.
   * @param {boolean} inDoubt its connection broke during the commit
   */
  logNotDone(inDoubt) {
    const { job } = this;
    job.lease.session.logger.warn('not-done', `reports that ${job} stays due, ${inDoubt
      ? 'unless the unanswered commit of the transaction that outlasted its work has succeeded'
      : 'because the transaction that outlasted its work has not committed'}`,
    { subject: job.lease });
  }
}

module.exports = { JobVerdict, WHY_NOT };
