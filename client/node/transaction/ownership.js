'use strict';
// The calls and transactions of one key's owner. It runs them in order, and at the end of the work
// decides in which transaction the job is marked and the key is released.
const { now, unlessAborted } = require('../clock');
const { Queue } = require('../connection/queue');
const { SQL } = require('../connection/statements');
const { isBreak } = require('../connection/transient_errors');
const { ConnectionLost, FenceError, Refused, Unconfirmed, driverError, hide, refusalIn } =
  require('../errors');
const { noteReleaseInside, releasedInside } = require('../lease/release_queue');
const { inside, refuseNesting, scopes } = require('../lease/scope');
const { RELEASE_DEADLINE, renewalPause } = require('../timing');
const { JobVerdict, WHY_NOT } = require('./job_verdict');
const { ApplicationTransactions } = require('./of_application');
const { Transaction } = require('./of_owner');
/** @import { Sql } from '../connection/statements' */
/** @import { Lease } from '../lease/states' */

/** @typedef {Lease | Transaction} Via the transaction that the caller is in, if there is one */
/**
 * What an ownership needs of a HookedTransaction, whose class lies in a higher folder.
 * @typedef {object} Hooked
 * @property {string} xid @property {string} [obstacle] @property {() => void} takeMark
 * @property {() => Promise<boolean>} decidesJob @property {() => void} noteAssertOn
 * @property {(block: any) => boolean} belongsTo @property {boolean} isAborted
 * @property {(refusal: Refused | null) => Promise<void>} abandon
 */

const LEFT_OPEN = 1000;  // how long a transaction may outlast the work of a scheduled job

class Ownership {
  /** A transaction holds this queue, and the calls from inside its callback share another. */
  queue = new Queue();
  /** The open transactions that the client has begun. @type {Set<Transaction>} */
  own = new Set();
  /** The open transactions in which a hook has asserted the key. @type {Set<Hooked>} */
  hooked = new Set();
  /** How many calls of a wrapped pool are waiting for a client. */
  checkouts = 0;
  /** @type {import('../lease/scope').Scope & {transaction: Transaction, queue: Queue} | null} */
  #scope = null;
  /** How many calls of `transaction` are running or waiting for their turn. */
  #pending = 0;
  /** The key may have been asserted on a connection of the application. */
  #mayHaveAsserted = false;
  #isOutlasted = false;
  /** It is set when a job's work returns. */
  #repeatUntil = -Infinity;
  /** @type {Promise<any[] | undefined> | undefined} */
  #successor;

  /** @param {Lease} lease @param {import('../lease/job').Job} [job] */
  constructor(lease, job) {
    this.lease = lease;
    this.verdict = job && new JobVerdict(job, this);
    this.ofApplication = new ApplicationTransactions(this);
  }

