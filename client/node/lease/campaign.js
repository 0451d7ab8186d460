'use strict';
// Taking a key: by polling for it, or by a claim at a given epoch.
const { randomUUID } = require('node:crypto');
const { setImmediate: nextTurn } = require('node:timers/promises');
const { now, pause, unlessAborted } = require('../clock');
const { SQL, TRIES } = require('../connection/statements');
const { isBusy, isLockedOut, isTransient, lost } = require('../connection/transient_errors');
const { ConnectionLost, Contended, Refused, Unconfirmed, UnknownOutcome, errorFor } =
  require('../errors');
const { WAIT_OVERRUN, renewalInterval } = require('../timing');
const { releaseOrResign, releasedInside } = require('./release_queue');
const { scopes } = require('./scope');
const { Lease } = require('./states');
const { Busy, Place, Waiter } = require('./waiters');
/** @import { Job } from './job' */

const LONG_WAIT = 5000;  // after this, a campaign says whom it waits for
const COMMIT_WAIT = 1000;  // for a transaction of this process in which the key was released

/** @type {(lease: Lease, problem: string, answer?: any) => Error} */
const contended = (lease, problem, { label = null, remaining_ms = null, ...rest } = {}) =>
  errorFor('ZF016', `contended: ${lease} ${problem}`,
    { namespace: lease.namespace, key: lease.key, ...rest, label, remaining_ms });

class Campaign {
  #session; #lease; #goal; #signal; #limits; #waiter;
  /** A guess at a deadlock can be wrong, so it ends only a wait that nothing else would. */
  #endless;
  /** It is to join the session's queue for the key, and has not yet. */
  #joins;
  #hadConnected;
  #warned = false;
  /** The answer that granted the key, and when it was asked for. */
  #won = { answer: {}, sent: 0 };
  /** An obstacle that waiting cannot remove. @type {Error | undefined} */
  #hopeless;
  /** What has ended the wait. @type {unknown} */
  #error;

  /** @param {Lease} lease @param {Goal} goal @param {AbortSignal} signal */
  constructor(lease, goal, signal) {
    const { wait = Infinity } = this.#goal = goal;
    this.#session = lease.session;
    this.#lease = lease;
    this.#signal = signal;
    this.#limits = { guard: () => signal.throwIfAborted(), kept: Boolean(lease.group) };
    this.#waiter = new Waiter(lease, wait);
    this.#endless = wait === Infinity;
    this.#joins = wait > 0 && !(this.#endless && this.#enclosing.length > 0);
    this.#hadConnected = lease.session.dialer.hasConnected;
    signal.addEventListener('abort', () => this.#waiter.wake());
  }

  get #place() { return this.#waiter.queue.place; }

  /** The sessions in which the caller owns a key of this name. */
  get #enclosing() {
    return scopes().filter(({ lease }) => `${lease}` === `${this.#lease}` && !lease.loss)
      .map(({ lease }) => lease.session);
  }

