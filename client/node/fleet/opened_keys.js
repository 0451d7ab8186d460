'use strict';
// The keys that a shard has opened. They have no lease of their own, and end with the shard.
const { now, pause } = require('../clock');
const { SQL } = require('../connection/statements');
const { isTransient } = require('../connection/transient_errors');
const { ConnectionLost, Contended, Refused } = require('../errors');
const { refuseNesting } = require('../lease/scope');
const { Lease } = require('../lease/states');
const { Transaction } = require('../transaction/of_owner');

class OpenedKey extends Lease {
  #shard; #forget;

  /** @param {Lease} shard @param {string} namespace @param {string} key @param {Function} forget */
  constructor(shard, namespace, key, forget) {
    super(shard.session, namespace, key, shard.group, shard.stallWatch);
    this.#shard = shard;
    this.#forget = forget;
  }

  get loss() {
    void this.#shard.loss;  // notices that its lease has run out, before any timer has fired
    return super.loss;
  }

  /** @type {Lease['lose']} */
  lose(error, state) {
    if (!this.ended) this.#forget();
    return super.lose(error, state);
  }
}

class OpenedKeys {
  #shard; #Owner;
  /** @type {Map<string, {lease: Lease, owner: Promise<unknown>}>} */
  #keys = new Map();

  /** @param {Lease} shard @param {new (lease: Lease) => unknown} Owner */
  constructor(shard, Owner) {
    this.#shard = shard;
    this.#Owner = Owner;
    shard.signal.addEventListener('abort', () => {
      const cause = shard.signal.reason;
      const loss = cause instanceof Refused ? cause : new Refused('its shard was lost', { cause });
      for (const { lease } of this.#keys.values()) lease.lose(loss, 'released');
    });
  }

  /** @param {string} namespace @param {string} key */
  open(namespace, key) {
    const name = `${namespace}\0${key}`;
    this.#shard.limits.guard();
    refuseNesting(this.#shard.session, 'open the key before the transaction');
    let opened = this.#keys.get(name);
    if (!opened) {
      const lease = new OpenedKey(this.#shard, namespace, key, () => this.#keys.delete(name));
      this.#keys.set(name, opened = { lease, owner: this.#persist(lease) });
    }
    return opened.owner;
  }

  /** A paused former owner can be in the way until it is evicted. @param {Lease} lease */
  async #persist(lease) {
    const { session, namespace, key } = lease;
    for (const end = now() + session.deadline; ; await pause(50, this.#shard.signal)) {
      try {
        // At a higher isolation level, a transaction could not take over an existing key.
        const answer = await Transaction.single(this.#shard, SQL.acquire, [namespace, key, 0]);
        const { epoch, writer, last } = JSON.parse(String(answer));
        lease.identify(writer, BigInt(epoch), last);
        lease.limits.guard();
        lease.hold();
        const owner = new this.#Owner(lease);
        session.leases.delete(lease);  // `close` need not release it
        return owner;
      } catch (error) {
        const blocked = error instanceof Contended
          || isTransient(error) && !(error instanceof ConnectionLost);
        if (blocked && now() < end) continue;
        lease.drop();
        throw error;
      }
    }
  }
}

module.exports = { OpenedKeys };