  /** This owner's transaction, if the caller is inside its callback. */
  get inner() { return this.#scope && scopes().includes(this.#scope) ? this.#scope : null; }

  /** Whether the work has ended, and left the release to the last hooked transaction. */
  get isOutlasted() { return this.#isOutlasted; }

  /**
   * Runs a call after the earlier ones. A call from a transaction's callback joins the transaction.
   * @type {<T>(work: (via: Via) => Promise<T>) => Promise<T>}
   */
  turn(work) {
    const { queue, transaction } = this.inner ?? { queue: this.queue, transaction: null };
    if (queue.idle) return queue.run(() => work(transaction ?? this.lease));
    // A transaction's callback may never return, but a loss must end the wait for it.
    return new Promise((resolve, reject) => {
      const { signal } = this.lease, abort = () => reject(signal.reason);
      if (signal.aborted) return abort();
      if (this.#pending > 0) signal.addEventListener('abort', abort);
      queue.run(() => {
        signal.removeEventListener('abort', abort);
        return work(transaction ?? this.lease);
      }).then(resolve, reject);
    });
  }

  /**
   * Waits for the turn that ends the ownership, unless the key is lost.
   * @param {Promise<unknown>} turn @param {JobVerdict} [verdict] if the work of a job has ended
   */
  async awaitEarlier(turn, verdict) {
    let seen = this.#scope;
    // Work that did not await a transaction may wait for `once` in it, which would never end.
    const timer = !verdict ? undefined : setInterval(() => {
      if (seen && seen === this.#scope) {
        this.lease.lose(verdict.notDone(WHY_NOT.leftOpen), 'released');
      }
      seen = this.#scope;
    }, LEFT_OPEN);
    await unlessAborted(turn, this.lease.signal).catch(() => {});
    clearInterval(timer);
  }

  /**
   * `log` is the key's log, which must learn of a failed transaction that has appended to it.
   * @type {<T>(work: (db: any) => T | PromiseLike<T>,
   *   log: {last: unknown, aborted(error: unknown): unknown}) => Promise<T>}
   */
  async transaction(work, log) {
    const { lease } = this;
    if (typeof work !== 'function') throw new TypeError('transaction needs a function');
    if (this.inner) throw new Error('transactions of one owner cannot be nested; use a savepoint');
    refuseNesting(lease.session, 'use assertOn for the other key');
    this.#pending += 1;
    return this.turn(async () => {
      lease.limits.guard();
      const transaction = await Transaction.borrow(this), { last } = log;
      const { connection } = transaction, scope = { transaction, lease, queue: new Queue() };
      try {
        await transaction.beginAsserted();
        if (transaction.connection.sqlite) transaction.watch.beginLoan();
        lease.stallWatch.note();
        // The server's last message can arrive together with the reply.
        if (!connection.db) throw new ConnectionLost('the connection broke');
        this.#scope = scope;
        const working = transaction.watch.during((db) => inside(scope, work, db));
        const result = await working.finally(() => {
          this.#scope = null;
          return scope.queue.enter();  // this waits for calls that the callback did not await
        });
        await transaction.commitVerified();
        lease.stallWatch.note();
        return result;
      } catch (thrown) {
        const error = await transaction.abort(thrown);
        throw log.last === last ? error : log.aborted(error);
      }
    }).finally(() => { this.#pending -= 1; });
  }

  /** @param {Hooked} transaction in which a hook is about to assert the key */
  attach(transaction) {
    this.hooked.add(transaction);
    this.noteAssertion();
  }

  noteAssertion() { this.#mayHaveAsserted = true; }

  /** Releases the key if that was left to this transaction. @param {Hooked} transaction */
  async detach(transaction) {
    const { lease, hooked } = this, { session } = lease;
    if (!hooked.delete(transaction) || hooked.size > 0 || !this.#isOutlasted) return;
    if (releasedInside.get(`${lease}`)?.lease === lease) releasedInside.delete(`${lease}`);
    if (session.closing.aborted) session.releases.giveUpLater(lease);
    else await session.releases.giveUp(lease);
  }

  /** At the end of the work, leaves the release to the hooked transactions that are still open. */
  passRelease() {
    const { lease, hooked: [first] } = this;
    this.#isOutlasted = Boolean(first) && !lease.loss;
    if (this.#isOutlasted) noteReleaseInside(lease, first.xid, lease.expiresAt);
  }

  /** Gives the label and the epoch of the key's next owner, if the database knows one. */
  successor() {
    const me = this.lease.me.slice(0, 3);
    return this.#successor ??=
      this.lease.session.call(SQL.successor, [...me, ...me], { deadline: RELEASE_DEADLINE })
        .then(({ rows }) => rows[0], () => undefined);
  }

  /**
   * Returns what to throw for an error that ended the work. An ORM wraps a refusal in its own way,
   * and after an eviction it may report only its failed ROLLBACK, so the database is asked.
   * @param {any} thrown
   */
  async explain(thrown) {
    const { lease } = this;
    hide(thrown, lease.writer);
    if (thrown instanceof FenceError || !this.#mayHaveAsserted) return thrown;
    const error = driverError(thrown), refusal = refusalIn(error);
    if (refusal instanceof Refused) return lease.noteIfMine(refusal);
    if (isBreak(error)) return lease.explain(thrown);
    // The work may have released the key, or have thrown because it knows of the loss.
    if (lease.loss && (lease.state !== 'lost' || thrown?.cause === lease.loss)) return thrown;
    const reason = await lease.explain(thrown);
    return reason === thrown ? thrown : new Refused(reason.message, { ...reason, cause: thrown });
  }

  /**
   * Once the work has returned, marks its job, or throws if that stays due. If one transaction of
   * the application is still open, the mark and the release go into it, and the result is true.
   */
  async settle() {
    const { lease, verdict, ofApplication } = this;
    // Without its mark a job would run again, so it outlasts a short outage.
    if (verdict) this.#repeatUntil = now() + lease.session.lease;
    const open = lease.loss ? [] : await ofApplication.stillOpen().catch((error) => {
      if (verdict) throw error;
      return [];
    });
    const last = open.length === 1 && !open[0].obstacle && !lease.loss ? open[0] : undefined;
    await verdict?.settle(open, last?.query);
    if (last) await ofApplication.releaseIn(last);
    return Boolean(last);
  }

  /**
   * Like the session's `call`, for the end of the work. After a lost connection, it repeats the
   * statement until `#repeatUntil`, while the key is owned and the job is not cancelled.
   * @param {Sql} sql @param {unknown[]} values
   */
  async askAtEnd(sql, values) {
    const { lease, verdict } = this, { session } = lease, left = () => this.#repeatUntil - now();
    const givesUp = () =>
      left() <= 0 || lease.loss || verdict?.job.signal?.aborted || session.closing.aborted;
    let failure, limits;
    for (;;) {
      try {
        return await session.call(sql, values, limits);
      } catch (/** @type {any} */ error) {
        const isLost = error instanceof ConnectionLost && !(error instanceof Unconfirmed);
        if (!isLost && error?.code !== '25006') throw error;
        // The error of a read-only server must not hide that an earlier attempt is in doubt.
        if (!(failure instanceof ConnectionLost)) failure = error;
      }
      if (!givesUp()) await lease.wait(renewalPause(session.lease));
      if (givesUp()) throw failure;
      limits = { deadline: Math.max(left(), 1) };
    }
  }
}

module.exports = { Ownership };
