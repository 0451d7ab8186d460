'use strict';
// The keys that a shard has opened. They have no lease of their own, and end with the shard.
const { ConnectionLost, Contended, Refused, isPassing } = require('../errors');
const { Job } = require('../transaction/job_steps');
const { Lease } = require('../lease/states');
const { Owner } = require('../owner');
const { refuseNesting } = require('../lease/scope');
const { SQL } = require('../connection/statements');
const { now, pause } = require('../clock');
const { Transaction } = require('../transaction/own');

class OpenedKey extends Lease {
  #shard; #forget;

  /** @param {Lease} shard @param {string} namespace @param {string} key @param {Function} forget */
  constructor(shard, namespace, key, forget) {
    super(shard.link, namespace, key, shard.group);
    this.progress = shard.progress;
    this.#shard = shard;
    this.#forget = forget;
  }

  get loss() {
    void this.#shard.loss;  // notices that its lease has run out, before any timer has fired
    return super.loss;
  }

  /** @type {Lease['lose']} */
  lose(error, quietly) {
    if (!this.ended) this.#forget();
    return super.lose(error, quietly);
  }
}

class OpenedKeys {
  #shard;
  /** @type {Map<string, {lease: Lease, owner: Promise<Owner<any>>}>} */
  #keys = new Map();

  /** @param {Lease} shard */
  constructor(shard) {
    this.#shard = shard;
    shard.signal.addEventListener('abort', () => {
      const cause = shard.signal.reason;
      const loss = cause instanceof Refused ? cause : new Refused('its shard was lost', { cause });
      for (const { lease } of this.#keys.values()) lease.lose(loss, true);
    });
  }

  /** @param {string} namespace @param {string} key */
  open(namespace, key) {
    const name = `${namespace}\0${key}`;
    this.#shard.limits.guard();
    refuseNesting(this.#shard.link, 'open the key before the transaction');
    let opened = this.#keys.get(name);
    if (!opened) {
      const lease = new OpenedKey(this.#shard, namespace, key, () => this.#keys.delete(name));
      this.#keys.set(name, opened = { lease, owner: this.#persist(lease) });
    }
    return opened.owner;
  }

  /** A paused former owner can be in the way until it is evicted. @param {Lease} lease */
  async #persist(lease) {
    const { link } = lease;
    for (const end = now() + link.deadline; ; await pause(50, this.#shard.signal)) {
      try {
        await this.#acquire(lease);
        lease.limits.guard();
        lease.progress.note();
        const owner = new Owner(lease);
        link.members.delete(lease);  // `close` need not release it
        return owner;
      } catch (error) {
        const blocked = error instanceof Contended
          || isPassing(error) && !(error instanceof ConnectionLost);
        if (blocked && now() < end) continue;
        lease.drop();
        throw error;
      }
    }
  }

  /** @param {Lease} lease */
  async #acquire(lease) {
    const shard = this.#shard, { connection, giveBack } = await shard.link.borrow(shard);
    const transaction = new Transaction(new Job(shard), connection, giveBack);
    try {
      // At a higher level, a transaction cannot take over an existing key.
      await transaction.beginAsserted(SQL.beginReadCommitted);
      const { rows } = await transaction.call(SQL.acquire, [lease.namespace, lease.key, 0]);
      await transaction.commit();
      const { epoch, writer, last } = JSON.parse(rows[0][0]);
      [lease.epoch, lease.writer] = [BigInt(epoch), writer];
      lease.endsAt(last);
    } catch (error) {
      throw await transaction.abort(error);
    }
  }
}

module.exports = { OpenedKeys };
