'use strict';
// The callbacks that the running code is inside of.
const { AsyncLocalStorage } = require('node:async_hooks');

/** @typedef {{lease: import('./states').Lease, transaction?: object}} Scope */

/** @type {AsyncLocalStorage<Scope[]>} */
const storage = new AsyncLocalStorage();
/** @type {Set<Scope>} */
const running = new Set();

const scopes = () => storage.getStore()?.filter((scope) => running.has(scope)) ?? [];

/** @type {<A, T>(scope: Scope, work: (argument: A) => T, argument: A) => Promise<Awaited<T>>} */
const inside = async (scope, work, argument) => {
  running.add(scope);
  try {
    return await storage.run([...scopes(), scope], work, argument);
  } finally {
    running.delete(scope);
    if (running.size === 0) storage.disable();  // while enabled, it slows every promise
  }
};

/** The keys in whose transactions the running code is. */
const transacting = () => scopes().filter((scope) => scope.transaction).map(({ lease }) => lease);

/**
 * Throws if a transaction would wait for the write lock that the caller itself has.
 * @param {import('./session_state').SessionState} session @param {string} advice
 */
function refuseNesting(session, advice) {
  if (session.sqlite && transacting().some((outer) => outer.session === session)) {
    throw new Error(`on SQLite, transactions cannot be nested; ${advice}`);
  }
}

module.exports = { inside, refuseNesting, scopes, transacting };
