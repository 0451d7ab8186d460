'use strict';
// One lease on one key: its states, and when it counts as lost. Only its methods change it.
const { setMaxListeners } = require('node:events');
const { now, pause } = require('../clock');
const { SQL } = require('../connection/statements');
const { Conflict, Refused, quoted } = require('../errors');
const { lossAfter, renewalInterval } = require('../timing');
const { StallWatch } = require('./stall_watch');
/** @import { Queue } from '../connection/queue' */
/** @import { Sql } from '../connection/statements' */
/** @import { FenceError } from '../errors' */
/** @import { ConnectionWaits } from './connection_waits' */
/** @import { SessionState } from './session_state' */

/**
 * See docs/internals/client-protocol.md. Here a lease keeps the first of the last two that it
 * reaches, and `released` is any end that this process chose.
 * @typedef {'waiting' | 'held' | 'expiring' | 'lost' | 'released'} State
 */
/**
 * What the keys of one member of a fleet share.
 * @typedef {{leaving: AbortSignal, turns: Queue, waits: ConnectionWaits}} Group
 */

const EARLY = '; the lease had not expired, so the owner was deposed or superseded';

class Lease {
  #state = /** @type {State} */ ('waiting');
  /** Null before the first poll. */
  #writer = /** @type {string | null} */ (null);
  #epoch = 0n; #lastIdx = 0n;
  #renewAt = Infinity; #lostAt = Infinity; #heldUntil = Infinity;
  #resumes = false; #superseded = false; #releaseSent = false; #releaseAnswered = false;
  #announced = false;
  /** Why the last renewal failed, until one succeeds. @type {unknown} */
  #failure;
  #loss = /** @type {FenceError | null} */ (null);
  /** Made on demand, because it is larger than all the rest. @type {AbortController | undefined} */
  #lost;
  limits = { series: this, guard: () => { if (this.loss) throw this.loss; } };
  /** Calls the listeners of its signals, which may write. @type {(abort: () => void) => void} */
  asOwner = (abort) => abort();

  /**
   * @param {SessionState} session @param {string} namespace @param {string} key
   * @param {Group} [group]
   */
  constructor(session, namespace, key, group, stallWatch = new StallWatch()) {
    this.session = session;
    this.namespace = namespace;
    this.key = key;
    this.group = group;
    this.stallWatch = stallWatch;
  }

