'use strict';
// One member of a fleet: it joins, keeps its quota of shards, and leaves. docs/guide/fleets.md has
// the rules, and index.d.ts documents the public members.
const { randomInt } = require('node:crypto');
const check = require('../arguments');
const { take } = require('../lease/campaign');
const { Contended, Refused, SetupError, isMisconfigured, isOutage, isPassing } =
  require('../errors');
const { Group } = require('./connection_limit');
const { shardOf } = require('./hash');
const { Lease } = require('../lease/states');
const { Tenure } = require('./drain');
const { onSignals } = require('../signals');
const { now, pause } = require('../clock');

/** @import { JoinOptions, Key, Shard, SignalOptions } from '../index' */
/** @import { Member, Roster } from './roster' */
/** @typedef {(shard: Shard) => unknown} Work */

const LONGEST_PAUSE = 32;  // in poll intervals, before failed work is tried again
const SILENT = 1000;  // how long a member that leaves waits for the answer to its poll

class Fleet {
  #roster; #link; #work; #drain; #warmup; #interval; #group;
  /** @type {Promise<void>} */
  #left;
  #leaving = new AbortController();
  /** Oldest first, until they are released and drained. @type {Map<number, Tenure>} */
  #tenures = new Map();
  /** By shard, its work's failures in a row. @type {Map<number, {count: number, until: number}>} */
  #failures = new Map();
  /** Shards that it lost or whose work failed, until it wins them. @type {Map<string, Lease>} */
  #former = new Map();
  /** The shards whose work runs, even if they are long gone. @type {Set<Lease>} */
  #working = new Set();
  /** Why it leaves, if that is stuck work. @type {Refused | undefined} */
  #stuck;
  /** @type {Lease | undefined} */
  #member;
  /** The member key that it has held last, if any. @type {string | undefined} */
  #slot;
  /** The connection of the previous poll. @type {unknown} */
  #db;
  /** The release of the last member key. @type {Promise<void> | undefined} */
  #resigned;
  /** That of the previous poll, if this process was a member then. @type {number | undefined} */
  #quota;
  /** The members of the previous poll, or null after the warmup. @type {Member[] | null} */
  #warming = [];
  /** When the warmup ends, which begins at the first answer. @type {number | undefined} */
  #warmAt;
  /** When the next poll is due. */
  #dueAt = 0;
  /** @type {NodeJS.Timeout | undefined} */
  #abandon;

  /** @param {Roster} roster @param {JoinOptions} options @param {Work} [work] */
  static async join(roster, options, work) {
    const { link } = roster, members = await readFirst(roster, link.closing).catch((error) => {
      if (!isPassing(error)) throw error;
      link.complain(`is waiting to join ${roster}: ${error}`);
      return undefined;
    });
    link.closing.throwIfAborted();
    return new Fleet(roster, members, options, work);
  }

