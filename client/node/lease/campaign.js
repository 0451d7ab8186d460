'use strict';
// Taking a key: by polling for it, or by a claim at a given epoch.
const { randomUUID } = require('node:crypto');
const { now, pause, unlessAborted } = require('../clock');
const { SQL } = require('../connection/statements');
const { isBusy, isLockedOut, isTransient } = require('../connection/transient_errors');
const { ConnectionLost, Contended, Refused, Unconfirmed, UnknownOutcome, errorFor } =
  require('../errors');
const { renewalInterval } = require('../timing');
const { releaseOrResign, releasedInside } = require('./release_queue');
const { scopes } = require('./scope');
/** @import { Job } from './job' */
/** @import { Lease } from './states' */

const LONG_WAIT = 5000;  // after this, a campaign says whom it waits for
const COMMIT_WAIT = 1000;  // for a transaction of this process in which the key was released

/** @type {(lease: Lease, problem: string, answer?: any) => Error} */
const contended = (lease, problem, { label = null, remaining_ms = null, ...rest } = {}) =>
  errorFor('ZF016', `contended: ${lease} ${problem}`,
    { namespace: lease.namespace, key: lease.key, ...rest, label, remaining_ms });

class Campaign {
  #session; #lease; #signal; #limits;
  /** The database may know the writer. */
  #sent = false;
  /** The answer that granted the key, and when it was asked for. */
  #won = { answer: {}, sent: 0 };
  #position = 0;
  #movedAt = now();
  /** An obstacle that waiting cannot remove. @type {Error | undefined} */
  #hopeless;

