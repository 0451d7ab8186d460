'use strict';
// Notices that the application has ended an owner's transaction by itself. The client must watch
// for that, because once the connection has broken, no server can tell whether a COMMIT was sent.
const { replaceMethod } = require('../connection/replace_method');
const { SQL } = require('../connection/statements');
const { FenceError, refusalIn } = require('../errors');
const { controlsIn } = require('./control');
/** @import { Connection } from '../connection/connection' */

/** @param {unknown} [cause] */
const endedEarly = (cause) => new FenceError('the transaction has ended early: any writes before'
  + " the work's own COMMIT are stored, and others may not be; do not ignore its errors, commit it"
  + " or roll it back. For an ORM's own transaction, use owner.assertOn", { cause });

/** @type {(text: string) => boolean} */
const commits = (text) => controlsIn(text).some(({ kind }) => kind === 'commit');

class EarlyEndWatch {
  #connection;
  #mayHaveCommitted = false;
  #isLent = false;

  /** @param {Connection} connection */
  constructor(connection) { this.#connection = connection; }

  /** Whether the application may have stored something by a commit of its own. */
  get mayHaveCommitted() { return this.#mayHaveCommitted; }

  /** Notes what the application sends. @param {any} query the first argument of pg's `query` */
  note(query) {
    const connection = this.#connection;
    // Outside a transaction, each statement commits.
    this.#mayHaveCommitted ||= Boolean(connection.db) && !connection.inTransaction
      || commits(String(query?.text ?? query));
  }

  /**
   * SQLite rolls back by itself after some errors, and the work's next statement would commit
   * without an assertion. During a loan, the extension then refuses every commit of the connection.
   */
  beginLoan() {
    this.#connection.runOnSqlite(SQL.savepoint, []);
    this.#isLent = true;
    try {
      this.#connection.runOnSqlite(SQL.lend, []);
    } catch (error) {
      if (refusalIn(error)?.code !== 'ZF010') throw error;  // extensions before 0.11.0 lack loans
    }
  }

  /**
   * Ends the loan, if there is one. If that fails, it closes the connection, which may never commit
   * again, and returns the error. That is a FenceError if the transaction has ended.
   */
  endLoan() {
    if (!this.#isLent) return;
    this.#isLent = false;
    try {
      this.#connection.runOnSqlite(SQL.releaseSavepoint, []);
    } catch (/** @type {any} */ error) {
      this.#connection.close();
      return /^no such savepoint|is not open/.test(error.message) ? endedEarly() : error;
    }
  }

  /**
   * Gives `use` the driver's connection itself, because ORMs ask for its class and identity.
   * @type {<T>(use: (db: any) => Promise<T>) => Promise<T>}
   */
  async during(use) {
    const connection = this.#connection, { db } = connection;
    if (connection.sqlite) return use(db);
    const query = replaceMethod(db, 'query', (/** @type {unknown[]} */ ...words) => {
      if (connection.db === db) this.note(words[0]);
      return query(...words);
    });
    // The pool's next user must get neither this transaction nor the client's later statements.
    // `close` calls the replacement again, and only that call reaches the pool.
    let released = false;
    /** @type {ReturnType<typeof replaceMethod> | undefined} */
    const release = db.release && replaceMethod(db, 'release', () => {
      if (connection.db === db) return connection.close();
      if (!released) release?.(released = true);
    });
    return use(db).finally(() => {
      query.restore();
      release?.restore();
    });
  }
}

module.exports = { EarlyEndWatch, endedEarly };
