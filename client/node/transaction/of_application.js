'use strict';
// Asserts the key in the application's own transactions, whichever library began them.
const { after, unlessAborted } = require('../clock');
const { withSecret } = require('../connection/secret');
const { SQL, WRITER, numbered, portable } = require('../connection/statements');
const { isBreak } = require('../connection/transient_errors');
const { ConnectionLost, SetupError, driverError, hide, refusalIn } = require('../errors');
const { noteReleaseInside } = require('../lease/release_queue');
const { WHY_NOT } = require('./job_verdict');
/** @import { Query } from '../connection/statements' */
/** @import { Lease } from '../lease/states' */
/** @import { Ownership } from './ownership' */

const REMEMBERED = 16;  // how many of the application's transactions are kept

/** Drizzle's transaction stands for the driver's connection. @type {(db: any) => any} */
const unwrap = (db) => db?.session?.client ?? db;

const ignore = () => {};

/** Marks a client that is hooked, or of a wrapped pool. */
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

/** A minifier renames Kysely's PostgresConnection, but keeps this message in its source. */
const KYSELY_ON_PG = /is not present in your postgres dialect config/;

/** @type {(trx: any, sql: string, values: unknown[], sqlite: boolean) => Promise<any>} */
function runOnKysely(trx, sql, values, sqlite) {
  const query = { sql: sqlite ? sql : numbered(sql), parameters: values, queryId: {},
    query: { kind: 'RawNode', sqlFragments: [sql], parameters: [] } };
  // Only its connection shows whether the driver is pg. A transaction lends that to one caller
  // after another, and awaiting it here would let the application's next statement go first.
  trx.getExecutor?.().provideConnection?.(async (/** @type {object} */ { constructor }) => {
    if (KYSELY_ON_PG.test(`${constructor}`)) query.parameters = withSecret(values, WRITER);
  }).catch(ignore);
  return trx.executeQuery(query);
}

/**
 * A function gets the writer as a string, because its driver is not known.
 * @type {(db: any, sqlite: boolean) => (sql: string, values: unknown[]) => any}
 */
function runnerOf(db, sqlite) {
  const native = sqlite ? String : numbered;
  if (db?.isTransaction && db.raw) {  // Knex
    const usesPg = /^pg/.test(db.client?.driverName);
    return (sql, values) => stillOpen(db).raw(sql, usesPg ? withSecret(values, WRITER) : values);
  }
  if (db?.isTransaction && db.executeQuery) {  // Kysely
    return (sql, values) => runOnKysely(db, sql, values, sqlite);
  }
  if (sqlite && db?.loadExtension) return (sql, values) => db.prepare(sql).all(values);
  if (!sqlite && db?.escapeLiteral) {
    // An eviction is an 'error' event, which would end the process. The next query reports it.
    db.off('error', ignore).on('error', ignore);
    return (sql, values) => db.query(native(sql), withSecret(values, WRITER));
  }
  if (!sqlite && db?.unsafe && db.savepoint) {  // a transaction of postgres.js
    return (sql, values) => db.unsafe(native(sql), values).execute();
  }
  // Knex itself and postgres.js are functions too.
  if (typeof db === 'function' && !db.raw && !db.unsafe) {
    return (sql, values) => db(native(sql), values);
  }
  throw new TypeError(`expected an open transaction: a ${sqlite ? 'better-sqlite3 Database'
    : 'pg client'}, a transaction of Knex, Drizzle, Kysely or postgres.js, or a function (text,`
    + ' values) that runs a statement in one and returns its rows;'
    + ` not ${db?.constructor?.name ?? db}`);
}

/**
 * The result is synchronous if the library is, because better-sqlite3's transaction functions
 * cannot await.
 * @type {(lease: Lease, db: any) => Query}
 */
