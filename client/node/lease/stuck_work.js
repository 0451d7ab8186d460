'use strict';
// Notices work that goes on after the loss of its key.
const { now, pause } = require('../clock');

/**
 * For how many more milliseconds the work of a lost key may stop undisturbed. A key that was no
 * longer renewed on purpose is lost with a quarter of its lease left.
 * @param {import('./states').Lease} lease
 */
function timeToStop(lease) {
  const time = now(), unrenewed = lease.stallWatch.stalled || time >= lease.heldUntil;
  return unrenewed && time >= lease.lostAt ? Math.max(lease.expiresAt - time, 0) : 0;
}

/**
 * Settles like `lead`'s term, but with `maxStall` throws the loss if the work outlasts that.
 * @type {<T>(lease: import('./states').Lease, term: Promise<T>) => Promise<T>}
 */
async function unlessStuck(lease, term) {
  const { session, stallWatch } = lease, { maxStall = Infinity } = session;
  if (maxStall === Infinity) return term;
  const ended = new AbortController();
  const running = () => stallWatch.working && !session.closing.aborted;
  term.catch(() => {}).then(() => ended.abort());
  await lease.wait(Infinity);
  if (lease.state !== 'lost') return term;
  const lostAt = now();
  await pause(timeToStop(lease), ended.signal);  // the release is not sent before
  const waited = now() - lostAt;
  // Work that waits for the database is not at fault, and a restart would not help it. On SQLite,
  // the work itself may have the lock that the release needs.
  while (running() && !session.sqlite && !lease.superseded && !lease.releaseAnswered) {
    await pause(50, ended.signal);
  }
  await Promise.all(session.pool.cancels);  // only then does the work's statement fail
  const end = now() - waited + (stallWatch.stalled ? 0 : maxStall) + session.lease;
  while (running() && now() < end) await pause(end - now(), ended.signal);
  if (!running()) return term;
  session.logger.warn('stuck', 'cannot lead again, because its work has not ended since the loss'
    + ` of ${lease}; restart the process`, { subject: lease });
  throw lease.loss;
}

/**
 * Returns true if a handle's work still runs one lease after the loss of its key, or one lease from
 * now if that is later. Returns false as soon as the work ends, or the handle stops.
 * @param {import('./states').Lease} lease @param {Promise<unknown>} run ends with the work
 * @param {AbortSignal} stopping
 */
async function staysStuck(lease, run, stopping) {
  const over = new AbortController(), end = () => over.abort();
  run.then(end, end);
  await lease.wait(Infinity);
  if (lease.state !== 'lost' || stopping.aborted) return false;
  stopping.addEventListener('abort', end);
  await pause(lease.session.lease, over.signal);
  stopping.removeEventListener('abort', end);
  return lease.stallWatch.working && !stopping.aborted;
}

module.exports = { staysStuck, timeToStop, unlessStuck };
