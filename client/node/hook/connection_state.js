'use strict';
// What the hook knows of one pg.Client of the application.
const { cancel } = require('../connection/cancel_statement');
const { pairOf, queryOf } = require('../connection/postgresql');
const { Queue } = require('../connection/queue');
/** @import { Original } from '../connection/replace_method' */
/** @import { Sql } from '../connection/statements' */
/** @import { Ownership } from '../transaction/ownership' */
/** @import { Block } from './current_block' */
/** @import { HookedTransaction } from './transaction_state' */

/**
 * - `sound`: the connection can serve the pool's next borrower.
 * - `overdue`: an owner's statement runs on after its query_timeout, so a loss may yet cut it.
 * - `cut`: the hook is closing the connection.
 * - `broken`: pg has reported its end.
 * @typedef {'sound' | 'overdue' | 'cut' | 'broken'} Health
 */

class HookedConnection {
  /** While it is busy, every call waits here, or one could slip into another's transaction. */
  queue = new Queue();
  /** Each owner's part in the open transaction. @type {Map<Ownership, HookedTransaction>} */
  transactions = new Map();
  #health = /** @type {Health} */ ('sound');
  #brokeUnderOwner = false;
  /** An owner's call has aborted the transaction. If its assertion did, it has no part in it. */
  #abortedUnderOwner = false;
  /** @type {Block[] | null} */
  #lentTo = null;
  /** @type {Block[]} */
  #begunIn = [];
  /** The server's last report on the transaction. @type {string | undefined} */
  #reported;
  #wake = () => {};

  /** @param {any} client @param {Original} query the client's original method */
  constructor(client, query) {
    this.client = client;
    this.query = query;
    if (client.getTransactionStatus) return;
    // Before 8.21, pg does not keep the status. Its own listener calls back, so this one is first.
    client.connection.prependListener('readyForQuery',
      (/** @type {any} */ { status }) => { this.#reported = status; });
  }

  /** Idle, in a transaction, or in an aborted one. @returns {'I' | 'T' | 'E' | 'broken'} */
  get status() { return this.isBroken ? 'broken' : this.#lastStatus; }
  get #lastStatus() { return this.client.getTransactionStatus?.() ?? this.#reported; }
  /** It is false if the client has not connected, or if an old pg did so before it was hooked. */
  get hasStatus() { return Boolean(this.#lastStatus); }
  get isSound() { return this.#health === 'sound'; }
  get isBroken() { return this.#health === 'broken'; }
  /** Whether it broke during a hooked call, or in an owner's transaction. */
  get brokeUnderOwner() { return this.#brokeUnderOwner; }
  /** The blocks that were current at its checkout, or null unless a pool has lent it. */
  get lentTo() { return this.#lentTo; }
  /** The blocks that were current at the BEGIN of its transaction. */
  get begunIn() { return this.#begunIn; }

  /** The blocks in which its transaction has begun, or has asserted a key. */
  get blocks() {
    return [...this.#begunIn, ...this.transactions.values().flatMap(({ blocks }) => blocks)];
  }

  get hasOwnedTransaction() {
    return this.transactions.size > 0 || this.#begunIn.length > 0 || this.#abortedUnderOwner;
  }

  /** @param {Block[]} blocks */
  lend(blocks) { this.#lentTo = blocks; }

  takeBack() { this.#lentTo = null; }

  /**
   * Notes what a call has done to the transaction.
   * @param {boolean} isOwned @param {Block[] | null} beganIn is null unless the call can begin one
   */
  afterCall(isOwned, beganIn) {
    const blocks = this.status === 'I' ? [] : beganIn;
    this.#abortedUnderOwner = isOwned && this.status === 'E';
    if (!blocks) return;
    this.leaveBlocks();
    for (const block of this.#begunIn = blocks) block.begun.add(this);
  }

  /** Tells the blocks of its BEGIN that the transaction is no longer open. */
  leaveBlocks() { for (const block of this.#begunIn) block.begun.delete(this); }

  /** Returns whether the client's event reports a break under an owner. @param {string} event */
  hear(event) {
    const breaks = !this.isBroken && (event === 'error' || event === 'end');
    if (breaks) {
      this.#health = 'broken';
      this.#brokeUnderOwner = !this.queue.idle || this.hasOwnedTransaction;
    }
    this.#wake();
    return breaks && this.#brokeUnderOwner;
  }

  /** An owner's statement has had its query_timeout. The next `settle` waits for its end. */
  noteOverdue() { if (this.isSound) this.#health = 'overdue'; }

  /** Waits until `status` is up to date. pg reports an error before that. */
  async settle() {
    await null;  // inside a query's callback, pg is ready although it may have more to send
    while (!this.isBroken && this.client.readyForQuery !== true) {
      await new Promise((resolve) => { this.#wake = () => resolve(null); });
    }
    if (this.#health === 'overdue') this.#health = 'sound';
  }

  /** Makes the server report the status. An empty statement changes no transaction. */
  async askStatus() {
    if (this.isBroken) return;
    await new Promise((resolve) => { this.query('', resolve); });
    await this.settle();
  }

  /**
   * Runs a statement of Fence's own, after `begin` if that is given.
   * @type {(sql: Sql, values?: unknown[], begin?: Sql) => Promise<{rows: any[][]}>}
   */
  send = (sql, values = [], begin) => new Promise((resolve, reject) => {
    /** @type {(error: any, result: any) => void} */
    const done = (error, result) => {
      if (error && values.length > 0) delete error.where;  // that member can quote the writer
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
    if (!this.isBroken) this.#health = 'cut';
    await cancel(this.client);
    this.client.connection.stream.destroy();
  }
}

module.exports = { HookedConnection };
