'use strict';
// Ends the wait that a failover puts on a key. The server waits in case the former primary granted
// a lease that it never received. An owner whose own lease still runs knows that there is none, and
// says so by a claim. If that were wrong, two processes would believe that they own the key.
const { randomUUID } = require('node:crypto');
const { now } = require('../clock');
const { SQL } = require('../connection/statements');
const { mayBeTransient } = require('../connection/transient_errors');
const { ConnectionLost } = require('../errors');
/** @import { Connection, Limits } from '../connection/connection' */
/** @import { Lease } from './states' */

/** The leases whose claim may have reached the database. */
const claimSent = new WeakSet();

/** @param {Lease} lease */
const mayClaim = (lease) => !lease.session.sqlite
  && lease.resumes
  && now() < lease.lostAt
  && !claimSent.has(lease)  // a successor may have followed even one that got no answer
  && !lease.releaseSent  // likewise
  && !lease.superseded;  // the failover may have lost that successor or depose

/**
 * Call this before each attempt to release the key, with the turn of the connection's queue. If it
 * throws, the release must not be sent yet.
 * @param {Lease} lease @param {Connection} connection @param {Limits} limits
 */
async function endFailoverWait(lease, connection, limits) {
  if (!mayClaim(lease)) return;
  const code = await connection.call(SQL.check, lease.me, limits).then(() => null, (error) => {
    if (mayBeTransient(error)) throw error;  // such as that of a standby which is not promoted yet
    return error?.code;
  });
  if (code !== 'ZF007') return;
  if (!mayClaim(lease)) return;  // the answer may have come late
  claimSent.add(lease);
  const claim = [lease.namespace, lease.key, lease.epoch + 1n, randomUUID()];
  await connection.call(SQL.claim, claim, limits).catch((error) => {
    if (error instanceof ConnectionLost) throw error;  // the release needs another connection
  });
}

module.exports = { endFailoverWait };
