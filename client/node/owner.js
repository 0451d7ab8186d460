'use strict';
// Ownership of one key. index.d.ts documents the public members.
const check = require('./arguments');
const { take } = require('./lease/campaign');
const { ConnectionLost, FenceError, UnknownOutcome, escape, inDoubt } = require('./errors');
const { Job, notDone } = require('./transaction/job_steps');
const { Lease } = require('./lease/states');
const { Link } = require('./lease/session_state');
const { wrap } = require('./transaction/wrapped_pool');
const { Queue } = require('./connection/queue');
const { inside, refuseNesting, scopes } = require('./lease/scope');
const { SQL } = require('./connection/statements');
const { now, unlessAborted } = require('./clock');
const { Transaction } = require('./transaction/own');
const { get, put, trim } = require('./transaction/values');

/** @import { Key } from './index' */

const LEFT_OPEN = 1000;  // how long a transaction may outlast the work of a scheduled job

/**
 * Calls `work`, and gives the key up however it ends. It is not a public member.
 * @type {(owner: Owner<any>, work: (owner: any) => any) => Promise<any>}
 */
let within;

/** @template Db */
class Owner {
  #lease; #job;
  // A transaction holds this queue, and the calls from inside its callback share its own.
  #queue = new Queue();
  /** @type {{transaction: Transaction, lease: Lease, queue: Queue} | null} */
  #scope = null;
  /** How many are running or waiting for their turn. */
  #transactions = 0;
  /** @type {Promise<void> | undefined} */
  #ended;