  /** Returns whether the key was taken. If not, the database keeps only what a waiter inherits. */
  async run() {
    const lease = this.#lease, { label, lease: length, outage, waiters } = this.#session;
    const won = await this.#persist().catch((error) => {
      this.#error = error instanceof Unconfirmed ? new UnknownOutcome(error.message) : error;
      return false;
    });
    const { queue } = this.#waiter, { place } = queue, wasLast = this.#waiter.leave();
    if (lease.epoch && !wasLast) {
      [queue.place, queue.freed] = [new Place(), false];
      if (won) queue.report(new Busy({ label, remaining_ms: length }));
    }
    if (won) {
      waiters.held.set(`${lease}`, lease);
      return true;
    }
    outage.forget(lease);
    if (place.sent && (wasLast || lease.epoch)) await this.#resign(place);
    if (this.#error !== undefined) throw this.#error;
    return false;
  }

  /** @param {Place} place */
  async #resign({ writer, brokeAt }) {
    const session = this.#session, { releases } = session, lease = this.#lease, error = this.#error;
    const candidate = new Lease(session, lease.namespace, lease.key, lease.group);
    candidate.identify(writer);
    releases.resignUntil(candidate, brokeAt + session.lease);
    // After an abort the database has probably answered, and `close` is to wait for this.
    const failed = error !== this.#signal.reason
      && (error instanceof ConnectionLost || error instanceof UnknownOutcome || isBusy(error));
    await releases[failed ? 'giveUpLater' : 'giveUp'](lease.epoch ? lease : candidate);
  }

  /**
   * Resolves to the call's error if the database keeps a limited wait from ending.
   * @param {AbortSignal} ended
   */
  async overrun(ended) {
    const session = this.#session, { endsAt } = this.#waiter;
    while (!ended.aborted && now() < endsAt) await pause(endsAt - now(), ended);
    // The first connection keeps its deadline, because a database may need that long to wake up.
    for (let ms = WAIT_OVERRUN; ms > 0 && !ended.aborted;) {
      await pause(Math.min(ms, WAIT_OVERRUN), ended);
      ms = session.pool.startedAt + WAIT_OVERRUN - now();
    }
    await nextTurn();  // after a pause of this process, the answer may be waiting to be read
    if (ended.aborted || session.sqlite) return undefined;
    return this.#error
      ?? lost({ message: `it had not answered when the wait for ${this.#lease} ended` });
  }

  async #persist() {
    const waiter = this.#waiter, { job } = this.#goal;
    const guard = (/** @type {unknown} */ news) => {
      this.#signal.throwIfAborted();
      if (news && !(news instanceof Busy) && this.#isFinal(news)) throw news;
    };
    // Behind others, a caller would not notice that it waits for its own transaction.
    for (let defers = Boolean(this.#endless && this.#releasedInside); ;) {
      if (this.#joins && !defers) {
        this.#joins = false;
        waiter.join(job ? `${job.tick} ${job.minInterval}` : '');
      }
      const { queue } = waiter;
      if (!await waiter.awaitTurn(guard)) throw this.#errorFor(queue.outcome);
      let outcome;
      try {
        outcome = await this.#attempt();
      } catch (error) {
        if (error === this.#hopeless || this.#signal.aborted) throw error;
        queue.report(outcome = error);
        if (this.#isFinal(error)) throw error;
      } finally {
        waiter.endTurn();
      }
      if (outcome === true) return true;
      queue.report(outcome);
      if (outcome === false) return false;
      if (outcome) this.#meet(this.#errorFor(outcome));
      else defers = false;
    }
  }

  /**
   * Returns true if the key is taken, false if the run is not due, and null if the call can now
   * join its queue. Otherwise it returns the obstacle: an error, or the answer of a poll that lost.
   */
  async #attempt() {
    const session = this.#session, { epoch, writer } = this.#goal, place = this.#place;
    await session.pool.open(session.outage.proven, session.alone);
    await session.releases.awaitEarlier(this.#lease);
    if (epoch !== undefined) return this.#claim(epoch, writer ?? randomUUID());
    const uncommitted = await this.#awaitCommit();
    if (uncommitted || this.#joins) return uncommitted;
    const polled = await this.#poll();
    this.#waiter.queue.answered = session.outage.proven = true;
    if (polled?.owned) return await this.#start(this.#won.sent) ?? true;
    session.outage.succeeded(this.#lease);  // a win counts from `#start`
    if (!polled) return false;
    const { position = 1, ...answer } = polled;
    delete answer.owned;
    if (position !== place.position) [place.position, place.movedAt] = [position, now()];
    return new Busy(answer);
  }

  /** Whether an error of its own poll, or of the first waiter's, ends it. @param {any} error */
  #isFinal(error) {
    const { awaitsDatabase = !this.#endless, answered } = this.#goal;
    // Otherwise a wrong address, or one that leads to a standby, would never be reported.
    const misled = !awaitsDatabase && !this.#session.outage.proven
      && (error instanceof ConnectionLost && !this.#place.sent && !this.#hadConnected
        || error?.code === '25006');
    const outlasted = answered || this.#waiter.queue.answered || isTransient(error)
      || error instanceof Contended;
    return misled || isLockedOut(error) || !outlasted;
  }

  /** Logs an obstacle, or throws it if the wait is over. @param {any} obstacle */
  #meet(obstacle) {
    const session = this.#session, { began, endsAt } = this.#waiter;
    const { resumes, standsBy = resumes } = this.#goal;
    if (resumes && obstacle.detail?.failover && now() >= session.failoverToldUntil) {
      session.failoverToldUntil = now() + obstacle.detail.remaining_ms + 1000;
      this.#tell(obstacle);
    }
    if (now() >= endsAt) throw obstacle;
    if (!(obstacle instanceof Contended)) {
      session.outage.failed(this.#lease, obstacle);
    } else if (!this.#warned && now() >= Math.max(began + LONG_WAIT, session.failoverToldUntil)) {
      this.#warned = true;
      // To wait is a standby's normal state.
      this.#tell(obstacle, standsBy && !obstacle.detail.failover ? 'info' : 'warn');
    }
  }

  /** @param {Error} obstacle @param {'info' | 'warn'} level */
  #tell(obstacle, level = 'warn') {
    this.#session.logger[level]('waiting', `is waiting for ${this.#lease}: ${obstacle.message}`,
      { subject: this.#lease, error: obstacle });
  }

  /** Returns the answer, or null if the run is not due. */
  async #poll() {
    const { job } = this.#goal, lease = this.#lease, { label, lease: length } = this.#session;
    if (!lease.epoch) lease.identify(this.#place.writer);
    const who = [lease.namespace, lease.key, lease.writer];
    if (!job) return this.#ask(SQL.campaign, [...who, length, label]);
    const waited = Math.floor(now() - this.#waiter.began);
    return job.note(
      await this.#ask(SQL.once, [...who, job.tick, job.minInterval, length, label, waited]));
  }

  /** @param {import('../connection/statements').Sql} sql @param {unknown[]} values */
  async #ask(sql, values) {
    const session = this.#session, { calls } = session, lease = this.#lease, place = this.#place;
    // A won campaign is never repeated, because after a loss that would take the key anew.
    if (lease.epoch) return this.#won.answer;
    let sent = 0;
    const guard = () => { this.#limits.guard(); sent ||= now(); place.sent = true; };
    const limits = { ...this.#limits, guard, onBreak: () => { place.brokeAt = now(); } };
    const asTry = this.#goal.wait === 0 && !session.sqlite && !calls.distributed && TRIES.get(sql);
    const answer = JSON.parse((await session.call(asTry || sql, values, limits)).rows[0][0]);
    session.outage.proven = true;
    if (answer.owned) {
      [this.#won, place.sent] = [{ answer, sent }, true];
      lease.identify(lease.writer, BigInt(answer.epoch), answer.last);
    } else if (answer.state && answer.state !== 'busy') {
      place.sent = false;  // fence_once has resigned
    } else if (asTry) {
      place.sent = place.brokeAt > -Infinity;  // An earlier poll without an answer may still win.
    }
    return answer;
  }

  /** The error for a poll that failed or lost. @param {unknown} outcome */
  #errorFor(outcome) {
    if (!(outcome instanceof Busy)) return outcome;
    const session = this.#session, lease = this.#lease, { answer } = outcome;
    // Another session may lead to another database, so its owner must also be the one in the way.
    const nested = this.#enclosing.some((one) => one === session || one.label === answer.label);
    const error = contended(lease, nested ? 'is already held by the caller'
      : answer.failover ? 'may have a lease that a failover or restore has lost, so it is held for'
        + ` another ${answer.remaining_ms} ms; an administrator can lower failover_wait`
        : `is held by ${answer.label ?? 'another owner'}`, answer);
    if (nested && this.#endless) throw error;
    return error;
  }

  /** @param {bigint} epoch @param {string} writer */
  async #claim(epoch, writer) {
    const lease = this.#lease;
    lease.identify(writer, epoch);
    this.#place.sent = true;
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
        await session.call(SQL.renew, [...lease.me, session.lease], { ...this.#limits, guard });
      } catch (error) {
        if (claimed || !(error instanceof Refused)) throw error;
        lease.identify(null);
        this.#waiter.queue.place = new Place();
        return contended(lease, 'was taken over at once');
      }
    }
    lease.countFrom(sent);
    return null;
  }

  /** This process's release of the key in a transaction that may still be open, if any. */
  get #releasedInside() {
    const earlier = releasedInside.get(`${this.#lease}`);
    return earlier && now() < earlier.until ? earlier : undefined;
  }

  /**
   * Returns an obstacle while a transaction is open in which this process released the key. Node
   * cannot tell whether the caller is inside it, so only a prompt commit is waited for.
   */
  async #awaitCommit() {
    const session = this.#session, earlier = this.#releasedInside, { began } = this.#waiter;
    if (!earlier || earlier.lease.session.sqlite !== session.sqlite) return null;
    const open = earlier.xid
      ? await session.call(SQL.status, [earlier.xid]).then(({ rows }) => rows[0][0], () => null)
        === 'in progress'
      : await session.call(...releaseOrResign(earlier.lease), { deadline: 1 })
        .then(() => false, isBusy);
    if (!open) {
      releasedInside.delete(`${this.#lease}`);
      if (earlier.xid) await session.releases.giveUp(earlier.lease);  // in case of a rollback
      return null;
    }
    const error = contended(this.#lease, 'was released in a transaction of this process that is'
      + ' still open; commit it before taking the key again');
    const inside = this.#endless && began >= earlier.at && now() >= began + COMMIT_WAIT;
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
  const campaign = new Campaign(lease, goal, stop.signal), { wait = Infinity } = goal;
  const limit = wait > 0 && wait < Infinity ? new AbortController() : undefined;
  // This ends the call, but not its statement. Closing that connection would leave its backend
  // behind, so an absent synchronous standby would fill the server.
  if (limit) campaign.overrun(limit.signal).then((error) => error && stop.abort(error));
  const ended = campaign.run().finally(() => {
    limit?.abort();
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
