'use strict';
// Ownership of one key. index.d.ts documents the public members.
const check = require('./arguments');
const { pause } = require('./clock');
const { SQL } = require('./connection/statements');
const { hooks, only } = require('./current');
const { escape } = require('./errors');
const { Block } = require('./hook/current_block');
const { take } = require('./lease/campaign');
const { SessionState } = require('./lease/session_state');
const { Lease } = require('./lease/states');
const { KeyLog } = require('./storage/oplog');
const { get, put } = require('./storage/values');
const { Ownership } = require('./transaction/ownership');
const { wrap } = require('./transaction/wrapped_pool');
/** @import { Key } from './index' */

const CLOSE_WAIT = 1000;  // after a limited wait, for a poll or resignation that is still under way

/**
 * Calls `work`, and gives the key up however it ends. It is not a public member.
 * @type {(owner: Owner<any>, work: (owner: any) => any) => Promise<any>}
 */
let within;

/** @template Db */
class Owner {
  #lease; #ownership; #log;
  /** @type {Promise<void> | undefined} */
  #ended;
  #wasCurrent = false;

  /** @param {Lease} lease @param {import('./lease/job').Job} [job] */
  constructor(lease, job) {
    this.#lease = lease;
    this.#ownership = new Ownership(lease, job);
    this.#log = new KeyLog(this.#ownership);
    lease.session.leases.set(lease, () => this.#end('release'));
    lease.asOwner = (abort) =>
      hooks.installed ? only([new Block(this.#ownership, this)], abort) : abort();
  }

  /** @type {Block['run']} */
  #inBlock(work) {
    this.#wasCurrent = true;
    return new Block(this.#ownership, this).run(work);
  }

  static {
    within = async (owner, work) => {
      let result;
      try {
        result = await owner.#inBlock(work);
      } catch (thrown) {
        const error = await owner.#ownership.explain(thrown);
        await owner.#leave('failure').catch(() => {});
        throw error;
      }
      const early = owner.#ended, ownership = owner.#ownership;
      await owner.#leave('success');
      if (early && ownership.verdict) await ownership.settle();  // throws unless it is done
      return result;
    };
  }

  /** @type {(connect: () => any, namespace: string, key: Key, options?: any) => Promise<any>} */
  static async acquire(connect, namespace, key, options) {
    const given = check.options(options, ...check.SESSION, 'wait', 'maxHold', 'signal');
    const names = check.names(namespace, key), session = new SessionState(connect, given, true);
    const lease = new Lease(session, ...names);
    try {
      return await take(lease, given, () => new Owner(lease));
    } catch (error) {
      const ended = new AbortController(), limited = given.wait && given.wait < Infinity;
      session.pool.closeRenewals();
      const closed = session.close().then(() => ended.abort());
      if (!given.signal?.aborted) await (limited ? pause(CLOSE_WAIT, ended.signal) : closed);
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

  progress() { this.#lease.stallWatch.note(); }

  /** @type {Block['run']} */
  async use(work) {
    if (typeof work !== 'function') throw new TypeError('use needs a function');
    const checked = check.eager(work);
    this.#lease.limits.guard();
    return await this.#inBlock(checked);
  }

  get assertion() { return this.#ownership.ofApplication.assertion; }
  /** @param {unknown} db */
  assertOn(db) { return this.#ownership.ofApplication.assertOn(db); }
  /** @param {unknown} db */
  finish(db) { return this.#ownership.ofApplication.finish(db); }
  /** @type {<Pool>(pool: Pool) => Pool} */
  wrap(pool) { return wrap(this.#ownership, pool); }

  async release() {
    if (this.#ownership.inner) throw new Error('cannot release the key inside its transaction');
    if (hooks.installed && !this.#wasCurrent && !this.#lease.group) {
      this.#lease.session.logger.warnOnce('never-current', 'a key was acquired without work, so'
        + ' followOwner has fenced nothing for it', 'pass the work to acquire, or call owner.use',
      { subject: this.#lease });
    }
    await this.#leave('release');
  }

  [Symbol.asyncDispose]() { return this.release(); }

  /** @typedef {'success' | 'failure' | 'release'} Cause */

  /** @param {Cause} cause */
  async #leave(cause) {
    const { session } = this.#lease;
    await this.#end(cause).finally(() => session.alone && session.close());
  }

  /** @param {Cause} cause */
  #end(cause) { return this.#ended?.catch(() => {}) ?? (this.#ended = this.#giveUp(cause)); }

  /** @param {Cause} cause */
  async #giveUp(cause) {
    const lease = this.#lease, { leases, releases } = lease.session;
    const ownership = this.#ownership, { verdict, queue } = ownership;
    const turn = queue.enter();
    if (turn) await ownership.awaitEarlier(turn, cause === 'release' ? undefined : verdict);
    // A release in the application's transaction would let a failed job's writes commit.
    const settles = cause === 'success' || cause === 'release' && !verdict;
    let released = false, mayPass = false;
    try {
      if (settles) released = await ownership.settle();
      mayPass = !released && (cause === 'success' || cause === 'failure' && !lease.resumes);
    } finally {
      const blocked = !released && await ownership.ofApplication.blockRelease();
      if (mayPass) ownership.passRelease();
      lease.drop();
      Promise.resolve(turn).then(() => queue.leave());
      if (blocked) releases.giveUpLater(lease);
      else if (released) lease.announceRelease();
      else if (!ownership.isOutlasted) await releases.giveUp(lease);
      leases.delete(lease);
    }
  }

  async check() { await this.#ownership.turn((via) => via.call(SQL.check, this.#lease.me)); }
  read(fromIdx = /** @type {bigint | number} */ (0n)) { return this.#log.read(fromIdx); }
  /** @param {string | Uint8Array} payload */
  append(payload) { return this.#log.append(payload); }
  /** @param {string} name @param {string | Uint8Array} value */
  async put(name, value) { return this.#ownership.turn(put(this.#lease, name, value)); }
  /** @param {string} name */
  async get(name) { return this.#ownership.turn(get(this.#lease, name)); }
  /** @param {bigint | number} throughIdx */
  trim(throughIdx) { return this.#log.trim(throughIdx); }
  /** @type {<T>(work: (db: Db) => T | PromiseLike<T>) => Promise<T>} */
  async transaction(work) { return this.#ownership.transaction(check.eager(work), this.#log); }
}

module.exports = { Owner, within };
