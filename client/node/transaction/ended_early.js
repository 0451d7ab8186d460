'use strict';
// Notices that the application has ended an owner's transaction by itself. The client must watch
// for that, because once the connection has broken, no server can tell whether a COMMIT was sent.
const { replaceMethod } = require('../connection/replace_method');
const { SQL } = require('../connection/statements');
const { FenceError } = require('../errors');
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

  /** On SQLite, the client's savepoint shows whether the transaction is still its own. */
  checkSavepoint() {
    try {
      this.#connection.runOnSqlite(SQL.releaseSavepoint, []);
    } catch (/** @type {any} */ error) {
      this.#mayHaveCommitted ||= /^no such savepoint/.test(error.message);
    }
  }

  /**
   * Gives `use` the driver's connection itself, because ORMs ask for its class and identity.
   * @type {<T>(use: (db: any) => Promise<T>) => Promise<T>}
   */
  async during(use) {
    const connection = this.#connection, { db } = connection;
    if (connection.sqlite) {
      return use(db).finally(() => {
        if (db.open || connection.db !== db) return;
        this.#mayHaveCommitted = true;  // the application has closed it, perhaps after a COMMIT
        connection.close();
      });
    }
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
