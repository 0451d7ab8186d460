'use strict';
// What the hook knows of one pg.Client of the application.
const { cancel } = require('../connection/cancel_statement');
const { pairOf, queryOf } = require('../connection/postgresql');
const { Queue } = require('../connection/queue');
/** @import { Sql } from '../connection/statements' */
/** @import { Block } from './block' */

class Guard {
  /** While it is busy, every call waits here, or one could slip into another's transaction. */
  queue = new Queue();
  /** Of its transaction. @type {Map<Block['transactions'], import('./assertion').Assertion>} */
  assertions = new Map();
  /** Those that were current at its checkout, while a pool has lent it. @type {Block[] | null} */
  lentTo = null;
  /** Those that were current at the BEGIN of its transaction. @type {Block[]} */
  #begunIn = [];
  isBroken = false;
  /** It is about to break, or has. */
  isCut = false;
  /** An owner's statement runs on after its query_timeout, so a loss may yet cut it. */
  isOverdue = false;
  brokeUnderOwner = false;
  /** Its transaction is aborted, perhaps by an assertion, which is then not listed. */
  failedUnderOwner = false;
  #wake = () => {};

  /** @param {any} client @param {(...words: any[]) => any} query its own */
  constructor(client, query) {
    this.client = client;
    this.query = query;
  }

  /** Idle, in a transaction, or in a failed one. @returns {'I' | 'T' | 'E' | 'broken'} */
  get status() { return this.isBroken ? 'broken' : this.client.getTransactionStatus(); }

  get hasOwnedTransaction() {
    return this.assertions.size > 0 || this.#begunIn.length > 0 || this.failedUnderOwner;
  }

  get begunIn() { return this.#begunIn; }

  set begunIn(blocks) {
    this.leaveBlocks();
    for (const block of this.#begunIn = blocks) block.begun.add(this);
  }

  /** They no longer count its transaction as open. */
  leaveBlocks() { for (const block of this.#begunIn) block.begun.delete(this); }

  /** @param {string} event of the client */
  hear(event) {
    this.isBroken ||= event === 'error' || event === 'end';
    this.#wake();
  }

  /** Waits until `status` is up to date. pg reports an error before that. */
  async settle() {
    await null;  // inside a query's callback, pg is ready although it may have more to send
    while (!this.isBroken && this.client.readyForQuery !== true) {
      await new Promise((resolve) => { this.#wake = () => resolve(null); });
    }
  }

  /**
   * Runs a statement of Fence's own, after `begin` if that is given.
   * @type {(sql: Sql, values?: unknown[], begin?: Sql) => Promise<{rows: any[][]}>}
   */
  send = (sql, values = [], begin) => new Promise((resolve, reject) => {
    /** @type {(error: any, result: any) => void} */
    const done = (error, result) => {
      if (error && values.length > 0) delete error.where;  // it can quote the writer
      return error ? reject(error) : resolve(result);
    };
    if (begin && !this.client.pipeline) {
      const statements = [{ text: begin.pg, values: [] }, { text: sql.pg, values }];
      this.query(pairOf(statements, () => true), done);
      return;
    }
    const { stream } = this.client.connection;
    stream.cork?.();  // so that a pipeline sends both in one packet
    try {
      if (begin) this.query(begin.pg, (/** @type {unknown} */ error) => error && reject(error));
      this.query(queryOf(sql, values), done);
    } finally {
      stream.uncork?.();
    }
  });

  /** Cancels the running statement, and closes the connection, where a late cancel could hit. */
  async cut() {
    this.isCut = true;
    await cancel(this.client);
    this.client.connection.stream.destroy();
  }
}

module.exports = { Guard };
