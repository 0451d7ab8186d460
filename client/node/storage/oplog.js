'use strict';
// Appends to the log of an owner's key, reads it, and trims it.
const check = require('../arguments');
const { now } = require('../clock');
const { SQL, isTrue } = require('../connection/statements');
const { Conflict, ConnectionLost, FenceError, UnknownOutcome, inDoubt } = require('../errors');
const { change } = require('./values');
/** @import { Ownership, Via } from '../transaction/ownership' */

class KeyLog {
  #ownership; #lease;
  /** An idx that is surely stored. An append in a transaction may be undone with its savepoint. */
  #stored;

  /** @param {Ownership} ownership */
  constructor(ownership) {
    this.#ownership = ownership;
    this.#lease = ownership.lease;
    /** The log's last idx, or null if it must be read again. @type {bigint | null} */
    this.last = this.#stored = ownership.lease.lastIdx;
  }

  /** @param {bigint | number} fromIdx */
  async *read(fromIdx) {
    for (let from = BigInt(fromIdx); from < 2n ** 63n;) {
      const rows = await this.#ownership.turn((via) => this.#page(via, from));
      if (rows.length === 0) return;
      for (const [idx, epoch, payload] of rows) {
        if (payload === null) break;
        yield { idx: BigInt(idx), epoch: epoch === null ? null : BigInt(epoch),
          payload: typeof payload === 'string' ? Buffer.from(payload, 'base64') : payload };
        from = BigInt(idx) + 1n;
      }
    }
  }

  /** Only a trim may end the log before a stored idx. @param {Via} via @param {bigint} from */
  async #page(via, from) {
    const lease = this.#lease, stored = this.#stored, { namespace, key } = lease;
    const { rows } = await via.call(SQL.read, [namespace, key, from]);
    const hasGap = rows.length === 0 || BigInt(rows[0][0]) > from;
    if (hasGap && from >= 1n && from <= (this.last ?? from)) await this.#refuseTrimmed(via, from);
    if (rows.length > 0 || from > stored || stored === 0n) return rows;
    if ((await via.call(SQL.trimmed, [namespace, key, stored, stored])).rows.length > 0) return [];
    await via.call(SQL.check, lease.me);  // the key may have been deleted
    throw new FenceError(`the log of ${lease} was not read up to idx ${stored}, which was stored;`
      + ' send reads to the primary, and run fence_doctor there');
  }

  /** Throws if a trim has removed that idx. @param {Via} via @param {bigint} from */
  async #refuseTrimmed(via, from) {
    const lease = this.#lease;
    if (!isTrue((await via.call(SQL.reportsTrims, [])).rows[0][0])) return;
    const { rows: [[through]] } = await via.call(SQL.trimmedThrough, [lease.namespace, lease.key]);
    if (through === null || from > BigInt(through)) return;
    throw new FenceError(`the log of ${lease} was trimmed through idx ${through}, so it cannot be`
      + ` read from idx ${from}; read a newer snapshot, or pass no first idx to read what remains`);
  }

  /** @param {string | Uint8Array} payload */
  append(payload) {
    const bytes = typeof payload === 'string' ? Buffer.from(payload) : payload;
    if (!(bytes instanceof Uint8Array)) {
      return Promise.reject(new TypeError('payload must be a string or a Uint8Array'));
    }
    const lease = this.#lease, { calls, renewal } = lease.session;
    // On SQLite, the promises of the general path would add a sixth to the cost.
    if (calls.sqlite && this.#ownership.queue.idle && calls.queue.idle && !lease.ended
        && this.last !== null && now() < renewal.wakeAt) {
      try {
        calls.runOnSqlite(SQL.append,
          [lease.namespace, lease.key, lease.epoch, lease.writer, this.last + 1n, bytes]);
        lease.stallWatch.note();
        return Promise.resolve(this.last = this.#stored = this.last + 1n);
      } catch {
        // The general path repeats the call, and waits or reports the error.
      }
    }
    return this.#ownership.turn(async (via) => {
      const idx = await this.#append(via, bytes);
      lease.stallWatch.note();
      return idx;
    });
  }

  /** @param {Via} via @param {Uint8Array} bytes */
  async #append(via, bytes) {
    const lease = this.#lease, { pool, renewal } = lease.session;
    this.last ??= BigInt((await via.call(SQL.last, [lease.namespace, lease.key])).rows[0][0] ?? 0);
    const idx = this.last + 1n, values = [...lease.me, idx, bytes];
    if (via !== lease) return via.call(SQL.append, values).then(() => this.last = idx);
    lease.limits.guard();
    renewal.catchUp();
    let sent = false;
    try {
      await pool.use(async (connection) => {
        lease.limits.guard();
        if (!connection.ready) await connection.prepare();
        sent = true;
        await connection.call(SQL.append, values, lease.limits);
      }, lease.limits);
      return this.last = this.#stored = idx;
    } catch (error) {
      if (!sent || !(error instanceof ConnectionLost)) throw lease.note(error);
    }
    // The database stores a repeat only once.
    await lease.call(SQL.append, values).catch((next) => { throw this.#doubt(inDoubt(next)); });
    return this.last = this.#stored = idx;
  }

  /** @param {unknown} throughIdx */
  async trim(throughIdx) {
    const lease = this.#lease, idx = check.integer('throughIdx', throughIdx);
    if (idx < 0n) throw new RangeError(`throughIdx must be at least 0, not ${idx}`);
    const values = [...lease.me, idx];
    const counts = await this.#ownership.turn((via) => change(lease, via, SQL.trim, values));
    return Math.max(...counts.map(Number));  // a repeat finds nothing if the first one was stored
  }

  /** Returns the error that has ended a transaction with appends. @param {unknown} error */
  aborted(error) {
    this.last = null;  // the callback may have committed some of them
    const lease = this.#lease;
    // Only the commit reports that other code had already stored one of them.
    const isMine = error instanceof Conflict && error.detail.namespace === lease.namespace
      && error.detail.key === lease.key;
    return isMine ? lease.lose(error) : this.#doubt(error);
  }

  /** The log's end is unknown, so the next append could pass for a repeat. @param {any} error */
  #doubt(error) { return error instanceof UnknownOutcome ? this.#lease.lose(error) : error; }
}

module.exports = { KeyLog };
