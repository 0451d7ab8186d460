'use strict';
// One current owner's part in one transaction of a hooked client.
const { SQL, asQuery, isTrue } = require('../connection/statements');
const { Refused, SetupError, refusalIn } = require('../errors');
const { isWrite, mayHideWrite } = require('../transaction/control');
const { WHY_NOT, logDone, logNotDone, mark, notDone, verdictOf } =
  require('../transaction/job_verdict');
const { refusalFor } = require('./current_block');
/** @import { Sql } from '../connection/statements' */
/** @import { Earlier } from '../transaction/job_steps' */
/** @import { Verdict } from '../transaction/job_verdict' */
/** @import { Ownership } from '../transaction/ownership' */
/** @import { HookedConnection } from './connection_state' */
/** @import { Block } from './current_block' */

/** A job finds out by these, of a unique or an exclusion constraint, that its row exists. */
const DUPLICATES = ['23505', '23P01'];
/** Only a write violates a constraint, or fails because its transaction is read-only. */
const OF_WRITES = /^(23|25006)/;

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
  #pid = ''; #xid = ''; #step = '';
  /** It is known to have written, and no savepoint has undone that. */
  #changedRows = false;
  /** Only its locks can tell what one of its statements has done. */
  #mayHideWrite = false;
  /** The savepoints since the assertion. @type {{name?: string, changedRows: boolean}[]} */
  #savepoints = [];
  #statements = 0;
  /** The first error since the last successful statement. @type {any} */
  #error;
  /** The application has released or closed the client without ending the transaction. */
  #isGivenUp = false;
  /** Why the transaction must not commit. @type {Refused | null | undefined} */
  #refusal;
  /**
   * What a write here makes up for: the job's record at the assertion, but for open steps, and the
   * failure of one of its own statements.
   * @type {Earlier}
   */
  #earlier = { steps: [], failures: [] };
  /** Whether it is known to have written, so that its commit makes up for failures. */
  #makesUp = false;
  /** It is set while the commit is to mark the job. @type {Verdict | undefined} */
  #verdict;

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
  get #isEnding() { return this.#state === 'committing' || this.#state === 'rolling-back'; }

  /** A read-only or abandoned transaction keeps its state until it ends. @param {State} state */
  #enter(state) {
    if (this.#state !== 'read-only' && this.#state !== 'abandoned') this.#state = state;
  }

  /** The job's record, while a transaction can still change the verdict. */
  get #runningJob() {
    const { steps } = this.ownership;
    return steps?.needsFinish || this.lease.ended ? undefined : steps;
  }

  /** The same, if this transaction is one of the job's steps. */
  get #steps() { return this.#step && this.#state !== 'abandoned' ? this.#runningJob : undefined; }

  /** Gives the statement that asserts the key, and the function that must get its row or none. */
  assertion() {
    const { me } = this.lease, { steps } = this.ownership, earlier = steps?.soFar();
    /** @param {string[]} [row] */
    const take = (row) => {
      this.lease.stallWatch.note();
      this.#enter(row ? 'asserted' : 'read-only');
      if (!row) return this.ownership.detach(this);
      [, this.#xid, this.#pid] = row;
      if (!earlier) return;
      const [step, ...open] = row[0].split(' ');
      this.#step = step;
      this.#earlier = { ...earlier, steps: earlier.steps.filter((one) => !open.includes(one)) };
    };
    return steps ? { sql: SQL.stepIfWritable, values: [...me, steps.unconfirmed.join(' ')], take }
      : { sql: SQL.assertIfWritable, values: me, take };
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

  /** Whether the job must ask for the locks of that statement. @param {unknown} text */
  needsLocksOf(text) {
    return Boolean(this.#runningJob?.lacksWrite) && !this.#changedRows && mayHideWrite(text);
  }

  /** Takes a pipeline's answer to that question. @param {string[]} [row] */
  noteLocks(row) { this.#changedRows ||= isTrue(row?.[0]); }

  /** @param {unknown} text */
  beforeStatement(text) {
    this.#statements += 1;
    this.#mayHideWrite ||= this.needsLocksOf(text);
  }

  /** @param {boolean} changedRows by the command tags of the statement that has succeeded */
  afterSuccess(changedRows) {
    this.#changedRows ||= changedRows;
    this.#error = undefined;
  }

  /**
   * A failed write is recorded at once, because a savepoint may let its transaction go on.
   * @param {any} error of a statement or of the commit @param {unknown} text of that statement
   */
  afterError(error, text) {
    const code = `${error?.code}`, steps = this.#runningJob;
    this.#error ??= error;
    if (!steps || DUPLICATES.includes(code) || !(OF_WRITES.test(code) || isWrite(text))) return;
    const others = this.#earlier.failures.filter(({ cause }) => cause !== 'hooked');
    this.#earlier = { ...this.#earlier, failures: [...others, steps.fail('hooked', this.#error)] };
  }

  /** @param {string} [name] */
  afterSavepoint(name) { this.#savepoints.push({ name, changedRows: this.#changedRows }); }

  /** @param {string} [name] */
  afterRelease(name) { if (this.#dropSavepointsAfter(name)) this.#savepoints.pop(); }

  /** Returns false if a rollback to that savepoint undoes the assertion. @param {string} [name] */
  returnTo(name) {
    const savepoint = this.#dropSavepointsAfter(name);
    if (savepoint) this.#changedRows = savepoint.changedRows;
    return Boolean(savepoint);
  }

  /** Gives the savepoint itself, unless it is older than the assertion. @param {string} [name] */
  #dropSavepointsAfter(name) {
    const savepoints = this.#savepoints;
    while (savepoints.length > 0 && savepoints.at(-1)?.name !== name) savepoints.pop();
    return savepoints.at(-1);
  }

  giveUp() { this.#isGivenUp = true; }

  /** @typedef {(sql: Sql, values: unknown[]) => Promise<{rows: any[][]}>} Ask */

  /** Whether it has tried to write. Its locks tell if no command tag has. @param {Ask} ask */
  async #hasWritten(ask = this.#connection.send) {
    if (this.#statements === 1 && DUPLICATES.includes(this.#error?.code)) return false;
    // An aborted transaction has lost the locks that would tell.
    if (this.#changedRows || this.#connection.status !== 'T') return true;
    const holdsWriteLock = isTrue((await ask(SQL.hasWritten, [this.#pid])).rows[0][0]);
    this.#changedRows ||= holdsWriteLock && this.#mayHideWrite;
    return holdsWriteLock;
  }

  #fail() {
    // Work that has seen an error has not merely forgotten its COMMIT.
    this.#steps?.fail(this.#isGivenUp && !this.#error ? 'given-up' : 'hooked', this.#error);
  }

  /**
   * Whether the job depends on this transaction, which is still open at the end of the work. An
   * aborted one does not wait for its rollback to count as a failure.
   * @param {Ask} ask
   */
  async decidesJob(ask) {
    if (this.#isEnding) return true;
    if (this.#connection.status !== 'E') return await this.#hasWritten(ask) || this.#isEnding;
    if (await this.#hasWritten(ask)) this.#fail();
    return false;
  }

  /** Leaves the job's mark to the commit, or throws if the job cannot be done that way. */
  takeMark() {
    const { steps } = this.ownership;
    const canCommit = !this.#isEnding && this.#connection.status === 'T';
    if (!steps || !canCommit) throw notDone(WHY_NOT.leftOpen);
    this.#steps?.noteCommit(this.#step, this.#earlier, true);
    const verdict = verdictOf(steps, this.#changedRows);
    // The application may have called `finish` in this transaction, which only its commit shows.
    if (!verdict.mayMark && !steps.needsFinish) throw notDone(verdict.whyNot);
    this.#verdict = verdict;
  }

  /** Warns if the commit, which will now not happen, was to mark the job. */
  #dropMark() {
    const { steps } = this.ownership;
    const inDoubt = this.#state === 'committing' && this.#connection.isBroken;
    if (steps && this.#verdict) logNotDone(steps, inDoubt);
    this.#verdict = undefined;
  }

  async beforeCommit() {
    const { steps } = this.ownership;
    this.#enter('committing');
    // After a pipeline's COMMIT, the locks can no longer be asked for.
    const mustAsk = this.#mayHideWrite && this.#steps?.lacksWrite && this.#connection.status === 'T'
      || !this.#verdict && this.#steps?.mayKeepDue(this.#earlier);
    const hasWritten = mustAsk ? await this.#hasWritten() : this.#changedRows;
    if (steps && this.#verdict) {
      // Since the end of the work, a rollback to a savepoint may have undone the write.
      const verdict = this.#verdict = verdictOf(steps, this.#changedRows);
      if (await mark(steps, verdict, asQuery(this.#connection.send))) return;
      throw notDone(verdict.whyNot);
    }
    this.#makesUp = hasWritten;
  }

  afterCommit() {
    const { steps } = this.ownership;
    if (steps && this.#verdict) logDone(steps, this.#verdict);
    this.#steps?.noteCommit(this.#step, this.#earlier, this.#makesUp);
    if (this.#changedRows) this.#steps?.noteCommittedWrite();
  }

  async beforeRollback() {
    const steps = this.#steps;
    this.#dropMark();
    this.#enter('rolling-back');
    if (!steps) return;
    // The question costs a round trip, and one more plain rollback would not change the verdict.
    const addsNothing = steps.hasFailed && this.ownership.hooked.size === 1
      && !this.#error && !this.#isGivenUp;
    if (!addsNothing && await this.#hasWritten().catch(() => true)) this.#fail();
  }

  /** The transaction will not commit, so the key need not wait. @param {Refused | null} refusal */
  async abandon(refusal) {
    this.#refusal ??= refusal;
    this.#dropMark();
    this.#fail();
    this.#enter('abandoned');
    await this.ownership.detach(this);
  }

  async end() {
    this.#state = 'ended';
    this.#connection.transactions.delete(this.ownership);
    await this.ownership.detach(this);
  }
}

module.exports = { HookedTransaction };
