'use strict';
// A block: the work in which an owner is current.
const { setImmediate: nextTurn } = require('node:timers/promises');
const { now, pause } = require('../clock');
const { enclosing, hooks } = require('../current');
const { Refused, escape } = require('../errors');
const { inside } = require('../lease/scope');
const { WHY_NOT } = require('../transaction/job_verdict');
/** @import { FenceError } from '../errors' */
/** @import { Ownership } from '../transaction/ownership' */

/** Knex writes its SQL into an error, so each caller gets its own. @param {FenceError} loss */
const refusalFor = (loss) => new Refused(loss.message, loss);

class Block {
  /** The hooked connections whose open transaction began here. @type {Set<{status: string}>} */
  begun = new Set();
  #hasEnded = false;
  #hasWarned = false;
  /** @type {Refused | undefined} */
  #refusal;
  /** How many calls and checkouts on hooked clients have started, and how many have ended. */
  #calls = { started: 0, ended: 0 };
  /** It is aborted when no call is pending any more. @type {AbortController | undefined} */
  #idle;

  /** @param {Ownership} ownership @param {any} owner what the work gets */
  constructor(ownership, owner) {
    this.ownership = ownership;
    this.lease = ownership.lease;
    this.owner = owner;
  }

  get hasEnded() { return this.#hasEnded; }

  /** The first refusal by a hooked client. The block throws it even if its work has caught it. */
  get refusal() { return this.#refusal; }

  /** @param {Refused} refusal */
  noteRefusal(refusal) { if (!this.#hasEnded || this.lease.loss) this.#refusal ??= refusal; }

  /** An ended block goes on refusing its tasks, until they own its key anew. @param {any} other */
  replaces(other) {
    return other.hasEnded && !this.#hasEnded && other.lease.key === this.lease.key
      && other.lease.namespace === this.lease.namespace;
  }

  get #isLate() { return this.#hasEnded && this.lease.state !== 'lost'; }

  /** Gives the refusal for a statement in this block, or null if it may be sent. */
  objection() {
    const { lease } = this, { loss } = lease;
    if (!this.#isLate) return loss && refusalFor(loss);
    return new Refused(`the block of ${lease} has ended; await this work inside the block, or start`
      + ' it in unfenced()');
  }

  /** Throws the objection. A late statement is also logged, because often nothing awaits it. */
  require() {
    const refusal = this.objection();
    if (!refusal) return;
    if (this.#isLate) this.#warnOnce(`refused a statement, because ${refusal.message}`);
    throw refusal;
  }

  /** @param {string} message */
  #warnOnce(message) {
    const { lease } = this;
    if (!this.#hasWarned) lease.session.logger.warn('left-open', message, { subject: lease });
    this.#hasWarned = true;
  }

  /** Makes the ends of those blocks wait until the result is called. @param {Block[]} blocks */
  static track(blocks) {
    let pending = [...blocks];
    for (const block of pending) block.#calls.started += 1;
    return () => {
      for (const block of pending) {
        if (++block.#calls.ended === block.#calls.started) block.#idle?.abort();
      }
      pending = [];
    };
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

  /**
   * Waits for the calls that the work has not awaited, and returns false if they go on until the
   * deadline. A library may need two turns of the event loop to get from one call to its next.
   */
  async #awaitCalls() {
    const calls = this.#calls;
    for (const end = now() + this.lease.session.deadline; now() < end;) {
      if (calls.ended < calls.started) {
        await pause(end - now(), (this.#idle = new AbortController()).signal);
      }
      const { ended } = calls;
      await nextTurn();
      await nextTurn();
      if (calls.started === ended) return true;
    }
    return false;
  }

  async #end() {
    const { lease, ownership } = this, isQuiet = !hooks.installed || await this.#awaitCalls();
    this.#hasEnded = true;
    if (isQuiet && this.begun.size === 0) return;
    this.#warnOnce(`ended the block of ${lease}, which has not awaited a statement or transaction`
      + ' that is still open');
    if (!isQuiet || [...this.begun].some(({ status }) => status !== 'E')) {
      ownership.verdict?.keepDue(WHY_NOT.leftOpen);
    }
    for (const one of ownership.hooked) {
      if (!one.belongsTo(this)) continue;
      if (one.isAborted) ownership.verdict?.keepDue(WHY_NOT.aborted);
      await one.abandon(this.objection());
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

/**
 * Keeps those owners' jobs due, because the hook has failed a statement that would run without it.
 * @param {{ownership: Ownership}[]} owners @param {string} remedy
 */
function keepJobsDue(owners, remedy) {
  for (const { ownership } of owners) {
    ownership.verdict?.keepDue(`its work has caught an error that the hook has caused: ${remedy}`);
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

module.exports = { Block, currentBlocks, keepJobsDue, refusalFor };
