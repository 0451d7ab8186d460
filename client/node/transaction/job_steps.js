'use strict';
// The steps of a scheduled job: the transactions that must have committed for its run to be done.
const { after } = require('../clock');
const { asQuery } = require('../connection/statements');
const { ConnectionLost, FenceError, inDoubt } = require('../errors');
/** @import { Query } from '../connection/statements' */

/** @typedef {{words: string[], attempts: number}} Earlier the steps at some moment */

const FAILED = 'failed';

/** @type {(reason: string) => FenceError} */
const notDone = (reason) => new FenceError(`the tick is not done, because ${reason}`);

class JobSteps {
  /** The application has called `finish`, or taken the assertion, so only `finish` can mark it. */
  explicit = false;
  /** @type {Set<string>} */
  #steps = new Set();
  /** Those whose COMMIT a hook has seen. @type {Set<string>} */
  #committed = new Set();
  #attempts = 0;

  /** @param {import('../lease/job').Job} job */
  constructor(job) { this.job = job; }

  /** A transaction begins. It counts as failed until a step follows. */
  attempt() {
    this.#steps.add(FAILED);
    this.#attempts += 1;
  }

  get hasFailed() { return this.#steps.has(FAILED); }

  /** @returns {Earlier} */
  soFar() { return { words: [...this.#steps], attempts: this.#attempts }; }

  /** @param {Earlier} earlier */
  mayHaveFailed({ words }) {
    return words.some((word) => this.#steps.has(word) && !this.#committed.has(word));
  }

  /** @param {Earlier} earlier */
  #forget({ words, attempts }) {
    for (const word of words) {
      // Nothing is known of an attempt that has begun meanwhile.
      if (word !== FAILED || attempts === this.#attempts) this.#steps.delete(word);
      this.#committed.delete(word);
    }
  }

  /** @param {Earlier} earlier @param {string} committed */
  replace(earlier, committed) {
    this.#forget(earlier);
    this.#steps.add(committed);
    this.#committed.add(committed);
  }

  /** Asserts the key, and gives the row `[steps, xid]`. @param {Query} query */
  step(query) {
    this.attempt();
    const sent = this.soFar();
    return after(this.job.step(query, sent.words), (row) => {
      this.#forget(sent);
      for (const word of row[0].split(' ')) this.#steps.add(word);
      return row;
    });
  }

  /**
   * Marks the run if its steps stand, and throws unless it is done. After a loss, this only asks.
   * @param {Query} [inside] a transaction of the application's that is still open
   */
  async end(inside) {
    const { lease } = this.job;
    if (!this.explicit) lease.limits.guard();
    const alone = asQuery((sql, values) => lease.session.call(sql, values).catch((error) => {
      throw error instanceof ConnectionLost && !this.explicit ? inDoubt(error) : lease.note(error);
    }));
    if (!await this.#finish(inside ?? alone)) throw lease.loss ?? this.whyNotDone();
  }

  /** Marks the run in a hooked transaction that has outlasted its block. @param {Query} query */
  async mark(query) { if (!await this.#finish(query)) throw this.whyNotDone(); }

  /** @param {Query} query */
  #finish(query) { return this.job.finish(query, this.explicit ? [FAILED] : [...this.#steps]); }

  whyNotDone() {
    return notDone(this.explicit
      ? 'the transaction given to finish was rolled back, or there was none; after a rollback, and'
        + " after using owner.assertion, call owner.finish(transaction) in the job's last one"
      : 'a transaction of the job was rolled back or is still open, or the server has crashed');
  }
}

module.exports = { JobSteps, notDone };
