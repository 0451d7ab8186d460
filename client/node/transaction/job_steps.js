'use strict';
// The record of a job's transactions, from which job_verdict.js decides whether the job is done.
// A step is the text by which the database can tell whether one transaction has committed.
const { after } = require('../clock');
const { portable } = require('../connection/statements');
/** @import { Query } from '../connection/statements' */

/** @typedef {{steps: string[], failure?: object}} Earlier the record at some moment */

class JobSteps {
  #needsFinish = false;
  /** @type {Set<string>} */
  #steps = new Set();
  /** The steps whose COMMIT a hook has seen. @type {Set<string>} */
  #committed = new Set();
  /** The latest failure, until a later transaction makes up for it. @type {object | undefined} */
  #failure;

  /** @param {import('../lease/job').Job} job */
  constructor(job) { this.job = job; }

  /** Whether only the application's own call of `finish` can mark the job. */
  get needsFinish() { return this.#needsFinish; }

  requireFinish() { this.#needsFinish = true; }

  get hasFailed() { return Boolean(this.#failure); }

  fail() { this.#failure = {}; }

  /** @returns {Earlier} */
  soFar() { return { steps: [...this.#steps], failure: this.#failure }; }

  /** Whether something in that part of the record may keep the job due. @param {Earlier} earlier */
  mayKeepDue({ steps, failure }) {
    return Boolean(failure) && this.hasFailed
      || steps.some((step) => this.#steps.has(step) && !this.#committed.has(step));
  }

  /** A failure that has happened since is another object, and so it stays. @param {Earlier} _ */
  #forget({ steps, failure }) {
    if (failure === this.#failure) this.#failure = undefined;
    for (const step of steps) {
      this.#steps.delete(step);
      this.#committed.delete(step);
    }
  }

  /**
   * Notes the commit of a hooked transaction.
   * @param {string} step its own @param {Earlier} earlier what it makes up for
   */
  noteCommit(step, earlier) {
    this.#forget(earlier);
    this.#steps.add(step);
    this.#committed.add(step);
  }

  /**
   * Asserts the key in a transaction that decides the job from now on, and gives the row
   * `[steps, xid]`. The transaction counts as failed until the database has answered.
   * @param {Query} query
   */
  step(query) {
    this.fail();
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