  /**
   * @param {Roster} roster @param {Member[] | undefined} members the first poll, if it was answered
   * @param {JoinOptions} options @param {Work} [work]
   */
  constructor(roster, members, { drain = 10_000, warmup = 10_000 }, work) {
    this.#roster = roster;
    this.#link = roster.link;
    this.#work = work;
    this.#drain = drain;
    this.#warmup = warmup;
    this.#interval = Math.min(this.#link.lease / 10, 1000);
    this.#group = new Group(roster, this.#leaving.signal);
    this.#link.closing.addEventListener('abort', this.#stop);
    this.#left = this.#run(members).finally(() => this.#link.fleets.delete(this.#left));
    this.#link.fleets.add(this.#left);
    // The application need not call `wait`.
    this.#left.catch((error) => this.#link.log.warn('left-fleet',
      `${this.#link.label} has left ${roster}: ${error}`, { subject: roster, error }));
  }

  get shards() {
    return this.#active.map(({ number }) => number).sort((a, b) => a - b);
  }

  /** @type {<T>(key: Key, work: (shard: Shard | null) => T | PromiseLike<T>) => Promise<T>} */
  async admit(key, work) {
    if (typeof work !== 'function') throw new TypeError('admit needs a function');
    check.notGenerator(work);
    const tenure = this.#tenures.get(shardOf(key, this.#roster.shards));
    return tenure?.active ? tenure.use(work) : work(null);
  }

  /** @param {SignalOptions} [options] */
  async wait(options) {
    const unlisten = onSignals(check.options(options, 'signal', 'handleSignals'),
      () => this.leave(), { link: this.#link, stopped: `left ${this.#roster}`,
        call: 'wait' });
    await this.#left.finally(unlisten);
  }

  async leave() {
    this.#stop();
    await this.#left.catch(() => {});
  }

  [Symbol.asyncDispose]() { return this.leave(); }

  // ---- leaving ---------------------------------------------------------------------------

  /** Begins to leave, without waiting for the database. */
  #stop = () => {
    const link = this.#link;
    if (this.#leaving.signal.aborted) return;
    this.#leaving.abort();
    link.closing.removeEventListener('abort', this.#stop);
    // Calls are sent in order. With the member gone first, others take each shard as it is freed.
    this.#resign();
    for (const tenure of this.#tenures.values()) tenure.stop();
    if (!link.sqlite) this.#abandon = setTimeout(() => link.calls.close('it was silent'), SILENT);
  };

  #resign() {
    const member = this.#member;
    [this.#member, this.#quota] = [undefined, undefined];
    if (member) this.#resigned = this.#link.release(member);
  }

  /** Settles when the member has left. @param {Member[]} [first] */
  async #run(first) {
    try {
      await this.#poll(first);
      if (this.#stuck) throw this.#stuck;
    } finally {
      this.#stop();
      clearTimeout(this.#abandon);
      await Promise.all([this.#resigned, ...[...this.#tenures.values()].map(({ ended }) => ended)]);
      await Promise.all(this.#link.cancels);  // the process may exit next
    }
  }

  // ---- balancing -------------------------------------------------------------------------

  get #active() { return [...this.#tenures.values()].filter(({ active }) => active); }

  /** Returns when the member is to leave, or throws a final error. @param {Member[]} [first] */
  async #poll(first) {
    const link = this.#link, { signal } = this.#leaving;
    for (let failed = !first; !signal.aborted; first = undefined) {
      // A newcomer must be a member before the others have twice seen the gap that it is to fill.
      const interval = this.#interval / (this.#warming ? 2 : 1);
      try {
        const members = first ?? await (this.#warmAt === undefined ? readFirst(this.#roster, signal)
          : this.#roster.members(signal));
        this.#warmAt ??= now() + this.#warmup;
        this.#dueAt = now() + interval;
        if (this.#slot && this.#db !== link.calls.db) link.keeper.hurry();
        this.#db = link.calls.db;
        await this.#balance(members);
        if (failed) failed = link.failing = false;
      } catch (error) {
        if (signal.aborted) return;
        if (!isOutage(error) && !(this.#slot && isMisconfigured(error))) throw error;
        link.complain(`could not poll ${this.#roster}: ${error}`);
        [failed, this.#dueAt] = [true, now() + interval];
      }
      // A timer can be a little early.
      do await pause(this.#dueAt - now(), signal); while (!signal.aborted && now() < this.#dueAt);
    }
  }

  /** @param {Member[]} members */
  async #balance(members) {
    const me = this.#member, roster = this.#roster;
    const rank = me && !me.loss ? indexOf(members, me) : -1;
    if (rank < 0) return this.#enter(members);
    // Two polls must agree, or a member that is being replaced would move the others' shards.
    const quota = Math.ceil((roster.shards - rank) / members.length), previous = this.#quota;
    const least = Math.min(quota, previous ?? 0), most = Math.max(quota, previous ?? Infinity);
    this.#quota = quota;
    for (const tenure of this.#active.slice(most)) tenure.stop();
    // A former shard keeps its place until it is free, or the members would swap shards.
    const pending = [...this.#former.values()].filter(({ released }) => !released);
    const wanted = least - this.#active.length - pending.length;
    if (wanted <= 0) return;
    const free = await roster.freeShards(this.#leaving.signal);
    await this.#campaign(free.filter((key) => this.#mayTake(Number(key))), this.#former, wanted,
      (lease) => this.#gain(lease));
  }

  /** @param {Lease} lease */
  #gain(lease) {
    const tenure = new Tenure(lease, this.#roster.shards, this.#drain);
    this.#former.delete(lease.key);
    this.#tenures.set(tenure.number, tenure);
    tenure.ended.then(() => this.#tenures.delete(tenure.number));
    lease.signal.addEventListener('abort', () => lease.reported && this.#lost(lease));
    if (this.#work) this.#start(lease, tenure, this.#work);
  }

  /** @param {Lease} lease */
  #lost(lease) {
    this.#former.set(lease.key, lease);
    if (!lease.stalled || this.#leaving.signal.aborted) return;
    // The quotas give the shard back to this member, so one that cannot serve it must leave.
    if (![...this.#working].some((other) => other !== lease && other.key === lease.key)) return;
    this.#stuck = new Refused(`the work of the shard with ${lease} stalled while its earlier work`
      + ' still runs; restart the process');
    this.#stop();
  }

  /** @param {number} number */
  #mayTake(number) {
    return !this.#tenures.has(number) && now() >= (this.#failures.get(number)?.until ?? 0);
  }

  /**
   * Work that keeps failing is tried less often.
   * @param {Lease} lease @param {Tenure} tenure @param {Work} work
   */
  #start(lease, tenure, work) {
    const { number } = tenure, failures = this.#failures;
    const provenAt = now() + LONGEST_PAUSE * this.#interval;
    this.#working.add(lease);
    tenure.start(work, (outcome) => {
      this.#working.delete(lease);
      if (outcome !== 'returned' && tenure.active) this.#former.set(lease.key, lease);
      if (outcome === 'returned' || now() >= provenAt) failures.delete(number);
      if (outcome !== 'failed') return;
      const count = (failures.get(number)?.count ?? 0) + 1;
      const until = now() + Math.min(2 ** count, LONGEST_PAUSE) * this.#interval;
      failures.set(number, { count, until });
    });
  }

  /** Takes a member key, unless the warmup goes on. @param {Member[]} members */
  async #enter(members) {
    const roster = this.#roster, before = this.#warming;
    const early = now() < (this.#warmAt ?? Infinity);
    if (before && early && before.every((one) => indexOf(members, one) >= 0)) {
      this.#warming = members;
      if ((await roster.freeShards(this.#leaving.signal)).length < roster.shards) return;
    }
    this.#warming = null;
    this.#resign();
    // Its former key may be free by now, although the poll has listed it.
    const former = new Set(this.#slot ? [this.#slot] : []);
    const slots = new Set([...former, ...roster.freeSlots(members)]);
    await this.#campaign([...slots], former, 1, (lease) => {
      [this.#member, this.#slot] = [lease, lease.key];
      this.#link.members.set(lease, () => this.#resigned ?? Promise.resolve());
    });
  }

  /**
   * Takes up to `wanted` of the keys until the next poll is due: first the former ones, and
   * otherwise in random order.
   * @param {string[]} keys @param {{has(key: string): boolean}} former @param {number} wanted
   * @param {(lease: Lease) => void} adopt
   */
  async #campaign(keys, former, wanted, adopt) {
    const link = this.#link, goal = { wait: 0, signal: this.#leaving.signal, resumes: true };
    const first = keys.filter((key) => former.has(key));
    const others = keys.filter((key) => !former.has(key));
    while (wanted > 0 && first.length + others.length > 0) {
      const next = first.length > 0 ? first : others;
      const [key] = next.splice(randomInt(next.length), 1);
      const lease = new Lease(link, this.#roster.namespace, key, this.#group);
      lease.progress.idle = true;
      const taken = take(lease, goal, () => { adopt(lease); return true; });
      const campaign = link.members.get(lease);
      try {
        await taken;
        wanted -= 1;
      } catch (error) {
        // An aborted campaign resigns in the background, which must be over when `leave` returns.
        if (goal.signal.aborted) await campaign?.();
        if (!(error instanceof Contended)) throw error;
      }
      if (now() >= this.#dueAt) return;
    }
  }
}

/**
 * The first poll, which also finds out whether the database can have a fleet.
 * @param {Roster} roster @param {AbortSignal} signal
 */
async function readFirst(roster, signal) {
  const { calls } = roster.link, members = await roster.members(signal);
  if (calls.old) await calls.queue.run(() => calls.probe());  // it has been upgraded since
  if (calls.distributed) {
    throw new SetupError('a fleet cannot use a database that Citus distributes, because it needs'
      + ' two keys on one node; use shard spaces');
  }
  return members;
}

/** @type {(members: Member[], one: {key: string, epoch: string | bigint}) => number} */
const indexOf = (members, one) =>
  members.findIndex(({ key, epoch }) => key === one.key && epoch === `${one.epoch}`);

module.exports = { Fleet };
