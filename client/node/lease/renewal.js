'use strict';
// Renews a session's leases together, and notices when one runs out.
const { ConnectionLost, Refused, errorFor } = require('../errors');
const { SQL } = require('../connection/statements');
const { now } = require('../clock');

/** @import { Connection } from '../connection/connection' */
/** @import { Lease } from './states' */
/** @import { Link } from './session_state' */

const BATCH = 2000;  // keys in one statement, so that its deadline need not grow with their number
const QUIET = 10;  // leases without progress that are logged if there is no maxStall

class Keeper {
  /** When there is next something to do. */
  wakeAt = Infinity;
  #link; #limits; #quiet;
  /** @type {Set<Lease>} */
  #leases = new Set();
  /** @type {NodeJS.Timeout | undefined} */
  #timer;
  /** @type {Promise<void> | undefined} */
  #renewal;

  /** @param {Link} link */
  constructor(link) {
    this.#link = link;
    // Five twelfths of a lease pass between a renewal and the loss, which allows a second try.
    this.#limits = { deadline: Math.max(link.lease / 5, 200) };
    this.#quiet = QUIET * link.lease;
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
   * Starts a renewal that is due, and returns the one under way. A loop of calls on SQLite never
   * returns to the event loop, so no timer could renew for it.
   */
  catchUp() {
    if (now() >= this.wakeAt) this.#wake();
    return this.#renewal;
  }

  /** Renews every lease now, so that idle owners hear of a failover too. */
  hurry() {
    for (const lease of this.#leases) {
      if (lease.renewAt < Infinity) lease.renewAt = Math.min(lease.renewAt, now());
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
    const time = now(), soon = time + this.#link.lease / 6;
    let renewAt = Infinity, lostAt = Infinity;
    /** @type {Lease[]} */
    const due = [];
    for (const lease of this.#leases) {
      if (time >= lease.stopAt) lease.renewAt = Infinity;
      if (time >= lease.lostAt && lease.loss) continue;
      if (lease.renewAt <= soon) due.push(lease);
      renewAt = Math.min(renewAt, lease.renewAt);
      lostAt = Math.min(lostAt, lease.lostAt);
    }
    if (renewAt <= time && !this.#renewal) {
      const { renewals } = this.#link;
      due.sort((a, b) => a.lostAt - b.lostAt);
      this.#renewal = renewals.queue.run(() => this.#renew(due, renewals)).finally(() => {
        this.#renewal = undefined;
        this.#wake();
      });
    }
    this.#sleepUntil(this.#renewal ? lostAt : Math.min(renewAt, lostAt));
  }

  /** Ends the renewals of stalled work, or without `maxStall` warns. @param {Lease} lease */
  #checkProgress(lease) {
    const { label, log, maxStall } = this.#link, { gap, working } = lease.progress;
    if (gap < (maxStall ?? this.#quiet) || lease.loss) return;
    const duration = `${(gap / 1000).toFixed(1)} s`;
    if (maxStall) {
      [lease.stalled, lease.renewAt] = [true, Infinity];
      log.warn('stalled', `${label} stops renewing ${lease}, whose work has stalled for`
        + ` ${duration}`, { subject: lease });
    } else if (working) {
      this.#quiet = 2 * gap;
      log.warn('no-progress', `${label} keeps ${lease}, whose work has shown no progress for`
        + ` ${duration}; set maxStall to give up the key of work that hangs, or to Infinity to end`
        + ' this warning', { subject: lease });
    }
  }

  /** @param {Lease[]} leases @param {Connection} connection */
  async #renew(leases, connection) {
    for (const lease of leases) this.#checkProgress(lease);
    const due = leases.filter((lease) => !lease.stalled);
    if (due.length === 0) return;
    const { alone, lease: length } = this.#link, began = now();
    try {
      await connection.prepare(this.#limits);
      for (let at = 0; at < due.length; at += BATCH) {
        const batch = due.slice(at, at + BATCH);
        const singly = connection.old || alone ? batch : await this.#renewMany(batch, connection);
        for (const lease of singly) await this.#renewOne(lease, connection);
      }
      this.#link.failing = false;
    } catch (error) {
      if (error instanceof ConnectionLost && !this.#link.sqlite && !this.#link.failing) {
        this.#link.closeIdle();
      }
      const left = due.filter((lease) => !lease.loss && lease.renewAt < began + length / 3);
      for (const lease of left) this.#failed(lease, error);
      if (left.length > 0) this.#link.complain(`could not renew its leases: ${error}`);
    }
  }

  /**
   * Returns the leases that must be renewed singly.
   * @param {Lease[]} batch @param {Connection} connection
   */
  async #renewMany(batch, connection) {
    const owners = JSON.stringify(batch.map(({ namespace, key, epoch, writer }) =>
      ({ namespace, key, epoch: String(epoch), writer })));
    const sent = now();
    const { rows } = await connection.call(SQL.renewMany, [owners, this.#link.lease], this.#limits);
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
      await connection.call(SQL.renew, [...lease.me, this.#link.lease], this.#limits);
      lease.countFrom(sent);
    } catch (error) {
      if (error instanceof ConnectionLost) throw error;
      this.#failed(lease, error);
    }
  }

  /** @param {Lease} lease @param {unknown} error */
  #failed(lease, error) {
    if (error instanceof Refused) lease.lose(error);
    lease.failure = error;
    lease.renewAt = now() + Math.min(this.#link.lease / 40, 500);
  }
}

module.exports = { Keeper };
