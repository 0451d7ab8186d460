'use strict';
// One connection that is opened on demand, and opened again after it broke.
const { cancel } = require('./cancel');
const { Dialer } = require('./dialer');
const {
  ConnectionLost, FenceError, SetupError, Unconfirmed, UnknownOutcome, driverError, isBusy,
  isPassing, lost, refusalIn,
} = require('./errors');
const { load } = require('./extension');
const { quoted } = require('./lease');
const { Queue } = require('./queue');
const { PAGE_BYTES, SQL, isTrue } = require('./sql');
const { now, pause } = require('./time');

/** @import { Sql } from './sql' */
/** @typedef {(error: any, result?: any) => void} Done */
/**
 * @typedef {object} Limits
 * @property {number} [deadline] in milliseconds; on SQLite it only shortens the wait for the lock
 * @property {() => void} [guard] throws to end a wait
 */

// Results are read as text and skip the application's type parsers, which could round an epoch.
const types = { getTypeParser: () => String };

const FORMS = 'a new pg.Client or better-sqlite3 Database each time, or pool.connect()';
const INSTALL = 'install the server package postgresql-MAJOR-fence';
/** @type {Record<string, string>} */
const SETUP = {
  '3F000': "Fence is not in this database; check the database's name. To add Fence,"
    + ` ${INSTALL}, then run CREATE EXTENSION fence;`
    + " or, on a managed server, execute the SQL that fencedb's sqlEdition() returns",
  42883: `this database does not have Fence 0.2 or later; ${INSTALL}, then run`
    + ' ALTER EXTENSION fence UPDATE (or CREATE EXTENSION fence)',
  '58P01': `the server cannot find Fence's library; ${INSTALL}`,
};
SETUP['42P01'] = SETUP['3F000'];
/** The first value of each is a namespace. */
const FIRST_CALLS = [SQL.campaign, SQL.tryAcquire, SQL.acquire, SQL.claim, SQL.once, SQL.members,
  SQL.takenShards, SQL.locate];
/** These succeed on a read-only server too. */
const OPENINGS = [SQL.probe, SQL.begin, SQL.beginReadCommitted];

/** The connections in use. Sharing one would mix transactions. */
const taken = new WeakSet();

/** The severity is translated, so the codes are needed too. @type {(error: any) => boolean} */
const isFatal = (error) =>
  error?.severity === 'FATAL' || /^(08...|57P0.|25P0[34])$/.test(error?.code);
const BROKEN = /(Connection terminated|Client .* not queryable|database connection is not open)/;
/** @type {(error: any) => boolean} */
const isBreak = (error) => isFatal(error) || Boolean((error?.errors?.[0] ?? error)?.syscall)
  || BROKEN.test(error?.message);

/** Whether an error of the application's work passes. @param {unknown} thrown */
function isOutage(thrown) {
  const error = driverError(thrown);
  return error instanceof UnknownOutcome || isPassing(error)
    || isFatal(error) && !/^(08|28|3D)/.test(error.code)  // those left are refused logins
    || /^(Connection terminated unexpectedly|Client has encountered)/.test(error?.message);
}

/** @param {Iterable<any[]>} rows */
function pageOf(rows) {
  const page = [];
  let total = 0;
  for (const row of rows) {
    page.push(row);
    total += row[2].length;
    if (total >= PAGE_BYTES) break;
  }
  return page;
}

/** @param {any} db @param {number} [busyTimeout] what the application had set on SQLite */
function discard(db, busyTimeout) {
  if (db.loadExtension) {
    try {
      // A pool's `close` may keep the connection for its next user.
      if (db.inTransaction) db.exec('ROLLBACK');
      if (busyTimeout) db.pragma(`busy_timeout = ${busyTimeout}`);
      db.close();
      if (db.open) taken.delete(db);
    } catch {
      // The application is iterating over a result. The garbage collector closes the connection.
    }
    return;
  }
  db.on('error', () => {});
  if (db.release) db.release(true);  // a pool's client
  else db.end().catch(() => {});
  // A server that hangs never confirms the end, and the socket would keep the process alive.
  setImmediate(() => db.connection?.stream.destroy());
}

