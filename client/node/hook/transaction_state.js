'use strict';
// One current owner's part in one transaction of a hooked client.
const { SQL, asQuery, isTrue } = require('../connection/statements');
const { Refused, SetupError, refusalIn } = require('../errors');
const { mark, notDone, verdictOf } = require('../transaction/job_verdict');
const { refusalFor } = require('./current_block');
/** @import { Sql } from '../connection/statements' */
/** @import { Earlier } from '../transaction/job_steps' */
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
  #pid = ''; #xid = ''; #step = '';
  /** The savepoints that are newer than the assertion. @type {(string | undefined)[]} */
  #savepoints = [];
  #statements = 0;
  /** The code of the error, if the first statement or its COMMIT has failed. */
  #firstError = '';
  /** Why the transaction must not commit. @type {Refused | null | undefined} */
  #refusal;
  /** What the job's record held at the assertion, but for open steps. @type {Earlier} */
  #earlier = { steps: [] };
  /** Whether the commit makes up for the earlier failures of the job. */
  #makesUp = true;
  /** Whether the commit is to mark the job, because the transaction has outlasted the work. */
  #marksJob = false;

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
  get isEnding() { return this.#state === 'committing' || this.#state === 'rolling-back'; }

  /** A read-only or abandoned transaction keeps its state until it ends. @param {State} state */
  #enter(state) {
    if (this.#state !== 'read-only' && this.#state !== 'abandoned') this.#state = state;
  }

  /** The job's record, while this transaction can still change the verdict. */
  get #steps() {
    const { steps } = this.ownership, hasStep = this.#step && this.#state !== 'abandoned';
    return hasStep && !steps?.needsFinish && !this.lease.ended ? steps : undefined;
  }

  /** Asserts the key. @param {Sql} [begin] is sent first, in the same round trip */
  async assert(begin) {
    const { lease } = this, { send } = this.#connection, earlier = this.ownership.steps?.soFar();
    if (lease.session.sqlite) throw this.#inAnotherDatabase();
    const { rows: [row] } = await (earlier
      ? send(SQL.stepIfWritable, [...lease.me, earlier.steps.join(' ')], begin)
      : send(SQL.assertIfWritable, lease.me, begin)).catch(async (error) => {
      const isOwned = refusalIn(error) instanceof Refused
        && await lease.session.call(SQL.check, lease.me).catch(() => false);
      throw isOwned ? this.#inAnotherDatabase() : error;
    });
    lease.stallWatch.note();
    this.#enter(row ? 'asserted' : 'read-only');
    if (!row) return this.ownership.detach(this);
    [this.#pid, this.#xid] = row;
    if (!earlier) return;
    const [step, ...stillOpen] = row[2].split(' ');
    this.#step = step;
    this.#earlier = { ...earlier, steps: earlier.steps.filter((one) => !stillOpen.includes(one)) };
  }

  #inAnotherDatabase() {
    return new SetupError(`${this.lease} is owned in another database than this hooked pool's;`
      + ' connect the session to the same database, or run the statement in unfenced()');
  }

  /** Whether that block should have ended this transaction. @param {Block} block */
  belongsTo(block) {
    return block.begun.has(this.#connection) || this.#isAutocommit && this.blocks.includes(block);
  }

  /** Gives the refusal for the commit, or null if the transaction may commit. */
  objection() {
    const loss = this.#refusal
      ?? (this.isReadOnly || this.ownership.isOutlasted ? null : this.lease.loss);
    return loss && refusalFor(loss);
  }

  /** @param {Refused} refusal of a statement, which the commit is to get too */
  noteRefusal(refusal) { this.#refusal ??= refusal; }

  beforeStatement() { this.#statements += 1; }

  /** @param {any} error of a statement or of the commit */
  afterError(error) { if (this.#statements === 1) this.#firstError ||= `${error?.code}`; }

  /** @param {string} [name] */
  afterSavepoint(name) { this.#savepoints.push(name); }

  /** @param {string} [name] */
  afterRelease(name) { this.#savepoints.length = Math.max(this.#savepoints.lastIndexOf(name), 0); }

  /** Returns false if a rollback to that savepoint undoes the assertion. @param {string} [name] */
  returnTo(name) {
    this.#savepoints.length = this.#savepoints.lastIndexOf(name) + 1;
    return this.#savepoints.length > 0;
  }

  /** @param {(sql: Sql, values: unknown[]) => Promise<{rows: any[][]}>} ask */
  async hasWritten(ask = this.#connection.send) {
    // A first statement that violates a constraint is the usual way to find out that a row exists.
    if (this.#statements === 1 && this.#firstError.startsWith('23')) return false;
    // An aborted transaction has lost the locks that would tell.
    return this.#connection.status !== 'T'
      || isTrue((await ask(SQL.hasWritten, [this.#pid])).rows[0][0]);
  }

  /** Leaves the job's mark to the commit. Returns false if the job cannot be done that way. */
  takeMark() {
    const { steps } = this.ownership;
    this.#steps?.noteCommit(this.#step, this.#earlier);
    return this.#marksJob = !this.isEnding && this.#connection.status === 'T'
      && Boolean(steps && (steps.needsFinish || verdictOf(steps).mayMark));
  }

  async beforeCommit() {
    const { steps } = this.ownership;
    this.#enter('committing');
    if (steps && this.#marksJob) {
      const verdict = verdictOf(steps), query = asQuery(this.#connection.send);
      if (!await mark(steps, verdict, query)) throw notDone(verdict.whyNot);
    } else if (this.#steps?.mayKeepDue(this.#earlier)) {
      this.#makesUp = await this.hasWritten();
    }
  }

  afterCommit() {
    this.lease.stallWatch.note();
    if (this.#makesUp) this.#steps?.noteCommit(this.#step, this.#earlier);
  }

  async beforeRollback() {
    const steps = this.#steps;
    this.#enter('rolling-back');
    if (!steps || steps.hasFailed && this.ownership.hooked.size === 1) return;
    if (await this.hasWritten().catch(() => true)) steps.fail();
  }

  /** The transaction will not commit, so the key need not wait. @param {Refused | null} refusal */
  async abandon(refusal) {
    this.#refusal ??= refusal;
    this.#steps?.fail();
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
