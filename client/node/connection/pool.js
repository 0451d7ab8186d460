'use strict';
// A session's connections: one for short calls, one for renewals, and more for transactions.
const { ConnectionLost, Unconfirmed } = require('../errors');
const { Connection } = require('./connection');
const { Queue } = require('./queue');

const MOST_IDLE = 2;  // further connections that stay open after a burst of transactions

class Pool {
  /** The cancellations of statements that are under way. @type {Set<unknown>} */
  cancels = new Set();
  sqliteWriters = new Queue();
  #renewals;
  /** Connections for transactions, all and idle. @type {Connection[]} */
  #further = [];
  #idle = /** @type {Connection[]} */ ([]);
  /** `connect` gave a single owner no second connection, so it renews between its calls. */
  #sharing = false;

  /**
   * @param {() => unknown} connect @param {number} deadline
   * @param {import('../logger').SessionLogger} logger @param {import('./dial').Dialer} dialer
   */
  constructor(connect, deadline, logger, dialer) {
    this.newConnection = (limit = deadline) => new Connection(connect, limit, logger, dialer);
    this.calls = this.newConnection();
    this.#renewals = this.newConnection();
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
    const { calls } = this, renewals = this.#renewals;
    if (!calls.db || !proven) await calls.queue.run(() => calls.prepare());
    if (calls.sqlite || this.#sharing || renewals.db) return;
    // Single owners that each took one client of a full pool would wait for each other.
    const pooled = alone && Boolean(calls.db?.release);
    await renewals.queue.run(() => renewals.prepare(pooled ? { deadline: 1000 } : {}))
      .catch((error) => {
        this.#sharing = pooled || alone && error instanceof TypeError;
        if (!this.#sharing) throw error;
      });
  }

  /**
   * Sends on `calls`. That may have been closed unnoticed while idle, so a new one gets a chance.
   * @type {<T>(send: () => Promise<T>, limits?: import('./connection').Limits) => Promise<T>}
   */
  inTurn(send, limits) {
    return this.calls.queue.run(async () => {
      try {
        limits?.guard?.();
        return await send();
      } catch (error) {
        if (!(error instanceof ConnectionLost) || error instanceof Unconfirmed) throw error;
        limits?.guard?.();
        return send();
      }
    });
  }

  /** A connection for a transaction. */
  take() {
    const connection = this.#idle.pop() ?? this.newConnection();
    if (!this.#further.includes(connection)) this.#further.push(connection);
    return connection;
  }

  /** @param {Connection} connection */
  giveBack(connection) {
    connection.giveBack();
    if (this.#idle.length < MOST_IDLE) this.#idle.push(connection);
    else this.#further.splice(this.#further.indexOf(connection), 1)[0].close();
  }

  /** Ends a transaction, and cancels its statement. @param {Connection} connection */
  interrupt(connection) {
    const cancel = connection.interrupt();
    if (cancel) this.cancels.add(cancel);
    cancel?.then(() => this.cancels.delete(cancel));
  }

  /** After one connection has failed, each idle one might cost another deadline. */
  closeIdle() {
    for (const connection of this.#idle) connection.close();
    if (this.calls.queue.idle) this.calls.close();
  }

  async close() {
    await Promise.all(this.cancels);  // the process may exit next
    for (const connection of [this.calls, this.#renewals, ...this.#further]) connection.end();
  }
}

module.exports = { Pool };
