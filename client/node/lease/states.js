'use strict';
// One ownership of one key: who holds it, until when, and why it ended.
const { setMaxListeners } = require('node:events');
const { Conflict, Refused, escape } = require('../errors');
const { Progress } = require('./stall_watch');
const { SQL } = require('../connection/statements');
const { now, pause } = require('../clock');

/** @import { FenceError } from '../errors' */
/** @import { Group } from '../fleet/connection_limit' */
/** @import { Link } from './session_state' */
/** @import { Sql } from '../connection/statements' */

const EARLY = '; the lease had not expired, so the owner was deposed or superseded';

/** @type {(name: string) => string} */
const quoted = (name) => `"${escape(name.replace(/["\\]/g, '\\$&'))}"`;

class Lease {
  /** Null before the first poll. */
  writer = /** @type {string | null} */ (null);
  epoch = 0n;
  /** The log's last idx, or null if it must be read again. @type {bigint | null} */
  last = 0n;
  /** An idx that is surely stored. An append in a transaction may be undone with its savepoint. */
  stored = 0n;
  renewAt = Infinity;
  lostAt = Infinity;
  /** When `maxHold` ends the renewals. */
  stopAt = Infinity;
  progress = new Progress();
  /** `maxStall` has ended the renewals. */
  stalled = false;
  /** It was granted to a leader or a fleet, whose work somebody resumes after the release. */
  resumes = false;
  /** A call was refused with ZF001 or ZF003, even if that was not the first reason for the loss. */
  superseded = false;
  /** These may have reached the database, whether or not they were answered. */
  claimSent = false;
  releaseSent = false;
  /** The release has had its last answer. */
  released = false;
  /** Why the last renewal failed, until one succeeds. @type {unknown} */
  failure;
  /** Its loss has been logged. */
  reported = false;
  /** @type {FenceError | null} */
  #loss = null;
  /** Made on demand, because it is larger than all the rest. @type {AbortController | undefined} */
  #lost;
  limits = { guard: () => { if (this.loss) throw this.loss; } };

  /** @param {Link} link @param {string} namespace @param {string} key @param {Group} [group] */
  constructor(link, namespace, key, group) {
    this.link = link;
    this.namespace = namespace;
    this.key = key;
    this.group = group;
  }

  get me() { return [this.namespace, this.key, this.epoch, this.writer]; }
  get ended() { return this.#loss !== null; }
  toString() { return `key ${quoted(this.key)} of ${quoted(this.namespace)}`; }

  /** Notes that the log is committed up to this idx. @param {bigint | string | null} idx */
  endsAt(idx) { return this.last = this.stored = BigInt(idx ?? 0); }

  get loss() {
    if (!this.#loss && now() >= this.lostAt) {
      const reason = this.stalled ? 'the work stalled for longer than maxStall'
        : this.renewAt === Infinity ? 'the key was held for longer than maxHold'
          : 'the lease was not renewed in time and may expire';
      this.lose(new Refused(reason, { cause: this.failure }));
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
    await (timeout < Infinity ? this.progress.during(wait) : wait);
  }

  /** @param {number} end @param {AbortSignal} signal */
  async #waitUntil(end, signal) {
    do await pause(Math.min(end, this.lostAt) - now(), signal);
    while (!this.loss && !signal.aborted && now() < end);
  }

  /** @param {number} sent when the request was sent that started or renewed the lease */
  countFrom(sent) {
    this.renewAt = sent + this.link.lease / 3;
    this.lostAt = sent + this.link.lease * 3 / 4;
    this.failure = undefined;
  }

  /** Ends the ownership in this process. The first reason is kept. @param {FenceError} error */
  lose(error, quietly = false) {
    this.superseded ||= error.code === 'ZF001' || error.code === 'ZF003';
    if (this.#loss) return error;
    this.#loss = error;
    this.reported = !quietly;
    // Once there is a successor, the refusal no longer mentions a depose.
    const early = error.code === 'ZF001' && now() < this.lostAt && this.lostAt < Infinity;
    const message = `${this.link.label} lost ${this}: ${error.message}${early ? EARLY : ''}`;
    if (!quietly) this.link.log.warn('lost', message, { subject: this, error });
    this.link.keeper.remove(this);
    this.#lost?.abort(error);
    return error;
  }

  /** Ends it at this process's own wish. */
  drop() { if (!this.#loss) this.lose(new Refused('the key was released'), true); }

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
    return this.link.call(sql, values, this.limits).catch((error) => { throw this.note(error); });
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

module.exports = { Lease, quoted };
