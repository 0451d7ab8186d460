'use strict';
// What a fleet's namespace says: who the members are, and who owns a shard. Nothing here writes.
const { SQL } = require('../connection/statements');
const { SetupError, quoted } = require('../errors');
/** @import { Sql } from '../connection/statements' */
/** @import { SessionState } from '../lease/session_state' */

/** @typedef {{key: string, epoch: string}} Entry a member */

const MEMBER = /^member\/(\d+)\/\d+$/;

class Roster {
  /** The error, once the fleet was seen to have another size. @type {Error | undefined} */
  wrongSize;

  /** @param {SessionState} session @param {string} namespace @param {number} shards */
  constructor(session, namespace, shards) {
    this.session = session;
    this.namespace = namespace;
    this.shards = shards;
  }

  toString() { return `fleet ${quoted(this.namespace)}`; }

  /** @param {Sql} sql @param {unknown[]} values @param {AbortSignal} signal */
  async #read(sql, values, signal) {
    const { session } = this, guard = () => signal.throwIfAborted();
    // A member watches the connection of its polls, and closes it if that delays its leaving.
    const kept = sql !== SQL.locate;
    const { rows } = await session.call(sql, values, { guard, kept }).catch((error) => {
      guard();
      if (!session.sqlite || !/^no such table/.test(error.message)) throw error;
      throw new SetupError('Fence is not installed in this file; run SELECT fence_install()');
    });
    guard();
    return rows;
  }

  /** Keeps the members of this size, if the oldest has it. @param {string[][]} rows */
  #ofThisSize(rows) {
    const sizes = rows.map(([key]) => MEMBER.exec(key)?.[1]), oldest = sizes.find(Boolean);
    if (oldest && Number(oldest) !== this.shards) {
      throw this.wrongSize = new SetupError(`${this} has ${oldest} shards, not ${this.shards};`
        + ' to change the number, stop every member');
    }
    return rows.filter((_, at) => Number(sizes[at]) === this.shards);
  }

  /** Oldest first. @param {AbortSignal} signal @returns {Promise<Entry[]>} */
  async members(signal) {
    return this.#ofThisSize(await this.#read(SQL.members, [this.namespace], signal))
      .map(([key, epoch]) => ({ key, epoch }));
  }

  /** The first poll also finds out whether a fleet can exist here. @param {AbortSignal} signal */
  async firstMembers(signal) {
    const { calls } = this.session, members = await this.members(signal);
    if (!calls.distributed) return members;
    throw new SetupError('a fleet cannot use a database that Citus distributes, because it needs'
      + ' two keys on one node; use shard spaces');
  }

  /** The keys of the shards that have no owner. @param {AbortSignal} signal */
  async freeShards(signal) {
    const taken = new Set((await this.#read(SQL.takenShards, [this.namespace], signal)).flat());
    return Array.from({ length: this.shards }, (_, at) => `${at}`).filter((key) => !taken.has(key));
  }

  /** The label of the shard's owner. @param {number} shard @returns {Promise<string | null>} */
  async locate(shard) {
    const { session: { closing }, namespace } = this;
    const rows = await this.#read(SQL.locate, [namespace, namespace, `${shard}`], closing);
    this.#ofThisSize(rows);
    return rows.find(([key]) => key === `${shard}`)?.[1] ?? null;
  }
}

module.exports = { Roster };
