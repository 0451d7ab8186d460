'use strict';
// One connection that is opened on demand, and opened again after it broke. Its engine is known
// only once `connect` has returned. postgresql.js and sqlite.js have the two kinds. `call` has the
// rule that each call of the client commits by itself, at READ COMMITTED.
const { now } = require('../clock');
const { withoutOwner } = require('../current');
const { ConnectionLost, FenceError, SetupError, TOO_OLD, driverError, refusalIn } =
  require('../errors');
const { cancel } = require('./cancel_statement');
const { Deadline } = require('./deadline');
const { Dialer } = require('./dial');
const { Postgresql } = require('./postgresql');
const { Queue } = require('./queue');
const { Sqlite } = require('./sqlite');
const { SQL, isTrue } = require('./statements');
const { isBreak, isFatal, lost } = require('./transient_errors');
/** @import { Sql } from './statements' */

/** @typedef {Postgresql | Sqlite} Engine */
/**
 * @typedef {object} Limits
 * @property {number} [deadline] in milliseconds; on SQLite it only shortens the wait for the lock
 * @property {() => void} [guard] throws to end a wait
 * @property {() => void} [onBreak] hears of each attempt whose connection failed
 * @property {object} [series] calls that have the same one are sent one after another
 * @property {boolean} [kept] the call must use the connection that is kept for calls
 */

const FORMS = 'a new pg.Client or better-sqlite3 Database each time, or pool.connect()';

/** Even a failed transaction answers it. */
const EMPTY = { pg: ';', sqlite: ';' };

/** A mistake in `connect`, which no later attempt repairs. */
class WrongConnection extends TypeError {}

/** The connections in use. Sharing one would mix transactions. They bypass the hook. */
const taken = new WeakSet();

/** @param {Engine | null} engine */
function discard(engine) {
  if (engine?.discard()) taken.delete(engine.db);
}

/** Refuses a connection to a supported engine through another driver. @param {any} db */
function refuseOtherDriver(db) {
  const other = typeof db?.execProtocol === 'function' ? 'PGlite'
    : typeof db?.loadExtension === 'function' && typeof db.pragma !== 'function'
      && 'another SQLite driver, such as node:sqlite or bun:sqlite';
  if (other) {
    throw new SetupError('fencedb supports the drivers pg and better-sqlite3, but connect returned'
      + ` a database of ${other}; use one of those two, or call Fence's SQL functions yourself`);
  }
}

