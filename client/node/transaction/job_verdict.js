'use strict';
// Decides whether a job whose work has returned is done, marks it, and says why if it stays due.
const { FenceError } = require('../errors');
/** @import { Query } from '../connection/statements' */
/** @import { Failure, JobSteps } from './job_steps' */

/**
 * @typedef {object} Verdict
 * @property {boolean} mayMark the job is done, unless the database finds a step uncommitted
 * @property {string} whyNot the reason to give if the job stays due
 * @property {Failure} [forgiven] the failure despite which it is done
 */

/** With this in place of the steps, `fence_finish` only says whether the job is already marked. */
const ONLY_ASK = ['failed'];

const WHY_NOT = {
  finish: 'the transaction given to finish was rolled back, or there was none; after a rollback,'
    + " and after using owner.assertion, call owner.finish(transaction) in the job's main one",
  leftOpen: 'a transaction or statement of the job is still open; end it before the work returns',
  givenUp: 'a client was released or closed inside a transaction that had written; commit first',
  lastTransaction: 'its last transaction was rolled back or is still open, or the server has'
    + ' crashed; with transaction, assertOn and wrap, call owner.finish(transaction) first in the'
    + ' one that should decide the job',
};

/** @type {(failure: Failure) => string} */
const describe = ({ sqlState }) =>
  `a transaction ${sqlState ? `failed with ${sqlState}` : 'was rolled back'}`;

/**
 * The table under "When a job is done" in docs/reference/clients.md. A failure counts here only if
 * no later transaction has made up for it: see `noteCommit` and `step` in job_steps.js.
 * @param {JobSteps} steps
 * @param {boolean} [marksWithWrite] the mark will commit together with a write of the job
 * @returns {Verdict}
 */
function verdictOf(steps, marksWithWrite = false) {
  const due = (/** @type {string} */ whyNot) => ({ mayMark: false, whyNot });
  const failure = steps.failure('hooked');
  if (steps.needsFinish) return due(WHY_NOT.finish);
  if (steps.failure('left-open')) return due(WHY_NOT.leftOpen);
  if (steps.failure('given-up')) return due(WHY_NOT.givenUp);
  if (steps.failure('unhooked')) return due(WHY_NOT.lastTransaction);
  if (failure && !steps.hasCommittedWrite && !marksWithWrite) {
    return due(`${describe(failure)}, and the hook has seen no write of the job commit; to count it`
      + ' as done regardless, call owner.finish(transaction) in a transaction that commits');
  }
  return { mayMark: true, whyNot: WHY_NOT.lastTransaction, forgiven: failure };
}

/**
 * Marks the job if the verdict allows that, and returns whether it is done.
 * @type {(steps: JobSteps, verdict: Verdict, query: Query) => Promise<boolean>}
 */
const mark = async (steps, { mayMark }, query) =>
  steps.job.finish(query, mayMark ? steps.soFar().steps : ONLY_ASK);

/** @type {(reason: string) => FenceError} */
const notDone = (reason) => new FenceError(`the tick is not done, because ${reason}`);

/** Warns if a job that is now marked had a failure. @param {JobSteps} _ @param {Verdict} verdict */
function logDone({ job }, { forgiven }) {
  if (!forgiven) return;
  job.lease.session.logger.warn('done-despite-failure', `reports that ${job} is done, although`
    + ` ${describe(forgiven)} and the hook has seen no later write commit`,
  { subject: job.lease, error: { code: forgiven.sqlState } });
}

/**
 * Warns that the transaction which was to mark a job has failed. No caller is left to throw to.
 * @param {JobSteps} _ @param {boolean} inDoubt its connection broke during the commit
 */
function logNotDone({ job }, inDoubt) {
  job.lease.session.logger.warn('not-done', `reports that ${job} stays due, ${inDoubt
    ? 'unless the unanswered commit of the transaction that outlasted its work has succeeded'
    : 'because the transaction that outlasted its work has not committed'}`,
  { subject: job.lease });
}

module.exports = { WHY_NOT, logDone, logNotDone, mark, notDone, verdictOf };
