'use strict';
// Runs statements in a transaction of the application's, whichever library began it.
const { ConnectionLost, SetupError, driverError, hide, isBreak, refusalIn } = require('../errors');
const { numbered } = require('../connection/statements');

/** @import { Lease } from '../lease/states' */
/** @import { Query } from '../connection/statements' */

/** Drizzle's transaction stands for the driver's connection. @type {(db: any) => any} */
const unwrap = (db) => typeof db?.session?.client === 'object' ? db.session.client : db;

const ignore = () => {};

/** Marks a client of a wrapped pool. */
const WRAPPED = Symbol.for('fencedb.wrapped');

/**
 * Whether a statement on it may get a transaction of its own, with BEGIN and COMMIT. No server can
 * tell that from the application's transaction.
 * @type {(db: any) => boolean}
 */
const mayWrap = (db) => !db.isTransaction && (typeof db === 'function' || unwrap(db)[WRAPPED]);

/** Knex's parent transaction outlasts a nested one. @type {(trx: any) => any} */
const stillOpen = (trx) =>
  trx.isCompleted() && trx.parentTransaction ? stillOpen(trx.parentTransaction) : trx;

/** @type {(db: any, sqlite: boolean) => (sql: string, values: unknown[]) => any} */
function runnerOf(db, sqlite) {
  const native = sqlite ? String : numbered;
  if (db?.isTransaction && db.raw) return (sql, values) => stillOpen(db).raw(sql, values);  // Knex
  if (db?.isTransaction && db.executeQuery) {  // Kysely
    return (sql, parameters) => db.executeQuery({ sql: native(sql), parameters, queryId: {},
      query: { kind: 'RawNode', sqlFragments: [sql], parameters: [] } });
  }
  if (sqlite && db?.loadExtension) return (sql, values) => db.prepare(sql).all(values);
  if (!sqlite && db?.escapeLiteral) {
    // An eviction is an 'error' event, which would end the process. The next query reports it.
    db.off('error', ignore).on('error', ignore);
    return (sql, values) => db.query(native(sql), values);
  }
  // Knex itself and postgres.js are functions too.
  if (typeof db === 'function' && !db.raw && !db.unsafe) {
    return (sql, values) => db(native(sql), values);
  }
  throw new TypeError(`expected an open transaction: a ${sqlite ? 'better-sqlite3 Database'
    : 'pg client'}, a transaction of Knex, Drizzle or Kysely, or a function (text, values) that`
    + ` runs a statement in one and returns its rows; not ${db?.constructor?.name ?? db}`);
}

/**
 * The result is synchronous if the library is, because better-sqlite3's transaction functions
 * cannot await.
 * @type {(lease: Lease, db: any) => Query}
 */
function foreign(lease, db) {
  const run = runnerOf(unwrap(db), lease.link.sqlite);
  /** @param {any} result */
  function first(result) {
    const row = (result?.rows ?? result)?.[0];
    const columns = typeof row === 'object' ? Object.values(row ?? {}) : [row];
    if (columns.length > 0 && columns.every((value) => value !== undefined
      && typeof value !== 'object' || value === null)) return columns;
    throw new TypeError("the function must return the statement's rows, as objects");
  }
  /** @param {any} thrown @param {string} sql */
  function fail(thrown, sql) {
    hide(thrown, lease.writer);
    const error = driverError(thrown);
    if (!(error instanceof Error)) throw error;
    // Knex puts the statement before the message, and on SQLite its values too.
    if (error.message.startsWith(sql.slice(0, sql.indexOf('(')))) {
      error.message = error.message.replace(/^[^]*?( AS xid| answer| FOR SHARE|\)) - /, '');
    }
    Reflect.deleteProperty(error, 'where');  // it can quote a part of the writer
    if (/^no such function/.test(error.message)) {
      throw new SetupError('this connection lacks Fence, or has an older one than the session; call'
        + " fencedb's load(db) after opening it");
    }
    if (isBreak(error)) throw new ConnectionLost(`the connection broke: ${error.message}`);
    throw lease.noteIfMine(refusalIn(error) ?? (thrown.cause === error ? error : thrown));
  }
  return (sql, values) => {
    let result;
    try {
      result = run(sql, values);
    } catch (error) {
      fail(error, sql);
    }
    if (!result?.then) return first(result);
    return Promise.resolve(result).then(first, (error) => fail(error, sql)).catch(async (error) => {
      throw error instanceof ConnectionLost ? await lease.explain(error) : error;
    });
  };
}

module.exports = { WRAPPED, foreign, mayWrap };
