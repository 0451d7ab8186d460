'use strict';
// Ownership of one key. index.d.ts documents the public members.
const { AsyncLocalStorage } = require('node:async_hooks');
const { setMaxListeners } = require('node:events');
const { performance } = require('node:perf_hooks');  // the global is a slower getter
const { setTimeout: sleep } = require('node:timers/promises');
const { Conflict, ConnectionLost, Contended, FenceError, Refused, Unconfirmed, UnknownOutcome } =
  require('./errors');
const { Queue } = require('./queue');
const { SQL, Session, isBusy } = require('./session');

/** @import { Sql } from './session' */
/** @import { Key, Options } from './index' */

const DAY = 86_400_000;  // the longest lease, and the longest wait of one call
const GRACE = 5000;  // the longest wait for the database once the key is lost or released
const now = () => performance.now();
/** Sleeps, but wakes at an abort. @type {(ms: number, signal?: AbortSignal) => Promise<void>} */
const pause = (ms, signal) => sleep(Math.max(ms, 1), undefined, { signal }).catch(() => {});

/** @template Db */
class Owner {
  #namespace; #key; #lease; #session;
  #epoch = 0n;
  #writer = '';
  /** Namespace, key, epoch and writer. @type {unknown[]} */
  #me = [];
  #last = 0n;
  #renewAt = Infinity;
  #lostAt = Infinity;
  /** @type {FenceError | null} */
  #loss = null;
  #lost = new AbortController();
  /** Why the last renewal failed, until one succeeds. @type {unknown} */
  #failure;
  /** @type {Promise<void> | undefined} */
  #released;
  #inTransaction = false;
  // A transaction holds the outer queue, and the calls from inside its callback share the inner.
  #outer = new Queue();
  /** @type {Queue | null} */
  #inner = null;
  #context = new AsyncLocalStorage();

