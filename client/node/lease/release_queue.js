'use strict';
// Releases a key or resigns from its line, and repeats that in the background if it fails.
const { setImmediate: nextTurn, setTimeout: sleep } = require('node:timers/promises');
const { now } = require('../clock');
const { SQL } = require('../connection/statements');
const { codeOf, isBusy, mayBeTransient } = require('../connection/transient_errors');
const { ConnectionLost, Contended, Refused } = require('../errors');
const { RELEASE_DEADLINE, RELEASE_PAUSE } = require('../timing');
const { endFailoverWait } = require('./failover_claim');
/** @import { Connection, Limits } from '../connection/connection' */
/** @import { Lease } from './states' */

/**
 * The keys that this process has lately released in a transaction of the application's.
 * @type {Map<string, {lease: Lease, xid?: string, at: number, until: number}>}
 */
const releasedInside = new Map();

/** @param {Lease} lease @param {string} [xid] @param {number} until when to stop waiting for it */
function noteReleaseInside(lease, xid, until = Infinity) {
  for (const [name, earlier] of releasedInside) {
    if (earlier.at > now() - earlier.lease.session.lease) break;
    releasedInside.delete(name);
  }
  releasedInside.delete(`${lease}`);
  releasedInside.set(`${lease}`, { lease, xid, at: now(), until });
  lease.session.waiters.free(lease);
}

/**
 * Whether to try again to give a lease up. Any error is worth that while the lease may still run.
 * @type {(lease: Lease, error: unknown) => boolean}
 */
const mayRetry = (lease, error) => mayBeTransient(error) || Boolean(error) && lease.granted
  && !(error instanceof Refused) && now() < lease.lostAt + lease.session.lease;

/** @type {(lease: Lease) => [import('../connection/statements').Sql, unknown[]]} */
const releaseOrResign = (lease) => lease.epoch ? [SQL.release, lease.me]
  : [SQL.resign, [lease.namespace, lease.key, lease.writer]];

/** One attempt. @param {Lease} lease @param {Connection} connection @param {Limits} limits */
async function send(lease, connection, limits) {
  await endFailoverWait(lease, connection, limits);
  lease.noteReleaseSent();
  await connection.call(...releaseOrResign(lease), limits);
  lease.session.outage.succeeded(lease);
  lease.announceRelease();
}

class ReleaseQueue {
  #session;
  /** Leases that could not be given up yet. @type {Lease[]} */
  #pending = [];
  /** For each key, the end of the attempts that are under way. @type {Map<string, unknown>} */
  #sending = new Map();
  /** The signals of a closing or leaving in which a release has failed. */
  #unreachable = new WeakSet();
  /** The leases whose failed release has been logged. */
  #warned = new WeakSet();

  /** @param {import('./session_state').SessionState} session */
  constructor(session) { this.#session = session; }

  /** Gives a lease up, now or else in the background. Never throws. @param {Lease} lease */
  async giveUp(lease) {
    const name = `${lease}`, attempt = this.#attempt(lease);
    const all = Promise.all([this.#sending.get(name), attempt]).then(() => {
      if (this.#sending.get(name) === all) this.#sending.delete(name);
    });
    this.#sending.set(name, all);
    await attempt;
  }

  /**
   * Waits for the key's releases that nobody has awaited. A poll on another connection would
   * overtake them.
   * @param {Lease} lease
   */
  async awaitEarlier(lease) {
    const name = `${lease}`;
    // An owner's release takes several promises to get here.
    if (this.#session.waiters.held.has(name)) await nextTurn();
    await this.#sending.get(name);
  }

  /** @param {Lease} lease */
  async #attempt(lease) {
    const { closing, pool, renewal } = this.#session;
    // With many keys, `close` and `leave` must not wait for a dead server once for each.
    const ending = lease.group?.leaving ?? closing, failed = this.#unreachable;
    const guard = () => { if (failed.has(ending)) throw new ConnectionLost('no connection'); };
    // A member's key must be released before its shards.
    const limits = { deadline: RELEASE_DEADLINE, guard, series: lease, kept: Boolean(lease.group) };
    try {
      renewal.catchUp();
      await pool.inTurn((connection) => send(lease, connection, limits), limits);
    } catch (error) {
      // The process may exit before the background gives up.
      if (lease.announced || !failed.has(ending)) this.#warn(lease, error);
      if (ending.aborted && mayBeTransient(error)) failed.add(ending);
      if (mayRetry(lease, error)) return this.giveUpLater(lease);
    }
    lease.noteReleaseAnswered();
  }

  /** @param {Lease} lease @param {unknown} error */
  #warn(lease, error) {
    if (!lease.epoch || lease.state === 'lost' || this.#warned.has(lease)) return;
    this.#warned.add(lease);
    const [reason] = String(error).split(/[\r\n]/, 1);
    this.#session.logger.warn('not-released', `could not release ${lease}: ${reason}`,
      { subject: lease, error: { code: codeOf(error) } });
  }

  /** Ends an ownership at once, whatever its transactions are doing. @param {Lease} lease */
  async release(lease) {
    lease.drop();
    await this.giveUp(lease);
    this.#session.leases.delete(lease);
  }

  /** @param {Lease} lease */
  giveUpLater(lease) {
    if (this.#pending.push(lease) === 1) this.#retry();
  }

  /**
   * A poll whose connection was closed may reach the database after its resignation, and win.
   * @param {Lease} lease has the poll's writer, and no epoch @param {number} end
   */
  async resignUntil(lease, end) {
    for (let ms = RELEASE_PAUSE; now() < end; ms *= 2) {
      await sleep(Math.max(Math.min(ms, end - now()), RELEASE_PAUSE), undefined, { ref: false });
      if (!this.#pending.includes(lease)) this.giveUpLater(lease);
    }
  }

  /** Goes on while the session is open, and then for a lease, but keeps no process alive. */
  async #retry() {
    const { calls, closing, deadline, lease: length, outage, pool } = this.#session;
    const spare = pool.newConnection(RELEASE_DEADLINE), limits = { deadline: RELEASE_DEADLINE };
    let error;
    for (let end = now() + length; this.#pending.length > 0 && now() < end;) {
      await sleep(RELEASE_PAUSE, undefined, { ref: false });
      if (!closing.aborted) end = now() + length + deadline;
      const connection = closing.aborted ? spare : calls;
      while (this.#pending.length > 0) {
        const [lease] = this.#pending;
        error = await connection.queue.run(() => send(lease, connection, limits))
          .catch((thrown) => thrown);
        if (mayRetry(lease, error)) {
          const cut = closing.aborted && connection === calls;  // perhaps by the session's close
          if (!cut && !isBusy(error) && !(error instanceof Contended)) outage.failed(lease, error);
          // The error may concern only this key, which must not hold up the others.
          if (!mayBeTransient(error)) this.#pending.push(...this.#pending.splice(0, 1));
          break;
        }
        if (error) this.#warn(lease, error);
        outage.forget(lease);
        lease.noteReleaseAnswered();
        if (this.#pending.shift() && this.#pending.length === 0) return spare.close();
      }
      spare.close();
    }
    for (const lease of this.#pending) this.#warn(lease, error);
  }
}

module.exports = { ReleaseQueue, noteReleaseInside, releaseOrResign, releasedInside };
