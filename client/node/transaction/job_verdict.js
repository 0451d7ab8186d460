'use strict';
// Decides whether a job whose work has returned is done, and marks it.
const { FenceError } = require('../errors');
/** @import { Query } from '../connection/statements' */
/** @import { JobSteps } from './job_steps' */

/**
 * @typedef {object} Verdict
 * @property {boolean} mayMark the job is done, unless the database finds a step uncommitted
 * @property {string} whyNot the reason to give if the job stays due
 */

/** With this in place of the steps, `fence_finish` only says whether the job is already marked. */
const ONLY_ASK = ['failed'];

const WHY_NOT = {
  finish: 'the transaction given to finish was rolled back, or there was none; after a rollback,'
    + " and after using owner.assertion, call owner.finish(transaction) in the job's last one",
  uncommitted: 'a transaction of the job was rolled back or is still open, or the server has'
    + ' crashed',
};

/** @type {(reason: string) => FenceError} */
const notDone = (reason) => new FenceError(`the tick is not done, because ${reason}`);

/** @type {(steps: JobSteps) => Verdict} */
function verdictOf(steps) {
  if (steps.needsFinish) return { mayMark: false, whyNot: WHY_NOT.finish };
  return { mayMark: !steps.hasFailed, whyNot: WHY_NOT.uncommitted };
}

/**
 * Marks the job if the verdict allows that, and returns whether it is done.
 * @type {(steps: JobSteps, verdict: Verdict, query: Query) => Promise<boolean>}
 */
const mark = async (steps, { mayMark }, query) =>
  steps.job.finish(query, mayMark ? steps.soFar().steps : ONLY_ASK);

module.exports = { mark, notDone, verdictOf };
