'use strict';
// Many keys on two connections. index.d.ts documents the members.
const check = require('./arguments');
const { take } = require('./campaign');
const { isDone } = require('./job');
const { Link } = require('./link');
const { Owner, within } = require('./owner');

/** @import { Key } from './index' */

class Session {
  #link;

  /** @param {() => unknown} connect @param {import('./index').SessionOptions} [options] */
  constructor(connect, options) {
    this.#link = new Link(connect, check.options(options, 'lease', 'label'));
  }

  /** @type {(namespace: string, key: Key, ...rest: any[]) => Promise<any>} */
  async acquire(namespace, key, ...rest) {
    const [options, work] = check.optionsAndWork(rest);
    const goal = check.options(options, 'wait', 'maxHold', 'signal');
    return this.#own(check.names(namespace, key), goal, work);
  }

  /** @type {(namespace: string, key: Key, epoch: unknown, ...rest: any[]) => Promise<any>} */
  async claim(namespace, key, epoch, ...rest) {
    const [options, work] = check.optionsAndWork(rest);
    const goal = { ...check.options(options, 'maxHold', 'signal', 'writer'), wait: 0,
      epoch: check.integer('epoch', epoch) };
    return this.#own(check.names(namespace, key), goal, work);
  }

  /** @type {(namespace: string, key: Key, tick: unknown, ...rest: any[]) => Promise<any>} */
  async once(namespace, key, tick, ...rest) {
    const [options, work] = check.optionsAndWork(rest, true);
    const names = check.names(namespace, key), number = check.integer('tick', tick);
    const goal = { ...check.options(options, 'wait', 'maxHold', 'signal'),
      isDone: () => isDone(this.#link, names, number) };
    return this.#own(names, goal, work, number);
  }

  /**
   * @param {[string, string]} names @param {import('./campaign').Goal} goal
   * @param {(owner: any) => any} [work] @param {bigint} [tick]
   */
  async #own(names, goal, work, tick) {
    const owner = await take(this.#link, names, goal, (lease) => new Owner(lease, tick));
    if (owner) return work ? within(owner, work) : owner;
  }

  close() { return this.#link.close(); }
  [Symbol.asyncDispose]() { return this.close(); }
}

module.exports = { Session };
