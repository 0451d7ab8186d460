'use strict';
// An owner's named values.
const check = require('../arguments');
const { SQL } = require('../connection/statements');
const { ConnectionLost, UnknownOutcome, inDoubt } = require('../errors');
const { Transaction } = require('../transaction/of_owner');
/** @import { Sql } from '../connection/statements' */
/** @import { Lease } from '../lease/states' */
/** @import { Via } from '../transaction/ownership' */

/** @typedef {(via: Via) => Promise<any>} Call for the owner to make in its turn */

/** @type {(lease: Lease, name: unknown) => Call} */
function get(lease, name) {
  const values = [lease.namespace, lease.key, check.shortText('name', name)];
  return async (via) => {
    const { rows: [[value]] } = await via.call(SQL.get, values);
    await via.call(SQL.check, lease.me);  // it follows, so the value is not a successor's
    return typeof value === 'string' ? Buffer.from(value, 'base64') : value;
  };
}

/** @type {(lease: Lease, name: unknown, value: unknown) => Call} */
function put(lease, name, value) {
  if (typeof value !== 'string' && !(value instanceof Uint8Array)) {
    throw new TypeError('value must be a string or a Uint8Array');
  }
  // The value is copied, since the call may wait.
  const values = [...lease.me, check.shortText('name', name), Buffer.from(value)];
  return async (via) => { await change(lease, via, SQL.put, values); };
}

/**
 * Makes a change, and gives the answer of each attempt. On PostgreSQL it uses a transaction,
 * because in autocommit a call that is stuck in the network could undo a later one. A stuck COMMIT
 * cannot, because the later change waits for its transaction.
 * @param {Lease} lease @param {Via} via @param {Sql} sql @param {unknown[]} values
 */
async function change(lease, via, sql, values) {
  if (via !== lease || lease.session.sqlite) return (await via.call(sql, values)).rows[0];
  /** @type {unknown[]} */
  const answers = [];
  const attempt = async () => {
    lease.limits.guard();
    return Transaction.single(lease, sql, values, answers);
  };
  await attempt().catch((first) => {
    if (first instanceof ConnectionLost) return attempt();
    if (!(first instanceof UnknownOutcome) || first === lease.loss) throw first;
    return attempt().catch((next) => { throw inDoubt(next); });
  });
  return answers;
}

module.exports = { change, get, put };
