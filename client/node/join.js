'use strict';
// What the application sees of a fleet and of its shards. index.d.ts documents the members.
const check = require('./arguments');
const { shardOf } = require('./fleet/hash');
const { OpenedKeys } = require('./fleet/opened_keys');
const { Owner } = require('./owner');
const { onSignals } = require('./signals');
/** @import { Duration, Key, SignalOptions } from './index' */

class Fleet {
  #member;

  /** @param {import('./fleet/member').Member} member */
  constructor(member) { this.#member = member; }

  get shards() { return this.#member.balance.numbers; }

  /** @type {<T>(key: Key, work: (shard: any) => T | PromiseLike<T>) => Promise<T>} */
  async admit(key, work) {
    if (typeof work !== 'function') throw new TypeError('admit needs a function');
    const checked = check.eager(work);
    const drain = this.#member.balance.drains.get(shardOf(key, this.#member.roster.shards));
    return drain?.active ? drain.use(checked) : checked(null);
  }

  /** @param {SignalOptions} [options] */
  async wait(options) {
    const { left, roster } = this.#member;
    const unlisten = onSignals(check.options(options, 'signal', 'handleSignals'),
      () => this.leave(), { logger: roster.session.logger, stopped: `left ${roster}`,
        call: 'wait' });
    await left.finally(unlisten);
  }

  async leave() {
    this.#member.stop();
    await this.#member.left.catch(() => {});
  }

  [Symbol.asyncDispose]() { return this.leave(); }
}

/** @extends {Owner<any>} */
class Shard extends Owner {
  #drain; #shards; #opened;

  /** @param {import('./fleet/drain').Drain} drain @param {number} shards */
  constructor(drain, shards) {
    super(drain.lease);
    this.#drain = drain;
    this.#shards = shards;
    this.#opened = new OpenedKeys(drain.lease, Owner);
  }

  get number() { return this.#drain.number; }
  get stopping() { return this.#drain.stopping; }

  /** @param {Duration} [timeout] */
  async waitForStop(timeout = Infinity) {
    await this.#drain.lease.wait(check.timeout(timeout), this.stopping);
    return this.stopping.aborted;
  }

  /** @param {string} namespace @param {Key} key */
  async open(namespace, key) {
    const names = check.names(namespace, key), number = shardOf(key, this.#shards);
    if (namespace === this.namespace) {
      throw new RangeError("the fleet's own namespace is only for its shards and members");
    }
    if (number !== this.number) {
      throw new RangeError(`the key belongs to shard ${number}, not to shard ${this.number}`);
    }
    return this.#opened.open(...names);
  }

  /** It cannot wait for the drain, because the caller may be the work. */
  async release() {
    this.#drain.lease.drop();
    await this.#drain.released;
  }
}

module.exports = { Fleet, Shard };
