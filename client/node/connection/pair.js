'use strict';
// Two statements in one round trip, as a submittable of node-postgres, which pg-cursor is too. Both
// precede one Sync, so the server skips the second if the first fails, and a pooler gives both to
// one backend.
const { isFatal } = require('../errors');

/** @typedef {{text: string, values: unknown[]}} Statement its values are sent as text */

class Pair {
  /**
   * Set by the client's `query`. It gets the error, or the last statement's result.
   * @type {((error: any, result?: {rows: string[][], command: string}) => void) | undefined}
   */
  callback;
  #first; #second; #proceeds;
  /** @type {string[][]} */
  #rows = [];
  #result = { rows: this.#rows, command: '' };

  /**
   * pg-native has no `connection`, and pipeline mode refuses submittables. Before pg 8.2, each
   * message overwrites the buffer of the last one in `writer`, even if that is not sent yet.
   * @param {any} db
   */
  static suits({ connection, pipeline }) {
    return Boolean(connection?.parse) && !connection.writer && !pipeline;
  }

  /**
   * @param {Statement} first @param {Statement} second
   * @param {() => boolean} proceeds whether to send the second, once earlier queries have ended
   */
  constructor(first, second, proceeds) {
    this.text = `${first.text}; ${second.text}`;  // for tracers
    this.#first = first;
    this.#second = second;
    this.#proceeds = proceeds;
  }

  /** @param {any} connection */
  submit(connection) {
    const statements = this.#proceeds() ? [this.#first, this.#second] : [this.#first];
    connection.stream.cork?.();
    for (const { text, values } of statements) {
      connection.parse({ text });
      connection.bind({ values: values.map(String) });
      connection.describe({ type: 'P', name: '' });
      connection.execute({});
    }
    connection.sync();
    connection.stream.uncork?.();
  }

  handleRowDescription() {}

  /** @param {{fields: string[]}} row */
  handleDataRow({ fields }) { this.#rows.push(fields); }

  /** @param {{text: string}} tag */
  handleCommandComplete({ text }) {
    this.#result = { rows: this.#rows, command: text.split(' ')[0] };
    this.#rows = [];
  }

  handleReadyForQuery() { this.callback?.(null, this.#result); }

  /** @param {any} error @param {any} connection */
  handleError(error, connection) {
    const report = () => this.callback?.(error);
    // Only the message after an error tells whether there is a transaction to roll back.
    if (error.severity && !isFatal(error)) connection.once('readyForQuery', report);
    else report();
  }
}

module.exports = { Pair };