class Connection {
  /** Unlike the engine, this outlasts a close. */
  sqlite = false;
  /** Citus distributes the keys. */
  distributed = false;
  /** The database has PostgreSQL's extension, not the SQL edition. */
  extension = false;
  /** When PostgreSQL last answered a statement of the client's. */
  answeredAt = 0;
  queue = new Queue();
  #connect;
  /** Null while it is closed. @type {Engine | null} */
  #engine = null;
  timer = new Deadline(() => this.broke(this.#overdue));
  #connecting = false;
  #ended = false;
  #probed = false;
  #readCommitted = true;

  /**
   * @param {() => unknown} connect @param {number} deadline in milliseconds
   * @param {import('../logger').SessionLogger} logger
   */
  constructor(connect, deadline, logger, dialer = new Dialer()) {
    if (typeof connect !== 'function') {
      throw new TypeError(`connect must be a function that returns ${FORMS}`);
    }
    this.#connect = connect;
    this.deadline = deadline;
    this.logger = logger;
    this.dialer = dialer;
  }

  /** A pg.Client or a better-sqlite3 Database, or null while there is none. @returns {any} */
  get db() { return this.#engine?.db ?? null; }
  get inTransaction() { return this.#engine?.inTransaction ?? false; }
  /** The engine, if it can send two statements in one round trip. */
  get pairing() {
    return this.#engine instanceof Postgresql && this.#engine.canPair ? this.#engine : null;
  }

  get #overdue() {
    if (!this.#connecting) return 'it did not answer in time';
    const remedy = "to give up on a silent host sooner, set pg's connectionTimeoutMillis";
    return this.db ? `it did not accept the connection in time; ${remedy}`
      : `connect did not return in time; if it uses a pool, the pool may be full; ${remedy}`;
  }

  /** @returns {Promise<void>} */
  async open(deadline = this.deadline) {
    if (this.db) return;
    if (this.#ended) throw new ConnectionLost('the connection was closed');
    const obstacle = this.dialer.obstacle();
    if (!obstacle) return this.dialer.track(this.#open(deadline));
    await this.timer.wait(Infinity, (done) => obstacle.then(done, done));
    return this.open(deadline);
  }

  /** @param {number} deadline */
  async #open(deadline) {
    let wanted = true, returned = false;
    const call = withoutOwner(async () => this.#connect()).finally(() => { returned = true; });
    this.#connecting = true;
    try {
      await this.timer.wait(deadline, (done) => {
        call.then((db) => wanted ? this.#adopt(db) : discard(this.#engineFor(db))).then(done, done);
      });
      if (this.db) this.dialer.connected(this.db);
    } catch (error) {
      wanted = false;
      this.close();
      if (!returned) this.dialer.abandon(call);
      throw error instanceof WrongConnection ? error : this.dialer.explain(error);
    } finally {
      this.#connecting = false;
    }
  }

  /** @param {any} db @returns {Engine} */
  #engineFor(db) { return new (Sqlite.accepts(db) ? Sqlite : Postgresql)(db, this); }

  /** @param {any} db */
  async #adopt(db) {
    refuseOtherDriver(db);
    this.sqlite = Sqlite.accepts(db);
    if (!this.sqlite && !Postgresql.accepts(db) || taken.has(db)) {
      throw new WrongConnection(`connect must return ${FORMS},`
        + ` not ${taken.has(db) ? 'the same one' : db?.constructor?.name ?? db}`);
    }
    taken.add(db);
    this.#engine = this.#engineFor(db);
    this.#probed = false;
    await this.#engine.attach();
  }

  /** Opens the connection for `call`. @param {Limits} [limits] */
  async prepare(limits = {}) {
    // A statement would join a transaction that the application has left open.
    if (this.#probed && this.inTransaction) this.close();
    // Connecting takes several round trips.
    await this.open(limits.deadline && Math.max(limits.deadline, 1000));
    if (!this.#probed) await this.#probe(limits);
  }

  /** Finds out what the database offers. After a refusal, the next call asks again. */
  async #probe(/** @type {Limits} */ limits) {
    const { rows: [row] } = await this.run(SQL.probe, [], limits);
    if (this.inTransaction) {
      this.close();
      throw new TypeError(`connect must return ${FORMS}, not one with an open transaction`);
    }
    if (isTrue(row[0])) throw new SetupError(TOO_OLD);
    this.#readCommitted = this.sqlite || row[1] === 'read committed';
    [this.distributed, this.extension, this.dialer.role] = [isTrue(row[2]), isTrue(row[3]), row[4]];
    this.#probed = true;
  }

  get prepared() { return this.#probed && Boolean(this.db); }
  /** Whether `run` alone commits a statement at READ COMMITTED. */
  get ready() { return this.prepared && this.#readCommitted && !this.inTransaction; }

  /**
   * Runs and commits a statement at READ COMMITTED. The caller has the queue's turn.
   * @param {Sql} sql @param {unknown[]} values @param {Limits} [limits]
   */
  async call(sql, values, limits) {
    if (!this.ready) await this.prepare(limits);
    if (this.#readCommitted) return this.run(sql, values, limits);
    await this.run(SQL.beginReadCommitted, [], limits);
    const result = await this.run(sql, values, limits).catch(async (error) => {
      await this.rollback();
      throw error;
    });
    await this.run(SQL.commit, [], limits);
    return result;
  }

  async rollback() {
    if (this.inTransaction) await this.run(SQL.rollback).catch(() => this.close());
  }

  /** One attempt, whose errors are the driver's. @type {(sql: Sql, values: unknown[]) => any} */
  runOnSqlite(sql, values) {
    if (!(this.#engine instanceof Sqlite)) throw new ConnectionLost('the connection broke');
    return this.#engine.runOnce(sql, values);
  }

  /**
   * Runs a statement on the open connection. The result of an append is not defined.
   * @param {Sql} sql @param {unknown[]} [values] @param {Limits} [limits]
   * @returns {Promise<{rows: any[][], command?: string}>}
   */
  run(sql, values = [], limits = {}) {
    const engine = this.#engine;
    if (!engine) return Promise.reject(new ConnectionLost('the connection broke'));
    const result = engine.run(sql, values, limits);
    return this.sqlite ? result : result.catch(async (error) => {
      if (error instanceof ConnectionLost && sql !== SQL.ping) this.dialer.unansweredAt = now();
      // pg has only the translated severity, so only another answer shows that it was not FATAL.
      const doubtful = error.severity && error.severity !== 'ERROR' && this.#engine === engine;
      if (doubtful) await engine.run(EMPTY, [], limits);
      throw error;
    });
  }

  /**
   * What to throw for an error of code that used the connection.
   * @param {any} error @param {boolean} [cut] that connection was closed, and this may be another
   */
  convert(error, cut = false) {
    if (error instanceof FenceError) return error;
    const cause = driverError(error);
    const broke = isFatal(cause) || (cut || !this.db) && isBreak(cause);
    if (broke && !cut) this.broke();
    return broke ? lost(cause) : refusalIn(cause) ?? error;
  }

  /** Returns a pool's client to its pool. */
  giveBack() {
    if (this.inTransaction) this.close();
    const engine = this.#engine;
    if (!engine?.db.release) return;
    this.#engine = null;
    engine.detach();
    taken.delete(engine.db);
    engine.db.release();
  }

  close(message = 'it was closed') { discard(this.#detach(message)); }

  /** Closes it after a failure that the session's others may share. @param {string} [message] */
  broke(message) {
    if (this.db && !this.#connecting) this.dialer.brokeAt = now();
    this.close(message);
  }

  /** Like `close`, but a running statement is cancelled first, in the background. */
  interrupt() {
    const cancelled = cancel(this.db);
    if (!cancelled) return this.close();
    const engine = this.#detach('it was closed');
    return cancelled.then(() => discard(engine));
  }

  /** Ends its wait, and returns the engine that it had. @param {string} message */
  #detach(message) {
    const engine = this.#engine;
    engine?.detach();
    this.#engine = null;
    this.timer.fail(lost({ message }));
    return engine;
  }

  /** Closes for good. */
  end() {
    this.#ended = true;
    this.close();
  }
}

module.exports = { Connection, taken };
