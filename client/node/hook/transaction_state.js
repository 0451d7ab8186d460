'use strict';
// One current owner's part in one transaction of a hooked client.
const { SQL, asQuery, isTrue } = require('../connection/statements');
const { Refused, SetupError, refusalIn } = require('../errors');
const { WHY_NOT } = require('../transaction/job_verdict');
const { keepJobsDue, refusalFor } = require('./current_block');
/** @import { Sql } from '../connection/statements' */
/** @import { Ownership } from '../transaction/ownership' */
/** @import { HookedConnection } from './connection_state' */
/** @import { Block } from './current_block' */

/**
 * docs/internals/hooks.md draws these states. Only the methods of HookedTransaction change them.
 * - `unasserted`: the assertion has not been answered yet.
 * - `asserted`: the transaction can commit only while the key is owned.
 * - `read-only`: the server has skipped the assertion, so the key does not matter.
 * - `committing`, `rolling-back`: the hook is about to send that statement, or has sent it.
 * - `abandoned`: the transaction was left open, or its connection broke, so it will not commit.
 * - `ended`: the transaction is over, or a rollback to a savepoint has undone the assertion.
 * @typedef {'unasserted' | 'asserted' | 'read-only' | 'committing' | 'rolling-back' | 'abandoned'
 *   | 'ended'} State
 */

class HookedTransaction {
  #state = /** @type {State} */ ('unasserted');
  #connection; #isAutocommit;
  #pid = ''; #xid = '';
  /** The names of the savepoints since the assertion. @type {(string | undefined)[]} */
  #savepoints = [];
  /** A statement has succeeded since the assertion, so an error has something to undo. */
  #hasSucceeded = false;
  /** Why the transaction must not commit. @type {Refused | null | undefined} */
  #refusal;
  #wasGivenToAssertOn = false;
  /** Its commit is to mark the job. */
  #carriesMark = false;

  /**
   * @param {HookedConnection} connection @param {Ownership} ownership
   * @param {Block[]} blocks of the statement for which the key is asserted
   * @param {boolean} isAutocommit the hook begins this transaction for that one statement
   */
  constructor(connection, ownership, blocks, isAutocommit) {
    this.#connection = connection;
    this.#isAutocommit = isAutocommit;
    this.ownership = ownership;
    this.lease = ownership.lease;
    this.blocks = blocks;
    connection.transactions.set(ownership, this);
    ownership.attach(this);
  }

