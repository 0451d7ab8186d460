'use strict';
// Asserts the key in the application's own transactions, whichever library began them.
const { after } = require('../clock');
const { withSecret } = require('../connection/secret');
const { SQL, WRITER, numbered, portable } = require('../connection/statements');
const { isBreak } = require('../connection/transient_errors');
const { ConnectionLost, FenceError, Refused, SetupError, driverError, hide, refusalIn } =
  require('../errors');
const { noteReleaseInside } = require('../lease/release_queue');
const { JobSteps } = require('./job_steps');
/** @import { Query } from '../connection/statements' */
/** @import { Lease } from '../lease/states' */

const REMEMBERED = 16;  // of the application's transactions

/** Drizzle's transaction stands for the driver's connection. @type {(db: any) => any} */
const unwrap = (db) => typeof db?.session?.client === 'object' ? db.session.client : db;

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

/** The transactions of one owner's work, which decide where its key is released. */
class Transactions {
  /** The open ones that the client has begun. @type {Set<import('./of_owner').Transaction>} */
  own = new Set();
  /** The application's. `xid` is undefined on SQLite. @type {{query: Query, xid?: string}[]} */
  #asserted = [];
  /** Those of their queries whose transactions are among `hooked`. */
  #seenByHook = new WeakSet();
  /** The key may have been asserted on a connection of the application's. */
  exposed = false;
  /** In the open transactions of hooked clients. @type {Set<import('./assertion').Assertion>} */
  hooked = new Set();
  /** The block has ended, and the last of those transactions releases the key. */
  outlasted = false;
  /** The label and epoch of the next owner, once asked for. @type {Promise<any> | undefined} */
  successor;

  /** @param {Lease} lease @param {import('../lease/job').Job} [job] */
  constructor(lease, job) {
    this.lease = lease;
    this.steps = job && new JobSteps(job);
  }

  get assertion() {
    const { lease } = this, [sql, values] = portable(lease, 'fence_assert');
    lease.limits.guard();
    lease.stallWatch.note();  // the client does not see it run
    this.exposed = true;
    if (this.steps) this.steps.explicit = true;  // no step tells whether that transaction commits
    const text = lease.session.sqlite ? sql : numbered(sql), strings = sql.split('?');
    const toJSON = () => ({ text });  // hides the writer
    return { text, sql, strings: Object.assign(strings, { raw: strings }), values,
      toJSON, [Symbol.for('nodejs.util.inspect.custom')]: toJSON };
  }

  /** Asserts the key, and gives the transaction's ID. @param {Query} query */
  assert(query) {
    const row = this.steps?.step(query) ?? query(...portable(this.lease, 'fence_assert'));
    return after(row, ([, xid]) => xid);
  }

  /** @param {unknown} db */
  assertOn(db) {
    const { lease } = this;
    this.steps?.attempt();
    const query = queryOn(lease, db);
    /** @param {string | undefined} xid */
    const remember = (xid) => {
      lease.stallWatch.note();
      if ([...this.own].some((own) => own.xid === xid)) return;
      if ([...this.hooked].some((one) => one.xid === xid)) this.#seenByHook.add(query);
      const others = this.#asserted.filter((other) => other.xid !== xid);
      this.#asserted = [...others.slice(1 - REMEMBERED), { query, xid }];
      this.exposed = true;
    };
    if (lease.session.sqlite) {
      lease.limits.guard();
      return after(this.assert(query), remember);
    }
    return (async () => {
      lease.limits.guard();
      // Only the extension refuses an assertion outside a transaction block.
      if (lease.session.calls.extension && !mayWrap(db)) return remember(await this.assert(query));
      const [xid] = await query(SQL.xid.pg, []);
      if (await this.assert(query) === xid) return remember(xid);
      this.steps?.attempt();
      throw new SetupError('ZF012 configuration: an assertion needs an open transaction',
        { code: 'ZF012' });
    })();
  }

  /** @param {unknown} db */
  finish(db) {
    const { steps } = this;
    if (!steps) throw new TypeError('only an owner from once can finish a tick');
    // Even if this fails, the end of the block must not mark the tick apart from the job.
    steps.explicit = true;
    const mark = () => steps.job.finish(queryOn(this.lease, db));
    return after(after(this.assertOn(db), mark), () => {});
  }

  /** The application's transactions that are still open. */
  async #open() {
    const { lease } = this, { session } = lease, open = [];
    for (const { query, xid } of this.#asserted) {
      if (xid && this.#seenByHook.has(query)) continue;
      // SQLite refuses an assertion outside a transaction.
      const isOpen = xid ? (await session.call(SQL.status, [xid])).rows[0][0] === 'in progress'
        : !lease.loss && await (async () => query(...portable(lease, 'fence_assert')))()
          .catch(() => false);
      if (isOpen) open.push({ query, xid });
    }
    return open;
  }

  /** The hooked transactions that decide the job. Others may be using their clients. */
  async #openWriters() {
    const { session } = this.lease, writers = [];
    for (const one of [...this.hooked]) {
      const decides = this.#asserted.some(({ xid }) => xid === one.xid)
        || await one.hasWritten((sql, values) => session.call(sql, values));
      if (decides || one.isEnding) writers.push(one);
    }
    return writers;
  }

  /** At the block's end, leaves the release to hooked transactions that are still open. */
  passRelease() {
    const { lease, hooked: [first] } = this;
    this.outlasted = Boolean(first) && !lease.loss;
    if (this.outlasted) noteReleaseInside(lease, first.xid, lease.expiresAt);
  }

  /**
   * What to throw for an error that ended the work. An ORM wraps a refusal in its own way, and
   * after an eviction it may report only its failed ROLLBACK, so the database is asked.
   * @param {any} thrown
   */
  async explain(thrown) {
    const { lease } = this;
    hide(thrown, lease.writer);
    if (thrown instanceof FenceError || !this.exposed) return thrown;
    const error = driverError(thrown), refusal = refusalIn(error);
    if (refusal instanceof Refused) return lease.noteIfMine(refusal);
    if (isBreak(error)) return lease.explain(thrown);
    // The work may have released the key, or have thrown because it knows of the loss.
    if (lease.loss && (lease.state !== 'lost' || thrown?.cause === lease.loss)) return thrown;
    const reason = await lease.explain(thrown);
    return reason === thrown ? thrown : new Refused(reason.message, { ...reason, cause: thrown });
  }

  /** Whether a release would wait for the write lock of the application's own transaction. */
  async blocksRelease() { return this.lease.session.sqlite && (await this.#open()).length > 0; }

  /**
   * Marks the run, if there is one, once the work has ended normally. If a transaction of the
   * application's is still open, the mark and the release go into it, and the result is true.
   */
  async settle() {
    const { lease, steps } = this;
    const open = lease.loss ? [] : await this.#open().catch((error) => {
      if (steps) throw error;
      return [];
    });
    const last = open.length === 1 && !lease.loss ? open[0] : undefined;
    const writers = steps && !lease.loss ? await this.#openWriters() : [];
    if (writers.length === 0) await steps?.end(last?.query);
    else if (writers.length + open.length > 1 || !writers[0].takeMark()) throw steps?.whyNotDone();
    if (!last) return false;
    lease.limits.guard();
    lease.noteReleaseSent();
    await last.query(...portable(lease, 'fence_release'));
    noteReleaseInside(lease, last.xid);
    return true;
  }
}

module.exports = { Transactions, WRAPPED };
