'use strict';
// The protocol's numbers, in milliseconds. docs/internals/client-protocol.md says what each is for.

/** @typedef {(lease: number) => number} Timer */

const LONGEST_JOB_PAUSE = 3_600_000;
/** @type {Timer} */
const callDeadline = (lease) => Math.min(Math.max(lease * 2 / 5, 5000), 30_000);
/** @type {Timer} */
const fleetInterval = (lease) => Math.min(lease / 10, 1000);

module.exports = {
  RENEWAL_BATCH: 2000,  // keys in one statement, so that its deadline need not grow with them
  RELEASE_DEADLINE: 2000,
  RELEASE_PAUSE: 200,
  TERM_INTERVAL: 250,
  LONGEST_POLL_PAUSE: 500,
  EAGER_POLL_PAUSE: 100,  // for each key that the session waits for
  EAGER_WAIT: 5000,
  WAIT_OVERRUN: 2000,
  IDLE_LIMIT: 5000,
  PING_AFTER: 10_000,
  PING_DEADLINE: 1000,
  QUEUE_NOTICE: 1000,
  GROWTH_PAUSE: 5000,
  LONGEST_JOB_PAUSE,
  callDeadline,
  /** @type {Timer} It outlasts the next call's deadline, so that a series of breaks prolongs it. */
  growthPauseAfterBreak: (lease) => 2 * callDeadline(lease),
  /** @type {Timer} Deferred triggers can make a commit slow. */
  commitDeadline: (lease) => Math.max(callDeadline(lease), lease),
  renewalInterval: (/** @type {number} */ lease) => lease / 3,
  lossAfter: (/** @type {number} */ lease) => lease * 3 / 4,
  /** @type {Timer} Two attempts fit between a renewal and the loss. */
  renewalDeadline: (lease) => Math.max(lease / 5, 200),
  renewalPause: (/** @type {number} */ lease) => Math.min(lease / 20, 500),
  connectPause: (/** @type {number} */ previous) => Math.min(Math.max(2 * previous, 50), 1000),
  fleetInterval,
  /** @type {(lease: number, failures: number) => number} After so many failures in a row. */
  workPause: (lease, failures) => Math.min(2 ** failures, 32) * fleetInterval(lease),
  /** @type {(lease: number, failures: number) => number} After so many failed runs of one tick. */
  runPause: (lease, failures) => Math.min(2 ** failures * fleetInterval(lease), LONGEST_JOB_PAUSE),
  /** @type {Timer} For how long refused logins are outlasted. */
  refusalLimit: (lease) => 10 * lease,
  /** @type {(calls: number) => number} While so many calls of `connect` hang. */
  hangingConnectPause: (calls) => calls < 3 ? 0 : 2000 * calls,
  /** @type {(previous: number) => number} Both count from the start of the outage. */
  nextReminder: (previous) => Math.min(Math.max(3 * previous, 10_000), previous + 3_600_000),
};
