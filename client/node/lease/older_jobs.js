'use strict';
// fence_once, fence_step and fence_finish in plain statements, for Fence 0.2 and 0.3. They know no
// interval, and on PostgreSQL no savepoints.
const { randomUUID } = require('node:crypto');
const { after } = require('../clock');
const { asQuery, onPrimary, portable } = require('../connection/statements');
const { FenceError } = require('../errors');
/** @import { Calls, Job } from './job' */
/** @import { Query } from '../connection/statements' */

const TICK = 'fence.tick', STEP = 'fence.step';
/** Those of a list of transactions that have none of these states. */
const except = (/** @type {string} */ states) => "SELECT coalesce(string_agg(x, ' '), '') FROM"
  + " unnest(string_to_array(?::text, ' ')) x WHERE pg_catalog.pg_xact_status(x::xid8) NOT IN"
  + ` (${states}) AND x IS DISTINCT FROM pg_catalog.pg_current_xact_id_if_assigned()::text`;
const OPEN_ELSEWHERE = onPrimary(except("'committed', 'aborted'"));
const UNCOMMITTED = onPrimary(except("'committed'"));

/** A value of the key, or null. @type {(job: Job, query: Query, name: string) => any} */
function valueOf({ lease: { session, namespace, key } }, query, name) {
  const from = session.sqlite ? 'CAST(value AS TEXT) FROM '
    : "pg_catalog.encode(value, 'escape') FROM fence.";
  const sql = `SELECT (SELECT ${from}fenced_values WHERE namespace = ? AND key = ?`
    + ' AND name = ?) AS value';
  return after(query(session.sqlite ? sql : onPrimary(sql), [namespace, key, name]),
    ([value]) => value);
}

/** The answer for a run that is not due. @type {(job: Job, stored: string | null) => any} */
function skipped({ tick }, stored) {
  if (stored === null) return null;
  if (!/^-?\d+$/.test(stored)) throw new FenceError(`the key's value ${TICK} is not an integer`);
  const ahead = BigInt(stored) - (tick ?? 0n);
  return ahead < 0n ? null : { state: ahead ? 'overtaken' : 'done', tick: stored };
}

/** @type {Calls['once']} */
async function once(job, { campaign }) {
  const { lease } = job, query = asQuery((sql, values) => lease.session.call(sql, values));
  const notDue = async () => skipped(job, await valueOf(job, query, TICK));
  // If Fence is missing or not granted, the campaign says what to do.
  const answer = await notDue().catch((error) => {
    if (!/^(42|3F|SQLITE_ERROR)/.test(error.code)) throw error;
  }) ?? await campaign();
  return answer.owned && await notDue() || answer;  // the previous owner may have finished
}

/** @type {Calls['step']} */
const step = ({ lease }, query, sent) => after(query(...portable(lease, 'fence_assert')), (row) => {
  if (lease.session.sqlite) {
    const value = randomUUID();
    return after(query(...portable(lease, 'fenced_put_text', STEP, value)), () => [value]);
  }
  const xids = sent.join(' '), [, xid] = row;
  return after(xids ? query(OPEN_ELSEWHERE, [xids]) : [''],
    ([open]) => [`${xid} ${open}`.trim(), xid]);
});

/** @type {Calls['finish']} */
function finish(job, query, steps = []) {
  const put = (/** @type {boolean} */ stand) => stand
    && after(query(...portable(job.lease, 'fenced_put_text', TICK, `${job.tick}`)), () => true);
  if (steps.length === 0) return put(true);
  if (steps.includes('failed')) {
    return after(valueOf(job, query, TICK), (stored) => Boolean(skipped(job, stored)));
  }
  return job.lease.session.sqlite
    ? after(valueOf(job, query, STEP), (stored) => put(steps.every((one) => one === stored)))
    : after(query(UNCOMMITTED, [steps.join(' ')]), ([left]) => put(!left));
}

module.exports = { finish, once, step };
