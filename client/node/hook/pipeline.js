'use strict';
// Sends the hook's statements in the round trip of the application's statement. The server runs the
// same statements in the same order as without this file. Only this file relies on the inner
// workings of pg.Query, and where they may differ, each statement gets its own round trip.
const { isOrdinary } = require('../transaction/control');
/** @import { Sql } from '../connection/statements' */
/** @import { PlainQuery } from './adapter_pg_query' */
/** @import { HookedConnection } from './connection_state' */

/**
 * @typedef {object} OwnStatement
 * @property {Sql} sql @property {unknown[]} [values] are sent as text
 * @property {(row?: string[]) => void} [take] is called as soon as it has succeeded
 *
 * @typedef {object} Plan
 * @property {OwnStatement[]} before @property {OwnStatement} [commit]
 * @property {() => void} onCommit is called when the server may have begun to run `commit`
 *
 * @typedef {object} Outcome
 * @property {any} [error] @property {unknown} [result]
 * @property {boolean} hasCommitted it can be true despite an error of a type parser
 */

/** @type {WeakMap<Function, string>} */
const sources = new WeakMap();

/**
 * Whether the method is pg's own, which has those words. A minifier keeps them. A wrapper could
 * send statements of its own, or pass on a copy of the query that has lost its assertions.
 * @param {unknown} method @param {string} words
 */
function isOriginal(method, words) {
  if (typeof method !== 'function') return false;
  if (!sources.has(method)) sources.set(method, Function.prototype.toString.call(method));
  return Boolean(sources.get(method)?.includes(words));
}

/** @param {HookedConnection} _ */
function isSupported({ client, query }) {
  const { submit, requiresPreparation } = client.constructor.Query?.prototype ?? {};
  // A client does not tell its version, but pg has announced that 9.0 removes this member.
  const isVersion8 = 'queryQueue' in client;
  return isVersion8 && Boolean(requiresPreparation && client.connection.parsedStatements)
    && isOriginal(query.method(), 'Client was passed a null or undefined query')
    && isOriginal(submit, 'A query must have either text or a name');
}

/** @type {(connection: HookedConnection, query: PlainQuery) => boolean} */
function canPipeline(connection, { config, text, values = config.values }) {
  const { client } = connection;
  if (config.submit || config.rows || !isOrdinary(text) || !isSupported(connection)) return false;
  // The timeout promises a rollback, and the COMMIT could not be recalled.
  if (config.query_timeout || client.connectionParameters.query_timeout) return false;
  // pg would take the reply to an assertion as proof that a new named statement has been parsed.
  if (config.name && client.connection.parsedStatements[config.name] !== text) return false;
  // The extended protocol gives a missing parameter another error code.
  return values?.length > 0 || !/\$\d/.test(text);
}

/** @param {any} connection of pg @param {OwnStatement} statement */
function write(connection, { sql, values = [] }) {
  connection.parse({ text: sql.pg });
  connection.bind({ values: values.map(String) });
  connection.execute({});
}

/**
 * One object writes the assertions and the statement, so nothing can come between them. They
 * precede one Sync, so the server skips the rest after an error, and a pooler keeps them together.
 * @param {any} Query pg's class, which parses the statement's own replies
 */
const pipelinedQueryOf = (Query) => class extends Query {
  #plan; #resolve;
  /** How many of the statements have succeeded. */
  #completed = 0;
  /** @type {string[] | undefined} */
  #row;
  #isWriting = false;
  #hasSentCommit = false;
  #hasCommitted = false;
  /** Why pg could not write the application's statement. @type {unknown} */
  #notWritten;

  /** @param {PlainQuery} query @param {Plan} plan @param {(outcome: Outcome) => void} resolve */
  constructor({ config, values }, plan, resolve) {
    super(config, values, (/** @type {unknown} */ error, /** @type {unknown} */ result) =>
      this.#end(error, result));
    this.#plan = plan;
    this.#resolve = resolve;
  }

  get #isAtStatement() { return this.#completed === this.#plan.before.length; }

  get #countBeforeCommit() { return this.#plan.before.length + 1; }

  /** @param {unknown} error @param {unknown} [result] */
  #end(error, result) { this.#resolve({ error, result, hasCommitted: this.#hasCommitted }); }

  /** @param {any} connection */
  submit(connection) {
    const { before, commit } = this.#plan;
    // The simple protocol, which pg would have chosen, ignores these options.
    if (!this.requiresPreparation()) {
      Object.assign(this, { binary: false, types: undefined, portal: '' });
      Object.assign(this, { requiresPreparation: () => true });  // pg 8.11 lacks `queryMode`
    }
    connection.stream.cork?.();
    for (const statement of before) write(connection, statement);
    connection.flush();  // the hook needs the transaction's ID while the statement runs
    this.#writeStatement(connection);
    if (commit && !this.#notWritten) {
      connection.flush();  // or a loss could not tell the statement from a COMMIT that waits
      write(connection, commit);
      this.#hasSentCommit = true;
    }
    connection.sync();
    connection.stream.uncork?.();
  }

  /** pg returns some errors, and gives others to `handleError`. @param {any} connection */
  #writeStatement(connection) {
    this.#isWriting = true;
    try {
      const error = super.submit(Object.assign(Object.create(connection), { sync() {} }));
      this.#notWritten ??= error;
    } catch (error) {
      this.#notWritten = error;
    }
    this.#isWriting = false;
  }

  /** @param {{fields: string[]}} message */
  handleDataRow(message) {
    if (this.#isAtStatement) super.handleDataRow(message);
    else this.#row = message.fields;
  }

  /** @param {unknown} message @param {unknown} connection */
  handleCommandComplete(message, connection) {
    const { before, onCommit } = this.#plan;
    if (this.#isAtStatement) super.handleCommandComplete(message, connection);
    before[this.#completed++]?.take?.(this.#row);
    this.#row = undefined;
    if (this.#hasSentCommit && this.#completed === this.#countBeforeCommit) onCommit();
  }

  /** @param {any} error @param {unknown} connection */
  handleError(error, connection) {
    if (this.#isWriting) return void (this.#notWritten = error);
    // Only an error of the server itself proves that it has stopped. Class 08 may be a pooler's.
    const hasStopped = error?.severity && !/^08/.test(error.code)
      && this.#completed < this.#countBeforeCommit;
    if (!this.#hasSentCommit || hasStopped) return super.handleError(error, connection);
    this.#plan.onCommit();
    this.#end(error);  // pg would prefer an earlier error of a type parser to the COMMIT's outcome
  }

  /** pg does not call this after an error of the server. @param {unknown} connection */
  handleReadyForQuery(connection) {
    this.#hasCommitted = this.#hasSentCommit;
    if (this.#notWritten) this.#end(this.#notWritten);
    else super.handleReadyForQuery(connection);
  }
};

/** @type {WeakMap<Function, any>} */
const classes = new WeakMap();

/**
 * Never rejects. `canPipeline` must have agreed in the same tick.
 * @type {(connection: HookedConnection, query: PlainQuery, plan: Plan) => Promise<Outcome>}
 */
const sendPipelined = (connection, query, plan) => new Promise((resolve) => {
  const { Query } = connection.client.constructor;
  if (!classes.has(Query)) classes.set(Query, pipelinedQueryOf(Query));
  connection.query(new (classes.get(Query))(query, plan, resolve));
});

module.exports = { canPipeline, sendPipelined };
