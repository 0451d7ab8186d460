'use strict';
// Taking a key: by polling for it, or by a claim at a given epoch.
const { randomUUID } = require('node:crypto');
const { ConnectionLost, Refused, Unconfirmed, UnknownOutcome, errorFor, isBusy, isPassing, warn } =
  require('./errors');
const { handed } = require('./job');
const { Lease } = require('./lease');
const { Link } = require('./link');
const { scopes } = require('./scope');
const { SQL } = require('./sql');
const { now, pause, unlessAborted } = require('./time');

const LONG_WAIT = 5000;  // after this, a campaign says whom it waits for
const COMMIT_WAIT = 1000;  // for a transaction of this process in which the key was released

/** @type {(lease: Lease, problem: string, answer?: any) => Error} */
const contended = (lease, problem, { label = null, remaining_ms = null, ...rest } = {}) =>
  errorFor('ZF016', `contended: ${lease} ${problem}`,
    { namespace: lease.namespace, key: lease.key, ...rest, label, remaining_ms });

class Campaign {
  #link; #lease; #signal; #limits;
  /** The database may know the writer. */
  #sent = false;
  #position = 0;
  #movedAt = now();
  /** An obstacle that waiting cannot remove. @type {Error | undefined} */
  #hopeless;

  /** @param {Lease} lease @param {AbortSignal} signal */
  constructor(lease, signal) {
    this.#link = lease.link;
    this.#lease = lease;
    this.#signal = signal;
    this.#limits = { guard: () => signal.throwIfAborted() };
  }

