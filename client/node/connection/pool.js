'use strict';
// A session's connections: one for short calls, one for renewals, and further ones.
const { now } = require('../clock');
const { ConnectionLost, Unconfirmed } = require('../errors');
const { PING_AFTER, PING_DEADLINE, QUEUE_NOTICE, callDeadline, growthPauseAfterBreak } =
  require('../timing');
const { Connection } = require('./connection');
const { Further } = require('./further');
const { Queue } = require('./queue');
const { SQL } = require('./statements');
/** @import { Limits } from './connection' */

/** @typedef {<T>(send: (on: Connection) => Promise<T>, limits?: Limits) => Promise<T>} Use */

class Pool {
  /** The cancellations of statements that are under way. @type {Set<unknown>} */
  cancels = new Set();
  sqliteWriters = new Queue();
  /** When `open` first succeeded. */
  startedAt = Infinity;
  /** It is called for a call that has waited long behind others. @type {(() => void) | null} */
  onLongWait = null;
  #renewals;
  /** @type {Promise<void> | undefined} */
  #opening;
  /** @type {WeakMap<object, Queue>} */
  #series = new WeakMap();
  /** A full pool gave a single owner no second connection, so it renews between its calls. */
  #sharing = false;

  /**
   * @param {() => unknown} connect @param {number} lease in milliseconds
   * @param {import('../logger').SessionLogger} logger @param {import('./dial').Dialer} dialer
   */
  constructor(connect, lease, logger, dialer, maxConnections = Infinity) {
    this.newConnection = (limit = callDeadline(lease)) =>
      new Connection(connect, limit, logger, dialer);
    this.calls = this.newConnection();
    this.#renewals = this.newConnection();
    this.further = new Further(this.newConnection, maxConnections - 2,
      () => now() < dialer.unansweredAt + growthPauseAfterBreak(lease));
  }

  /** On SQLite, a second connection would only wait for the first one's lock. */
  get renewals() {
    const { calls } = this;
    return calls.sqlite || this.#sharing && calls.queue.idle ? calls : this.#renewals;
  }

  /**
   * Opens both connections, so that an owner never lacks one to renew on.
   * @param {boolean} proven a campaign has been answered @param {boolean} alone for a single owner
   */
  async open(proven, alone) {
    await (this.#opening ??= this.#open(proven, alone)
      .finally(() => { this.#opening = undefined; }));
    this.startedAt = Math.min(this.startedAt, now());
  }

  /** @type {Pool['open']} */
  async #open(proven, alone) {
    const { calls } = this, renewals = this.#renewals;
    if (!calls.db || !proven) await calls.queue.run(() => calls.prepare());
    if (calls.sqlite || this.#sharing || renewals.db) return;
    // Single owners that each took one client of a full pool would wait for each other.
    const pooled = alone && Boolean(calls.db?.release);
    await renewals.queue.run(() => renewals.prepare(pooled ? { deadline: 1000 } : {}))
      .catch((error) => {
        this.#sharing = pooled;
        if (!pooled) throw error;
      });
    this.further.stopGivingWay();
  }

  /**
   * Like `use`, but the connection may have been closed unnoticed, so another one gets a chance.
   * @type {Use}
   */
  inTurn(send, limits) {
    /** @param {Connection} connection */
    const attempt = async (connection) => {
      limits?.guard?.();
      return send(connection).catch((error) => {
        if (error instanceof ConnectionLost) limits?.onBreak?.();
        throw error;
      });
    };
    return this.use((connection) => attempt(connection).catch((error) => {
      if (!(error instanceof ConnectionLost) || error instanceof Unconfirmed) throw error;
      return connection === this.calls ? attempt(connection) : this.#useKept(attempt);
    }), limits);
  }

  /** Lends a connection for a short call. @type {Use} */
  use(send, { series, kept } = {}) {
    if (!this.further.limited || this.calls.sqlite) return this.#useKept(send);
    const queue = series && this.#series.get(series) || new Queue();
    if (series) this.#series.set(series, queue);
    // In an outage, one attempt to connect is enough.
    return queue.run(() => kept || !this.calls.prepared ? this.#useKept(send) : this.#useAny(send));
  }

  /** @type {Use} */
  #useKept(send) {
    const timer = this.#watchWait();
    return this.calls.queue.run(() => {
      clearTimeout(timer);
      return this.#sendOnKept(send);
    });
  }

  /** Gives a timer, which the call must clear when it has a connection. A login is no queue. */
  #watchWait() {
    const { calls } = this;
    if (!this.onLongWait || calls.queue.idle || calls.sqlite || !calls.prepared) return undefined;
    return setTimeout(() => calls.prepared && this.onLongWait?.(), QUEUE_NOTICE);
  }

  /** The caller has its queue's turn. @type {Use} */
  #sendOnKept(send) {
    const { calls } = this;
    return this.verify(calls)?.then(() => send(calls)) ?? send(calls);
  }

  /** Waits for the kept connection and for a further one, and takes the first. @type {Use} */
  async #useAny(send) {
    const { calls, further } = this;
    if (calls.queue.idle) return this.#useKept(send);
    const timer = this.#watchWait();
    /** @type {Connection} */
    const connection = await new Promise((resolve) => {
      const admit = (given = calls) => {
        clearTimeout(timer);
        calls.queue.withdraw(admit);
        further.withdraw(admit);
        resolve(given);
      };
      calls.queue.ask(admit);
      further.ask(admit, 'call');
    });
    try {
      if (connection === calls) return await this.#sendOnKept(send);
      await this.verify(connection);
      if (connection.db) await connection.prepare().catch(() => connection.close());
      if (connection.db) return await send(connection);
    } finally {
      if (connection === calls) calls.queue.leave();
      else further.giveBack(connection);
    }
    return this.#useAny(send);
  }

  /**
   * Pings a connection that may have died while idle, and closes it unless it answers. A statement
   * would wait for its whole deadline. Returns nothing if there is no doubt.
   * @param {Connection} connection
   */
  verify(connection) {
    const { answeredAt, db, dialer, sqlite } = connection;
    if (!db || sqlite || this.#sharing) return;
    if (answeredAt > Math.max(now() - PING_AFTER, dialer.brokeAt)) return;
    return connection.run(SQL.ping, [], { deadline: PING_DEADLINE }).catch(() => {
      connection.close();
      this.closeIdle();
    });
  }

  /** Ends a transaction, and cancels its statement. @param {Connection} connection */
  interrupt(connection) {
    const cancel = connection.interrupt();
    if (cancel) this.cancels.add(cancel);
    cancel?.then(() => this.cancels.delete(cancel));
  }

  /** After one connection has failed, each idle one might cost another deadline. */
  closeIdle() {
    this.further.closeIdle();
    if (this.calls.queue.idle) this.calls.close();
  }

  /** For a session that will own nothing, while its last poll is still under way. */
  closeRenewals() { this.#renewals.end(); }

  async close() {
    await Promise.all(this.cancels);  // the process may exit next
    for (const connection of [this.calls, this.#renewals]) connection.end();
    this.further.close();
  }
}

module.exports = { Pool };
