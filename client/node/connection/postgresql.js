'use strict';
// A Client of node-postgres, for as long as a Connection has it.
const { now } = require('../clock');
const { SetupError, Unconfirmed, quoted, refusalIn } = require('../errors');
const { withSecret } = require('./secret');
const { SQL, TRIES } = require('./statements');
const { isFatal, lost, standingFor } = require('./transient_errors');
/** @import { Connection, Limits } from './connection' */
/** @import { Sql } from './statements' */

// Results are read as text and skip the application's type parsers, which could round an epoch.
const types = { getTypeParser: () => String };

/** @type {(sql: Sql, values: unknown[]) => object} */
const queryOf = ({ pg: text, secret }, values) =>
  ({ text, values: withSecret(values, secret), types, rowMode: 'array' });

/** A string of SQL. Only the form with E understands escapes. @param {unknown} name */
function literal(name) {
  const text = quoted(`${name}`).slice(1, -1).replaceAll("'", "''");
  return `${text.includes('\\') ? 'E' : ''}'${text}'`;
}

const CANNOT_EVICT = '01Z01';
/** @type {Record<string, string>} */
const SETUP = {
  '3F000': "Fence is not installed in this database; check the database's name. To add Fence, run"
    + ' CREATE EXTENSION fence or `fence install` as a superuser; on a managed server, run'
    + " `fence install --edition sql` or the SQL that fencedb's sqlEdition() returns",
  '58P01': "the server cannot find Fence's library; install the extension's current files on the"
    + ' server',
};
SETUP['42P01'] = SETUP[42883] = SETUP['3F000'];
/** The first value of each is a namespace. */
const FIRST_CALLS = [SQL.campaign, SQL.acquire, SQL.claim, SQL.once, SQL.members, SQL.takenShards,
  SQL.locate, ...TRIES.values()];
/** These succeed on a read-only server too. */
const OPENINGS = [SQL.probe, SQL.ping, SQL.begin, SQL.beginReadCommitted];

/**
 * Two statements in one round trip, as a submittable of node-postgres, which pg-cursor is too. Both
 * precede one Sync, so the server skips the second if the first fails, and a pooler gives both to
 * one backend.
 *
 * It is a plain object, because tracers copy it with `{...query, text}`. They find no values in it.
 * @param {{text: string, values: unknown[]}[]} statements whose values are sent as text
 * @param {() => boolean} proceeds whether to send the second, once earlier queries have ended
 */
function pairOf(statements, proceeds) {
  /** @type {string[][]} */
  let rows = [];
  let result = { rows, command: '' };
  return {
    text: statements.map(({ text }) => text).join('; '),  // for tracers
    /**
     * Set by the client's `query`. It gets the error, or the last statement's result.
     * @type {((error: any, result?: {rows: string[][], command: string}) => void) | undefined}
     */
    callback: undefined,

    /** @param {any} connection */
    submit(connection) {
      const sent = proceeds() ? statements : statements.slice(0, 1);
      connection.stream.cork?.();
      for (const { text, values } of sent) {
        connection.parse({ text });
        connection.bind({ values: values.map(String) });
        connection.describe({ type: 'P', name: '' });
        connection.execute({});
      }
      connection.sync();
      connection.stream.uncork?.();
    },

    handleRowDescription() {},

    /** @param {{fields: string[]}} row */
    handleDataRow({ fields }) { rows.push(fields); },

    /** @param {{text: string}} tag */
    handleCommandComplete({ text }) {
      result = { rows, command: text.split(' ')[0] };
      rows = [];
    },

    handleReadyForQuery() { this.callback?.(null, result); },

    /** @param {any} error @param {any} connection */
    handleError(error, connection) {
      const report = () => this.callback?.(error);
      // Only the message after an error tells whether there is a transaction to roll back.
      if (error.severity && !isFatal(error)) connection.once('readyForQuery', report);
      else report();
    },
  };
}

class Postgresql {
  #connection;
  /** It is new, and has done no work yet. */
  #untried = true;
  #unconfirmed = false;
  /** PostgreSQL's last word on the transaction: idle, in one, or in a failed one. */
  #status = 'I';
  /** @type {[any, string, (event: any) => void][]} */
  #listeners = [];

  /** @param {any} db */
  static accepts(db) { return typeof db?.escapeLiteral === 'function'; }

  /** @param {any} db @param {Connection} connection */
  constructor(db, connection) {
    this.db = db;
    this.#connection = connection;
  }

