'use strict';
// The context of the running code, kept in an AsyncLocalStorage.
const { AsyncLocalStorage, AsyncResource } = require('node:async_hooks');

/**
 * An owner's block, one of its transactions, or a call of `unfenced`. The outermost comes first.
 * @type {AsyncLocalStorage<any[]>}
 */
const storage = new AsyncLocalStorage();
const UNFENCED = { unfenced: true };

/** Until `followOwner` is called, the storage is enabled as little as possible. */
const hooks = { installed: false };

const enclosing = () => storage.getStore() ?? [];

/** @type {<T>(scopes: any[], work: () => T) => T} */
const only = (scopes, work) =>
  hooks.installed || storage.getStore() ? storage.run(scopes, work) : work();

/** For what outlives its caller, and would keep its context. @type {<T>(work: () => T) => T} */
const outside = (work) => enclosing().length > 0 ? storage.run([], work) : work();

/** For the application's `connect` and logger. @type {<T>(work: () => T) => T} */
const withoutOwner = (work) => only([UNFENCED], work);

/**
 * The result is awaited inside the context, because it may be a lazy query.
 * @type {<T>(work: () => T | PromiseLike<T>) => Promise<T>}
 */
async function unfenced(work) {
  if (typeof work !== 'function') throw new TypeError('unfenced needs a function');
  return only([...enclosing().filter((one) => one.transaction), UNFENCED],
    async () => await work());
}

/** Keeps the caller's context for a callback. @type {(callback: any) => any} */
function bound(callback) {
  if (typeof callback !== 'function') return callback;
  const context = new AsyncResource('fencedb');
  return /** @this {unknown} */ function (/** @type {unknown[]} */ ...words) {
    return context.runInAsyncScope(callback, this, ...words);
  };
}

module.exports = { bound, enclosing, hooks, only, outside, storage, unfenced, withoutOwner };
