'use strict';
// The one way in which the client watches an object of the driver: it replaces some of its methods.

/**
 * Replaces a method of one object. The result calls the original, and its `restore` puts that back.
 * An inherited original is looked up at each call, because a tracer may patch the class later.
 * @type {(object: any, name: string, method: Function) =>
 *   ((...words: any[]) => any) & {restore(): void}}
 */
function replaceMethod(object, name, method) {
  const own = Object.hasOwn(object, name) && object[name];
  Object.defineProperty(object, name, { value: method, configurable: true, writable: true });
  const original = (/** @type {any[]} */ ...words) =>
    (own || Object.getPrototypeOf(object)[name]).apply(object, words);
  original.restore = () => {
    if (object[name] !== method) return;
    if (own) object[name] = own;
    else delete object[name];
  };
  return original;
}

module.exports = { replaceMethod };
