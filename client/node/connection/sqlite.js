'use strict';
// A Database of better-sqlite3, for as long as a Connection has it.
const { now, pause } = require('../clock');
const { ConnectionLost, SetupError, refusalIn } = require('../errors');
const { load } = require('../extension');
const { PAGE_BYTES, SQL } = require('./statements');
const { isBusy } = require('./transient_errors');
/** @import { Connection, Limits } from './connection' */
/** @import { Sql } from './statements' */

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

class Sqlite {
  #connection;
  /** What the application had set. */
  #busyTimeout = 0;
  /** @type {Map<string, any>} */
  #statements = new Map();

  /** @param {any} db */
  static accepts(db) { return typeof db?.loadExtension === 'function'; }

  /** @param {any} db @param {Connection} connection */
  constructor(db, connection) {
    this.db = db;
    this.#connection = connection;
  }

  /** @returns {boolean} */
  get inTransaction() { return this.db.inTransaction; }

  attach() {
    const { db } = this;
    if (db.memory) {
      throw new SetupError('no other process can open an in-memory or temporary database, so an'
        + ' owner would exclude nobody; connect to a file');
    }
    // SQLite's own wait would block the event loop, and with it a lock holder in this process.
    this.#busyTimeout = Number(db.pragma('busy_timeout', { simple: true }));
    db.pragma('busy_timeout = 0');
    this.#connection.dialer.recovered();
    return this.#poll(() => load(db), {});
  }

  /** @param {Sql} sql @param {unknown[]} values @param {Limits} limits */
  run(sql, values, limits) { return this.#poll(() => this.runOnce(sql, values), limits); }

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
      if (this.#connection.db !== this.db) throw new ConnectionLost('the connection was closed');
    }
  }

  /** One attempt, whose errors are the driver's. @type {(sql: Sql, values: unknown[]) => any} */
  runOnce(sql, values) {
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

  /** It has no listeners to remove. */
  detach() {}

  /** Closes it. @returns {boolean} whether `connect` may return it again */
  discard() {
    const { db } = this;
    try {
      // A pool's `close` may keep the connection for its next user.
      if (db.inTransaction) db.exec('ROLLBACK');
      if (this.#busyTimeout) db.pragma(`busy_timeout = ${this.#busyTimeout}`);
      db.close();
      return db.open;
    } catch {
      // The application is iterating over a result. The garbage collector closes the connection.
      return false;
    }
  }
}

module.exports = { Sqlite };