class Connection {
  /** A pg.Client or a better-sqlite3 Database, or null while there is none. @type {any} */
  db = null;
  sqlite = false;
  /** The database has Fence 0.2, which lacks campaigns. Known once `call` has connected. */
  old = false;
  /** The database has the calls for scheduled jobs, which came with 0.4. */
  hasOnce = false;
  /** Citus distributes the keys. */
  distributed = false;
  queue = new Queue();
  #connect; #deadline; #dialer;
  /** It is new, and has done no work yet. */
  #untried = false;
  #ended = false;
  #probed = false;
  #readCommitted = true;
  #unconfirmed = false;
  /** PostgreSQL's last word on the transaction: idle, in one, or in a failed one. */
  #status = 'I';
  #busyTimeout = 0;
  /** Ends the connecting or the statement that is under way. @type {Done | null} */
  #pending = null;
  #dueAt = Infinity;
  #wakeAt = Infinity;
  /** @type {NodeJS.Timeout | undefined} */
  #timer;
  #unlisten = () => {};
  /** @type {Map<string, any>} */
  #statements = new Map();

  /** @param {() => unknown} connect @param {number} deadline in milliseconds */
  constructor(connect, deadline, dialer = new Dialer()) {
    if (typeof connect !== 'function') {
      throw new TypeError(`connect must be a function that returns ${FORMS}`);
    }
    this.#connect = connect;
    this.#deadline = deadline;
    this.#dialer = dialer;
  }

  get inTransaction() {
    if (!this.db) return false;
    if (this.sqlite) return this.db.inTransaction;
    return (this.db.connection ? this.#status : this.db.getTransactionStatus?.()) !== 'I';
  }

  /**
   * Waits for `start` to call back, and closes the connection if that takes too long.
   * @param {number} deadline @param {(done: Done) => void} start
   * @returns {Promise<any>}
   */
  #timed(deadline, start) {
    return new Promise((resolve, reject) => {
      /** @type {Done} */
      const done = this.#pending = (error, result) => {
        if (this.#pending === done) this.#pending = null;
        if (error) reject(error);
        else resolve(result);
      };
      this.#dueAt = now() + deadline;
      if (this.#dueAt < this.#wakeAt) this.#watch();
      start(done);
    });
  }

  /** One timer serves many statements, because one for each would make an append dearer. */
  #watch() {
    clearTimeout(this.#timer);
    this.#wakeAt = this.#pending ? this.#dueAt : Infinity;
    if (this.#wakeAt === Infinity) return;
    // After a pause of this process, the answer may be waiting to be read.
    this.#timer = setTimeout(setImmediate, Math.max(this.#wakeAt - now(), 1), () => {
      if (this.#pending && now() >= this.#dueAt) {
        this.close(this.db ? 'it did not answer in time'
          : 'connect did not return in time; if it uses a pool, the pool may be full');
      }
      this.#watch();
    }).unref();
  }

