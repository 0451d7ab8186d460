'use strict';
// An owner's named values, and the trim of its log.
const check = require('../arguments');
const { ConnectionLost, UnknownOutcome, inDoubt } = require('../errors');
const { Job } = require('./job_steps');
const { SQL } = require('../connection/statements');
const { Transaction } = require('./own');

/** @import { Lease } from '../lease/states' */
/** @import { Sql } from '../connection/statements' */
/** @typedef {(via: Lease | Transaction) => Promise<any>} Call for the owner to make in its turn */

/** The view would take any other name for that of a missing value. @param {unknown} given */
function valueName(given) {
  const name = check.text('name', given), length = Buffer.byteLength(name);
  if (length < 1 || length > 255) throw new RangeError('name must have 1 to 255 bytes');
  return name;
}

/** @type {(lease: Lease, name: unknown) => Call} */
function get(lease, name) {
  const values = [lease.namespace, lease.key, valueName(name)];
  return async (via) => {
    const { rows: [[value]] } = await via.call(SQL.get, values);
    await via.call(SQL.check, lease.me);  // afterwards, so the value is not a successor's
    return typeof value === 'string' ? Buffer.from(value, 'base64') : value;
  };
}

/** @type {(lease: Lease, name: unknown, value: unknown) => Call} */
function put(lease, name, value) {
  if (typeof value !== 'string' && !(value instanceof Uint8Array)) {
    throw new TypeError('value must be a string or a Uint8Array');
  }
  const values = [...lease.me, valueName(name), Buffer.from(value)];  // a copy, since it may wait
  return async (via) => { await change(lease, via, SQL.put, values); };
}

/** @type {(lease: Lease, throughIdx: unknown) => Call} */
function trim(lease, throughIdx) {
  const idx = check.integer('throughIdx', throughIdx);
  if (idx < 0n) throw new RangeError(`throughIdx must be at least 0, not ${idx}`);
  // A repeat finds nothing to do if the first attempt was stored.
  return async (via) =>
    Math.max(...(await change(lease, via, SQL.trim, [...lease.me, idx])).map(Number));
}

/**
 * Gives the answer of each attempt. On PostgreSQL it is not in autocommit, where a call that is
 * stuck in the network could undo a later one. A stuck COMMIT cannot, because the later change
 * waits for its transaction.
 * @param {Lease} lease @param {Lease | Transaction} via @param {Sql} sql @param {unknown[]} values
 */
async function change(lease, via, sql, values) {
  if (via !== lease || lease.link.sqlite) return (await via.call(sql, values)).rows[0];
  /** @type {unknown[]} */
  const answers = [];

  async function attempt() {
    lease.limits.guard();
    const { connection, giveBack } = await lease.link.borrow(lease);
    // Like an append, this is no step of the owner's job.
    const transaction = new Transaction(new Job(lease), connection, giveBack);
    try {
      await transaction.beginAsserted(SQL.beginReadCommitted);
      answers.push((await transaction.call(sql, values)).rows[0][0]);
      await transaction.commit();
    } catch (error) {
      throw await transaction.abort(error);
    }
  }

  await attempt().catch((first) => {
    if (first instanceof ConnectionLost) return attempt();
    if (!(first instanceof UnknownOutcome) || first === lease.loss) throw first;
    return attempt().catch((next) => { throw inDoubt(next); });
  });
  return answers;
}

module.exports = { get, put, trim };
