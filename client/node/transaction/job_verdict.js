'use strict';
// Whether a job whose work has returned is done: see "When a job is done" in
// docs/reference/clients.md.
const { FenceError } = require('../errors');
/** @import { Query } from '../connection/statements' */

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
  #hasCalledFinish = false;
  /** The first cause that keeps the job due, with its remedy. @type {string | undefined} */
  #whyNot;
  /** The SQLSTATE of the last hooked statement that has failed. @type {string | undefined} */
  #caught;

  /** @param {import('../lease/job').Job} job */
  constructor(job) { this.job = job; }

  /** If so, only the transaction of that call decides. */
  get hasCalledFinish() { return this.#hasCalledFinish; }

  noteFinish() { this.#hasCalledFinish = true; }

  /** @param {string} whyNot the cause and its remedy */
  keepDue(whyNot) { this.#whyNot ??= whyNot; }

  /** @param {any} error of a hooked statement, which the work may catch */
  noteFailure(error) {
    // Only the server's errors have a severity. A code such as EPIPE looks like a SQLSTATE too.
    if (error?.severity && !DUPLICATES.includes(error.code)) this.#caught = error.code;
  }

  notDone(whyNot = this.#whyNot ?? WHY_NOT.finish) {
    return new FenceError(`${this.job} is not done, because ${whyNot}`);
  }

  /** Throws if the job stays due, unless only the database can tell. */
  require() { if (this.#whyNot && !this.#hasCalledFinish) throw this.notDone(); }

  /**
   * Marks the job unless that was left to `finish`, and returns whether it is done.
   * @param {Query} query @returns {Promise<boolean>}
   */
  async mark(query) { return this.job.finish(query, this.#hasCalledFinish ? ONLY_ASK : MARK); }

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
