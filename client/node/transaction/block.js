'use strict';
// A block: the work in which an owner is current.
const { pause } = require('../clock');
const { SQL } = require('../connection/statements');
const { enclosing } = require('../current');
const { Refused, escape } = require('../errors');
const { inside } = require('../lease/scope');
const { RELEASE_DEADLINE } = require('../timing');
/** @import { FenceError } from '../errors' */

/** Knex writes its SQL into an error, so each caller gets its own. @param {FenceError} loss */
const refusalFor = (loss) => new Refused(loss.message, loss);

class Block {
  /** How many blocks have ended. It tells whether a call was made before the end of one. */
  static clock = 0;
  endedAt = Infinity;
  /** The first that a hooked client has thrown in it. @type {Refused | undefined} */
  refusal;
  /** The calls and checkouts on hooked clients that are under way. @type {Set<Promise<unknown>>} */
  #calls = new Set();
  /** The clients whose open transaction began in it. @type {Set<import('./guard').Guard>} */
  begun = new Set();

  /** @param {import('./of_application').Transactions} transactions @param {any} owner */
  constructor(transactions, owner) {
    this.transactions = transactions;
    this.lease = transactions.lease;
    this.owner = owner;
  }

  /** An ended block goes on refusing its tasks, until they own its key anew. @param {any} other */
  replaces(other) {
    return other.endedAt < this.endedAt && other.lease.key === this.lease.key
      && other.lease.namespace === this.lease.namespace;
  }

  /** Why a call that was made at that time is refused, if it is. */
  objection(at = Block.clock) {
    const { lease } = this, { loss } = lease;
    if (at < this.endedAt || lease.state === 'lost') return loss && refusalFor(loss);
    return new Refused(`the block of ${lease} has ended; await this work inside the block, or start`
      + ' it in unfenced()');
  }

  /** The block's end waits for it. @param {Promise<unknown>} call never rejects */
  track(call) {
    this.#calls.add(call);
    call.then(() => this.#calls.delete(call));
  }

  /** @type {<T>(work: (owner: any) => T) => Promise<Awaited<T>>} */
  async run(work) {
    let result;
    try {
      result = await inside(this, work, this.owner);
    } catch (error) {
      await this.#end();
      throw this.refusal ? await this.#explain(this.refusal, error) : error;
    }
    await this.#end();
    if (this.refusal) throw await this.#explain(this.refusal);
    return result;
  }

  async #end() {
    const { lease, transactions } = this;
    this.endedAt = ++Block.clock;
    if (this.#calls.size > 0) {
      const ended = new AbortController();
      // The checkout of `pool.query` is followed by its statement.
      Promise.all(this.#calls).then(() => Promise.all(this.#calls)).then(() => ended.abort());
      await pause(lease.session.deadline, ended.signal);
    }
    if (this.#calls.size === 0 && this.begun.size === 0) return;
    lease.session.logger.warn('left-open', `ended the block of ${lease}, which has not awaited a`
      + ' statement or transaction that is still open', { subject: lease });
    transactions.steps?.attempt();
    for (const one of transactions.hooked) {
      if (this.begun.has(one.guard) || one.isAutocommit && one.blocks.includes(this)) {
        await one.abandon(this.objection());
      }
    }
  }

  /**
   * A paused owner learns of its loss from the clock, which does not say who followed.
   * @param {Refused} refusal @param {unknown} [thrown] by the work
   */
  async #explain(refusal, thrown) {
    const { lease, transactions } = this, me = lease.me.slice(0, 3);
    const successor = lease.state === 'lost' && await (transactions.successor ??=
      lease.session.call(SQL.successor, [...me, ...me], { deadline: RELEASE_DEADLINE })
        .then(({ rows }) => rows[0], () => undefined));
    const more = !successor ? ''
      : `; ${lease} went to ${escape(successor[0] ?? 'another owner')} at epoch ${successor[1]}`;
    const cause = thrown instanceof Refused ? refusal.cause : thrown;
    return Object.assign(new Refused(refusal.message + more, { ...refusal, cause }),
      { inDoubt: refusal.inDoubt });
  }
}

/** The blocks inside the innermost `unfenced`, and whether there is one. */
function currentBlocks() {
  /** @type {Block[]} */
  let blocks = [], unfenced = false;
  for (const scope of enclosing()) {
    if (scope.unfenced) [blocks, unfenced] = [[], true];
    else if (scope instanceof Block) blocks.push(scope);
  }
  return { blocks, unfenced };
}

module.exports = { Block, currentBlocks, refusalFor };