  /**
   * Returns whether the key was taken. If not, the database keeps nothing of the campaign.
   * @param {Goal} goal
   */
  async run(goal) {
    let error;
    try {
      if (await this.#persist(goal)) return true;
    } catch (thrown) {
      error = thrown;
    }
    if (this.#sent && this.#lease.writer) {
      if (error instanceof ConnectionLost || isBusy(error)) this.#link.giveUpLater(this.#lease);
      else await this.#link.giveUp(this.#lease);
    }
    if (error === undefined) return false;
    throw error instanceof Unconfirmed ? new UnknownOutcome(error.message) : error;
  }

  /** @param {Goal} goal */
  async #persist({ wait = Infinity, epoch, writer, isDone }) {
    const link = this.#link, lease = this.#lease, began = now();
    for (let warned = false; ;) {
      /** @type {any} */
      let obstacle;
      try {
        await link.open();
        if (await isDone?.()) return false;
        if (epoch !== undefined) return await this.#claim(epoch, writer ?? randomUUID());
        obstacle = await this.#awaitCommit(began) ?? await this.#poll();
        if (!obstacle) return !await isDone?.();
      } catch (/** @type {any} */ error) {
        // A wrong address, or one that leads to a standby, fails at once.
        const misled = !link.proven
          && (error instanceof ConnectionLost && !this.#sent || error?.code === '25006');
        if (misled || !isPassing(error) || error === this.#hopeless) throw error;
        obstacle = error;
      }
      if (now() >= began + wait) throw obstacle;
      if (!warned && now() >= began + LONG_WAIT) {
        warned = true;
        warn(`${link.label} is waiting for ${lease}: ${obstacle.message}`);
      }
      const floor = obstacle.code === 'ZF016' ? 2 * this.#position : 50;
      const ms = Math.min(Math.max((now() - this.#movedAt) / 10, floor), 500);
      await pause(Math.min(ms, began + wait - now()), this.#signal);
      this.#signal.throwIfAborted();
    }
  }

  /** Returns what is in the way, or null once the key is taken. */
  async #poll() {
    const link = this.#link, lease = this.#lease, { old } = link.calls;
    // A won campaign is never repeated, because after a loss that would take the key anew.
    if (lease.epoch) return this.#start(-Infinity);
    lease.writer = old ? null : lease.writer ?? randomUUID();
    let sent = 0;
    const guard = () => { this.#limits.guard(); sent ||= now(); this.#sent = true; };
    const { rows } = await (old
      ? link.call(SQL.tryAcquire, [lease.namespace, lease.key, link.lease], { guard })
      : link.call(SQL.campaign,
        [lease.namespace, lease.key, lease.writer, link.lease, link.label], { guard }));
    link.proven = true;
    const { owned, position = 1, ...answer } = JSON.parse(rows[0][0]);
    if (owned) {
      lease.epoch = BigInt(answer.epoch);
      lease.writer ??= answer.writer;
      lease.last = BigInt(answer.last ?? 0);
      return this.#start(sent);
    }
    if (position !== this.#position) [this.#position, this.#movedAt] = [position, now()];
    // Another session may lead to another database, so its owner must also be the one in the way.
    const nested = scopes().some(({ lease: outer }) => `${outer}` === `${lease}` && !outer.loss
      && (outer.link === link || outer.link.label === answer.label));
    if (nested) throw this.#hopeless = contended(lease, 'is already held by the caller', answer);
    return contended(lease, `is held by ${answer.label ?? 'another owner'}`, answer);
  }

  /** @param {bigint} epoch @param {string} writer */
  async #claim(epoch, writer) {
    const lease = this.#lease;
    [lease.epoch, lease.writer, this.#sent] = [epoch, writer, true];
    const { rows } = await this.#link.call(SQL.claim, lease.me, this.#limits);
    this.#link.proven = true;
    lease.last = BigInt(rows[0][0] ?? 0);
    await this.#start(-Infinity, true);
    return true;
  }

  /** Starts the lease's clock, with a renewal if one is due already. @param {number} sent */
  async #start(sent, claimed = false) {
    const link = this.#link, lease = this.#lease;
    if (now() - sent >= link.lease / 3) {
      const guard = () => { this.#limits.guard(); sent = now(); };
      try {
        await link.call(SQL.renew, [...lease.me, link.lease], { guard });
      } catch (error) {
        if (claimed || !(error instanceof Refused)) throw error;
        [lease.epoch, lease.writer] = [0n, null];
        return contended(lease, 'was taken over at once');
      }
    }
    lease.countFrom(sent);
    return null;
  }

  /**
   * Returns an obstacle while a transaction is open in which this process released the key. Node
   * cannot tell whether the caller is inside it, so only a prompt commit is waited for.
   * @param {number} began
   */
  async #awaitCommit(began) {
    const link = this.#link, name = `${this.#lease}`, earlier = handed.get(name);
    if (!earlier || earlier.lease.link.sqlite !== link.sqlite) return null;
    const open = earlier.xid
      ? await link.call(SQL.status, [earlier.xid]).then(({ rows }) => rows[0][0], () => null)
        === 'in progress'
      : await link.call(...Link.farewell(earlier.lease), { deadline: 1 }).then(() => false, isBusy);
    if (!open) {
      handed.delete(name);
      if (earlier.xid) await link.giveUp(earlier.lease);  // in case of a rollback
      return null;
    }
    const error = contended(this.#lease, 'was released in a transaction of this process that is'
      + ' still open; commit it before taking the key again');
    if (began >= earlier.at && now() >= began + COMMIT_WAIT) throw this.#hopeless = error;
    return error;
  }
}

/**
 * @typedef {object} Goal
 * @property {number} [wait] @property {number} [maxHold] @property {AbortSignal} [signal]
 * @property {bigint} [epoch] claims the key at this epoch
 * @property {string} [writer] of that claim
 * @property {() => Promise<boolean>} [isDone] makes the key needless
 */

/**
 * Takes a key and starts its renewals. Returns what `adopt` makes of the lease, or null if the
 * goal was done.
 * @type {<T>(link: Link, names: [string, string], goal: Goal, adopt: (lease: Lease) => T) =>
 *   Promise<T | null>}
 */
const take = async (link, names, goal, adopt) => {
  const lease = new Lease(link, ...names), stop = new AbortController();
  const signals = goal.signal ? [goal.signal, link.closing] : [link.closing];
  const abort = () => stop.abort(signals.find((signal) => signal.aborted)?.reason);
  for (const signal of signals) signal.throwIfAborted();
  for (const signal of signals) signal.addEventListener('abort', abort);
  const ended = new Campaign(lease, stop.signal).run(goal).finally(() => {
    for (const signal of signals) signal.removeEventListener('abort', abort);
  }).then(async (won) => {
    if (!won) return null;
    if (stop.signal.aborted) return link.giveUp(lease).then(() => null);
    lease.stopAt = now() + (goal.maxHold ?? Infinity);
    link.keeper.add(lease);
    return adopt(lease);
  });
  // An aborted campaign resigns in the background, and `close` waits for that.
  link.members.set(lease, () => ended);
  ended.catch(() => null).then((owner) => owner || link.members.delete(lease));
  return unlessAborted(ended, stop.signal);
};

module.exports = { take };
