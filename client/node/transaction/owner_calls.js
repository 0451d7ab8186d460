'use strict';
// Runs an owner's calls and transactions in order. A call inside a transaction's callback joins it.
const { unlessAborted } = require('../clock');
const { Queue } = require('../connection/queue');
const { ConnectionLost } = require('../errors');
const { inside, refuseNesting, scopes } = require('../lease/scope');
const { notDone } = require('./job_steps');
const { Transaction } = require('./of_owner');
const { KeyLog } = require('./oplog');

const LEFT_OPEN = 1000;  // how long a transaction may outlast the work of a scheduled job

class OwnerCalls {
  // A transaction holds this queue, and the calls from inside its callback share its own.
  queue = new Queue();
  /** @type {import('../lease/scope').Scope & {transaction: Transaction, queue: Queue} | null} */
  #scope = null;
  /** How many transactions are running or waiting for their turn. */
  #pending = 0;

  /** @param {import('./of_application').Transactions} transactions */
  constructor(transactions) {
    this.transactions = transactions;
    this.lease = transactions.lease;
    this.log = new KeyLog(this);
  }

  /** This owner's transaction, if the caller is inside its callback. */
  get inner() { return this.#scope && scopes().includes(this.#scope) ? this.#scope : null; }

  /** @type {<T>(work: (via: import('./values').Via) => Promise<T>) => Promise<T>} */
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
   * @param {Promise<unknown>} turn @param {unknown} limited the work of a job has ended
   */
  async awaitEarlier(turn, limited) {
    let seen = this.#scope;
    // Work that did not await a transaction may wait for `once` in it, which would never end.
    const timer = !limited ? undefined : setInterval(() => {
      if (seen && seen === this.#scope) {
        this.lease.lose(notDone('a transaction of the job is still open'), 'released');
      }
      seen = this.#scope;
    }, LEFT_OPEN);
    await unlessAborted(turn, this.lease.signal).catch(() => {});
    clearInterval(timer);
  }

  /** @type {<T>(work: (db: any) => T | PromiseLike<T>) => Promise<T>} */
  async transaction(work) {
    const { lease, log } = this;
    if (typeof work !== 'function') throw new TypeError('transaction needs a function');
    if (this.inner) throw new Error('transactions of one owner cannot be nested; use a savepoint');
    refuseNesting(lease.session, 'use assertOn for the other key');
    this.#pending += 1;
    return this.turn(async () => {
      lease.limits.guard();
      const transaction = await Transaction.borrow(this.transactions), { last } = log;
      const { connection } = transaction, scope = { transaction, lease, queue: new Queue() };
      try {
        await transaction.beginAsserted();
        lease.stallWatch.note();
        // The server's last message can arrive together with the reply.
        if (!connection.db) throw new ConnectionLost('the connection broke');
        this.#scope = scope;
        const working = transaction.loan.during((db) => inside(scope, work, db));
        const result = await working.finally(() => {
          this.#scope = null;
          return scope.queue.enter();  // waits for calls that the callback did not await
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
}

module.exports = { OwnerCalls };
