'use strict';
// What the leases of one session share: its options, connections, renewals, releases and end.
const { setMaxListeners } = require('node:events');
const { hostname } = require('node:os');
const { Dialer } = require('../connection/dial');
const { Outage } = require('../connection/outage');
const { Pool } = require('../connection/pool');
const { FenceError } = require('../errors');
const { SessionLogger } = require('../logger');
const { QUEUE_NOTICE, callDeadline, refusalLimit } = require('../timing');
const { ConnectionWaits } = require('./connection_waits');
const { ReleaseQueue } = require('./release_queue');
const { Renewal } = require('./renewal');
const { Waiters } = require('./waiters');
/** @import { ConnectionOptions, SessionOptions } from '../index' */

const GRACE = 5000;  // how long `close` lets transactions go on

class SessionState {
  /** What ends each campaign and owner. @type {Map<import('./states').Lease, Function>} */
  leases = new Map();
  /** For each fleet, what settles when it has left. @type {Set<Promise<void>>} */
  fleets = new Set();
  /** Of leaders and periodic jobs, until they stop. @type {Set<{stop(): Promise<void>}>} */
  handles = new Set();
  /** The end of the wait after a failover, if that was logged. */
  failoverToldUntil = -Infinity;
  #closing = new AbortController();
  closing = this.#closing.signal;
  /** @type {Promise<void> | undefined} */
  #closed;

  /**
   * @param {() => unknown} connect @param {SessionOptions & ConnectionOptions} options
   * @param {boolean} [alone] it serves one owner, whose transactions need no further connection
   */
  constructor(connect, { lease = 30_000, label = `${hostname()}:${process.pid}`, logger, maxStall,
    maxConnections }, alone = false) {
    if (maxStall !== undefined && maxStall < lease) {
      throw new RangeError(`maxStall must be at least the lease of ${lease} ms, not ${maxStall} ms,`
        + ' because a short outage would otherwise count as a stall');
    }
    this.lease = Math.round(lease);
    this.maxStall = maxStall;
    this.label = label;
    this.alone = alone;
    this.deadline = callDeadline(lease);
    this.logger = new SessionLogger(label, logger);
    this.dialer = new Dialer(refusalLimit(lease));
    this.outage = new Outage(this.logger, this.dialer);
    this.pool = new Pool(connect, lease, this.logger, this.dialer, maxConnections);
    if (!alone) this.pool.onLongWait = () => this.#logQueue();  // a single owner lacks the option
    this.calls = this.pool.calls;
    const { further } = this.pool;
    this.waiters = new Waiters(further.limited ? Math.max(Math.floor(further.most / 2), 1) : 1);
    this.connectionWaits = new ConnectionWaits(() => further.full
      ? `maxConnections is ${maxConnections}, which leaves ${further.most} for transactions`
      : 'a further login has failed, perhaps because the server has no connection to spare');
    this.renewal = new Renewal(this);
    this.releases = new ReleaseQueue(this);
    setMaxListeners(0, this.closing);
  }

  get sqlite() { return this.calls.sqlite; }

  /** Makes a short call that may be repeated. @type {Pool['calls']['call']} */
  call(sql, values, limits) {
    this.renewal.catchUp();
    return this.pool.inTurn((connection) => connection.call(sql, values, limits), limits);
  }

  #logQueue() {
    if (this.outage.ongoing) return;
    this.pool.onLongWait = null;
    this.logger.warn('calls-queued', `reports that a call has waited ${QUEUE_NOTICE / 1000} s for a`
      + ' connection behind other calls of this session; if many callers share the session, raise'
      + ' maxConnections');
  }

  close() { return this.#closed ??= this.#close(); }

  async #close() {
    if (this.handles.size > 0) await Promise.all([...this.handles].map((one) => one.stop()));
    this.#closing.abort(new FenceError('the session is closed'));
    const timer = setTimeout(() => {
      // A fleet's drain has its own limit.
      for (const lease of this.leases.keys()) if (!lease.group) lease.drop();
    }, GRACE);
    await Promise.allSettled([...[...this.leases.values()].map((end) => end()), ...this.fleets]);
    clearTimeout(timer);
    await this.pool.close();
  }
}

module.exports = { SessionState };
