'use strict';
// A transaction that the client begins and commits as an owner. It notices a silent rollback, and
// reports an unknown outcome.
const { SQL, asQuery, portable } = require('../connection/statements');
const { isBreak, isDiskFull, isOutage } = require('../connection/transient_errors');
const { ConnectionLost, FenceError, Refused, driverError, inDoubt } = require('../errors');
const { commitDeadline } = require('../timing');
const { borrow } = require('./borrow');
const { EarlyEndWatch, endedEarly } = require('./ended_early');
/** @import { Connection } from '../connection/connection' */
/** @import { Sql } from '../connection/statements' */
/** @import { Lease } from '../lease/states' */

/** @typedef {{lease: Lease, own?: Set<Transaction>}} Owner */
/**
 * In the state `committing`, the COMMIT may have reached the database.
 * @typedef {'open' | 'committing' | 'ended'} State
 */
/**
 * How a failed transaction has ended.
 * - `rolled-back`: the error itself tells the caller what to do.
 * - `in-doubt`: the COMMIT got no answer.
 * - `ended-early`: the work may have committed by itself, and the error would invite a repeat.
 * @typedef {'rolled-back' | 'in-doubt' | 'ended-early'} Outcome
 */

class Transaction {
  #state = /** @type {State} */ ('open');
  /** The ID is null until the key is asserted, and then undefined on SQLite. */
  #xid = /** @type {string | null | undefined} */ (null);
  #owner; #lease; #giveBack;

  /** Waits for a connection of the session. @param {Owner} owner */
  static async borrow(owner) {
    const { lease } = owner, [connection, giveBack] = await borrow(lease);
    await lease.session.pool.verify(connection);
    return new Transaction(owner, connection, giveBack);
  }

  /**
   * Commits one statement at READ COMMITTED.
   * @param {Lease} lease @param {Sql} sql @param {unknown[]} values
   * @param {unknown[]} answers gets the result, even if the commit then fails
   */
  static async single(lease, sql, values, answers = []) {
    const transaction = await Transaction.borrow({ lease });
    try {
      await transaction.beginAsserted(SQL.beginReadCommitted);
      answers.push((await transaction.call(sql, values)).rows[0][0]);
      await transaction.commit();
      return answers.at(-1);
    } catch (error) {
      throw await transaction.abort(error);
    }
  }

  /** @param {Owner} owner @param {Connection} connection */
  constructor(owner, connection, giveBack = () => {}) {
    this.#owner = owner;
    this.#lease = owner.lease;
    this.connection = connection;
    this.watch = new EarlyEndWatch(connection);
    this.#giveBack = giveBack;
    owner.own?.add(this);
    this.#lease.signal.addEventListener('abort', this.#cut);
  }

  get xid() { return this.#xid; }
  get hasAsserted() { return this.#xid !== null; }
  get #isCommitting() { return this.#state === 'committing'; }

  /** @param {'open' | 'committing'} state */
  #enter(state) { if (this.#state !== 'ended') this.#state = state; }

  /** At a loss, this frees the transaction's locks and ends a statement that hangs. */
  #cut = () => {
    if (this.#isCommitting) return;
    const { group, session, heldUntil } = this.#lease;
    const limited = Math.min(session.maxStall ?? Infinity, heldUntil) < Infinity;
    this.watch.endLoan();  // a pool's `close` may keep the connection for its next user
    if (group || limited) session.pool.interrupt(this.connection);
    else this.connection.close();
    this.#end();
  };

  #end() {
    if (this.#state === 'ended') return;
    this.#state = 'ended';
    this.#lease.signal.removeEventListener('abort', this.#cut);
    this.#owner.own?.delete(this);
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
      const { pairing } = this.connection;
      if (!pairing) await this.run(begin);
      await this.assert(async (sql, values) => {
        if (!pairing) return this.call(sql, values);
        lease.limits.guard();
        return pairing.beginWith(begin, sql, values, lease.limits)
          .catch((error) => { throw lease.note(error); });
      });
    };
    // An idle connection may have been closed unnoticed.
    await attempt().catch((error) => {
      if (error instanceof ConnectionLost) return attempt();
      throw error;
    });
  }

  async assert(call = this.call.bind(this)) {
    [, this.#xid] = await asQuery(call)(...portable(this.#lease, 'fence_assert'));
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
    if (this.connection.sqlite) {
      const failure = this.watch.endLoan();
      if (failure) throw failure;
      return;
    }
    try {
      if ((await this.call(SQL.xid, [])).rows[0][0] !== this.xid) throw endedEarly();
    } catch (/** @type {any} */ error) {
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
    const commits = () => {
      if (!lease.loss) this.#enter('committing');
      return this.#isCommitting;
    };
    try {
      const result = await pairing.commitAfter(SQL.requireXid, [this.xid], this.#commitLimits,
        commits);
      if (this.#isCommitting) return this.#committed(result);
    } catch (/** @type {any} */ error) {
      // Even a COMMIT that fails ends the transaction, so this one was skipped.
      if (this.connection.inTransaction) this.#enter('open');
      if (this.#isCommitting) throw error;
      if (error.code === '22P02') throw endedEarly();
      if (error.code !== '25P02') throw lease.note(error);
    }
    return this.commit();
  }

  async commit() {
    this.#lease.limits.guard();
    this.#enter(this.connection.db ? 'committing' : 'open');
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
    this.#owner.own?.delete(this);  // the `release` of a wrapped client does not wait for this
    // PostgreSQL has ended the transaction if its COMMIT failed.
    const ended = this.#state === 'ended' || this.#isCommitting && !this.connection.sqlite;
    if (!ended) await this.connection.rollback();
    this.#end();
  }

  /**
   * Whether a caller that outlasts this error would repeat what the work has committed itself.
   * @param {unknown} error
   */
  invitesRepeat(error) {
    return this.watch.mayHaveCommitted
      && (error instanceof ConnectionLost || isOutage(error) || isDiskFull(error));
  }

  /** @type {(error: unknown, failedIn: State) => Outcome} */
  #outcomeOf(error, failedIn) {
    if (this.invitesRepeat(error)) return 'ended-early';
    if (failedIn === 'committing' && error instanceof ConnectionLost) return 'in-doubt';
    return 'rolled-back';
  }

  /** Rolls back, and returns what to throw for the error that ended the transaction. */
  async abort(/** @type {unknown} */ thrown) {
    const failedIn = this.#state, error = this.connection.convert(thrown, failedIn === 'ended');
    const hasEnded = this.watch.endLoan() instanceof FenceError, cause = driverError(error);
    await this.rollback();
    // The extension's refusal of a late commit says only "constraint failed". A full disk is left
    // out here, because SQLite may then have ended the transaction itself.
    const isLateCommit = cause?.code === 'SQLITE_CONSTRAINT_COMMITHOOK';
    if (hasEnded && (isLateCommit || isOutage(error) || isBreak(cause))) return endedEarly(error);
    const reason = error instanceof ConnectionLost ? await this.#lease.explain(error) : error;
    switch (this.#outcomeOf(error, failedIn)) {
      case 'rolled-back': return this.#lease.noteIfMine(reason);
      case 'in-doubt': return inDoubt(reason);
      case 'ended-early': return reason instanceof Refused ? inDoubt(reason) : endedEarly(error);
    }
  }
}

module.exports = { Transaction };