  /** @param {Lease} lease @param {import('./lease/job').Run} [run] */
  constructor(lease, run) {
    this.#lease = lease;
    this.#job = new Job(lease, run);
    lease.link.members.set(lease, () => this.#end('release'));
  }

  static {
    within = async (owner, work) => {
      let result;
      try {
        result = await inside({ lease: owner.#lease }, work, owner);
      } catch (thrown) {
        const error = await owner.#job.explain(thrown);
        await owner.#leave('failure').catch(() => {});
        throw error;
      }
      const early = owner.#ended, job = owner.#job;
      await owner.#leave('success');
      if (early && job.run) await job.settle();  // throws unless it is done
      return result;
    };
  }

  /** @type {(connect: () => any, namespace: string, key: Key, options?: any) => Promise<any>} */
  static async acquire(connect, namespace, key, options) {
    const given = check.options(options, ...check.SESSION, 'wait', 'maxHold', 'signal');
    const names = check.names(namespace, key), link = new Link(connect, given, true);
    const lease = new Lease(link, ...names);
    try {
      return await take(lease, given, () => new Owner(lease));
    } catch (error) {
      const closed = link.close();
      if (!given.signal?.aborted) await closed;
      throw error;
    }
  }

  /** @type {(connect: () => any, namespace: string, key: Key, ...rest: any[]) => Promise<any>} */
  static async run(connect, namespace, key, ...rest) {
    const [options, work] = check.optionsAndWork(rest, true);
    return within(await Owner.acquire(connect, namespace, key, options), work);
  }

  // Getters, so that neither util.inspect nor JSON.stringify finds the writer.
  get namespace() { return this.#lease.namespace; }
  get key() { return this.#lease.key; }
  get epoch() { return this.#lease.epoch; }
  get writer() { return String(this.#lease.writer); }
  get signal() { return this.#lease.signal; }
  get loss() { return this.#lease.loss; }
  toJSON() { return { namespace: this.namespace, key: this.key, epoch: String(this.epoch) }; }
  [Symbol.for('nodejs.util.inspect.custom')]() { return escape(`Owner ${JSON.stringify(this)}`); }

  /** @param {import('./index').Duration} [timeout] */
  async waitForLoss(timeout = Infinity) {
    await this.#lease.wait(check.timeout(timeout));
    return this.loss;
  }

  progress() { this.#lease.progress.note(); }

  // ---- the application's transactions ----------------------------------------------------

  get assertion() { return this.#job.assertion; }
  /** @param {unknown} db */
  assertOn(db) { return this.#job.assertOn(db); }
  /** @param {unknown} db */
  finish(db) { return this.#job.finish(db); }
  /** @type {<Pool>(pool: Pool) => Pool} */
  wrap(pool) { return wrap(this.#job, pool); }

  // ---- the end ---------------------------------------------------------------------------

  async release() {
    if (this.#inner) throw new Error('cannot release the key inside its transaction');
    await this.#leave('release');
  }

  // Node 20.4 and later have the symbol. On an older Node this defines an unused method.
  [Symbol.asyncDispose]() { return this.release(); }

  /** @typedef {'success' | 'failure' | 'release'} Cause */

  /** @param {Cause} cause */
  async #leave(cause) {
    const { link } = this.#lease;
    await this.#end(cause).finally(() => link.alone && link.close());
  }

  /** @param {Cause} cause */
  #end(cause) { return this.#ended?.catch(() => {}) ?? (this.#ended = this.#giveUp(cause)); }

  /** @param {Cause} cause */
  async #giveUp(cause) {
    const lease = this.#lease, job = this.#job;
    let handed = false;
    // Earlier calls come first, unless the key is lost.
    const idle = this.#queue.idle, turn = this.#queue.enter();
    if (!idle) {
      const timer = job.run && cause !== 'release' ? this.#limitTransactions() : undefined;
      await unlessAborted(Promise.resolve(turn), lease.signal).catch(() => {});
      clearInterval(timer);
    }
    try {
      // A release in the application's transaction would let a failed job's writes commit.
      if (cause === 'success' || cause === 'release' && !job.run) handed = await job.settle();
    } finally {
      const blocked = !handed && await job.blocksRelease();
      lease.drop();
      Promise.resolve(turn).then(() => this.#queue.leave());
      if (blocked) lease.link.giveUpLater(lease);
      else if (!handed) await lease.link.giveUp(lease);
      lease.link.members.delete(lease);
    }
  }

  /** Work that did not await a transaction may wait for `once` in it, which would never end. */
  #limitTransactions() {
    let seen = this.#scope;
    return setInterval(() => {
      if (seen && seen === this.#scope) {
        this.#lease.lose(notDone('a transaction of the job is still open'), true);
      }
      seen = this.#scope;
    }, LEFT_OPEN);
  }

  // ---- calls as the owner ----------------------------------------------------------------

  /** This owner's transaction, if the caller is inside its callback. */
  get #inner() { return this.#scope && scopes().includes(this.#scope) ? this.#scope : null; }

  /** @type {<T>(work: (via: Lease | Transaction) => Promise<T>) => Promise<T>} */
  #turn(work) {
    const { queue, transaction } = this.#inner ?? { queue: this.#queue, transaction: null };
    if (queue.idle) return queue.run(() => work(transaction ?? this.#lease));
    // A transaction's callback may never return, but a loss must end the wait for it.
    return new Promise((resolve, reject) => {
      const { signal } = this.#lease, abort = () => reject(signal.reason);
      if (signal.aborted) return abort();
      if (this.#transactions > 0) signal.addEventListener('abort', abort);
      queue.run(() => {
        signal.removeEventListener('abort', abort);
        return work(transaction ?? this.#lease);
      }).then(resolve, reject);
    });
  }

  async check() {
    await this.#turn((via) => via.call(SQL.check, this.#lease.me));
  }

  async *read(fromIdx = /** @type {bigint | number} */ (0n)) {
    for (let from = BigInt(fromIdx); from < 2n ** 63n;) {
      const rows = await this.#turn((via) => this.#page(via, from));
      if (rows.length === 0) return;
      for (const [idx, epoch, payload] of rows) {
        if (payload === null) break;
        yield { idx: BigInt(idx), epoch: epoch === null ? null : BigInt(epoch),
          payload: typeof payload === 'string' ? Buffer.from(payload, 'base64') : payload };
        from = BigInt(idx) + 1n;
      }
    }
  }

  /**
   * Only a trim may end the log before an idx that is known to be stored.
   * @param {Lease | Transaction} via @param {bigint} from
   */
  async #page(via, from) {
    const lease = this.#lease, { namespace, key, stored } = lease;
    const { rows } = await via.call(SQL.read, [namespace, key, from]);
    if (rows.length > 0 || from > stored || stored === 0n) return rows;
    if ((await via.call(SQL.trimmed, [namespace, key, stored, stored])).rows.length > 0) return [];
    await via.call(SQL.check, lease.me);  // the key may have been deleted
    throw new FenceError(`the log of ${lease} was not read up to idx ${stored}, which was stored;`
      + ' send reads to the primary, and run fence_doctor there');
  }

  /** @param {string} name @param {string | Uint8Array} value */
  async put(name, value) { return this.#turn(put(this.#lease, name, value)); }
  /** @param {string} name */
  async get(name) { return this.#turn(get(this.#lease, name)); }
  /** @param {bigint | number} throughIdx */
  async trim(throughIdx) { return this.#turn(trim(this.#lease, throughIdx)); }

  /** @param {string | Uint8Array} payload */
  append(payload) {
    const bytes = typeof payload === 'string' ? Buffer.from(payload) : payload;
    if (!(bytes instanceof Uint8Array)) {
      return Promise.reject(new TypeError('payload must be a string or a Uint8Array'));
    }
    const lease = this.#lease, { calls, keeper } = lease.link;
    // On SQLite, the promises of the general path would add a sixth to the cost.
    if (calls.sqlite && this.#queue.idle && calls.queue.idle && !lease.ended
        && lease.last !== null && now() < keeper.wakeAt) {
      try {
        calls.runOnSqlite(SQL.append,
          [lease.namespace, lease.key, lease.epoch, lease.writer, lease.last + 1n, bytes]);
        lease.progress.note();
        return Promise.resolve(lease.endsAt(lease.last + 1n));
      } catch {
        // The general path repeats the call, and waits or reports the error.
      }
    }
    return this.#turn(async (via) => {
      const idx = await this.#append(via, bytes);
      lease.progress.note();
      return idx;
    });
  }

  /** @param {Lease | Transaction} via @param {Uint8Array} bytes */
  async #append(via, bytes) {
    const lease = this.#lease, { calls, keeper } = lease.link;
    lease.last ??= BigInt((await via.call(SQL.last, [this.namespace, this.key])).rows[0][0] ?? 0);
    const idx = lease.last + 1n, values = [...lease.me, idx, bytes];
    if (via !== lease) return via.call(SQL.append, values).then(() => lease.last = idx);
    lease.limits.guard();
    if (calls.sqlite) keeper.catchUp();
    const turn = calls.queue.enter();
    let sent = false;
    try {
      if (turn) await turn.then(lease.limits.guard);
      if (!calls.ready) await calls.prepare();
      sent = true;
      await calls.call(SQL.append, values, lease.limits);
      return lease.endsAt(idx);
    } catch (error) {
      if (!sent || !(error instanceof ConnectionLost)) throw lease.note(error);
    } finally {
      calls.queue.leave();
    }
    // The database stores a repeat only once.
    await lease.call(SQL.append, values).catch((next) => { throw this.#doubt(inDoubt(next)); });
    return lease.endsAt(idx);
  }

  /** The log's end is unknown, so the next append could pass for a repeat. @param {any} error */
  #doubt(error) { return error instanceof UnknownOutcome ? this.#lease.lose(error) : error; }

  /** @type {<T>(work: (db: Db) => T | PromiseLike<T>) => Promise<T>} */
  async transaction(work) {
    const lease = this.#lease, job = this.#job, { link } = lease;
    if (typeof work !== 'function') throw new TypeError('transaction needs a function');
    if (this.#inner) throw new Error('transactions of one owner cannot be nested; use a savepoint');
    refuseNesting(link, 'use assertOn for the other key');
    this.#transactions += 1;
    return this.#turn(async () => {
      lease.limits.guard();
      const { connection, giveBack } = await link.borrow(lease);
      const transaction = new Transaction(job, connection, giveBack), { last } = lease;
      const scope = { transaction, lease, queue: new Queue() };
      try {
        await transaction.beginAsserted();
        lease.progress.note();
        // The server's last message can arrive together with the reply.
        if (!connection.db) throw new ConnectionLost('the connection broke');
        this.#scope = scope;
        const result = await inside(scope, work, connection.db).finally(() => {
          this.#scope = null;
          return scope.queue.enter();  // waits for calls that the callback did not await
        });
        await transaction.commitVerified();
        lease.progress.note();
        return result;
      } catch (thrown) {
        const error = await transaction.abort(thrown);
        if (lease.last === last) throw error;
        lease.last = null;  // the callback may have committed some of its appends
        throw this.#doubt(error);
      }
    }).finally(() => { this.#transactions -= 1; });
  }
}

module.exports = { Owner, within };
