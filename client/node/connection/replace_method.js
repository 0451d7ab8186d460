'use strict';
// The one way in which the client watches an object of the driver: it replaces some of its methods.

/**
 * Calls the original method. `method` gives that, and `restore` puts it back.
 * @typedef {((...words: any[]) => any) & {method(): Function, restore(): void}} Original
 */

/**
 * Replaces a method of one object. An inherited original is looked up at each call, because a
 * tracer may patch the class later.
 * @type {(object: any, name: string, method: Function) => Original}
 */
function replaceMethod(object, name, method) {
  const own = Object.hasOwn(object, name) && object[name];
  Object.defineProperty(object, name, { value: method, configurable: true, writable: true });
  const original = (/** @type {any[]} */ ...words) => original.method().apply(object, words);
  original.method = () => own || Object.getPrototypeOf(object)[name];
  original.restore = () => {
    if (object[name] !== method) return;
    if (own) object[name] = own;
    else delete object[name];
  };
  return original;
}

module.exports = { replaceMethod };
