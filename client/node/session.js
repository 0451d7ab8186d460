'use strict';
// Many keys on few connections. index.d.ts documents the members.
const check = require('./arguments');
const { shardOf } = require('./fleet/hash');
const { Member } = require('./fleet/member');
const { Roster } = require('./fleet/roster');
const { Leader, every } = require('./handles');
const { Fleet, Shard } = require('./join');
const { take } = require('./lease/campaign');
const { Job } = require('./lease/job');
const { SessionState } = require('./lease/session_state');
const { Lease } = require('./lease/states');
const { Owner, within } = require('./owner');
/** @import { ConnectionOptions, Duration, Key, SessionOptions } from './index' */

/**
 * The database would object only in the background.
 * @type {(namespace: unknown, key: unknown) => [string, string]}
 */
const namesOfHandle = (namespace, key) =>
  [check.shortText('namespace', namespace), check.shortText('key', check.key(key), 1024)];

class Session {
  #state;

  /**
   * @param {() => unknown} connect @param {SessionOptions<Duration> & ConnectionOptions} [options]
   */
  constructor(connect, options) {
    const given = check.options(options, ...check.SESSION, 'maxConnections');
    this.#state = new SessionState(connect, given);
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
    if (tick?.constructor === Object || typeof tick === 'function') {
      throw new TypeError('once needs a tick or the option minInterval, and a tick is a value, not'
        + ' a function; for a lock, use acquire');
    }
    const [options, work] = check.optionsAndWork(rest, true), lease = this.#lease(namespace, key);
    const given = check.options(options, 'wait', 'maxHold', 'signal', 'minInterval', 'onOvertaken');
    this.#doubtInterval(lease, /** @type {any} */ (options)?.minInterval);
    const none = given.minInterval && (tick ?? null) === null;
    const job = new Job(lease, none ? null : check.tick(tick), given);
    return this.#own(lease, { ...given, job }, work);
  }

  /**
   * Warns of a number that looks like hours, or like half hours in seconds.
   * @param {Lease} lease @param {unknown} given
   */
  #doubtInterval(lease, given) {
    if (typeof given !== 'number' || given >= 1000 && (given % 1800 || given % 1000 === 0)) return;
    this.#state.logger.warnOnce('implausible-interval',
      `minInterval: ${given} is in milliseconds, so the job can run again after ${given / 1000} s`,
      `write '${given}ms', '${given}s' or '${given}h' to say which you mean`, { subject: lease });
  }

  /** @param {string} namespace @param {Key} key @param {unknown} [given] */
  leader(namespace, key, given) {
    const [, work] = check.optionsAndWork([undefined, given]);
    return new Leader(this.#state, namesOfHandle(namespace, key), work);
  }

  /** @type {(namespace: string, key: Key, period: Duration, ...rest: any[]) => any} */
  every(namespace, key, period, ...rest) {
    const [options, work] = check.optionsAndWork(rest, true);
    return every(this.#state, namesOfHandle(namespace, key),
      { ...check.options(options, 'maxHold'), period: check.period(period), work });
  }

  /** @type {(namespace: string, shards: number, ...rest: any[]) => Promise<Fleet>} */
  async join(namespace, shards, ...rest) {
    const [options, work] = check.optionsAndWork(rest);
    return new Fleet(await Member.join(this.#roster(namespace, shards),
      { ...check.options(options, 'drain', 'warmup'), work, Shard }));
  }

  /** @param {string} namespace @param {number} shards @param {Key} key */
  async locate(namespace, shards, key) {
    return this.#roster(namespace, shards).locate(shardOf(key, shards));
  }

  /** @param {unknown} namespace @param {unknown} shards */
  #roster(namespace, shards) {
    return new Roster(this.#state, check.shortText('namespace', namespace), check.shards(shards));
  }

  /** @param {unknown} namespace @param {unknown} key */
  #lease(namespace, key) { return new Lease(this.#state, ...check.names(namespace, key)); }

  /**
   * @param {Lease} lease @param {import('./lease/campaign').Goal} goal
   * @param {(owner: any) => any} [work]
   */
  async #own(lease, goal, work) {
    const owner = await take(lease, goal, () => new Owner(lease, goal.job));
    if (!owner) return goal.job?.skip();
    return work ? within(owner, work) : owner;
  }

  close() { return this.#state.close(); }
  [Symbol.asyncDispose]() { return this.close(); }
}

module.exports = { Session };
