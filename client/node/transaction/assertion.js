'use strict';
// One current owner's part in one transaction of a hooked client.
const { SQL, asQuery, isTrue } = require('../connection/statements');
const { Refused, SetupError, refusalIn } = require('../errors');
const { releasedInside } = require('../lease/release_queue');
const { refusalFor } = require('./block');
/** @import { Sql } from '../connection/statements' */
/** @import { Block } from './block' */

class Assertion {
  /** Those set since. A rollback to any other undoes it. @type {(string | undefined)[]} */
  savepoints = [];
  statements = 0;
  /** The code of the error, if the first statement or its COMMIT has failed. */
  firstError = '';
  /** Why the transaction must not commit. @type {Refused | null | undefined} */
  refusal;
  /** The transaction is read-only. */
  isSkipped = false;
  isAutocommit = false;
  isEnding = false;
  /** Its commit marks the job as done. */
  marks = false;
  xid = '';
  #pid = ''; #step = '';
  /** The job's steps that had ended when this one began. @type {import('./job_steps').Earlier} */
  #earlier = { words: [], attempts: 0 };
  /** Whether its commit makes up for those. */
  #counts = true;

  /**
   * @param {import('./guard').Guard} guard @param {Block['transactions']} transactions
   * @param {Block[]} blocks of the call that it precedes
   */
  constructor(guard, transactions, blocks) {
    this.guard = guard;
    this.transactions = transactions;
    this.lease = transactions.lease;
    this.blocks = blocks;
    guard.assertions.set(transactions, this);
    transactions.hooked.add(this);
    transactions.exposed = true;
  }

  /** @param {Sql} [begin] is sent first, in the same round trip */
  async send(begin) {
    const { guard, lease } = this, earlier = this.transactions.steps?.soFar();
    if (lease.session.sqlite) throw this.#inAnotherDatabase();
    const { rows: [row] } = await (earlier
      ? guard.send(SQL.stepIfWritable, [...lease.me, earlier.words.join(' ')], begin)
      : guard.send(SQL.assertIfWritable, lease.me, begin)).catch(async (error) => {
      const isOwned = refusalIn(error) instanceof Refused
        && await lease.session.call(SQL.check, lease.me).catch(() => false);
      throw isOwned ? this.#inAnotherDatabase() : error;
    });
    lease.stallWatch.note();
    this.isSkipped = !row;
    if (!row) return this.#detach();
    [this.#pid, this.xid] = row;
    if (!earlier) return;
    const [step, ...stillOpen] = row[2].split(' ');
    this.#step = step;
    this.#earlier = { ...earlier, words: earlier.words.filter((one) => !stillOpen.includes(one)) };
  }

  #inAnotherDatabase() {
    return new SetupError(`${this.lease} is owned in another database than this hooked pool's;`
      + ' connect the session to the same database, or run the statement in unfenced()');
  }

  /** Why the transaction must not commit, if so. */
  objection() {
    const loss = this.refusal ?? (this.isSkipped || this.transactions.outlasted ? null
      : this.lease.loss);
    return loss && refusalFor(loss);
  }

  /** Forgets later savepoints. False if it is older than the assertion. @param {string} [name] */
  returnTo(name) {
    this.savepoints.length = this.savepoints.lastIndexOf(name) + 1;
    return this.savepoints.length > 0;
  }

  /** The steps of a job whose result is still open. */
  get #steps() {
    const { steps } = this.transactions;
    return this.#step && !steps?.explicit && !this.lease.ended ? steps : undefined;
  }

  /** @param {(sql: Sql, values: unknown[]) => Promise<{rows: any[][]}>} send */
  async hasWritten(send = this.guard.send) {
    // That is the usual way to find out that a row exists.
    if (this.statements === 1 && this.firstError.startsWith('23')) return false;
    // An aborted transaction has lost the locks that would tell.
    return this.guard.status !== 'T'
      || isTrue((await send(SQL.hasWritten, [this.#pid])).rows[0][0]);
  }

  /** Its commit is to mark the job. False if the job cannot be done that way. */
  takeMark() {
    const { steps } = this.transactions;
    this.#steps?.replace(this.#earlier, this.#step);
    return this.marks = !this.isEnding && this.guard.status === 'T'
      && Boolean(steps?.explicit || !steps?.hasFailed);
  }

  async beforeCommit() {
    this.isEnding = true;
    if (this.marks) await this.transactions.steps?.mark(asQuery(this.guard.send));
    else if (this.#steps?.mayHaveFailed(this.#earlier)) this.#counts = await this.hasWritten();
  }

  afterCommit() {
    this.lease.stallWatch.note();
    if (this.#counts) this.#steps?.replace(this.#earlier, this.#step);
  }

  async beforeRollback() {
    const steps = this.#steps;
    this.isEnding = true;
    if (!steps || steps.hasFailed && this.transactions.hooked.size === 1) return;
    if (await this.hasWritten().catch(() => true)) steps.attempt();
  }

  /** The transaction will not commit, so the key need not wait. @param {Refused | null} refusal */
  async abandon(refusal) {
    this.refusal ??= refusal;
    this.#steps?.attempt();
    this.#step = '';
    await this.#detach();
  }

  async end() {
    this.guard.assertions.delete(this.transactions);
    await this.#detach();
  }

  /** The last transaction that outlasts the owner's block releases the key. */
  async #detach() {
    const { lease, transactions: { hooked, outlasted } } = this, { session } = lease;
    if (!hooked.delete(this) || hooked.size > 0 || !outlasted) return;
    if (releasedInside.get(`${lease}`)?.lease === lease) releasedInside.delete(`${lease}`);
    if (session.closing.aborted) session.releases.giveUpLater(lease);
    else await session.releases.giveUp(lease);
  }
}

module.exports = { Assertion };