  get xid() { return this.#xid; }
  get isReadOnly() { return this.#state === 'read-only'; }
  get isAborted() { return this.#hasSucceeded && this.#connection.status === 'E'; }

  /** A read-only or abandoned transaction keeps its state until it ends. @param {State} state */
  #enter(state) {
    if (this.#state !== 'read-only' && this.#state !== 'abandoned') this.#state = state;
  }

  /** Gives the statement that asserts the key, and the function that must get its row or none. */
  assertion() {
    /** @param {string[]} [row] */
    const take = (row) => {
      this.lease.stallWatch.note();
      this.#enter(row ? 'asserted' : 'read-only');
      if (!row) return this.ownership.detach(this);
      [, this.#xid, this.#pid] = row;
    };
    return { sql: SQL.assertIfWritable, values: this.lease.me, take };
  }

  /** Asserts the key. @param {Sql} [begin] is sent first, in the same round trip */
  async assert(begin) {
    if (this.lease.session.sqlite) throw this.#inAnotherDatabase();
    const { sql, values, take } = this.assertion();
    const { rows } = await this.#connection.send(sql, values, begin).catch(async (error) => {
      throw await this.explainAssertion(error);
    });
    await take(rows[0]);
  }

  /** Returns what to throw for the assertion's error. @param {any} error */
  async explainAssertion(error) {
    const { lease } = this;
    delete error.where;  // that member can quote the writer
    // With these classes of SQLSTATE, the database lacks Fence, or the role lacks the grant.
    if (/^(3F|42)/.test(error.code)) keepJobsDue([this], error.message);
    const isOwned = refusalIn(error) instanceof Refused
      && await lease.session.call(SQL.check, lease.me).catch(() => false);
    return isOwned ? this.#inAnotherDatabase() : error;
  }

  #inAnotherDatabase() {
    return new SetupError(`${this.lease} is owned in another database than this hooked pool's;`
      + ' connect the session to the same database, or run the statement in unfenced()');
  }

  /** Whether that block should have ended this transaction. @param {Block} block */
  belongsTo(block) {
    return block.begun.has(this.#connection) || this.#isAutocommit && this.blocks.includes(block);
  }

  /** Throws a refusal unless the transaction may commit. */
  require() {
    const loss = this.#refusal
      ?? (this.isReadOnly || this.ownership.isOutlasted ? null : this.lease.loss);
    if (loss) throw refusalFor(loss);
  }

  /** @param {Refused} refusal of a statement, which the commit is to get too */
  noteRefusal(refusal) { this.#refusal ??= refusal; }

  noteAssertOn() { this.#wasGivenToAssertOn = true; }

  afterStatement() { this.#hasSucceeded = true; }

  /** @param {string} [name] */
  afterSavepoint(name) { this.#savepoints.push(name); }

  /** @param {string} [name] */
  afterRelease(name) { if (this.returnTo(name)) this.#savepoints.pop(); }

  /** Returns false if a rollback to that savepoint undoes the assertion. @param {string} [name] */
  returnTo(name) {
    this.#savepoints.length = this.#savepoints.lastIndexOf(name) + 1;
    return this.#savepoints.length > 0;
  }

  /** Why it cannot carry a job's mark, if it cannot. */
  get obstacle() {
    const { status } = this.#connection;
    if (status === 'E') return WHY_NOT.aborted;
    const awaitsCommit = this.#state === 'asserted' && status === 'T' && !this.#isAutocommit;
    return awaitsCommit ? undefined : WHY_NOT.leftOpen;
  }

  /** Whether the job depends on this transaction, which is still open at the end of the work. */
  async decidesJob() {
    const { status } = this.#connection;
    if (['rolling-back', 'ended'].includes(this.#state) || status === 'broken') return false;
    if (this.#wasGivenToAssertOn) return true;
    if (status === 'E') return this.isAborted;
    // The question goes through the session, because other code may be using the hooked client.
    return Boolean(this.obstacle)
      || isTrue((await this.ownership.askAtEnd(SQL.hasWritten, [this.#pid])).rows[0][0]);
  }

  /** Leaves the job's mark to the commit. */
  takeMark() { this.#carriesMark = true; }

  /** Warns if the commit, which will now not happen, was to mark the job. */
  #dropMark() {
    const inDoubt = this.#state === 'committing' && this.#connection.isBroken;
    if (this.#carriesMark) this.ownership.verdict?.logNotDone(inDoubt);
    this.#carriesMark = false;
  }

  async beforeCommit() {
    this.#enter('committing');
    if (this.#carriesMark) await this.ownership.verdict?.mark(asQuery(this.#connection.send));
  }

  afterCommit() {
    if (this.#carriesMark) this.ownership.verdict?.logDone();
    this.#carriesMark = false;
  }

  beforeRollback() {
    this.#dropMark();
    this.#enter('rolling-back');
  }

  /** The transaction will not commit, so the key need not wait. @param {Refused | null} refusal */
  async abandon(refusal) {
    this.#refusal ??= refusal;
    this.#dropMark();
    this.#enter('abandoned');
    await this.ownership.detach(this);
  }

  async end() {
    this.#dropMark();  // a statement such as PREPARE TRANSACTION ends it without a commit
    this.#state = 'ended';
    this.#connection.transactions.delete(this.ownership);
    await this.ownership.detach(this);
  }
}

module.exports = { HookedTransaction };
