'use strict';
// The blocks and transactions whose callbacks the running code is inside of.
const { enclosing, hooks, storage } = require('../current');

/**
 * @typedef {object} Scope
 * @property {import('./states').Lease} lease @property {object} [transaction]
 * @property {(outer: unknown) => boolean} [replaces] of a block
 */

/** @type {Set<Scope>} */
const running = new Set();

/** @type {() => Scope[]} */
const scopes = () => enclosing().filter((scope) => running.has(scope));

/** @type {<A, T>(scope: Scope, work: (argument: A) => T, argument: A) => Promise<Awaited<T>>} */
const inside = async (scope, work, argument) => {
  const outer = enclosing().filter((one) => running.has(one) || one.unfenced
    || hooks.installed && one.replaces && !scope.replaces?.(one));
  running.add(scope);
  try {
    // The result is awaited inside the context, because it may be a lazy query.
    return await storage.run([...outer, scope], async () => await work(argument));
  } finally {
    running.delete(scope);
    // While enabled, it slows every promise.
    if (running.size === 0 && !hooks.installed) storage.disable();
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
