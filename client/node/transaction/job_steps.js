'use strict';
// The steps of a scheduled job: the transactions that must have committed for its run to be done.
const { after } = require('../clock');
const { asQuery } = require('../connection/statements');
const { ConnectionLost, FenceError, inDoubt } = require('../errors');
/** @import { Query } from '../connection/statements' */

const FAILED = 'failed';

/** @type {(reason: string) => FenceError} */
const notDone = (reason) => new FenceError(`the tick is not done, because ${reason}`);

class JobSteps {
  /** The application has called `finish`, or taken the assertion, so only `finish` can mark it. */
  explicit = false;
  /** @type {Set<string>} */
  #steps = new Set();
  #attempts = 0;

  /** @param {import('../lease/job').Job} job */
  constructor(job) { this.job = job; }

  /** A transaction begins. It counts as failed until a step follows. */
  attempt() {
    this.#steps.add(FAILED);
    return ++this.#attempts;
  }

  /** Asserts the key, and gives the row `[steps, xid]`. @param {Query} query */
  step(query) {
    const attempt = this.attempt(), sent = [...this.#steps];
    return after(this.job.step(query, sent), (row) => {
      // The answer says nothing of an attempt that has begun meanwhile.
      const later = attempt !== this.#attempts;
      for (const word of sent) if (word !== FAILED || !later) this.#steps.delete(word);
      for (const word of row[0].split(' ')) this.#steps.add(word);
      return row;
    });
  }

  /**
   * Marks the run if its steps stand, and throws unless it is done. After a loss, this only asks.
   * @param {Query} [inside] a transaction of the application's that is still open
   */
  async end(inside) {
    const { job } = this, { lease } = job;
    if (!this.explicit) lease.limits.guard();
    const alone = asQuery((sql, values) => lease.session.call(sql, values).catch((error) => {
      throw error instanceof ConnectionLost && !this.explicit ? inDoubt(error) : lease.note(error);
    }));
    const steps = this.explicit || lease.loss ? [FAILED] : [...this.#steps];
    if (await job.finish(inside ?? alone, steps)) return;
    throw lease.loss ?? notDone(this.explicit
      ? 'the transaction given to finish was rolled back, or there was none; after a rollback, and'
        + " after using owner.assertion, call owner.finish(transaction) in the job's last one"
      : 'a transaction of the job was rolled back or is still open, or the server has crashed');
  }
}

module.exports = { JobSteps, notDone };
