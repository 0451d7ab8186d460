'use strict';
// A block: the work in which an owner is current.
const { pause } = require('../clock');
const { enclosing } = require('../current');
const { Refused, escape } = require('../errors');
const { inside } = require('../lease/scope');
/** @import { FenceError } from '../errors' */
/** @import { Ownership } from '../transaction/ownership' */

/** Knex writes its SQL into an error, so each caller gets its own. @param {FenceError} loss */
const refusalFor = (loss) => new Refused(loss.message, loss);

class Block {
  /** How many blocks have ended. It tells whether a call was made before the end of one. */
  static clock = 0;
  endedAt = Infinity;
  /** The hooked connections whose open transaction began in this block. @type {Set<object>} */
  begun = new Set();
  /** @type {Refused | undefined} */
  #refusal;
  /** The calls and checkouts on hooked clients that are under way. @type {Set<Promise<unknown>>} */
  #calls = new Set();

  /** @param {Ownership} ownership @param {any} owner what the work gets */
  constructor(ownership, owner) {
    this.ownership = ownership;
    this.lease = ownership.lease;
    this.owner = owner;
  }

  /** The first refusal by a hooked client. The block throws it even if its work has caught it. */
  get refusal() { return this.#refusal; }

  /** @param {Refused} refusal */
  noteRefusal(refusal) { this.#refusal ??= refusal; }

  /** An ended block goes on refusing its tasks, until they own its key anew. @param {any} other */
  replaces(other) {
    return other.endedAt < this.endedAt && other.lease.key === this.lease.key
      && other.lease.namespace === this.lease.namespace;
  }

  /** Gives the refusal for a call that was made at that time, or null if it may go on. */
  objection(at = Block.clock) {
    const { lease } = this, { loss } = lease;
    if (at < this.endedAt || lease.state === 'lost') return loss && refusalFor(loss);
    return new Refused(`the block of ${lease} has ended; await this work inside the block, or start`
      + ' it in unfenced()');
  }

  /** Makes the block's end wait for a call. @param {Promise<unknown>} call never rejects */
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
      throw this.#refusal ? await this.#explain(this.#refusal, error) : error;
    }
    await this.#end();
    if (this.#refusal) throw await this.#explain(this.#refusal);
    return result;
  }

  async #end() {
    const { lease, ownership } = this;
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
    ownership.steps?.fail();
    for (const one of ownership.hooked) {
      if (one.belongsTo(this)) await one.abandon(this.objection());
    }
  }

  /**
   * Names the key's next owner, because a paused owner learns of its loss only from the clock.
   * @param {Refused} refusal @param {unknown} [thrown] by the work
   */
  async #explain(refusal, thrown) {
    const { lease } = this, successor = lease.state === 'lost' && await this.ownership.successor();
    const more = !successor ? ''
      : `; ${lease} went to ${escape(successor[0] ?? 'another owner')} at epoch ${successor[1]}`;
    const cause = thrown instanceof Refused ? refusal.cause : thrown;
    return Object.assign(new Refused(refusal.message + more, { ...refusal, cause }),
      { inDoubt: refusal.inDoubt });
  }
}

/** Gives the blocks inside the innermost `unfenced`, and whether the caller is in an `unfenced`. */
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
