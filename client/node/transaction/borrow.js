'use strict';
// Which connection an owner's transaction gets, and what it waits for.
const { setImmediate: nextTurn } = require('node:timers/promises');
const { unlessAborted } = require('../clock');
const { transacting } = require('../lease/scope');
/** @import { Connection } from '../connection/connection' */
/** @import { ConnectionWaits } from '../lease/connection_waits' */
/** @import { Lease } from '../lease/states' */

/** @typedef {Promise<[connection: Connection, giveBack: () => void]>} Borrowed */

/**
 * Waits while the key is owned, and returns what the line hands out.
 * @param {{ask(admit: (given?: any) => void): void, withdraw(admit: any): void}} line
 * @param {Lease} lease @param {ConnectionWaits} [waits]
 */
async function waitIn(line, lease, waits) {
  const { signal } = lease;
  let admitted = false;
  signal.throwIfAborted();
  const wait = new Promise((resolve, reject) => {
    const admit = (/** @type {unknown} */ given) => {
      admitted = true;
      signal.removeEventListener('abort', abort);
      resolve(given);
    };
    const abort = () => {
      line.withdraw(admit);
      reject(signal.reason);
    };
    line.ask(admit);
    if (!admitted) signal.addEventListener('abort', abort);
  });
  if (waits && !admitted) await waits.watch(lease, wait);
  return wait;
}

/**
 * Tries to log in. The error is not needed, because the transaction would meet it again.
 * @param {Connection} connection @param {Lease} lease
 */
const isRefused = (connection, { signal }) => unlessAborted(connection.open(), signal)
  .then(() => false, () => {
    connection.close();
    return true;
  });

/** @param {Lease} lease @returns {Borrowed} */
async function withinLimit(lease) {
  const { pool: { further }, connectionWaits: waits } = lease.session;
  const connection = await waitIn(further, lease, waits);
  if (!connection.db) {
    if (!await isRefused(connection, lease)) further.noteLogin();
    else if (further.takeBackRefused(connection)) return withinLimit(lease);
  }
  waits.holders.add(lease);
  return [connection, () => {
    waits.holders.delete(lease);
    further.giveBack(connection);
  }];
}

/** @param {Lease} lease @returns {Borrowed} */
async function borrow(lease) {
  const { group, session: { alone, calls, pool, renewal, sqlite } } = lease;
  // A nested transaction passes each limit, because it could wait for its caller's connection.
  const outer = transacting();
  if (!alone && !sqlite && !group && outer.length === 0) return withinLimit(lease);
  const ofFleet = outer.some((one) => one.group === group) ? undefined : group?.turns;
  const turns = alone ? calls.queue : sqlite ? pool.sqliteWriters : ofFleet;
  renewal.catchUp();
  if (turns) await waitIn(turns, lease, group?.waits);
  if (alone) return [calls, () => turns?.leave()];
  // Busy shards would never leave the event loop to a poll, nor the file's lock to a release.
  if (sqlite && group) await nextTurn().then(() => calls.queue.run(() => {}));
  if (sqlite) await renewal.catchUp();
  const connection = pool.further.take();
  if (turns) group?.waits.holders.add(lease);
  return [connection, () => {
    group?.waits.holders.delete(lease);
    pool.further.giveBack(connection);
    turns?.leave();
  }];
}

module.exports = { borrow };
