'use strict';
// Renews a session's leases together, and notices when one runs out.
const { now } = require('../clock');
const { SQL } = require('../connection/statements');
const { isBusy } = require('../connection/transient_errors');
const { ConnectionLost, Contended, Refused, errorFor } = require('../errors');
const { RENEWAL_BATCH, renewalDeadline, renewalInterval, renewalPause } = require('../timing');
/** @import { Connection } from '../connection/connection' */
/** @import { Lease } from './states' */

class Renewal {
  /** When there is next something to do. */
  wakeAt = Infinity;
  #session; #limits;
  /** @type {Set<Lease>} */
  #leases = new Set();
  /** @type {NodeJS.Timeout | undefined} */
  #timer;
  /** @type {Promise<void> | undefined} */
  #round;
  /** The connection failed in the previous round. */
  #broke = false;

  /** @param {import('./session_state').SessionState} session */
  constructor(session) {
    this.#session = session;
    this.#limits = { deadline: renewalDeadline(session.lease) };
  }

  /** @param {Lease} lease */
  add(lease) {
    this.#leases.add(lease);
    if (lease.renewAt < this.wakeAt) this.#sleepUntil(lease.renewAt);
  }

  /** @param {Lease} lease */
  remove(lease) {
    this.#leases.delete(lease);
    if (this.#leases.size === 0) this.#sleepUntil(Infinity);
  }

  /**
   * On SQLite, starts a renewal that is due. Returns the one under way. A loop of calls there never
   * returns to the event loop, so no timer could renew for it.
   */
  catchUp() {
    if (this.#session.sqlite && now() >= this.wakeAt) this.#wake();
    return this.#round;
  }

  /** Renews every lease now, so that idle owners hear of a failover too. */
  hurry() {
    for (const lease of this.#leases) {
      if (lease.renewAt < Infinity) lease.reschedule(Math.min(lease.renewAt, now()));
    }
    this.#wake();
  }

  /** @param {number} time */
  #sleepUntil(time) {
    clearTimeout(this.#timer);
    this.wakeAt = time;
    if (time === Infinity) return;
    // At most a second at a time, because timers stand still while the machine sleeps.
    this.#timer = setTimeout(() => now() >= time ? this.#wake() : this.#sleepUntil(time),
      Math.min(Math.max(time - now(), 1), 1000));
  }

  #wake() {
    const time = now(), soon = time + renewalInterval(this.#session.lease) / 2;
    let renewAt = Infinity, lostAt = Infinity;
    /** @type {Lease[]} */
    const due = [];
    for (const lease of this.#leases) {
      if (time >= lease.heldUntil || lease.stallWatch.stalled) lease.stopRenewing();
      if (time >= lease.lostAt && lease.loss) continue;
      if (lease.renewAt <= soon) due.push(lease);
      renewAt = Math.min(renewAt, lease.renewAt);
      lostAt = Math.min(lostAt, lease.lostAt);
    }
    if (renewAt <= time && !this.#round) {
      const { renewals } = this.#session.pool;
      due.sort((a, b) => a.lostAt - b.lostAt);
      this.#round = renewals.queue.run(() => this.#renew(due, renewals)).finally(() => {
        this.#round = undefined;
        this.#wake();
      });
    }
    this.#sleepUntil(this.#round ? lostAt : Math.min(renewAt, lostAt));
  }

  /** @param {Lease[]} leases @param {Connection} connection */
  async #renew(leases, connection) {
    const due = leases.filter((lease) => !lease.stallWatch.check(lease));
    if (due.length === 0) return;
    const { alone, lease: length, outage, pool } = this.#session, began = now();
    const wasOpen = Boolean(connection.db);
    try {
      await connection.prepare(this.#limits);
      pool.further.stopGivingWay();
      for (let at = 0; at < due.length; at += RENEWAL_BATCH) {
        const batch = due.slice(at, at + RENEWAL_BATCH);
        const singly = alone ? batch : await this.#renewMany(batch, connection);
        for (const lease of singly) await this.#renewOne(lease, connection);
      }
      this.#broke = false;
    } catch (error) {
      const broke = error instanceof ConnectionLost, atOnce = broke && !this.#broke;
      this.#broke = broke;
      if (atOnce && !this.#session.sqlite && !outage.ongoing) pool.closeIdle();
      if (broke && !wasOpen) pool.further.giveWay();
      const renewed = began + renewalInterval(length);
      const left = due.filter((lease) => !lease.loss && lease.renewAt < renewed);
      // A connection may have been closed while idle, which is no outage if a new one works.
      for (const lease of left) this.#failed(lease, error, atOnce && wasOpen, atOnce);
    }
  }

  /**
   * Returns the leases that must be renewed singly.
   * @param {Lease[]} batch @param {Connection} connection
   */
  async #renewMany(batch, connection) {
    const owners = JSON.stringify(batch.map(({ namespace, key, epoch, writer }) =>
      ({ namespace, key, epoch: String(epoch), writer })));
    const sent = now(), length = this.#session.lease;
    const { rows } = await connection.call(SQL.renewMany, [owners, length], this.#limits);
    /** @type {Map<number, string>} */
    const codes = new Map(JSON.parse(rows[0][0]).map((/** @type {any} */ e) => [e.index, e.code]));
    return batch.filter((lease, index) => {
      const code = codes.get(index), { namespace, key } = lease;
      if (code === 'ZF012') return true;  // under Citus, a key of another node
      const why = code === 'ZF003' ? ': the key was deposed, released or deleted' : '';
      if (!code) lease.countFrom(sent);
      else this.#failed(lease, errorFor(code, `the renewal was refused${why}`, { namespace, key }));
      return false;
    });
  }

  /** @param {Lease} lease @param {Connection} connection */
  async #renewOne(lease, connection) {
    if (lease.loss) return;
    const sent = now();
    try {
      await connection.call(SQL.renew, [...lease.me, this.#session.lease], this.#limits);
      lease.countFrom(sent);
    } catch (error) {
      if (error instanceof ConnectionLost) throw error;
      this.#failed(lease, error, isBusy(error));
    }
  }

  /** @param {Lease} lease @param {unknown} error */
  #failed(lease, error, quiet = false, atOnce = false) {
    if (error instanceof Refused) lease.lose(error);
    const outage = !quiet && !lease.ended && !(error instanceof Contended);
    if (outage) this.#session.outage.failed(lease, error);
    lease.reschedule(now() + (atOnce ? 0 : renewalPause(this.#session.lease)), error);
  }
}

module.exports = { Renewal };