  /** @param {Lease} lease @param {AbortSignal} signal */
  constructor(lease, signal) {
    this.#session = lease.session;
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
    this.#session.outage.forget(this.#lease);
    if (this.#sent && this.#lease.writer) {
      const { releases } = this.#session;
      if (error instanceof ConnectionLost || isBusy(error)) releases.giveUpLater(this.#lease);
      else await releases.giveUp(this.#lease);
    }
    if (error === undefined) return false;
    throw error instanceof Unconfirmed ? new UnknownOutcome(error.message) : error;
  }

  /** @param {Goal} goal */
  async #persist({ wait = Infinity, awaitsDatabase = wait < Infinity, epoch, writer, job,
    answered = false, resumes, standsBy = resumes }) {
    const session = this.#session, lease = this.#lease, began = now();
    // A guess at a deadlock can be wrong, so it ends only a wait that nothing else would.
    const endless = wait === Infinity, { hasConnected } = session.dialer;
    for (let warned = false; ;) {
      /** @type {any} */
      let obstacle;
      try {
        await session.pool.open(session.outage.proven, session.alone);
        if (epoch !== undefined) return await this.#claim(epoch, writer ?? randomUUID());
        obstacle = await this.#awaitCommit(began, endless);
        if (!obstacle) {
          const answer = await this.#poll(began, job);
          answered = session.outage.proven = true;
          if (!answer?.owned) session.outage.succeeded(lease);  // a win counts from `#start`
          if (!answer) return false;
          obstacle = answer.owned ? await this.#start(this.#won.sent) : this.#wait(answer, endless);
        }
        if (!obstacle) return true;
      } catch (/** @type {any} */ error) {
        // Otherwise a wrong address, or one that leads to a standby, would never be reported.
        const misled = !awaitsDatabase && !session.outage.proven
          && (error instanceof ConnectionLost && !this.#sent && !hasConnected
            || error?.code === '25006');
        const outlasted = answered || isTransient(error) || error instanceof Contended;
        const final = error === this.#hopeless || isLockedOut(error) || this.#signal.aborted;
        if (misled || final || !outlasted) throw error;
        obstacle = error;
      }
      if (resumes && obstacle.detail?.failover && now() >= session.failoverToldUntil) {
        session.failoverToldUntil = now() + obstacle.detail.remaining_ms + 1000;
        this.#tell(obstacle);
      }
      if (now() >= began + wait) throw obstacle;
      if (!(obstacle instanceof Contended)) {
        session.outage.failed(lease, obstacle);
      } else if (!warned && now() >= Math.max(began + LONG_WAIT, session.failoverToldUntil)) {
        warned = true;
        // To wait is a standby's normal state.
        this.#tell(obstacle, standsBy && !obstacle.detail.failover ? 'info' : 'warn');
      }
      const floor = obstacle.code === 'ZF016' ? 2 * this.#position : 50;
      const ms = Math.min(Math.max((now() - this.#movedAt) / 10, floor), 500);
      await pause(Math.min(ms, began + wait - now()), this.#signal);
      this.#signal.throwIfAborted();
    }
  }

  /** @param {Error} obstacle @param {'info' | 'warn'} level */
  #tell(obstacle, level = 'warn') {
    this.#session.logger[level]('waiting', `is waiting for ${this.#lease}: ${obstacle.message}`,
      { subject: this.#lease, error: obstacle });
  }

  /** Returns the answer, or null if the run is not due. @param {number} began @param {Job} [job] */
  #poll(began, job) {
    const lease = this.#lease, { namespace, key } = lease;
    const { calls, label, lease: length } = this.#session;
    if (!lease.writer) lease.identify(randomUUID());
    const campaign = () => calls.old ? this.#ask(SQL.tryAcquire, [namespace, key, length])
      : this.#ask(SQL.campaign, [namespace, key, lease.writer, length, label]);
    return job?.poll({ ask: this.#ask, campaign, waited: Math.floor(now() - began) }) ?? campaign();
  }

  /** @type {(sql: import('../connection/statements').Sql, values: unknown[]) => Promise<any>} */
  #ask = async (sql, values) => {
    const session = this.#session, { calls } = session, lease = this.#lease;
    // A won campaign is never repeated, because after a loss that would take the key anew.
    if (lease.epoch) return this.#won.answer;
    let sent = 0;
    const guard = () => { this.#limits.guard(); sent ||= now(); this.#sent ||= !calls.old; };
    const answer = JSON.parse((await session.call(sql, values, { guard })).rows[0][0]);
    session.outage.proven = true;
    if (answer.owned) {
      [this.#won, this.#sent] = [{ answer, sent }, true];
      // Fence 0.2 chooses the writer.
      lease.identify(answer.writer ?? lease.writer, BigInt(answer.epoch), answer.last);
    } else if (answer.state && answer.state !== 'busy') {
      this.#sent = false;  // fence_once has resigned
    }
    return answer;
  };

  /** Returns the obstacle for a poll that lost. @param {any} polled @param {boolean} endless */
  #wait(polled, endless) {
    const session = this.#session, lease = this.#lease, { position = 1, ...answer } = polled;
    delete answer.owned;
    if (position !== this.#position) [this.#position, this.#movedAt] = [position, now()];
    // Another session may lead to another database, so its owner must also be the one in the way.
    const nested = scopes().some(({ lease: outer }) => `${outer}` === `${lease}` && !outer.loss
      && (outer.session === session || outer.session.label === answer.label));
    const error = contended(lease, nested ? 'is already held by the caller'
      : answer.failover ? 'may have a lease that a failover or restore has lost, so it is held for'
        + ` another ${answer.remaining_ms} ms; an administrator can lower failover_wait`
        : `is held by ${answer.label ?? 'another owner'}`, answer);
    if (nested && endless) throw this.#hopeless = error;
    return error;
  }

  /** @param {bigint} epoch @param {string} writer */
  async #claim(epoch, writer) {
    const lease = this.#lease;
    lease.identify(writer, epoch);
    this.#sent = true;
    const { rows } = await this.#session.call(SQL.claim, lease.me, this.#limits);
    this.#session.outage.proven = true;
    lease.identify(writer, epoch, rows[0][0]);
    await this.#start(-Infinity, true);
    return true;
  }

  /** Starts the lease's clock, with a renewal if one is due already. @param {number} sent */
  async #start(sent, claimed = false) {
    const session = this.#session, lease = this.#lease;
    if (now() - sent >= renewalInterval(session.lease)) {
      const guard = () => { this.#limits.guard(); sent = now(); };
      try {
        await session.call(SQL.renew, [...lease.me, session.lease], { guard });
      } catch (error) {
        if (claimed || !(error instanceof Refused)) throw error;
        lease.identify(null);
        return contended(lease, 'was taken over at once');
      }
    }
    lease.countFrom(sent);
    return null;
  }

  /**
   * Returns an obstacle while a transaction is open in which this process released the key. Node
   * cannot tell whether the caller is inside it, so only a prompt commit is waited for.
   * @param {number} began @param {boolean} endless
   */
  async #awaitCommit(began, endless) {
    const session = this.#session, name = `${this.#lease}`, earlier = releasedInside.get(name);
    if (!earlier || earlier.lease.session.sqlite !== session.sqlite) return null;
    if (now() >= earlier.until) return null;
    const open = earlier.xid
      ? await session.call(SQL.status, [earlier.xid]).then(({ rows }) => rows[0][0], () => null)
        === 'in progress'
      : await session.call(...releaseOrResign(earlier.lease), { deadline: 1 })
        .then(() => false, isBusy);
    if (!open) {
      releasedInside.delete(name);
      if (earlier.xid) await session.releases.giveUp(earlier.lease);  // in case of a rollback
      return null;
    }
    const error = contended(this.#lease, 'was released in a transaction of this process that is'
      + ' still open; commit it before taking the key again');
    const inside = endless && began >= earlier.at && now() >= began + COMMIT_WAIT;
    if (inside) throw this.#hopeless = error;
    return error;
  }
}

/**
 * @typedef {object} Goal
 * @property {number} [wait] @property {number} [maxHold] @property {AbortSignal} [signal]
 * @property {bigint} [epoch] claims the key at this epoch
 * @property {string} [writer] of that claim
 * @property {boolean} [awaitsDatabase] even for the first connection; by default, with a limit
 * @property {boolean} [resumes] the key is for a leader or a fleet
 * @property {boolean} [standsBy] a long wait is normal; by default, if it `resumes`
 * @property {boolean} [answered] an earlier campaign of this call was, so errors do not end it
 * @property {Job} [job] the key is needed only while this is due
 */

/**
 * Takes a key and starts its renewals. Returns what `adopt` returns, or null if the run is not due.
 * @type {<T>(lease: Lease, goal: Goal, adopt: () => T) => Promise<T | null>}
 */
const take = async (lease, goal, adopt) => {
  const { session } = lease, stop = new AbortController();
  const signals = goal.signal ? [goal.signal, session.closing] : [session.closing];
  const abort = () => stop.abort(signals.find((signal) => signal.aborted)?.reason);
  for (const signal of signals) signal.throwIfAborted();
  for (const signal of signals) signal.addEventListener('abort', abort);
  const ended = new Campaign(lease, stop.signal).run(goal).finally(() => {
    for (const signal of signals) signal.removeEventListener('abort', abort);
  }).then(async (won) => {
    if (!won) return null;
    if (stop.signal.aborted) return session.releases.giveUp(lease).then(() => null);
    lease.hold(goal.maxHold, goal.resumes);
    session.renewal.add(lease);
    return adopt();
  });
  // An aborted campaign resigns in the background, and `close` waits for that.
  session.leases.set(lease, () => ended);
  ended.catch(() => null).then((owner) => owner || session.leases.delete(lease));
  return unlessAborted(ended, stop.signal);
};

module.exports = { take };
