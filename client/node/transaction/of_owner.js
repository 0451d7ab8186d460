'use strict';
// A transaction that the client begins and commits as an owner. It notices a silent rollback, and
// reports an unknown outcome.
const { SQL, asQuery } = require('../connection/statements');
const { isDiskFull, isOutage } = require('../connection/transient_errors');
const { ConnectionLost, FenceError, Refused, inDoubt } = require('../errors');
const { commitDeadline } = require('../timing');
const { borrow } = require('./borrow');
const { Loan } = require('./loan');
const { Transactions } = require('./of_application');
/** @import { Connection } from '../connection/connection' */
/** @import { Sql } from '../connection/statements' */

/** @param {unknown} [cause] */
const endedEarly = (cause) => new FenceError('the transaction has ended early: any writes before'
  + " the work's own COMMIT are stored, and others may not be; do not ignore its errors, commit it"
  + " or roll it back. For an ORM's own transaction, use owner.assertOn", { cause });

class Transaction {
  /** COMMIT may have reached the database. */
  committing = false;
  /** Null until it has asserted the key, and then undefined on SQLite. */
  xid = /** @type {string | null | undefined} */ (null);
  #lease; #transactions; #giveBack;
  #over = false;

  /** Waits for a connection of the session. @param {Transactions} transactions */
  static async borrow(transactions) {
    const { lease } = transactions, [connection, giveBack] = await borrow(lease);
    await lease.session.pool.verify(connection);
    return new Transaction(transactions, connection, giveBack);
  }

  /**
   * Commits one statement at READ COMMITTED. Like an append, it is no step of the owner's job.
   * @param {Transactions['lease']} lease @param {Sql} sql @param {unknown[]} values
   * @param {unknown[]} answers gets the result, even if the commit then fails
   */
  static async single(lease, sql, values, answers = []) {
    const transaction = await Transaction.borrow(new Transactions(lease));
    try {
      await transaction.beginAsserted(SQL.beginReadCommitted);
      answers.push((await transaction.call(sql, values)).rows[0][0]);
      await transaction.commit();
      return answers.at(-1);
    } catch (error) {
      throw await transaction.abort(error);
    }
  }

  /** @param {Transactions} transactions @param {Connection} connection */
  constructor(transactions, connection, giveBack = () => {}) {
    this.#lease = transactions.lease;
    this.#transactions = transactions;
    this.connection = connection;
    this.loan = new Loan(connection);
    this.#giveBack = giveBack;
    transactions.own.add(this);
    transactions.steps?.attempt();
    this.#lease.signal.addEventListener('abort', this.#cut);
  }

  /** At a loss, this frees the transaction's locks and ends a statement that hangs. */
  #cut = () => {
    if (this.committing) return;
    const { group, session, heldUntil } = this.#lease;
    const limited = Math.min(session.maxStall ?? Infinity, heldUntil) < Infinity;
    if (group || limited) session.pool.interrupt(this.connection);
    else this.connection.close();
    this.#end();
  };

  #end() {
    if (this.#over) return;
    this.#over = true;
    this.#lease.signal.removeEventListener('abort', this.#cut);
    this.#transactions.own.delete(this);
    this.#giveBack();
  }

  /** @param {Sql} sql @param {unknown[]} [values] */
  async run(sql, values) {
    this.#lease.limits.guard();
    return this.connection.run(sql, values, this.#lease.limits);
  }

  /** Connects if necessary, begins, and asserts the key. */
  async beginAsserted(begin = SQL.begin) {
    const lease = this.#lease;
    const attempt = async () => {
      lease.limits.guard();
      await this.connection.open();
      let { pairing } = this.connection;
      if (!pairing) await this.run(begin);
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
    this.xid = await this.#transactions.assert(asQuery(call));
    if (this.connection.sqlite) await this.run(SQL.savepoint);
  }

  /** A call as the owner. @param {Sql} sql @param {unknown[]} values */
  async call(sql, values) {
    this.#lease.limits.guard();
    // The statement would commit by itself.
    if (this.connection.db && !this.connection.inTransaction) throw endedEarly();
    return this.run(sql, values).catch((error) => { throw this.#lease.note(error); });
  }

  /** Throws if other code has ended the transaction, whether or not it has begun another. */
  async verify() {
    try {
      if (this.connection.sqlite) await this.call(SQL.releaseSavepoint, []);
      else if ((await this.call(SQL.xid, [])).rows[0][0] !== this.xid) throw endedEarly();
    } catch (/** @type {any} */ error) {
      if (/^no such savepoint/.test(error.message)) throw endedEarly();
      if (error.code !== '25P02') throw error;  // `commit` reports a failed transaction
    }
  }

  get #commitLimits() {
    return { ...this.#lease.limits, deadline: commitDeadline(this.#lease.session.lease) };
  }

  /** `verify` and `commit`, if possible in one round trip. */
  async commitVerified() {
    const lease = this.#lease, { pairing } = this.connection;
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
      if (this.connection.inTransaction) this.committing = false;
      if (this.committing) throw error;
      if (error.code === '22P02') throw endedEarly();
      if (error.code !== '25P02') throw lease.note(error);
    }
    return this.commit();
  }

  async commit() {
    this.#lease.limits.guard();
    this.committing = Boolean(this.connection.db);
    return this.#committed(await this.connection.run(SQL.commit, [], this.#commitLimits));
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
    const ended = this.#over || this.committing && !this.connection.sqlite;
    if (!ended) await this.connection.rollback();
    this.#end();
  }

  /**
   * Whether a caller that outlasts this error would repeat what the work has committed itself.
   * @param {unknown} error
   */
  invitesRepeat(error) { return this.loan.committed && (isOutage(error) || isDiskFull(error)); }

  /** Rolls back, and returns what to throw for the error that ended the transaction. */
  async abort(/** @type {unknown} */ thrown) {
    const error = this.connection.convert(thrown, this.#over);
    // After a full disk, SQLite may have ended the transaction itself.
    if (this.xid === undefined && !this.#over && !this.committing && isOutage(error)) {
      this.loan.checkSavepoint();
    }
    await this.rollback();
    if (!(error instanceof ConnectionLost)) {
      return this.invitesRepeat(error) ? endedEarly(error) : this.#lease.noteIfMine(error);
    }
    const reason = await this.#lease.explain(error);
    // A transient error would have the caller store the same again.
    if (this.loan.committed) return reason instanceof Refused ? inDoubt(reason) : endedEarly(error);
    return this.committing ? inDoubt(reason) : reason;
  }
}

module.exports = { Transaction };
