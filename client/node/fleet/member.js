'use strict';
// One member of a fleet: it warms up, takes a member key, polls the roster, and leaves.
const { now, pause } = require('../clock');
const { isLockedOut, isOutage, isTransient } = require('../connection/transient_errors');
const { fleetInterval } = require('../timing');
const { Balance } = require('./balance');
/** @import { Entry, Roster } from './roster' */

/**
 * `Shard` is the class of what the work and admissions get.
 * @typedef {import('../index').JoinOptions & {work?: (shard: any) => unknown, Shard: any}} Options
 */

const SILENT = 1000;  // how long a member that leaves waits for the answer to its poll

/** @type {(members: Entry[], one: {key: string, epoch: string | bigint}) => number} */
const indexOf = (members, one) =>
  members.findIndex(({ key, epoch }) => key === one.key && epoch === `${one.epoch}`);

class Member {
  #session;
  #leaving = new AbortController();
  leaving = this.#leaving.signal;
  /** Why it leaves, if a shard's work is the reason. @type {Error | undefined} */
  #failure;
  /** That of its member key. @type {import('../lease/states').Lease | undefined} */
  #lease;
  /** The member key that it has held last, if any. @type {string | undefined} */
  #slot;
  /** The release of the last member key. @type {Promise<void> | undefined} */
  #resigned;
  /** The members of the previous poll, or null after the warmup. @type {Entry[] | null} */
  #warming = [];
  /** When the warmup ends, which begins at the first answer. @type {number | undefined} */
  #warmAt;
  /** When the next poll is due. */
  dueAt = 0;
  /** @type {NodeJS.Timeout | undefined} */
  #abandon;
  #onClosing = () => this.stop();

  /** @param {Roster} roster @param {Options} options */
  static async join(roster, options) {
    const { closing, outage } = roster.session;
    const members = await roster.firstMembers(closing).catch((error) => {
      if (!isTransient(error)) throw error;
      if (!closing.aborted) outage.failed(roster, error);
      return undefined;
    });
    closing.throwIfAborted();
    return new Member(roster, options, members);
  }

  /** @param {Roster} roster @param {Options} options @param {Entry[]} [first] an answered poll */
  constructor(roster, options, first) {
    const { closing, fleets, logger } = this.#session = roster.session;
    this.roster = roster;
    this.options = options;
    this.balance = new Balance(this);
    closing.addEventListener('abort', this.#onClosing);
    /** @type {Promise<void>} */
    this.left = this.#run(first).finally(() => fleets.delete(this.left));
    fleets.add(this.left);
    // The application need not call `wait`.
    this.left.catch((error) =>
      logger.warn('left-fleet', `has left ${roster}: ${error}`, { subject: roster, error }));
  }

  /** Begins to leave, without waiting for the database. @param {Error} [failure] */
  stop(failure) {
    const { calls, closing } = this.#session;
    if (this.leaving.aborted) return;
    this.#failure = failure;
    this.#leaving.abort();
    closing.removeEventListener('abort', this.#onClosing);
    // Calls are sent in order. With the member gone first, others take each shard as it is freed.
    this.#resign();
    for (const drain of this.balance.drains.values()) drain.stop();
    if (!calls.sqlite) this.#abandon = setTimeout(() => calls.close('it was silent'), SILENT);
  }

  #resign() {
    const lease = this.#lease;
    this.#lease = this.balance.quota = undefined;
    if (lease) this.#resigned = this.#session.releases.release(lease);
  }

  /** Settles when the member has left. @param {Entry[]} [first] */
  async #run(first) {
    try {
      await this.#poll(first);
      if (this.#failure) throw this.#failure;
    } finally {
      this.stop();
      clearTimeout(this.#abandon);
      this.#session.outage.forget(this.roster);
      const drains = [...this.balance.drains.values()];
      await Promise.all([this.#resigned, ...drains.map(({ ended }) => ended)]);
      await Promise.all(this.#session.pool.cancels);  // the process may exit next
    }
  }

  /** Returns when the member is to leave, or throws a final error. @param {Entry[]} [first] */
  async #poll(first) {
    const { calls, lease, outage, renewal } = this.#session, { roster, leaving } = this;
    for (let previousDb; !leaving.aborted; first = undefined) {
      // A newcomer must be a member before the others have twice seen the gap that it is to fill.
      const interval = fleetInterval(lease) / (this.#warming ? 2 : 1);
      try {
        const members = first ?? await (this.#warmAt === undefined ? roster.firstMembers(leaving)
          : roster.members(leaving));
        this.#warmAt ??= now() + (this.options.warmup ?? 10_000);
        this.dueAt = now() + interval;
        if (this.#slot && previousDb !== calls.db) renewal.hurry();
        previousDb = calls.db;
        const me = this.#lease, rank = me && !me.loss ? indexOf(members, me) : -1;
        await (rank < 0 ? this.#enter(members) : this.balance.adjust(rank, members.length));
        outage.succeeded(roster);
      } catch (error) {
        if (leaving.aborted) return;
        const outlasted = this.balance.answered || isOutage(error);
        if (!outlasted || isLockedOut(error) || error === roster.wrongSize) throw error;
        outage.failed(roster, error);
        this.dueAt = now() + interval;
      }
      // A timer can be a little early.
      do await pause(this.dueAt - now(), leaving); while (!leaving.aborted && now() < this.dueAt);
    }
  }

  /** Takes a member key, unless the warmup goes on. @param {Entry[]} members */
  async #enter(members) {
    const { roster } = this, before = this.#warming, early = now() < (this.#warmAt ?? Infinity);
    if (before && early && before.every((one) => indexOf(members, one) >= 0)) {
      this.#warming = members;
      if ((await roster.freeShards(this.leaving)).length < roster.shards) return;
    }
    this.#warming = null;
    this.#resign();
    // There are few slots, because expired keys are never purged.
    const slots = new Set(Array.from({ length: 2 * members.length + 16 },
      (_, slot) => `member/${roster.shards}/${slot}`));
    for (const { key } of members) slots.delete(key);
    // Its former key may be free by now, although the poll has listed it.
    if (this.#slot) slots.add(this.#slot);
    await this.balance.campaign([...slots], new Set([this.#slot]), 1, (lease) => {
      [this.#lease, this.#slot] = [lease, lease.key];
      this.#session.leases.set(lease, () => this.#resigned);
    });
  }
}

module.exports = { Member };
