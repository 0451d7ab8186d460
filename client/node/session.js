'use strict';
// Many keys on two connections. index.d.ts documents the members.
const check = require('./arguments');
const { take } = require('./lease/campaign');
const { Fleet } = require('./fleet/member');
const { shardOf } = require('./fleet/hash');
const { Lease } = require('./lease/states');
const { Link } = require('./lease/session_state');
const { Run } = require('./lease/job');
const { Owner, within } = require('./owner');
const { Roster } = require('./fleet/roster');

/** @import { Duration, Key, SessionOptions } from './index' */

class Session {
  #link;

  /** @param {() => unknown} connect @param {SessionOptions<Duration>} [options] */
  constructor(connect, options) {
    this.#link = new Link(connect, check.options(options, ...check.SESSION));
  }

  /** @type {(namespace: string, key: Key, ...rest: any[]) => Promise<any>} */
  async acquire(namespace, key, ...rest) {
    const [options, work] = check.optionsAndWork(rest);
    const goal = check.options(options, 'wait', 'maxHold', 'signal');
    return this.#own(this.#lease(namespace, key), goal, work);
  }

  /** @type {(namespace: string, key: Key, epoch: unknown, ...rest: any[]) => Promise<any>} */
  async claim(namespace, key, epoch, ...rest) {
    const [options, work] = check.optionsAndWork(rest);
    const goal = { ...check.options(options, 'maxHold', 'signal', 'writer'), wait: 0,
      epoch: check.integer('epoch', epoch) };
    return this.#own(this.#lease(namespace, key), goal, work);
  }

  /** @type {(namespace: string, key: Key, ...rest: any[]) => Promise<any>} */
  async once(namespace, key, ...rest) {
    const omitted = rest[0]?.minInterval !== undefined, tick = omitted ? null : rest.shift();
    const [options, work] = check.optionsAndWork(rest, true), lease = this.#lease(namespace, key);
    const given = check.options(options, 'wait', 'maxHold', 'signal', 'minInterval', 'onOvertaken');
    this.#doubtInterval(lease, /** @type {any} */ (options)?.minInterval);
    const none = given.minInterval && (tick ?? null) === null;
    const run = new Run(lease, none ? null : check.integer('tick', tick), given);
    return this.#own(lease, { ...given, run }, work);
  }

  /**
   * Warns of a number that looks like hours, or like half hours in seconds.
   * @param {Lease} lease @param {unknown} given
   */
  #doubtInterval(lease, given) {
    if (typeof given !== 'number' || given >= 1000 && (given % 1800 || given % 1000 === 0)) return;
    this.#link.log.warnOnce('implausible-interval',
      `minInterval: ${given} is in milliseconds, so the job can run again after ${given / 1000} s`,
      `write '${given}ms', '${given}s' or '${given}h' to say which you mean`, { subject: lease });
  }

  /** @type {(namespace: string, shards: number, ...rest: any[]) => Promise<Fleet>} */
  async join(namespace, shards, ...rest) {
    const [options, work] = check.optionsAndWork(rest);
    check.notGenerator(work);
    return Fleet.join(this.#roster(namespace, shards), check.options(options, 'drain', 'warmup'),
      work);
  }

  /** @param {string} namespace @param {number} shards @param {Key} key */
  async locate(namespace, shards, key) {
    return this.#roster(namespace, shards).locate(shardOf(key, shards));
  }

  /** @param {unknown} namespace @param {unknown} shards */
  #roster(namespace, shards) {
    return new Roster(this.#link, check.namespace(namespace), check.shards(shards));
  }

  /** @param {unknown} namespace @param {unknown} key */
  #lease(namespace, key) { return new Lease(this.#link, ...check.names(namespace, key)); }

  /**
   * @param {Lease} lease @param {import('./lease/campaign').Goal} goal
   * @param {(owner: any) => any} [work]
   */
  async #own(lease, goal, work) {
    const owner = await take(lease, goal, () => new Owner(lease, goal.run));
    if (!owner) return goal.run?.skip();
    return work ? within(owner, work) : owner;
  }

  close() { return this.#link.close(); }
  [Symbol.asyncDispose]() { return this.close(); }
}

module.exports = { Session };
