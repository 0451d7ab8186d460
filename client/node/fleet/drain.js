'use strict';
// Counts the work and admissions of one shard, waits for them when it stops, and then releases it.
const { once, setMaxListeners } = require('node:events');
const { pause } = require('../clock');
const { hooks } = require('../current');

class Drain {
  /** Work and admissions that run without a block, because the process has no hook. */
  static withoutBlock = 0;
  #shard;
  #stopping = new AbortController();
  stopping = this.#stopping.signal;
  #drained = new AbortController();
  /** The work and the admissions that are running. */
  #users = 0;

  /** @param {import('../lease/states').Lease} lease @param {import('./member').Member} member */
  constructor(lease, { roster, options: { drain = 10_000, Shard } }) {
    const { session, signal, stallWatch } = lease;
    this.lease = lease;
    this.number = Number(lease.key);
    setMaxListeners(0, this.stopping);
    signal.addEventListener('abort', () => this.stop(signal.reason));
    this.#shard = new Shard(this, roster.shards);
    const drained = once(this.stopping, 'abort').then(async () => {
      // A stalled shard is lost with a quarter of its lease left, and is to be taken again within
      // that time, which includes a poll.
      if (stallWatch.stalled && lease.state === 'lost') drain = Math.min(drain, session.lease / 8);
      await pause(drain, this.#drained.signal);
      if (this.#users === 0) return;
      session.logger.warn('drain-expired', `gave up the shard with ${lease}, whose work or`
        + ` admissions did not end within its drain of ${drain} ms`, { subject: lease });
    });
    this.released = Promise.race([drained, once(signal, 'abort')])
      .then(() => session.releases.release(lease));
    /** The work of a lost shard may still run, so only after this can it be taken again. */
    this.ended = this.released.then(() => drained);
    session.leases.set(lease, () => this.released);
  }

  get active() { return !this.lease.loss && !this.stopping.aborted; }

  /** @param {unknown} [reason] */
  stop(reason) {
    this.lease.asOwner(() => this.#stopping.abort(reason));
    if (this.#users === 0) this.#drained.abort();
  }

  /** The drain waits for this. @type {<T>(work: (shard: any) => T) => Promise<Awaited<T>>} */
  async use(work) {
    const { stallWatch } = this.lease;
    // If every start counted, a stream of admissions that all hang would keep the shard.
    if (this.#users++ === 0) stallWatch.note();
    stallWatch.idle = false;
    const { installed } = hooks;  // Without a hook, nothing would read the block.
    if (!installed) Drain.withoutBlock += 1;
    try {
      return await (installed ? this.#shard.use(work) : work(this.#shard));
    } finally {
      if (!installed) Drain.withoutBlock -= 1;
      stallWatch.note();
      stallWatch.idle = --this.#users === 0;
      if (stallWatch.idle && this.stopping.aborted) this.#drained.abort();
    }
  }
}

module.exports = { Drain };
