'use strict';
// What a fleet's namespace says: who the members are, and who owns a shard. Nothing here writes.
const { SetupError, isPassing } = require('../errors');
const { quoted } = require('../lease/states');
const { SQL } = require('../connection/statements');

/** @import { Link } from '../lease/session_state' */
/** @import { Sql } from '../connection/statements' */
/** @typedef {{key: string, epoch: string}} Member */

const MEMBER = /^member\/(\d+)\/\d+$/;

class Roster {
  /** @param {Link} link @param {string} namespace @param {number} shards */
  constructor(link, namespace, shards) {
    this.link = link;
    this.namespace = namespace;
    this.shards = shards;
  }

  toString() { return `fleet ${quoted(this.namespace)}`; }

  /** @param {Sql} sql @param {unknown[]} values @param {AbortSignal} signal */
  async #read(sql, values, signal) {
    const { link } = this, guard = () => signal.throwIfAborted();
    const { rows } = await link.call(sql, values, { guard }).catch((error) => {
      guard();
      if (!link.calls.old || !link.calls.db || isPassing(error)) throw error;
      throw new SetupError('a fleet needs Fence 0.3 or later in the database; install or upgrade it'
        + (link.sqlite ? ' with SELECT fence_install()'
          : ': ALTER EXTENSION fence UPDATE, or on a managed server execute sqlEdition()'));
    });
    guard();
    return rows;
  }

  /** Keeps the members of this size, if the oldest has it. @param {string[][]} rows */
  #ofThisSize(rows) {
    const sizes = rows.map(([key]) => MEMBER.exec(key)?.[1]), oldest = sizes.find(Boolean);
    if (oldest && Number(oldest) !== this.shards) {
      throw new SetupError(`${this} has ${oldest} shards, not ${this.shards}; to change the number,`
        + ' stop every member');
    }
    return rows.filter((_, at) => Number(sizes[at]) === this.shards);
  }

  /** Oldest first. @param {AbortSignal} signal @returns {Promise<Member[]>} */
  async members(signal) {
    return this.#ofThisSize(await this.#read(SQL.members, [this.namespace], signal))
      .map(([key, epoch]) => ({ key, epoch }));
  }

  /** The keys of the shards that have no owner. @param {AbortSignal} signal */
  async freeShards(signal) {
    const taken = await this.#read(SQL.takenShards, [this.namespace], signal);
    return free('', this.shards, taken.map(([key]) => key));
  }

  /** Few, because expired keys are never purged. @param {Member[]} members */
  freeSlots(members) {
    return free(`member/${this.shards}/`, 2 * members.length + 16, members.map(({ key }) => key));
  }

  /** The label of the shard's owner. @param {number} shard @returns {Promise<string | null>} */
  async locate(shard) {
    const { link, namespace } = this;
    const rows = await this.#read(SQL.locate, [namespace, namespace, `${shard}`], link.closing);
    this.#ofThisSize(rows);
    return rows.find(([key]) => key === `${shard}`)?.[1] ?? null;
  }
}

/** @type {(prefix: string, count: number, taken: string[]) => string[]} */
function free(prefix, count, taken) {
  const keys = new Set(Array.from({ length: count }, (_, number) => prefix + number));
  for (const key of taken) keys.delete(key);
  return [...keys];
}

module.exports = { Roster };
