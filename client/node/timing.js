'use strict';
// The protocol's numbers, in milliseconds. docs/internals/client-protocol.md says what each is for.

/** @typedef {(lease: number) => number} Timer */

/** @type {Timer} */
const callDeadline = (lease) => Math.min(Math.max(lease * 2 / 5, 5000), 30_000);

module.exports = {
  RENEWAL_BATCH: 2000,  // keys in one statement, so that its deadline need not grow with them
  RELEASE_DEADLINE: 2000,
  RELEASE_PAUSE: 200,
  TERM_INTERVAL: 250,
  callDeadline,
  /** @type {Timer} Deferred triggers can make a commit slow. */
  commitDeadline: (lease) => Math.max(callDeadline(lease), lease),
  renewalInterval: (/** @type {number} */ lease) => lease / 3,
  lossAfter: (/** @type {number} */ lease) => lease * 3 / 4,
  /** @type {Timer} Two attempts fit between a renewal and the loss. */
  renewalDeadline: (lease) => Math.max(lease / 5, 200),
  renewalPause: (/** @type {number} */ lease) => Math.min(lease / 20, 500),
  connectPause: (/** @type {number} */ previous) => Math.min(Math.max(2 * previous, 50), 1000),
  fleetInterval: (/** @type {number} */ lease) => Math.min(lease / 10, 1000),
};
