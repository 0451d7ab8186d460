'use strict';
// Keeps a member's shards at its quota: it stops those above it, and campaigns for free ones.
const { randomInt } = require('node:crypto');
const { now } = require('../clock');
const { isLockedOut } = require('../connection/transient_errors');
const { Contended, Refused } = require('../errors');
const { take } = require('../lease/campaign');
const { Lease } = require('../lease/states');
const { ConnectionLimit } = require('./connection_limit');
const { Drain } = require('./drain');
const { ShardWork } = require('./shard_work');

class Balance {
  /** Its shards, oldest first, until they are released and drained. @type {Map<number, Drain>} */
  drains = new Map();
  /** That of the previous poll, if this process was a member then. @type {number | undefined} */
  quota;
  /** One of its campaigns has been answered. */
  answered = false;
  #member; #limit;
  #work = new ShardWork();
  /** Shards that it lost or whose work failed, until it wins them. @type {Map<string, Lease>} */
  #former = new Map();

  /** @param {import('./member').Member} member */
  constructor(member) {
    this.#member = member;
    this.#limit = new ConnectionLimit(member.roster, member.leaving);
  }

  get active() { return [...this.drains.values()].filter(({ active }) => active); }
  get numbers() { return this.active.map(({ number }) => number).sort((a, b) => a - b); }

  /** @param {number} rank how many members are older @param {number} count of all members */
  async adjust(rank, count) {
    const { roster, leaving } = this.#member;
    // Two polls must agree, or a member that is being replaced would move the others' shards.
    const quota = Math.ceil((roster.shards - rank) / count), previous = this.quota;
    const least = Math.min(quota, previous ?? 0), most = Math.max(quota, previous ?? Infinity);
    this.quota = quota;
    for (const drain of this.active.slice(most)) drain.stop();
    // A former shard keeps its place until it is free, or the members would swap shards.
    const pending = [...this.#former.values()].filter(({ releaseAnswered }) => !releaseAnswered);
    const wanted = least - this.active.length - pending.length;
    if (wanted <= 0) return;
    const free = (await roster.freeShards(leaving))
      .filter((key) => !this.drains.has(Number(key)) && !this.#work.isPaused(key));
    await this.campaign(free, this.#former, wanted, (lease) => this.#gain(lease));
  }

  /**
   * Takes up to `wanted` of the keys until the next poll is due: first the former ones, and
   * otherwise in random order.
   * @param {string[]} keys @param {{has(key: string): boolean}} former @param {number} wanted
   * @param {(lease: Lease) => void} adopt
   */
  async campaign(keys, former, wanted, adopt) {
    const { roster: { session, namespace }, leaving } = this.#member;
    const goal = { wait: 0, signal: leaving, resumes: true };
    const first = keys.filter((key) => former.has(key));
    const others = keys.filter((key) => !former.has(key));
    while (wanted > 0 && first.length + others.length > 0) {
      const next = first.length > 0 ? first : others;
      const [key] = next.splice(randomInt(next.length), 1);
      const lease = new Lease(session, namespace, key, this.#limit);
      lease.stallWatch.idle = true;
      const taken = take(lease, goal, () => { adopt(lease); return true; });
      const campaign = session.leases.get(lease);
      try {
        await taken;
        wanted -= 1;
      } catch (error) {
        // An aborted campaign resigns in the background, which must be over when `leave` returns.
        if (leaving.aborted) await campaign?.();
        if (!(error instanceof Contended)) throw error;
      }
      this.answered = true;
      if (now() >= this.#member.dueAt) return;
    }
  }

  /** @param {Lease} lease */
  #gain(lease) {
    const drain = new Drain(lease, this.#member), { work } = this.#member.options;
    lease.announce();
    this.#former.delete(lease.key);
    this.drains.set(drain.number, drain);
    drain.ended.then(() => this.drains.delete(drain.number));
    lease.signal.addEventListener('abort', () => lease.state === 'lost' && this.#lost(lease));
    if (!work) return;
    this.#work.start(drain, work, (error) => {
      this.#former.set(lease.key, lease);
      if (isLockedOut(error)) this.#member.stop(error);
    });
  }

  /** @param {Lease} lease */
  #lost(lease) {
    this.#former.set(lease.key, lease);
    // The quotas give the shard back to this member, so one that cannot serve it must leave.
    if (!this.#work.isStuck(lease)) return;
    this.#member.stop(new Refused(`the work of the shard with ${lease} stalled while its earlier`
      + ' work still runs; restart the process'));
  }
}

module.exports = { Balance };