  /**
   * @param {() => unknown} connect
   * @param {string} namespace @param {Key} key @param {number} lease
   */
  constructor(connect, namespace, key, lease) {
    if (typeof connect !== 'function') {
      throw new TypeError('connect must be a function that returns a new connection');
    }
    if (typeof namespace !== 'string') throw new TypeError('namespace must be a string');
    if (typeof key !== 'string' && typeof key !== 'bigint' && !Number.isSafeInteger(key)) {
      throw new TypeError('key must be a string, a bigint or a safe integer');
    }
    if (typeof lease !== 'number' || !(lease >= 100 && lease <= DAY)) {
      throw new RangeError(`lease must be 100 to ${DAY} milliseconds, not ${lease}`);
    }
    this.#namespace = namespace;
    this.#key = String(key);
    this.#lease = Math.round(lease);
    this.#session = new Session(connect);
    setMaxListeners(0, this.#lost.signal);
  }

  /**
   * @template Db
   * @param {() => Db | PromiseLike<Db>} connect
   * @param {string} namespace @param {Key} key @param {Options} [options]
   * @returns {Promise<Owner<Db>>}
   */
  static async acquire(connect, namespace, key, options = {}) {
    if (typeof options !== 'object') throw new TypeError('options must be an object');
    const { lease = 30_000, wait = Infinity, signal, ...unknown } = options;
    for (const name of Object.keys(unknown)) {
      throw new TypeError(`there is no option ${name}; use lease, wait or signal`);
    }
    if (typeof wait !== 'number' || !(wait >= 0)) {
      throw new RangeError(`wait must be at least 0 milliseconds, not ${wait}`);
    }
    const owner = new Owner(connect, namespace, key, lease);
    let abort = () => {};
    try {
      signal?.throwIfAborted();
      await new Promise((resolve, reject) => {
        abort = () => reject(signal?.reason);
        signal?.addEventListener('abort', abort);
        owner.#acquire(now() + wait, signal).then(resolve, reject);
      });
    } catch (error) {
      owner.#session.end();  // the server drops a waiter whose connection has closed
      throw error;
    } finally {
      signal?.removeEventListener('abort', abort);
    }
    owner.#keep(connect);
    return owner;
  }

  /** @type {(connect: () => any, namespace: string, key: Key, ...rest: any[]) => Promise<any>} */
  static async run(connect, namespace, key, ...rest) {
    const work = rest.pop();
    if (typeof work !== 'function') throw new TypeError('the last argument must be a function');
    const owner = await Owner.acquire(connect, namespace, key, rest[0]);
    try {
      return await work(owner);
    } finally {
      await owner.release();
    }
  }

  // Getters, so that neither util.inspect nor JSON.stringify finds the writer.
  get namespace() { return this.#namespace; }
  get key() { return this.#key; }
  get epoch() { return this.#epoch; }
  get writer() { return this.#writer; }
  get signal() { return this.#lost.signal; }
  toJSON() { return { namespace: this.#namespace, key: this.#key, epoch: String(this.#epoch) }; }
  [Symbol.for('nodejs.util.inspect.custom')]() { return `Owner ${JSON.stringify(this)}`; }

  // ---- the lease -------------------------------------------------------------------------

  get loss() {
    if (!this.#loss && now() >= this.#lostAt) {
      this.#latch(new Refused('the lease was not renewed in time and may expire',
        { cause: this.#failure }));
    }
    return this.#loss;
  }

  /** @param {FenceError} error */
  #latch(error) {
    this.#loss ??= error;
    this.#lost.abort(this.#loss);
    return error;
  }

  async waitForLoss(timeout = Infinity) {
    if (typeof timeout !== 'number' || Number.isNaN(timeout)) {
      throw new TypeError('timeout must be a number of milliseconds');
    }
    const end = now() + timeout;
    do await pause(Math.min(end, this.#lostAt) - now(), this.signal);
    while (!this.loss && now() < end);
    return this.loss;
  }

  /** @param {number} end @param {AbortSignal} [signal] */
  async #acquire(end, signal) {
    await this.#session.open();  // a wrong address fails now, not after the wait
    while (!await this.#tryAcquire(end) && !signal?.aborted) await pause(50, signal);
  }

  /** @param {number} end */
  async #tryAcquire(end) {
    const session = this.#session;
    let granted = null, wait = 0;
    try {
      await session.open();
      const sent = now();
      // A wait inside SQLite would block the event loop.
      wait = session.sqlite ? 0 : Math.ceil(Math.min(Math.max(end - sent, 0), DAY));
      const values = [this.#namespace, this.#key, this.#lease, wait];
      granted = JSON.parse((await session.run(SQL.acquire, values)).rows[0][0]);
      this.#epoch = BigInt(granted.epoch);
      this.#writer = granted.writer;
      this.#me = [this.#namespace, this.#key, this.#epoch, this.#writer];
      this.#last = BigInt(granted.last ?? 0);
      if (now() - sent < this.#lease / 3) this.#countFrom(sent);
      else await this.#renew(session);  // the lease began at an unknown moment of the wait
      return true;
    } catch (/** @type {any} */ error) {
      // After the server's statement_timeout or lock_timeout, the last call is one without a wait.
      if (wait && ['57014', '55P03'].includes(error?.code)) return false;
      const passing = error instanceof Contended || error instanceof ConnectionLost || isBusy(error)
        || granted && error instanceof Refused;
      if (passing && now() < end) return false;
      throw error instanceof Unconfirmed ? new UnknownOutcome(error.message) : error;
    }
  }

  /** @param {number} sent */
  #countFrom(sent) {
    this.#renewAt = sent + this.#lease / 3;
    this.#lostAt = sent + this.#lease * 3 / 4;
    this.#failure = undefined;
  }

  /** @param {Session} session */
  async #renew(session) {
    await session.open();
    const sent = now();
    await session.run(SQL.renew, [...this.#me, this.#lease], this.#requireKey);
    this.#countFrom(sent);
  }

  /** @param {Session} session */
  async #renewIfDue(session) {
    if (this.loss || now() < this.#renewAt) return;
    try {
      await this.#renew(session);
    } catch (error) {
      if (error instanceof Refused) this.#latch(error);
      if (this.#loss) return;
      if (!this.#failure) this.#warn('renew the lease of', error);
      this.#failure = error;
      this.#renewAt = now() + Math.min(this.#lease / 20, 2000);
      if (!session.sqlite) session.close();  // it may lead to a former primary
    }
  }

  /**
   * PostgreSQL renews on a second connection, so that a long transaction cannot delay it. On SQLite
   * a second connection would only wait for the first one's lock, so renewals join the queue.
   * @param {() => unknown} connect
   */
  async #keep(connect) {
    const { sqlite } = this.#session;
    const session = sqlite ? this.#session : new Session(connect);
    const renew = () => this.#renewIfDue(session);
    // This wait also notices the deadline while a renewal hangs.
    this.waitForLoss().then(() => sqlite || session.end());
    while (!await this.waitForLoss(this.#renewAt - now())) {
      await (sqlite ? this.#outer.run(renew) : renew());
    }
  }

  /** @param {string} action @param {unknown} error */
  #warn(action, error) {
    process.emitWarning(`could not ${action} ${JSON.stringify(this)}: ${error}`, 'FenceWarning');
  }

  async release() {
    if (this.#queue() !== this.#outer) {
      throw new Error('cannot release the key inside its transaction');
    }
    await (this.#released ??= this.#release());
  }

  async #release() {
    const done = new AbortController();
    const sent = this.#outer.run(() => {
      this.#latch(new Refused('the key was released'));
      return this.#twice(() => this.#session.run(SQL.release, this.#me));
    });
    const late = this.waitForLoss().then(async () => {
      await pause(Math.min(this.#lease, GRACE), done.signal);
      throw new ConnectionLost('the database did not answer in time');
    });
    await Promise.race([sent, late]).catch((error) => this.#warn('release', error));
    done.abort();
    this.#session.end();
  }

  // Node 20.4 and later have the symbol. On an older Node this defines an unused method.
  [Symbol.asyncDispose]() { return this.release(); }

  // ---- calls as the owner ----------------------------------------------------------------

  #queue() {
    return this.#inner && this.#context.getStore() === this.#inner ? this.#inner : this.#outer;
  }

  /** @type {<T>(work: () => Promise<T>) => Promise<T>} */
  #turn(work) {
    const queue = this.#queue();
    // A loop of calls on SQLite never returns to the event loop, so no timer could renew for it.
    const due = this.#session.sqlite && queue === this.#outer && now() >= this.#renewAt;
    return queue.run(due ? () => this.#renewIfDue(this.#session).then(work) : work);
  }

  #requireKey = () => { if (this.loss) throw this.loss; };

  /** @param {Sql} sql @param {unknown[]} [values] */
  async #call(sql, values) {
    this.#requireKey();
    const session = this.#session;
    // The statement would commit by itself.
    if (this.#inTransaction && session.sqlite && !session.db?.inTransaction) {
      throw new FenceError('the transaction has ended early; do not ignore its errors or end it');
    }
    try {
      return await session.run(sql, values, this.#requireKey);
    } catch (error) {
      throw error instanceof Refused || error instanceof Conflict ? this.#latch(error) : error;
    }
  }

  /**
   * An idle connection may have been closed unnoticed, so a new one gets a chance.
   * @type {<T>(call: () => Promise<T>) => Promise<T>}
   */
  async #twice(call) {
    if (this.#inTransaction) return call();
    await this.#session.open();
    try {
      return await call();
    } catch (error) {
      if (!(error instanceof ConnectionLost)) throw error;
    }
    await this.#session.open();
    return call();
  }

  /** @param {Sql} sql @param {unknown[]} [values] */
  async #query(sql, values) {
    this.#requireKey();
    return this.#twice(() => this.#call(sql, values));
  }

  async check() {
    await this.#turn(() => this.#query(SQL.check, this.#me));
  }

  async *read(fromIdx = /** @type {bigint | number} */ (0n)) {
    for (let from = BigInt(fromIdx); from < 2n ** 63n;) {
      const values = [this.#namespace, this.#key, from];
      const { rows } = await this.#turn(() => this.#query(SQL.read, values));
      if (rows.length === 0) return;
      for (const [idx, epoch, payload] of rows) {
        if (payload === null) break;
        yield { idx: BigInt(idx), epoch: epoch === null ? null : BigInt(epoch),
          payload: typeof payload === 'string' ? Buffer.from(payload, 'base64') : payload };
        from = BigInt(idx) + 1n;
      }
    }
  }

  /** @param {string | Uint8Array} payload */
  append(payload) {
    const bytes = typeof payload === 'string' ? Buffer.from(payload) : payload;
    if (!(bytes instanceof Uint8Array)) {
      return Promise.reject(new TypeError('payload must be a string or a Uint8Array'));
    }
    // On SQLite, the promises of the general path would add a sixth to the cost.
    if (this.#session.sqlite && this.#outer.idle && !this.#loss && !this.#failure
        && now() < this.#renewAt) {
      try {
        this.#session.runOnSqlite(SQL.append, this.#nextEntry(bytes));
        return Promise.resolve(++this.#last);
      } catch {
        // The general path repeats the call, and waits or reports the error.
      }
    }
    return this.#turn(() => this.#append(bytes));
  }

  /** @param {Uint8Array} bytes */
  #nextEntry(bytes) {
    return [this.#namespace, this.#key, this.#epoch, this.#writer, this.#last + 1n, bytes];
  }

  /** @param {Uint8Array} bytes */
  async #append(bytes) {
    const values = this.#nextEntry(bytes);
    // A failure here has sent nothing, so it leaves no doubt.
    if (!this.#session.db && !this.#inTransaction && !this.loss) await this.#session.open();
    try {
      await this.#call(SQL.append, values);
    } catch (error) {
      if (!(error instanceof ConnectionLost) || this.#inTransaction) throw error;
      // The database stores a repeat only once.
      await this.#query(SQL.append, values).catch((next) => { throw this.#inDoubt(next, true); });
    }
    return ++this.#last;
  }

  /**
   * What to throw if a commit got no reply, and `error` followed.
   * @param {unknown} error @param {boolean} appended
   */
  #inDoubt(error, appended) {
    if (error instanceof Refused) {
      return Object.assign(new Refused(error.message, error), { inDoubt: true });
    }
    const unknown = new UnknownOutcome(
      'the commit was not confirmed, so it may or may not have happened', { cause: error });
    // The log's end is unknown, and the next append could pass for a repeat.
    return appended ? this.#latch(unknown) : unknown;
  }

  // ---- transactions ----------------------------------------------------------------------

  /** @type {<T>(work: (db: Db) => T | PromiseLike<T>) => Promise<T>} */
  async transaction(work) {
    if (typeof work !== 'function') throw new TypeError('transaction needs a function');
    if (this.#queue() !== this.#outer) {
      throw new Error('transactions of one owner cannot be nested; use a savepoint');
    }
    return this.#turn(async () => {
      await this.#query(SQL.begin);
      const lastAtBegin = this.#last;
      let committing = false;
      this.#inTransaction = true;
      try {
        await this.#call(SQL.assert, this.#me);
        const result = await this.#inside(work);
        committing = Boolean(this.#session.db);
        // PostgreSQL reports a rollback as a success.
        if ((await this.#call(SQL.commit)).command === 'ROLLBACK') {
          await this.#call(SQL.check, this.#me);
          throw new FenceError('the transaction was rolled back after an ignored error');
        }
        this.#inTransaction = false;
        return result;
      } catch (error) {
        const appended = this.#last !== lastAtBegin;
        this.#last = lastAtBegin;
        this.#inTransaction = false;
        throw await this.#abort(error, committing, appended);
      }
    });
  }

  /** @type {<T>(work: (db: Db) => T | PromiseLike<T>) => Promise<T>} */
  async #inside(work) {
    const inner = this.#inner = new Queue();
    try {
      return await this.#context.run(inner, work, this.#session.db);
    } finally {
      this.#inner = null;
      this.#context.disable();  // while enabled, it slows every promise of the process
      await inner.run(async () => {});  // calls that the callback did not await
    }
  }

  /**
   * Rolls the transaction back, and returns what to throw for the error that ended it.
   * @param {unknown} thrown @param {boolean} committing @param {boolean} appended
   */
  async #abort(thrown, committing, appended) {
    const session = this.#session;
    const error = session.convert(thrown);
    if (session.sqlite ? session.db?.inTransaction : session.begun) {
      await session.run(SQL.rollback).catch(() => session.close());
    }
    if (error instanceof ConnectionLost) {  // the usual cause is eviction by a successor
      const failure = await this.#query(SQL.check, this.#me).catch((next) => next);
      const reason = failure instanceof Refused ? failure : error;
      return committing ? this.#inDoubt(reason, appended) : reason;
    }
    const ours = error instanceof Refused && error.detail.namespace === this.#namespace
      && error.detail.key === this.#key;
    return ours ? this.#latch(error) : error;
  }
}

module.exports = { Owner };
