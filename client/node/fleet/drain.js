'use strict';
// One shard of a fleet, from its campaign to its release. index.d.ts documents Shard.
const { setMaxListeners } = require('node:events');
const { inspect } = require('node:util');
const check = require('../arguments');
const { Refused, driverError, hide, isOutage, refusalIn } = require('../errors');
const { shardOf } = require('./hash');
const { OpenedKeys } = require('./opened_keys');
const { Owner } = require('../owner');
const { pause } = require('../clock');

/** @import { Key } from '../index' */
/** @import { Lease } from '../lease/states' */
/** @typedef {'returned' | 'interrupted' | 'failed'} Outcome how a shard's work has ended */

/** @type {(signal: AbortSignal) => Promise<unknown>} */
const aborted = (signal) => new Promise((resolve) => signal.addEventListener('abort', resolve));

/** What the application sees. @extends {Owner<any>} */
class Shard extends Owner {
  #lease; #tenure; #shards; #opened;

  /** @param {Lease} lease @param {Tenure} tenure @param {number} shards */
  constructor(lease, tenure, shards) {
    super(lease);
    this.#lease = lease;
    this.#tenure = tenure;
    this.#shards = shards;
    this.#opened = new OpenedKeys(lease);
  }

  get number() { return this.#tenure.number; }
  get stopping() { return this.#tenure.stopping; }

  /** @param {import('../index').Duration} [timeout] */
  async waitForStop(timeout = Infinity) {
    await this.#lease.wait(check.timeout(timeout), this.stopping);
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
    this.#lease.drop();
    await this.#tenure.released;
  }
}

/** What the fleet sees. */
class Tenure {
  #lease; #shard;
  #stopping = new AbortController();
  #drained = new AbortController();
  /** The work and the admissions that are running. */
  #users = 0;

  /** @param {Lease} lease @param {number} shards @param {number} drain in milliseconds */
  constructor(lease, shards, drain) {
    const { link, signal } = lease;
    this.number = Number(lease.key);
    this.stopping = this.#stopping.signal;
    setMaxListeners(0, this.stopping);
    signal.addEventListener('abort', () => this.stop(signal.reason));
    this.#lease = lease;
    this.#shard = new Shard(lease, this, shards);
    const drained = aborted(this.stopping).then(async () => {
      // A stalled shard is lost with a quarter of its lease left, and is to be taken again within
      // that time, which includes a poll.
      if (lease.stalled && lease.reported) drain = Math.min(drain, link.lease / 8);
      await pause(drain, this.#drained.signal);
      if (this.#users === 0) return;
      link.log.warn('drain-expired', `${link.label} gave up the shard with ${lease}, whose work or`
        + ` admissions did not end within its drain of ${drain} ms`, { subject: lease });
    });
    this.released = Promise.race([drained, aborted(signal)]).then(() => link.release(lease));
    /** The work of a lost shard may still run, so only after this can it be taken again. */
    this.ended = this.released.then(() => drained);
    link.members.set(lease, () => this.released);
  }

  get active() { return !this.#lease.loss && !this.stopping.aborted; }

  /** @param {unknown} [reason] */
  stop(reason) {
    this.#stopping.abort(reason);
    if (this.#users === 0) this.#drained.abort();
  }

  /** A drain waits for this. @type {<T>(work: (shard: Shard) => T) => Promise<Awaited<T>>} */
  async use(work) {
    const { progress } = this.#lease;
    // If every start counted, a stream of admissions that all hang would keep the shard.
    if (this.#users++ === 0) progress.note();
    progress.idle = false;
    try {
      return await work(this.#shard);
    } finally {
      progress.note();
      progress.idle = --this.#users === 0;
      if (progress.idle && this.stopping.aborted) this.#drained.abort();
    }
  }

  /**
   * @param {(shard: Shard) => unknown} work
   * @param {(outcome: Outcome) => void} ended is called before a failure stops the shard
   */
  start(work, ended) {
    const lease = this.#lease;
    const running = this.use((shard) => lease.progress.watch(() => work(shard)));
    running.then(() => ended('returned'), (error) => {
      hide(error, lease.writer);
      // A library of the application's may have wrapped the refusal.
      const refusal = lease.noteIfMine(refusalIn(driverError(error)));
      const expected = lease.loss && (refusal instanceof Refused || error === lease.loss)
        || this.stopping.aborted && error?.name === 'AbortError';
      if (!expected) {
        const message = `${lease.link.label} stopped the shard with ${lease}, because its work`
          + ` failed: ${error instanceof Error ? error : inspect(error)}`;
        lease.link.log.warn('work-failed', message,
          { subject: lease, error, traced: !isOutage(error) });
      }
      ended(expected || isOutage(error) ? 'interrupted' : 'failed');
      this.stop();
    });
  }
}

module.exports = { Tenure };
