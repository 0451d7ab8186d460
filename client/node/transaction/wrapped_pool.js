'use strict';
// A view of a pg.Pool in which every transaction asserts a key.
const { unlessAborted } = require('../clock');
const { Connection } = require('../connection/connection');
const { ConnectionLost } = require('../errors');
const { WRAPPED } = require('./of_application');
const { Transaction } = require('./of_owner');
/** @import { Ownership } from './ownership' */

/** A query's text without its leading comments. @type {(words: any[]) => string} */
const textOf = ([query]) => String(query?.text ?? query).replace(/^(\s|--.*|\/\*[^]*?\*\/)+/, '');
const CONTROL = /^(?:(begin|start)|(commit|end)|(rollback|abort)(?!(\s+\w+)?\s+to\b))\b/i;

/** `target`, with some members replaced. @type {(target: any, members: any) => any} */
const overlay = (target, members) => new Proxy(target, {
  get(_, name) {
    if (Object.hasOwn(members, name)) return members[name];
    const value = target[name];
    return typeof value === 'function' && name !== 'constructor' ? value.bind(target) : value;
  },
});

/** Gives `query` pg's signature. @type {(query: (...words: any[]) => Promise<any>) => Function} */
const likePg = (query) => (/** @type {any[]} */ ...words) => {
  if (typeof words[0]?.submit === 'function') {
    throw new TypeError('a wrapped pool cannot run a cursor or stream; use owner.assertOn');
  }
  if (typeof words.at(-1) !== 'function') return query(...words);
  const callback = words.pop();
  query(...words).then((result) => callback(null, result), callback);
};

/** One client of the pool, from `connect` to `release`. */
class Client {
  #ownership; #lease; #connection;
  /** @type {Transaction | null} */
  #transaction = null;
  /** A text with several statements may have ended the transaction. */
  #doubtful = false;
  /** Why the caller's transaction is gone, until the caller ends it too. @type {unknown} */
  #failure;

  /** @param {Ownership} ownership @param {Connection} connection */
  constructor(ownership, connection) {
    this.#ownership = ownership;
    this.#lease = ownership.lease;
    this.#connection = connection;
  }

  /** @param {any[]} words pg's arguments */
  async query(words) {
    const text = textOf(words);
    const [control, begins, commits] = CONTROL.exec(text) ?? [];
    if (control && /;\s*\S|\b(and\s+chain|prepared)\b/i.test(text)) {
      throw new TypeError('on a wrapped pool, send BEGIN, COMMIT and ROLLBACK plain and alone');
    }
    const failure = this.#failure, open = this.#transaction;
    if (control) this.#failure = undefined;
    if (control && !begins && !commits) {
      // This never fails, so that the caller reports the error that led to it.
      this.#transaction = null;
      await open?.rollback();
      return { command: 'ROLLBACK', rowCount: null, rows: [], fields: [] };
    }
    if (failure && !begins) throw failure;
    if (!open) this.#lease.limits.guard();
    const transaction = this.#transaction ??= new Transaction(this.#ownership, this.#connection);
    try {
      let result;
      if (!open) {
        this.#doubtful = false;
        result = await transaction.run({ pg: begins ? text : 'BEGIN', sqlite: '' });
        if (begins) return result;
      }
      if (!commits) result = await this.#statement(transaction, words, text);
      if (open && !commits) return result;
      if (this.#doubtful) await transaction.verify();
      const committed = await transaction.commit();
      this.#transaction = null;
      return commits ? committed : result;
    } catch (thrown) {
      const error = this.#lease.noteIfMine(this.#connection.convert(thrown));
      // The caller may still roll back to a savepoint.
      if (open && !commits && this.#connection.db && !transaction.invitesRepeat(error)) throw error;
      this.#transaction = null;
      const reason = await transaction.abort(error);
      if (open && !commits) this.#failure = reason;
      throw reason;
    }
  }

  /** @param {Transaction} transaction @param {any[]} words @param {string} text */
  async #statement(transaction, words, text) {
    this.#lease.limits.guard();
    // The isolation level must be set before the first query.
    if (!transaction.hasAsserted && !/^set\s+transaction\b[^;]*;?\s*$/i.test(text)) {
      await transaction.assert();
      this.#lease.stallWatch.note();
    }
    if (this.#doubtful) await transaction.verify();
    if (!this.#connection.db) throw new ConnectionLost('the connection broke');
    this.#doubtful = /;\s*\S/.test(text);
    transaction.watch.note(text);
    const result = await this.#connection.db.query(...words);
    this.#doubtful = Array.isArray(result);
    return result;
  }

  async release() {
    await this.#transaction?.rollback();
    this.#transaction = null;
    this.#connection.giveBack();
  }
}

/** @param {Ownership} ownership @param {any} pool */
function wrap(ownership, pool) {
  const { lease } = ownership, { deadline, logger } = lease.session;
  if (lease.session.sqlite || typeof pool?.connect !== 'function' || !('totalCount' in pool)) {
    throw new TypeError('wrap needs a pg.Pool, and an owner on PostgreSQL');
  }

  async function connect() {
    lease.limits.guard();
    const connection = new Connection(() => pool.connect(), deadline, logger);
    ownership.checkouts += 1;
    // The pool may be full, so only the key's loss ends this wait.
    await unlessAborted(connection.open(Infinity), lease.signal).catch((error) => {
      connection.close();
      throw error;
    }).finally(() => { ownership.checkouts -= 1; });
    const client = new Client(ownership, connection), { queue } = connection;
    let released = false;
    return overlay(connection.db, {
      [WRAPPED]: true,
      query: likePg(async (...words) => {
        if (released) throw new TypeError('the client has been released to its pool');
        return queue.run(() => client.query(words));
      }),
      release: (/** @type {unknown} */ destroy) => {
        released = true;
        if (destroy) connection.close();
        queue.run(() => client.release());
      },
    });
  }

  return overlay(pool, {
    connect: (/** @type {Function} */ callback) => !callback ? connect() : void connect().then(
      (client) => callback(undefined, client, client.release), (error) => callback(error)),
    query: likePg(async (...words) => {
      if (CONTROL.test(textOf(words))) {
        throw new TypeError('a transaction needs one client; get it from connect()');
      }
      const client = await connect();
      return client.query(...words).finally(() => client.release());
    }),
  });
}

module.exports = { wrap };
