'use strict';
// A transaction that the client begins and commits as an owner.
const { ConnectionLost, FenceError, inDoubt } = require('../errors');
const { SQL, asQuery } = require('../connection/statements');

/** @import { Connection } from '../connection/connection' */
/** @import { Job } from './job_steps' */
/** @import { Sql } from '../connection/statements' */

const endedEarly = () => new FenceError('the transaction has ended early, so its writes may not be'
  + " stored; do not ignore its errors, commit it or roll it back. For an ORM's own transaction,"
  + ' use owner.assertOn');

class Transaction {
  /** COMMIT may have reached the database. */
  committing = false;
  /** Null until it has asserted the key, and then undefined on SQLite. */
  xid = /** @type {string | null | undefined} */ (null);
  #lease; #job; #connection; #giveBack;
  #over = false;

  /** @param {Job} job @param {Connection} connection @param {() => void} [giveBack] */
  constructor(job, connection, giveBack) {
    this.#lease = job.lease;
    this.#job = job;
    this.#connection = connection;
    this.#giveBack = giveBack;
    job.own.add(this);
    job.run?.attempt();
    job.lease.signal.addEventListener('abort', this.#cut);
  }

  /** At a loss, this frees the transaction's locks and ends a statement that hangs. */
  #cut = () => {
    if (this.committing) return;
    const { group, link, stopAt } = this.#lease;
    const limited = Math.min(link.maxStall ?? Infinity, stopAt) < Infinity;
    if (group || limited) link.interrupt(this.#connection);
    else this.#connection.close();
    this.#end();
  };

  #end() {
    if (this.#over) return;
    this.#over = true;
    this.#lease.signal.removeEventListener('abort', this.#cut);
    this.#job.own.delete(this);
    this.#giveBack?.();
  }

  /** @param {Sql} sql @param {unknown[]} [values] */
  async #run(sql, values, limits = this.#lease.limits) {
    this.#lease.limits.guard();
    return this.#connection.run(sql, values, limits);
  }

  /** @param {Sql} sql */
  begin(sql) { return this.#run(sql); }

  /** Connects if necessary, begins, and asserts the key. */
  async beginAsserted(begin = SQL.begin) {
    const lease = this.#lease;
    const attempt = async () => {
      lease.limits.guard();
      await this.#connection.open();
      let { pairing } = this.#connection;
      if (!pairing) await this.begin(begin);
      await this.assert(async (sql, values) => {
        if (!pairing) return this.call(sql, values);
        lease.limits.guard();
        const result = pairing.beginWith(begin, sql, values, lease.limits);
        pairing = null;  // before Fence 0.4, a job's step takes several statements
        return result.catch((error) => { throw lease.note(error); });
      });
    };
    // An idle connection may have been closed unnoticed.
    await attempt().catch((error) => {
      if (error instanceof ConnectionLost) return attempt();
      throw error;
    });
  }

  async assert(call = this.call.bind(this)) {
    this.xid = await this.#job.assert(asQuery(call));
    if (this.#connection.sqlite) await this.#run(SQL.savepoint);
  }

  /** A call as the owner. @param {Sql} sql @param {unknown[]} values */
  async call(sql, values) {
    this.#lease.limits.guard();
    // The statement would commit by itself.
    if (this.#connection.db && !this.#connection.inTransaction) throw endedEarly();
    return this.#run(sql, values).catch((error) => { throw this.#lease.note(error); });
  }

  /** Throws if other code has ended the transaction, whether or not it has begun another. */
  async verify() {
    try {
      if (this.#connection.sqlite) await this.call(SQL.releaseSavepoint, []);
      else if ((await this.call(SQL.xid, [])).rows[0][0] !== this.xid) throw endedEarly();
    } catch (/** @type {any} */ error) {
      if (/^no such savepoint/.test(error.message)) throw endedEarly();
      if (error.code !== '25P02') throw error;  // `commit` reports a failed transaction
    }
  }

  /** Deferred triggers can make a commit slow. */
  get #commitLimits() {
    const { link, limits } = this.#lease;
    return { ...limits, deadline: Math.max(link.deadline, Math.min(link.lease, 60_000)) };
  }

  /** `verify` and `commit`, if possible in one round trip. */
  async commitVerified() {
    const lease = this.#lease, { pairing } = this.#connection;
    if (!pairing) return this.verify().then(() => this.commit());
    lease.limits.guard();
    // Statements that the application has not awaited come first, and a loss must still cut them.
    const commits = () => this.committing = !lease.loss && !this.#over;
    try {
      const result = await pairing.commitAfter(SQL.requireXid, [this.xid], this.#commitLimits,
        commits);
      if (this.committing) return this.#committed(result);
    } catch (/** @type {any} */ error) {
      // Even a COMMIT that fails ends the transaction, so this one was skipped.
      if (this.#connection.inTransaction) this.committing = false;
      if (this.committing) throw error;
      if (error.code === '22P02') throw endedEarly();
      if (error.code !== '25P02') throw lease.note(error);
    }
    return this.commit();
  }

  async commit() {
    this.#lease.limits.guard();
    this.committing = Boolean(this.#connection.db);
    return this.#committed(await this.#connection.run(SQL.commit, [], this.#commitLimits));
  }

  /** @param {{command?: string}} result of COMMIT */
  async #committed(result) {
    this.#end();
    // PostgreSQL reports a rollback as a success.
    if (result.command !== 'ROLLBACK') return result;
    throw await this.#lease.explain(
      new FenceError('the transaction was rolled back after an ignored error'));
  }

  async rollback() {
    // PostgreSQL has ended the transaction if its COMMIT failed.
    const ended = this.#over || this.committing && !this.#connection.sqlite;
    if (!ended) await this.#connection.rollback();
    this.#end();
  }

  /** Rolls back, and returns what to throw for the error that ended the transaction. */
  async abort(/** @type {unknown} */ thrown) {
    const error = this.#connection.convert(thrown, this.#over);
    await this.rollback();
    if (!(error instanceof ConnectionLost)) return this.#lease.noteIfMine(error);
    const reason = await this.#lease.explain(error);
    return this.committing ? inDoubt(reason) : reason;
  }
}

module.exports = { Transaction };
