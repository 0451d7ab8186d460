'use strict';
// One connection that is opened on demand, and opened again after it broke.
const { setTimeout: sleep } = require('node:timers/promises');
const { ConnectionLost, FenceError, SetupError, Unconfirmed, refusalIn } = require('./errors');
const { load } = require('./extension');

/** @typedef {{sqlite: string, pg: string}} Sql */

/** @type {(name: string, count: number) => Sql} */
function call(name, count) {
  const places = Array.from({ length: count }, (_, i) => `$${i + 1}`);
  return { sqlite: `SELECT ${name}(${places.map(() => '?')})`,
    pg: `SELECT fence.${name}(${places})` };
}

// A page of a replay has up to 1,000 entries, and ends with the one that reaches this size.
const PAGE_BYTES = 4 << 20;

const SQL = {
  // Citus forwards a call to the key's node only if it is in no cast or subquery.
  acquire: { ...call('fence_acquire', 4),
    pg: 'SELECT owner::text FROM fence.fence_acquire($1, $2, $3, $4) AS owner' },
  renew: call('fence_renew', 5),
  release: call('fence_release', 4),
  check: call('fence_check', 4),
  assert: call('fence_assert', 4),
  append: call('fenced_append', 6),
  read: { sqlite: 'SELECT idx, epoch, payload FROM oplog_read(?, ?, ?)',
    // The server measures a large payload without fetching it. Beyond the page it is null.
    pg: 'SELECT idx::text, epoch::text, CASE WHEN pg_catalog.sum(pg_catalog.length(payload))'
      + ` OVER (ROWS UNBOUNDED PRECEDING) - pg_catalog.length(payload) < ${PAGE_BYTES}`
      + " THEN pg_catalog.encode(payload, 'base64') END FROM fence.oplog_read($1, $2, $3)" },
  begin: { sqlite: 'BEGIN IMMEDIATE', pg: 'BEGIN' },
  commit: { sqlite: 'COMMIT', pg: 'COMMIT' },
  rollback: { sqlite: 'ROLLBACK', pg: 'ROLLBACK' },
};

// Results are read as text and skip the application's type parsers, which could round an epoch.
const types = { getTypeParser: () => String };

const INSTALL = 'install the server package postgresql-MAJOR-fence';
/** @type {Record<string, string>} */
const SETUP = {
  '3F000': `Fence is not in this database; ${INSTALL}, then run CREATE EXTENSION fence;`
    + " or, on a managed server, execute the SQL that fencedb's sqlEdition() returns",
  42883: `this database does not have Fence 0.2 or later; ${INSTALL}, then run`
    + ' ALTER EXTENSION fence UPDATE (or CREATE EXTENSION fence)',
  '58P01': `the server cannot find Fence's library; ${INSTALL}`,
  42501: 'this role may not write the namespace; as an administrator, run'
    + ' SELECT fence.fence_grant_writer(role, namespace)',
};

/** Every connection that an owner has taken. Sharing one would mix their transactions. */
const taken = new WeakSet();

/** @type {(error: any) => boolean} */
const isBusy = (error) => /^SQLITE_BUSY/.test(error?.code);
/** The severity is translated, so the codes are needed too. @type {(error: any) => boolean} */
const isFatal = (error) =>
  error?.severity === 'FATAL' || /^(08...|57P0.|25P0[34])$/.test(error?.code);
/** @type {(error: any) => ConnectionLost} */
const lost = (error) =>
  new ConnectionLost(`no connection to the database: ${error.message || error.code}`);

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

class Session {
  /** A pg.Client or a better-sqlite3 Database, or null while there is none. @type {any} */
  db = null;
  sqlite = false;
  /** PostgreSQL: BEGIN was sent and COMMIT was not. A ROLLBACK after COMMIT would log a warning. */
  begun = false;
  #connect;
  #ended = false;
  #unconfirmed = false;
  #busyTimeout = 0;
  /** @type {Map<Sql, any>} */
  #statements = new Map();