function queryOn(lease, db) {
  const run = runnerOf(unwrap(db), lease.session.sqlite);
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

/**
 * A transaction, which has no ID on SQLite. With an `obstacle`, it cannot carry a job's mark.
 * @typedef {{db: unknown, query: Query, xid?: string, obstacle?: string}} Asserted
 */

/**
 * Whether the application has yet to roll back after an error. The server reports such a
 * transaction as rolled back, so only its connection can tell. That may have another user by now.
 * @param {Asserted} transaction @param {number} deadline in milliseconds
 */
async function isAborted({ db, query }, deadline) {
  if (unwrap(db).getTransactionStatus?.() === 'I') return false;
  const answer = Promise.try(query, SQL.requireSound.pg, []);
  // Prisma has a code of its own, and gives the server's in its message.
  return unlessAborted(answer, AbortSignal.timeout(deadline))
    .then(() => false, (error) => /25P02/.test(`${driverError(error)?.code} ${error?.message}`));
}

/** The application's transactions in which one owner's key was asserted, except hooked ones. */
class ApplicationTransactions {
  #owner;
  /** @type {Asserted[]} */
  #asserted = [];

  /** @param {Ownership} owner */
  constructor(owner) { this.#owner = owner; }

  get assertion() {
    const { lease } = this.#owner, [sql, values] = portable(lease, 'fence_assert');
    lease.limits.guard();
    lease.stallWatch.note();  // the client will not see the assertion run
    this.#owner.noteAssertion();
    const text = lease.session.sqlite ? sql : numbered(sql), strings = sql.split('?');
    const toJSON = () => ({ text });  // this hides the writer
    return { text, sql, strings: Object.assign(strings, { raw: strings }), values,
      toJSON, [Symbol.for('nodejs.util.inspect.custom')]: toJSON };
  }

  /** @param {unknown} db */
  assertOn(db) {
    const { lease, own, hooked } = this.#owner, query = queryOn(lease, db);
    const assert = () => after(query(...portable(lease, 'fence_assert')), ([, xid]) => xid);
    /** @param {string | undefined} xid */
    const remember = (xid) => {
      lease.stallWatch.note();
      if ([...own].some((one) => one.xid === xid)) return;
      const followed = [...hooked].find((one) => one.xid === xid);
      if (followed) return followed.noteAssertOn();
      const others = this.#asserted.filter((other) => other.xid !== xid);
      this.#asserted = [...others.slice(1 - REMEMBERED), { db, query, xid }];
      this.#owner.noteAssertion();
    };
    if (lease.session.sqlite) {
      lease.limits.guard();
      return after(assert(), remember);
    }
    return (async () => {
      lease.limits.guard();
      // Only the extension refuses every assertion outside a transaction block.
      if (lease.session.calls.extension && !mayWrap(db)) return remember(await assert());
      const [xid] = await query(SQL.xid.pg, []);
      if (await assert() === xid) return remember(xid);
      throw new SetupError('ZF012 configuration: an assertion needs an open transaction',
        { code: 'ZF012' });
    })();
  }

  /** @param {unknown} db */
  finish(db) {
    const { lease, verdict } = this.#owner;
    if (!verdict) throw new TypeError('only an owner from once can finish a tick');
    // Even if this fails, the end of the block must not mark the tick apart from the job.
    verdict.noteFinish();
    const mark = () => verdict.job.finish(queryOn(lease, db));
    return after(after(this.assertOn(db), mark), () => {});
  }

  /** Gives those that are still open. An aborted one matters only to a job. */
  async stillOpen() {
    const owner = this.#owner, { lease, verdict } = owner, open = [];
    for (const one of this.#asserted) {
      // SQLite refuses an assertion outside a transaction.
      const status = one.xid ? (await owner.askAtEnd(SQL.status, [one.xid])).rows[0][0]
        : !lease.loss && await Promise.try(one.query, ...portable(lease, 'fence_assert'))
          .then(() => 'in progress', () => 'ended');
      const mayBeAborted = verdict && one.xid && status !== 'committed';
      if (mayBeAborted && await isAborted(one, lease.session.deadline)) {
        open.push({ ...one, obstacle: WHY_NOT.aborted });
      } else if (status === 'in progress') open.push(one);
    }
    return open;
  }

  /** Whether a release would wait for the write lock of one of these transactions. */
  async blockRelease() {
    return this.#owner.lease.session.sqlite && (await this.stillOpen()).length > 0;
  }

  /** Releases the key in an open transaction, and so at its commit. @param {Asserted} open */
  async releaseIn({ query, xid }) {
    const { lease } = this.#owner;
    lease.limits.guard();
    lease.noteReleaseSent();
    await query(...portable(lease, 'fence_release'));
    noteReleaseInside(lease, xid);
  }
}

module.exports = { ApplicationTransactions, WRAPPED };
