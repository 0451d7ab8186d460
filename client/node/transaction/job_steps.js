'use strict';
// The record of a job's transactions, from which job_verdict.js decides whether the job is done.
// A step is the text by which the database can tell whether one transaction has committed.
const { after } = require('../clock');
const { portable } = require('../connection/statements');
/** @import { Query } from '../connection/statements' */

/**
 * Why a transaction of the job has failed.
 * - `hooked`: the hook has seen an error, or the rollback of a write.
 * - `unhooked`: `transaction`, `assertOn` or `wrap` has not got as far as its assertion.
 * - `given-up`: a hooked client was released or closed inside a transaction that had written.
 * - `left-open`: a hooked transaction or statement was still open at the end of its block.
 * @typedef {'hooked' | 'unhooked' | 'given-up' | 'left-open'} Cause
 * @typedef {{cause: Cause, sqlState?: string}} Failure
 * @typedef {{steps: string[], failures: Failure[]}} Earlier the record at some moment
 */

class JobSteps {
  #needsFinish = false;
  #hasCommittedWrite = false;
  /** @type {Set<string>} */
  #steps = new Set();
  /** The steps whose COMMIT a hook has seen. @type {Set<string>} */
  #committed = new Set();
  /** The latest of each cause, until a transaction makes up for it. @type {Map<Cause, Failure>} */
  #failures = new Map();

  /** @param {import('../lease/job').Job} job */
  constructor(job) { this.job = job; }

  /** Whether only the application's own call of `finish` can mark the job. */
  get needsFinish() { return this.#needsFinish; }
  /** Whether the client has seen a transaction write and commit. */
  get hasCommittedWrite() { return this.#hasCommittedWrite; }
  /** Whether a caught failure would keep the job due. */
  get lacksWrite() { return !this.#hasCommittedWrite && !this.#needsFinish; }
  get hasFailed() { return this.#failures.size > 0; }
  /** The steps whose COMMIT no hook has seen. Only these can still be open. */
  get unconfirmed() { return [...this.#steps].filter((step) => !this.#committed.has(step)); }

  /** @param {Cause} cause */
  failure(cause) { return this.#failures.get(cause); }

  requireFinish() { this.#needsFinish = true; }

  noteCommittedWrite() { this.#hasCommittedWrite = true; }

  /** @param {Cause} cause @param {any} [error] */
  fail(cause, error) {
    // Only the server's errors have a severity. A code such as EPIPE looks like a SQLSTATE too.
    const sqlState = error?.severity ? error.code : this.failure(cause)?.sqlState;
    const failure = { cause, sqlState };
    this.#failures.set(cause, failure);
    return failure;
  }

  /** @returns {Earlier} */
  soFar() { return { steps: [...this.#steps], failures: [...this.#failures.values()] }; }

  /** Whether something in that part of the record may keep the job due. @param {Earlier} earlier */
  mayKeepDue({ steps, failures }) {
    return failures.some((one) => this.failure(one.cause) === one
        && !(one.cause === 'hooked' && this.#hasCommittedWrite))
      || steps.some((step) => this.#steps.has(step) && !this.#committed.has(step));
  }

  /** A failure that has happened since is another object, and so it stays. @param {Earlier} _ */
  #forget({ steps, failures }) {
    for (const one of failures) {
      if (this.failure(one.cause) === one) this.#failures.delete(one.cause);
    }
    for (const step of steps) {
      this.#steps.delete(step);
      this.#committed.delete(step);
    }
  }

  /**
   * Notes the commit of a hooked transaction. Its step stands for the committed steps before it.
   * @param {string} step @param {Earlier} earlier the record at its assertion
   * @param {boolean} hasWritten then it also makes up for all that had failed in that record
   */
  noteCommit(step, earlier, hasWritten) {
    this.#forget(hasWritten ? earlier
      : { steps: earlier.steps.filter((one) => this.#committed.has(one)), failures: [] });
    this.#steps.add(step);
    this.#committed.add(step);
  }

  /**
   * Asserts the key in a transaction that decides the job from now on, and gives the row
   * `[steps, xid]`. The transaction counts as failed until the database has answered.
   * @param {Query} query
   */
  step(query) {
    this.fail('unhooked');
    const sent = this.soFar();
    return after(this.job.step(query, sent.steps), (row) => {
      this.#forget(sent);
      for (const step of row[0].split(' ')) this.#steps.add(step);
      return row;
    });
  }
}

/**
 * Asserts a key, as a step if its owner has a job, and gives the transaction's ID.
 * @param {{lease: import('../lease/states').Lease, steps?: JobSteps}} owner @param {Query} query
 */
const assertKey = ({ lease, steps }, query) =>
  after(steps?.step(query) ?? query(...portable(lease, 'fence_assert')), ([, xid]) => xid);

module.exports = { JobSteps, assertKey };
