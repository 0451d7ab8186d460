'use strict';
// Runs statements in a transaction of the application's, whichever library began it.
const { ConnectionLost, SetupError, driverError, refusalIn } = require('./errors');
const { isBreak } = require('./connection');
const { numbered } = require('./sql');

/** @import { Lease } from './lease' */
/** @typedef {(sql: string, values: unknown[]) => any} Run `sql` has question marks */

/** Drizzle's transaction stands for the driver's connection. @type {(db: any) => any} */
const unwrap = (db) => typeof db?.session?.client === 'object' ? db.session.client : db;

const ignore = () => {};

/** Knex's parent transaction outlasts a nested one. @type {(trx: any) => any} */
const stillOpen = (trx) =>
  trx.isCompleted() && trx.parentTransaction ? stillOpen(trx.parentTransaction) : trx;

/** @type {(db: any, sqlite: boolean) => Run} */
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
 * Returns a function that runs a statement and gives its first row. It is synchronous if the
 * library is, because better-sqlite3's transaction functions cannot await.
 * @type {(lease: Lease, db: any) => Run}
 */
function foreign(lease, db) {
  const run = runnerOf(unwrap(db), lease.link.sqlite);
  const first = (/** @type {any} */ result) => (result?.rows ?? result)?.[0];
  /** @param {any} thrown */
  function fail(thrown) {
    const error = driverError(thrown);
    if (!(error instanceof Error)) throw error;
    // Knex puts the statement before the message, and on SQLite its values too.
    error.message = error.message.replace(/^SELECT [^]*?\)(::text, .*? AS xid)? - /, '')
      .replaceAll(`${lease.writer}`, '(writer)');
    error.stack = error.stack?.replaceAll(`${lease.writer}`, '(writer)');
    Reflect.deleteProperty(error, 'where');  // it can quote the parameters
    if (/^no such function/.test(error.message)) {
      throw new SetupError("this connection lacks Fence; call fencedb's load(db) after opening it");
    }
    throw isBreak(error) ? new ConnectionLost(`the connection broke: ${error.message}`)
      : lease.noteIfMine(refusalIn(error) ?? error);
  }
  return (sql, values) => {
    try {
      const result = run(sql, values);
      return result?.then ? Promise.resolve(result).then(first, fail).catch(async (error) => {
        throw error instanceof ConnectionLost ? await lease.explain(error) : error;
      }) : first(result);
    } catch (error) {
      return fail(error);
    }
  };
}

module.exports = { foreign, unwrap };
