'use strict';
// A session's connections beside the one for calls and the one for renewals. Calls and transactions
// share them, and wait for them in order of arrival.
const { now } = require('../clock');
const { GROWTH_PAUSE, IDLE_LIMIT } = require('../timing');
const { Dialer } = require('./dial');
/** @import { Connection } from './connection' */

/** @typedef {(connection: Connection) => void} Admit */

class Further {
  #newConnection; #hasBroken;
  /** @type {Set<Connection>} */
  #all = new Set();
  /** Those in use or being opened that count towards the limit. @type {Set<Connection>} */
  #counted = new Set();
  /**
   * The last is used first, so that the surplus of a burst stays idle.
   * @type {{connection: Connection, closesAt: number}[]}
   */
  #idle = [];
  /** @type {Map<Admit, 'call' | 'transaction'>} */
  #waiting = new Map();
  /** How many are being opened in the background, and from when that is allowed. */
  #growing = 0; #growsAt = 0;
  /** Until then, they give way: none is added, and each is closed after its use. */
  #keepsAt = 0;
  /** @type {NodeJS.Timeout | undefined} */
  #timer;

  /**
   * @param {() => Connection} newConnection @param {number} most
   * @param {() => boolean} hasBroken whether a statement has lately lost its connection
   */
  constructor(newConnection, most, hasBroken) {
    this.#newConnection = newConnection;
    this.#hasBroken = hasBroken;
    this.most = most;
  }

  /** Only then may calls use them. */
  get limited() { return this.most < Infinity; }
  get full() { return this.#counted.size >= this.most; }

  /** Returns a connection, which may be closed, whatever the limit. */
  take() {
    const connection = this.#popIdle() ?? this.#newConnection();
    this.#all.add(connection);
    return connection;
  }

  #popIdle() {
    for (let idle; (idle = this.#idle.pop()); this.#discard(idle.connection)) {
      if (idle.connection.db) return idle.connection;
    }
  }

  /**
   * Calls `admit`, perhaps at once, when the limit allows. A call gets only an open connection.
   * @param {Admit} admit @param {'call' | 'transaction'} use
   */
  ask(admit, use = 'transaction') {
    this.#waiting.set(admit, use);
    this.#serve();
  }

  /** @param {Admit} admit */
  withdraw(admit) { this.#waiting.delete(admit); }

  get #hasOpen() { return this.#all.values().some(({ db }) => db); }

  /**
   * After a transaction's login has failed, takes its connection back if there are others to wait
   * for, and returns whether it has.
   * @param {Connection} connection
   */
  takeBackRefused(connection) {
    if (!this.#hasOpen) return false;
    this.#pauseGrowth();
    this.giveBack(connection);
    return true;
  }

  /** A transaction has logged in, so an earlier failure may have been an outage. */
  noteLogin() {
    if (this.#growsAt < Infinity) this.#growsAt = 0;
    this.#serve();
  }

  #pauseGrowth() { this.#growsAt = Math.max(this.#growsAt, this.#pause()); }

  /** Returns the end of a pause that begins now, and serves the line then. */
  #pause() {
    // A timer can fire a millisecond early.
    setTimeout(() => this.#serve(), GROWTH_PAUSE + 2).unref();
    return now() + GROWTH_PAUSE;
  }

  #serve() {
    const pauses = now() < Math.max(this.#growsAt, this.#keepsAt);
    // Without its synchronous standby, the server keeps the backend of each call that has hung.
    const mayGrow = !pauses && !this.#hasBroken();
    const isRefused = pauses && this.#hasOpen;
    let calls = 0;
    for (const [admit, use] of this.#waiting) {
      if (this.full) return;
      const connection = use === 'call' || isRefused ? this.#popIdle() : this.take();
      if (connection) {
        this.#counted.add(connection);
        this.#waiting.delete(admit);
        admit(connection);
      } else if (mayGrow && ++calls > this.#growing) {
        this.#grow();
      }
    }
  }

  async #grow() {
    const connection = this.take(), { dialer } = connection;
    this.#counted.add(connection);
    this.#growing += 1;
    connection.dialer = new Dialer();  // its failure is no outage, and no refused login
    await connection.prepare().catch(() => {
      connection.close();
      this.#pauseGrowth();
    });
    connection.dialer = dialer;
    this.#growing -= 1;
    this.giveBack(connection);
  }

  /** @param {Connection} connection */
  giveBack(connection) {
    this.#counted.delete(connection);
    // Only a limit says how many clients of the application's pool the session may keep.
    const keeps = connection.db && !connection.inTransaction && now() >= this.#keepsAt
      && (this.limited || !connection.db.release);
    if (keeps) this.#idle.push({ connection, closesAt: now() + IDLE_LIMIT });
    else this.#discard(connection);
    this.#serve();
    if (!this.#timer) this.#shrink();
  }

  #shrink = () => {
    this.#timer = undefined;
    while (!this.#timer && this.#idle.length > 0) {
      const left = this.#idle[0].closesAt - now();
      if (left > 0) this.#timer = setTimeout(this.#shrink, left).unref();
      else this.#discard(this.#idle.splice(0, 1)[0].connection);
    }
  };

  /** @param {Connection} connection */
  #discard(connection) {
    this.#all.delete(connection);
    connection.giveBack();
    connection.end();
  }

  /** Gives way to the renewals, whose login may have been refused because the server is full. */
  giveWay() {
    this.#keepsAt = this.#pause();
    this.closeIdle();
  }

  /** The renewals have their connection. */
  stopGivingWay() {
    this.#keepsAt = 0;
    this.#serve();
  }

  closeIdle() { for (const { connection } of this.#idle) connection.close(); }

  close() {
    this.#growsAt = Infinity;
    clearTimeout(this.#timer);
    for (const { connection } of this.#idle.splice(0)) this.#discard(connection);
    for (const connection of this.#all) connection.end();
  }
}

module.exports = { Further };