  /** @param {() => unknown} connect */
  constructor(connect) { this.#connect = connect; }

  async open() {
    if (this.db) return;
    try {
      if (this.#ended) throw new ConnectionLost('the connection was closed');
      /** @type {any} */
      const db = await this.#connect();
      this.sqlite = typeof db?.loadExtension === 'function';
      if (!this.sqlite && typeof db?.escapeLiteral !== 'function' || taken.has(db)) {
        throw new TypeError('connect must return a new pg.Client or better-sqlite3 Database each'
          + ` time, not ${taken.has(db) ? 'the same one' : db?.constructor?.name ?? db}`);
      }
      taken.add(this.db = db);
      if (this.#ended) throw new ConnectionLost('the connection was closed');
      await (this.sqlite ? this.#prepareSqlite(db) : this.#preparePg(db));
    } catch (/** @type {any} */ error) {
      this.close();
      const unreachable = error?.syscall || error?.severity || error instanceof AggregateError
        || /^(Connection terminated|timeout expired)/.test(error?.message);
      throw unreachable ? lost(error) : error;
    }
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
    return this.#poll(() => load(db));
  }

  /** @param {any} db */
  async #preparePg(db) {
    // Without a listener, an eviction would end the process.
    db.on('error', () => { if (this.db === db) this.close(); });
    // The warning of a cancelled wait has no SQLSTATE, and its text is translated.
    db.on('notice', (/** @type {any} */ notice) => {
      this.#unconfirmed ||= this.db === db && notice.routine === 'SyncRepWaitForLSN';
    });
    try {
      await db.connect();
    } catch (error) {
      // pg has no public way to ask first.
      if (!/already been connected/.test(String(error))) throw error;
    }
  }

  /**
   * Repeats `attempt` while the file is locked, for as long as the connection would have waited.
   * @param {() => any} attempt
   * @param {() => void} [guard] throws to end the wait
   */
  async #poll(attempt, guard) {
    const end = performance.now() + this.#busyTimeout;
    for (let pause = 1; ; pause = Math.min(2 * pause, 16)) {
      try {
        return attempt();
      } catch (error) {
        if (!isBusy(error) || performance.now() >= end) throw refusalIn(error) ?? error;
      }
      await sleep(pause);
      guard?.();
      if (!this.db) throw new ConnectionLost('the connection was closed');
    }
  }

  /** One attempt, whose errors are the driver's. @type {(sql: Sql, values: unknown[]) => any} */
  runOnSqlite(sql, values) {
    let statement = this.#statements.get(sql);
    if (!statement) {
      statement = this.db.prepare(sql.sqlite).safeIntegers(sql === SQL.read);
      if (statement.reader) statement[sql === SQL.append ? 'pluck' : 'raw']();
      this.#statements.set(sql, statement);
    }
    // get() is the cheapest way. It ignores an error at the statement's end, but Fence has
    // committed by the time the row is returned.
    if (sql === SQL.append) return statement.get(...values);
    if (sql === SQL.read) return { rows: pageOf(statement.iterate(values)) };
    return statement.reader ? { rows: statement.all(values) } : statement.run();
  }

  /**
   * Runs a statement on the open connection. The result of an append is not defined.
   * @param {Sql} sql
   * @param {unknown[]} [values]
   * @param {() => void} [guard] throws to end a wait for SQLite's lock
   * @returns {Promise<{rows: any[][], command?: string}>}
   */
  run(sql, values = [], guard = undefined) {
    if (!this.db) return Promise.reject(new ConnectionLost('the connection broke'));
    if (this.sqlite) return this.#poll(() => this.runOnSqlite(sql, values), guard);
    this.#unconfirmed = false;
    if (sql === SQL.begin || sql === SQL.commit) this.begun = sql === SQL.begin;
    return this.db.query({ text: sql.pg, values, types, rowMode: 'array' })
      .then(this.#confirmed, (/** @type {any} */ error) => {
        this.#unconfirmed ||= error.code === '08007';
        this.#confirmed(error);
        // An error that is not the server's, such as query_timeout, leaves the reply outstanding.
        if (!error.severity || isFatal(error)) {
          this.close();
          throw lost(error);
        }
        if (sql === SQL.acquire && SETUP[error.code]) throw new SetupError(SETUP[error.code]);
        delete error.where;  // it can quote the parameters
        throw refusalIn(error) ?? error;
      });
  }

  /** @type {<T>(reply: T) => T} */
  #confirmed = (reply) => {
    if (!this.#unconfirmed) return reply;
    this.close();
    throw new Unconfirmed('the wait for the synchronous standbys was cancelled');
  };

  /**
   * What to throw for an error of code that used the connection.
   * @param {any} error
   */
  convert(error) {
    if (error instanceof FenceError) return error;
    const broke = isFatal(error) || !this.db && (error?.syscall
      || /^(Connection terminated|Client .* not queryable)/.test(error?.message));
    return broke ? lost(error) : refusalIn(error) ?? error;
  }

  close() {
    const { db } = this;
    this.db = null;
    if (!db) return;
    if (this.sqlite) {
      db.close();
      return;
    }
    if (db.release) db.release(true);  // a pool's client
    else db.end().catch(() => {});
    // A server that hangs never confirms the end, and the socket would keep the process alive.
    setImmediate(() => db.connection?.stream.destroy());
  }

  /** Closes for good. */
  end() {
    this.#ended = true;
    this.close();
  }
}

module.exports = { SQL, Session, isBusy };
