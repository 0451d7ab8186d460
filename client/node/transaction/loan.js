'use strict';
// Watches what the application does with the connection of an owner's transaction. Once that
// connection has broken, no server can tell whether the application's own COMMIT was on its way.
const { SQL } = require('../connection/statements');
const { controlsIn } = require('./control');
/** @import { Connection } from '../connection/connection' */

/** @type {(text: string) => boolean} */
const commits = (text) => controlsIn(text).some(({ kind }) => kind === 'commit');

/**
 * Replaces a method of one object, until the result is called.
 * @type {(object: any, name: string, method: (...words: any[]) => unknown) => () => void}
 */
function replace(object, name, method) {
  const own = Object.hasOwn(object, name), original = object[name];
  object[name] = method;
  return () => {
    if (object[name] !== method) return;
    if (own) object[name] = original;
    else delete object[name];
  };
}

class Loan {
  /** The application may have stored something by a commit of its own. */
  committed = false;
  #connection;

  /** @param {Connection} connection */
  constructor(connection) { this.#connection = connection; }

  /** The application sends this. @param {any} query the first argument of pg's `query` */
  note(query) {
    const connection = this.#connection;
    // Outside a transaction, each statement commits.
    this.committed ||= Boolean(connection.db) && !connection.inTransaction
      || commits(String(query?.text ?? query));
  }

  /** On SQLite, the client's savepoint shows whether the transaction is still its own. */
  checkSavepoint() {
    try {
      this.#connection.runOnSqlite(SQL.releaseSavepoint, []);
    } catch (/** @type {any} */ error) {
      this.committed ||= /^no such savepoint/.test(error.message);
    }
  }

  /**
   * Gives `use` the driver's connection itself, because ORMs ask for its class and identity.
   * @type {<T>(use: (db: any) => Promise<T>) => Promise<T>}
   */
  async during(use) {
    const connection = this.#connection, { db } = connection, { query, release } = db;
    if (connection.sqlite) {
      return use(db).finally(() => {
        if (db.open || connection.db !== db) return;
        this.committed = true;  // the application has closed it, perhaps after a COMMIT
        connection.close();
      });
    }
    const undo = [replace(db, 'query', (...words) => {
      if (connection.db === db) this.note(words[0]);
      return query.apply(db, words);
    })];
    // The pool's next user must get neither this transaction nor the client's later statements.
    // `close` calls this again, and only that call reaches the pool.
    let released = false;
    if (release) undo.push(replace(db, 'release', () => {
      if (connection.db === db) return connection.close();
      if (!released) release.call(db, released = true);
    }));
    return use(db).finally(() => undo.forEach((restore) => restore()));
  }
}

module.exports = { Loan };