  /** @returns {Promise<void>} */
  async open(deadline = this.#deadline) {
    if (this.db) return;
    if (this.#ended) throw new ConnectionLost('the connection was closed');
    const obstacle = this.#dialer.obstacle();
    if (!obstacle) return this.#dialer.track(this.#open(deadline));
    await this.#timed(Infinity, (done) => obstacle.then(done, done));
    return this.open(deadline);
  }

  /** @param {number} deadline */
  async #open(deadline) {
    let wanted = true;
    try {
      await this.#timed(deadline, (done) => {
        (async () => this.#connect())().then((db) => wanted ? this.#adopt(db) : discard(db))
          .then(done, done);
      });
    } catch (/** @type {any} */ error) {
      wanted = false;
      this.close();
      const unreachable = isBreak(error) || error?.severity
        || /^timeout (expired|exceeded)/.test(error?.message);
      throw unreachable ? lost(error, Boolean(error.severity)) : error;
    }
  }

  /** @param {any} db */
  async #adopt(db) {
    this.sqlite = typeof db?.loadExtension === 'function';
    if (!this.sqlite && typeof db?.escapeLiteral !== 'function' || taken.has(db)) {
      throw new TypeError(`connect must return ${FORMS},`
        + ` not ${taken.has(db) ? 'the same one' : db?.constructor?.name ?? db}`);
    }
    taken.add(this.db = db);
    [this.#probed, this.#untried, this.#busyTimeout] = [false, true, 0];
    await (this.sqlite ? this.#prepareSqlite(db) : this.#preparePg(db));
  }

  /** @param {any} db */
  #prepareSqlite(db) {
    if (db.memory) {
      throw new SetupError('no other process can open an in-memory or temporary database, so an'
        + ' owner would exclude nobody; connect to a file');
    }
    // SQLite's own wait would block the event loop, and with it a lock holder in this process.
    this.#busyTimeout = Number(db.pragma('busy_timeout', { simple: true }));
    db.pragma('busy_timeout = 0');
    this.#statements.clear();
    this.#dialer.recovered();
    return this.#poll(() => load(db), {});
  }

  /** @param {any} db */
  async #preparePg(db) {
    /** @type {[any, string, (event: any) => void][]} */
    const listeners = [
      // Without a listener, an eviction would end the process.
      [db, 'error', (error) => this.close(error.message)],
      // The warning of a cancelled wait has no SQLSTATE, and its text is translated.
      [db, 'notice', (notice) => { this.#unconfirmed ||= notice.routine === 'SyncRepWaitForLSN'; }],
      [db.connection, 'readyForQuery', (ready) => { this.#status = ready.status; }],
    ];
    this.#status = 'I';
    for (const [source, event, listener] of listeners) source?.on(event, listener);
    this.#unlisten = () => listeners.forEach(([source, event, one]) => source?.off(event, one));
    try {
      if (!db.release) await db.connect();
    } catch (error) {
      // pg has no public way to ask first.
      if (!/already been connected/.test(String(error))) throw error;
    }
  }

  /** Opens the connection for `call`. @param {Limits} [limits] */
  async prepare(limits = {}) {
    // A statement would join a transaction that the application has left open.
    if (this.#probed && this.inTransaction) this.close();
    // Connecting takes several round trips.
    await this.open(limits.deadline && Math.max(limits.deadline, 1000));
    if (!this.#probed) await this.probe(limits);
  }

  /** Finds out what the database offers. @param {Limits} [limits] */
  async probe(limits) {
    const { rows: [row] } = await this.run(SQL.probe, [], limits);
    if (this.inTransaction) {
      this.close();
      throw new TypeError(`connect must return ${FORMS}, not one with an open transaction`);
    }
    [this.old, this.hasOnce] = [!isTrue(row[0]), isTrue(row[1])];
    this.#readCommitted = this.sqlite || row[2] === 'read committed';
    this.distributed = isTrue(row[3]);
    this.#probed = true;
  }

  /** Whether `run` alone commits a statement at READ COMMITTED. */
  get ready() { return this.#probed && this.#readCommitted && this.db && !this.inTransaction; }

  /**
   * Runs and commits a statement at READ COMMITTED. The caller has the queue's turn.
   * @param {Sql} sql @param {unknown[]} values @param {Limits} [limits]
   */
  call(sql, values, limits) {
    return this.ready ? this.run(sql, values, limits) : this.#callSlowly(sql, values, limits);
  }

  /** @param {Sql} sql @param {unknown[]} values @param {Limits} [limits] */
  async #callSlowly(sql, values, limits) {
    await this.prepare(limits);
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

  /**
   * Repeats `attempt` while the file is locked, for as long as the connection would have waited.
   * @param {() => any} attempt @param {Limits} limits
   */
  async #poll(attempt, { deadline = Infinity, guard }) {
    const end = now() + Math.min(this.#busyTimeout, deadline);
    for (let ms = 1; ; ms = Math.min(2 * ms, 16)) {
      try {
        return attempt();
      } catch (error) {
        if (!isBusy(error) || now() >= end) throw refusalIn(error) ?? error;
      }
      await pause(ms);
      guard?.();
      if (!this.db) throw new ConnectionLost('the connection was closed');
    }
  }

  /** One attempt, whose errors are the driver's. @type {(sql: Sql, values: unknown[]) => any} */
  runOnSqlite(sql, values) {
    let statement = this.#statements.get(sql.sqlite);
    if (!statement) {
      statement = this.db.prepare(sql.sqlite).safeIntegers(sql === SQL.read);
      if (statement.reader) statement[sql === SQL.append ? 'pluck' : 'raw']();
      this.#statements.set(sql.sqlite, statement);
    }
    // get() is the cheapest way. It ignores an error at the statement's end, but Fence has
    // committed by the time the row is returned.
    if (sql === SQL.append) return statement.get(...values);
    if (sql === SQL.read) return { rows: pageOf(statement.iterate(values)) };
    return statement.reader ? { rows: statement.all(values) } : statement.run();
  }

  /**
   * Runs a statement on the open connection. The result of an append is not defined.
   * @param {Sql} sql @param {unknown[]} [values] @param {Limits} [limits]
   * @returns {Promise<{rows: any[][], command?: string}>}
   */
  run(sql, values = [], limits = {}) {
    if (!this.db) return Promise.reject(new ConnectionLost('the connection broke'));
    if (this.sqlite) return this.#poll(() => this.runOnSqlite(sql, values), limits);
    this.#unconfirmed = false;
    const { db } = this;
    return this.#timed(limits.deadline ?? this.#deadline, (done) => {
      db.query({ text: sql.pg, values, types, rowMode: 'array' },
        (/** @type {any} */ error, /** @type {any} */ result) => {
          if (this.db !== db) return;
          this.#pending = null;
          if (this.#untried && !error && !OPENINGS.includes(sql)) {
            this.#untried = false;
            this.#dialer.recovered();
          }
          done((error || this.#unconfirmed) && this.#failure(sql, values, error), result);
        });
    });
  }

  /**
   * What a statement of the client's own throws.
   * @param {Sql} sql @param {unknown[]} values @param {any} error
   */
  #failure(sql, values, error) {
    if (this.#unconfirmed || error.code === '08007') {
      this.close();
      return new Unconfirmed('the wait for the synchronous standbys was cancelled');
    }
    // An error that is not the server's, such as query_timeout, leaves the reply outstanding.
    const broke = !error.severity || isFatal(error);
    // After 25006, a new connection may lead to the new primary.
    if (broke || error.code === '25006') this.close();
    if (error.code === '25006') this.#dialer.failed();
    if (broke) return lost(error);
    if (error.code === '42501' && FIRST_CALLS.includes(sql)) {
      return new SetupError(`this role may not write the namespace ${quoted(`${values[0]}`)}; as an`
        + ' administrator, run SELECT fence.fence_grant_writer(role, namespace)');
    }
    if (SETUP[error.code] && FIRST_CALLS.includes(sql)) return new SetupError(SETUP[error.code]);
    delete error.where;  // it can quote the parameters
    return refusalIn(error) ?? error;
  }

  /**
   * What to throw for an error of code that used the connection.
   * @param {any} error @param {boolean} [cut] that connection was closed, and this may be another
   */
  convert(error, cut = false) {
    if (error instanceof FenceError) return error;
    const cause = driverError(error);
    const broke = isFatal(cause) || (cut || !this.db) && isBreak(cause);
    if (broke && !cut) this.close();
    return broke ? lost(cause) : refusalIn(cause) ?? error;
  }

  /** Returns a pool's client to its pool. */
  giveBack() {
    if (this.inTransaction) this.close();
    if (!this.db?.release) return;
    const { db } = this;
    this.db = null;
    this.#unlisten();
    taken.delete(db);
    db.release();
  }

  close(message = 'it was closed') {
    const db = this.#detach(message);
    if (db) discard(db, this.#busyTimeout);
  }

  /** Like `close`, but a running statement is cancelled first, in the background. */
  interrupt() {
    const cancelled = cancel(this.db);
    if (!cancelled) return this.close();
    const db = this.#detach('it was closed');
    return cancelled.then(() => discard(db));
  }

  /** @param {string} message */
  #detach(message) {
    const { db } = this;
    this.db = null;
    this.#unlisten();
    this.#pending?.(lost({ message }));
    return db;
  }

  /** Closes for good. */
  end() {
    this.#ended = true;
    this.close();
  }
}

module.exports = { Connection, isBreak, isOutage };