  get state() { return this.#state; }
  get ended() { return this.#loss !== null; }
  get granted() { return this.#lostAt < Infinity; }
  get writer() { return this.#writer; }
  get epoch() { return this.#epoch; }
  get me() { return [this.namespace, this.key, this.#epoch, this.#writer]; }
  /** Where the key's log ended at the grant. */
  get lastIdx() { return this.#lastIdx; }
  get renewAt() { return this.#renewAt; }
  get lostAt() { return this.#lostAt; }
  /** When the database frees the key by itself, unless a renewal went unanswered. */
  get expiresAt() { return this.#lostAt - lossAfter(this.session.lease) + this.session.lease; }
  /** When `maxHold` ends the renewals. */
  get heldUntil() { return this.#heldUntil; }
  /** It was granted to a leader or a fleet, whose work another process resumes after a release. */
  get resumes() { return this.#resumes; }
  /** A call was refused with ZF001 or ZF003, even if that was not the first reason for the loss. */
  get superseded() { return this.#superseded; }
  /** A release may have reached the database, whether or not it was answered. */
  get releaseSent() { return this.#releaseSent; }
  get releaseAnswered() { return this.#releaseAnswered; }
  /** Its acquisition was logged, and its release has not been. */
  get announced() { return this.#announced; }
  toString() { return `key ${quoted(this.key)} of ${quoted(this.namespace)}`; }

  get loss() {
    if (!this.#loss && now() >= this.#lostAt) {
      const reason = this.stallWatch.stalled ? 'the work stalled for longer than maxStall'
        : this.#state === 'expiring' ? 'the key was held for longer than maxHold'
          : 'the lease was not renewed in time and may expire';
      this.lose(new Refused(reason, { cause: this.#failure }));
    }
    return this.#loss;
  }

  get signal() {
    if (!this.#lost) {
      this.#lost = new AbortController();
      setMaxListeners(0, this.#lost.signal);
      if (this.#loss) this.#lost.abort(this.#loss);
    }
    return this.#lost.signal;
  }

  /** Waits for the loss, or for a signal that the loss aborts too. @param {number} timeout */
  async wait(timeout, signal = this.signal) {
    const wait = this.#waitUntil(now() + timeout, signal);
    // An endless wait only watches other work, which may hang.
    await (timeout < Infinity ? this.stallWatch.during(wait) : wait);
  }

  /** @param {number} end @param {AbortSignal} signal */
  async #waitUntil(end, signal) {
    do await pause(Math.min(end, this.#lostAt) - now(), signal);
    while (!this.loss && !signal.aborted && now() < end);
  }

  /**
   * Sets the writer of a campaign, and the epoch once that is claimed or granted.
   * @param {string | null} writer @param {bigint | string | null} [lastIdx]
   */
  identify(writer, epoch = 0n, lastIdx) {
    [this.#writer, this.#epoch, this.#lastIdx] = [writer, epoch, BigInt(lastIdx ?? 0)];
  }

  /** The key is granted, and its work begins. */
  hold(maxHold = Infinity, resumes = false) {
    if (this.#state === 'waiting') this.#state = 'held';
    [this.#heldUntil, this.#resumes] = [now() + maxHold, resumes];
    this.stallWatch.note();
  }

  /** Logs that a leader's key or a shard is acquired, and later its release. */
  announce() {
    this.#announced = true;
    this.session.logger.info('acquired', `acquired ${this} at epoch ${this.#epoch}`,
      { subject: this });
  }

  /** @param {number} sent when the request was sent that started or renewed the lease */
  countFrom(sent) {
    this.#renewAt = sent + renewalInterval(this.session.lease);
    this.#lostAt = sent + lossAfter(this.session.lease);
    this.#failure = undefined;
    this.session.outage.succeeded(this);
  }

  /** Moves the next renewal. @param {number} time @param {unknown} [failure] of the last one */
  reschedule(time, failure = this.#failure) {
    this.#renewAt = time;
    this.#failure = failure;
  }

  stopRenewing() {
    if (this.#state === 'held') this.#state = 'expiring';
    this.#renewAt = Infinity;
  }

  noteReleaseSent() { this.#releaseSent = true; }

  noteReleaseAnswered() {
    this.#releaseAnswered = true;
    this.session.waiters.free(this);
  }

  /** The database has accepted the release. */
  announceRelease() {
    if (!this.#announced || this.#state !== 'released') return;
    this.#announced = false;
    this.session.logger.info('released', `released ${this}`, { subject: this });
  }

  /**
   * Ends the ownership in this process. The first reason is kept.
   * @param {FenceError} error @param {'lost' | 'released'} state
   */
  lose(error, state = 'lost') {
    this.#superseded ||= error.code === 'ZF001' || error.code === 'ZF003';
    if (this.#loss) return error;
    [this.#state, this.#loss] = [state, error];
    // Once there is a successor, the refusal no longer mentions a depose.
    const early = error.code === 'ZF001' && now() < this.#lostAt && this.granted;
    const message = `lost ${this}: ${error.message}${early ? EARLY : ''}`;
    const { logger, outage, renewal, waiters } = this.session;
    if (state === 'lost') logger.warn('lost', message, { subject: this, error });
    if (state === 'lost') waiters.free(this);
    outage.forget(this);
    renewal.remove(this);
    if (this.#lost) this.asOwner(() => this.#lost?.abort(error));
    return error;
  }

  /** Ends it at this process's own wish. */
  drop() { if (!this.#loss) this.lose(new Refused('the key was released'), 'released'); }

  /** Returns the error of a call as this owner, and notes a loss. @param {unknown} error */
  note(error) {
    return error instanceof Refused || error instanceof Conflict ? this.lose(error) : error;
  }

  /** The same for an error of the application's, which may concern another key. */
  noteIfMine(/** @type {unknown} */ error) {
    const mine = error instanceof Refused && error.detail.namespace === this.namespace
      && error.detail.key === this.key;
    return mine ? this.lose(error) : error;
  }

  /** A call that may be repeated. @param {Sql} sql @param {unknown[]} values */
  async call(sql, values) {
    this.limits.guard();
    return this.session.call(sql, values, this.limits)
      .catch((error) => { throw this.note(error); });
  }

  /**
   * Returns the refusal if the key is lost, and otherwise `error`. The usual cause of a broken
   * transaction is eviction by a successor.
   * @param {unknown} error @returns {Promise<any>}
   */
  async explain(error) {
    const failure = await this.call(SQL.check, this.me).catch((next) => next);
    return failure instanceof Refused ? failure : error;
  }
}

module.exports = { Lease };