  get inTransaction() {
    return (this.db.connection ? this.#status : this.db.getTransactionStatus?.()) !== 'I';
  }

  /**
   * pg-native has no `connection`, and pipeline mode refuses submittables. Before pg 8.2, each
   * message overwrites the buffer of the last one in `writer`, even if that is not sent yet.
   */
  get canPair() {
    const { connection, pipeline } = this.db;
    return Boolean(connection?.parse) && !connection.writer && !pipeline;
  }

  async attach() {
    const { db } = this;
    this.#listeners = [
      // Without a listener, an eviction would end the process.
      [db, 'error', (error) => this.#connection.broke(error.message)],
      [db, 'notice', (notice) => this.#takeNotice(notice)],
      [db.connection, 'readyForQuery', (ready) => { this.#status = ready.status; }],
    ];
    // First, because pg's own listener submits the next query, which may depend on the status.
    for (const [source, event, hear] of this.#listeners) source?.prependListener(event, hear);
    try {
      if (!db.release) await db.connect();
    } catch (error) {
      // pg has no public way to ask first.
      if (!/already been connected/.test(String(error))) throw error;
    }
  }

  /** @param {any} notice */
  #takeNotice(notice) {
    // The warning of a cancelled wait has no SQLSTATE, and its text is translated.
    this.#unconfirmed ||= notice.routine === 'SyncRepWaitForLSN';
    if (notice.code !== CANNOT_EVICT) return;
    const { message, hint } = notice;
    this.#connection.logger.warnOnce('cannot-evict', message, hint, { error: notice });
  }

  /** @param {Sql} sql @param {unknown[]} values @param {Limits} limits */
  run(sql, values, limits) {
    return this.#send(queryOf(sql, values), sql, values, limits);
  }

  /**
   * Begins a transaction with that statement, in one round trip.
   * @param {Sql} begin @param {Sql} sql @param {unknown[]} values @param {Limits} limits
   */
  beginWith(begin, sql, values, limits) {
    const pair = pairOf([{ text: begin.pg, values: [] }, { text: sql.pg, values }], () => true);
    return this.#send(pair, sql, values, limits);
  }

  /**
   * Runs that statement, and in the same round trip COMMIT, which an error makes the server skip.
   * COMMIT is left out unless the transaction is sound, and `commits` then agrees.
   * @param {Sql} sql @param {unknown[]} values @param {Limits} limits
   * @param {() => boolean} commits
   */
  commitAfter(sql, values, limits, commits) {
    const pair = pairOf([{ text: sql.pg, values }, { text: SQL.commit.pg, values: [] }],
      () => this.#status === 'T' && commits());
    return this.#send(pair, sql, values, limits);
  }

  /** @param {object} query @param {Sql} sql @param {unknown[]} values @param {Limits} limits */
  #send(query, sql, values, limits) {
    this.#unconfirmed = false;
    const { db } = this;
    return this.#connection.timer.wait(limits.deadline ?? this.#connection.deadline, (done) => {
      db.query(query, (/** @type {any} */ error, /** @type {any} */ result) => {
        if (this.#connection.db !== db) return;
        this.#connection.timer.disarm();  // or a close in #failure would replace the error
        this.#connection.answeredAt = now();
        if (this.#untried && !error && !OPENINGS.includes(sql)) {
          this.#untried = false;
          this.#connection.dialer.recovered();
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
      this.#connection.close();
      return new Unconfirmed('the wait for the synchronous standbys was cancelled');
    }
    // An error that is not the server's, such as query_timeout, leaves the reply outstanding.
    const broke = !error.severity || isFatal(error);
    // After 25006, a new connection may lead to the new primary.
    if (broke || error.code === '25006') this.#connection.broke();
    if (error.code === '25006') this.#connection.dialer.failed();
    if (broke) return lost(error);
    const advice = FIRST_CALLS.includes(sql) && (error.code !== '42501' ? SETUP[error.code]
      : `this role may not write the namespace ${quoted(`${values[0]}`)}; as an administrator, run`
        + ` SELECT fence.fence_grant_writer(${literal(this.#connection.dialer.role)},`
        + ` ${literal(values[0])})`);
    if (advice) return standingFor(new SetupError(advice), error.code);
    delete error.where;  // it can quote the parameters
    return refusalIn(error) ?? error;
  }

  detach() {
    for (const [source, event, listener] of this.#listeners) source?.off(event, listener);
  }

  /** Closes it. @returns {boolean} whether `connect` may return it again */
  discard() {
    const { db } = this;
    db.on('error', () => {});
    if (db.release) db.release(true);  // a pool's client
    else db.end().catch(() => {});
    // A server that hangs never confirms the end, and the socket would keep the process alive.
    setImmediate(() => db.connection?.stream.destroy());
    return false;
  }
}

module.exports = { Postgresql, pairOf, queryOf };
