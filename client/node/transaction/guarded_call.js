'use strict';
// What happens around one statement of the application on a hooked client.
const { SQL } = require('../connection/statements');
const { isBreak } = require('../connection/transient_errors');
const { FenceError, Refused, inDoubt, refusalIn } = require('../errors');
const { Assertion } = require('./assertion');
const { refusalFor } = require('./block');
const { classify } = require('./control');
/** @import { Block } from './block' */
/** @import { Guard } from './guard' */

const MIXED = 'send BEGIN, COMMIT, ROLLBACK and savepoints as statements of their own';
const IGNORED = 'the transaction was rolled back after an ignored error';
const NO_OWNER = 'no owner is current, and followOwner was given requireOwner; run the statement'
  + ' in a block, in owner.use() or in unfenced()';
const NEEDS_UNFENCED = 'while an owner is current, each statement runs in a transaction; run this'
  + ' one in unfenced()';
const NEEDS_TRANSACTION = 'while an owner is current, a cursor or stream can write only inside a'
  + ' transaction';
const rolledBack = () => ({ command: 'ROLLBACK', rowCount: null, rows: [], fields: [] });

/**
 * @typedef {object} Caller
 * @property {Block[]} blocks those of the call, and of the client's checkout
 * @property {boolean} unfenced @property {number} at the time of the call, by `Block.clock`
 * @property {boolean} [requireOwner]
 * @property {() => void} [check] throws if the pool is not set up for owners
 */

class GuardedCall {
  #guard; #query; #caller; #kind; #savepoint;
  /** @type {Block[]} */
  #blocks = [];
  /** The assertions that end with this call. @type {Assertion[]} */
  #ending = [];
  /** It has a transaction of its own. */
  #began = false;
  #isCommitting = false;
  /** Called when the statement is sent. */
  onSend = () => {};

  /** @param {Guard} guard @param {import('./pg_query').PlainQuery} query @param {Caller} caller */
  constructor(guard, query, caller) {
    this.#guard = guard;
    this.#query = query;
    this.#caller = caller;
    ({ kind: this.#kind, savepoint: this.#savepoint } = classify(query.text));
  }

  get #assertions() { return [...this.#guard.assertions.values()]; }

  get #unasserted() {
    return [...new Set(this.#blocks.map(({ transactions }) => transactions))]
      .filter((one) => !this.#guard.assertions.has(one));
  }

  /** The caller has the queue's turn. It never rejects. */
  async run() {
    const guard = this.#guard, query = this.#query, { blocks, unfenced } = this.#caller;
    await guard.settle();
    if (query.isOver && this.#kind !== 'rollback') return;
    // A client that has failed to connect would accept the statement, and never answer.
    if (!guard.client.getTransactionStatus()) {
      for (const { transactions } of blocks) transactions.steps?.attempt();
      return query.answer(new Error('Connection terminated'));
    }
    const all = [...new Set([...unfenced && !blocks.length ? [] : guard.begunIn, ...blocks])];
    this.#blocks = all.filter((block) => !all.some((other) => other.replaces(block)));
    const isOwned = all.length > 0 || guard.hasOwnedTransaction, wasIdle = guard.status === 'I';
    const unwatch = this.#cutAtLoss();
    let error, result;
    try {
      await this.#before(isOwned);
      this.onSend();
      if (!query.isOver || this.#kind === 'rollback') {
        result = await query.send((thrown) => this.#explainAtOnce(thrown));
      }
      await this.#after();
    } catch (thrown) {
      error = await this.#afterError(thrown);
      // The library would report this error instead of the one that made it roll back.
      if ((isOwned && guard.isBroken || guard.brokeUnderOwner) && this.#kind === 'rollback') {
        [error, result] = [null, rolledBack()];
      }
    }
    unwatch();
    guard.failedUnderOwner = isOwned && guard.status === 'E';
    if (guard.status === 'I') guard.begunIn = [];
    else if (wasIdle && !this.#began) guard.begunIn = this.#blocks;
    for (const one of guard.status === 'I' ? this.#assertions : this.#ending) {
      if (!this.#ending.includes(one)) await one.beforeRollback();  // as by PREPARE TRANSACTION
      await one.end();
    }
    query.answer(error, result);
  }

  /** Never a COMMIT, whose outcome would be unknown. Returns a function that ends the watch. */
  #cutAtLoss() {
    const watches = this.#blocks.map(({ lease, transactions }) => {
      const cut = () => {
        const isHarmless = transactions.outlasted
          || this.#began && this.#query.streams && lease.state !== 'lost';
        const isRunning = !this.#guard.client.readyForQuery && !this.#isCommitting;
        if (isRunning && !isHarmless) this.#guard.cut();
      };
      lease.signal.addEventListener('abort', cut);
      return () => lease.signal.removeEventListener('abort', cut);
    });
    return () => watches.forEach((unwatch) => unwatch());
  }

  /** @param {boolean} isOwned */
  async #before(isOwned) {
    const kind = this.#kind, { requireOwner, unfenced } = this.#caller;
    const mayWrite = kind === 'statement' || kind === 'mixed';
    if (requireOwner && mayWrite && !unfenced && !this.#blocks.length) throw new Refused(NO_OWNER);
    if (!isOwned) return;
    if (kind === 'mixed') throw new FenceError(MIXED);
    // Each of these can make a read-only transaction writable again.
    if (kind === 'setting' || kind === 'release' || kind === 'rollback_to') {
      for (const one of this.#assertions) if (one.isSkipped) await one.end();
    }
    if (kind === 'commit') await this.#beforeCommit();
    else if (kind === 'rollback') await this.#beforeRollback(this.#assertions);
    else if (kind === 'rollback_to') {
      await this.#beforeRollback(this.#assertions.filter((one) => !one.returnTo(this.#savepoint)));
    } else if (kind !== 'begin' && kind !== 'setting' && kind !== 'release') {
      await this.#beforeStatement();
    }
  }

  /** @param {(Block | Assertion)[]} parties */
  #require(parties) {
    for (const one of parties) {
      const refusal = one.objection(this.#caller.at);
      if (refusal) throw refusal;
    }
  }

  async #beforeStatement() {
    const kind = this.#kind, isIdle = this.#guard.status === 'I';
    if (isIdle && (kind === 'role' || kind === 'savepoint')) return;
    this.#require(this.#blocks);
    this.#caller.check?.();
    if (kind === 'lock') return;
    this.#began = isIdle;
    await this.#assertOwners();
    this.#require(this.#blocks);  // nothing would cancel the statement of a key lost meanwhile
    if (kind === 'statement') for (const one of this.#assertions) one.statements += 1;
  }

  async #assertOwners() {
    const guard = this.#guard, begin = this.#query.streams ? SQL.beginReadOnly : SQL.begin;
    for (const transactions of this.#unasserted) {
      const assertion = new Assertion(guard, transactions, this.#blocks);
      assertion.isAutocommit = this.#began;
      await assertion.send(guard.status === 'I' ? begin : undefined).catch(async (error) => {
        await assertion.end();
        throw error;
      });
    }
  }

  async #beforeCommit() {
    const guard = this.#guard;
    if (guard.status === 'I') return;
    this.#require([...this.#assertions,
      ...this.#blocks.filter((block) => !guard.assertions.has(block.transactions))]);
    if (guard.status === 'E') throw new FenceError(IGNORED);  // pg would report a success
    await this.#assertOwners();
    for (const one of this.#ending = this.#assertions) await one.beforeCommit();
    this.#isCommitting = !guard.isBroken;
  }

  /** @param {Assertion[]} ending */
  async #beforeRollback(ending) {
    for (const one of this.#ending = ending) await one.beforeRollback();
  }

  async #after() {
    if (this.#query.isOver && !this.#query.streams && this.#kind !== 'rollback') {
      throw new FenceError('the caller has been told of a timeout');
    }
    if (this.#began) await this.#beforeCommit();
    if (this.#began && this.#guard.status !== 'I') await this.#guard.send(SQL.commit);
    if (this.#isCommitting) for (const one of this.#ending) one.afterCommit();
    for (const one of this.#assertions) {
      if (this.#kind === 'savepoint') one.savepoints.push(this.#savepoint);
      if (this.#kind === 'release' && one.returnTo(this.#savepoint)) one.savepoints.pop();
    }
  }

  /** Returns what the application gets. @param {any} error */
  async #afterError(error) {
    const guard = this.#guard, kind = this.#kind;
    // After query_timeout the statement runs on, and the caller does not wait for its rollback.
    if (!(error instanceof FenceError || error?.severity || isBreak(error))) {
      this.#query.answer(error);
      guard.isOverdue = this.#blocks.length > 0 && error?.message === 'Query read timeout';
    }
    await guard.settle();
    guard.isOverdue = false;
    if (kind !== 'rollback' && kind !== 'rollback_to') {
      for (const { steps } of this.#unasserted) steps?.attempt();
    }
    for (const one of this.#assertions) {
      if (one.statements === 1) one.firstError ||= `${error?.code}`;
    }
    if (this.#began || kind === 'commit') {
      await this.#beforeRollback(this.#assertions);
      if (guard.status !== 'I') await guard.send(SQL.rollback).catch(() => guard.cut());
    }
    const loss = guard.isBroken && !(error instanceof FenceError)
      && await lossOf([...this.#blocks, ...this.#assertions.filter((one) => !one.isSkipped)]);
    const explained = loss ? this.#isCommitting ? inDoubt(loss) : loss : this.#explainAtOnce(error);
    if (!(explained instanceof Refused)) return explained;
    remember(guard, this.#blocks, explained, this.#caller.at);
    // MikroORM throws its own class, with a copy of the members. So the cause says what it was.
    return Object.assign(new Refused(explained.message, { cause: explained }), explained);
  }

  /** Without the database. @param {any} error */
  #explainAtOnce(error) {
    const owners = [...this.#blocks, ...this.#assertions];
    if (this.#began && /^(25001|2D000)$/.test(error?.code)) error.hint ??= NEEDS_UNFENCED;
    if (this.#began && this.#query.streams && error?.code === '25006') {
      error.hint ??= NEEDS_TRANSACTION;
    }
    if (owners.length === 0 || error instanceof FenceError) return error;
    const refusal = refusalIn(error)
      ?? (isBreak(error) && owners.find(({ lease }) => lease.state === 'lost')?.lease.loss);
    for (const { lease } of owners) lease.noteIfMine(refusal);
    return refusal instanceof Refused ? refusalFor(refusal) : refusal || error;
  }
}

/**
 * The usual cause of a broken connection is an eviction. Unlike a check, a renewal waits for the
 * commit of the transaction that has evicted us.
 * @param {(Block | Assertion)[]} owners
 */
async function lossOf(owners) {
  for (const { lease, outlasted } of new Set(owners.map((one) => one.transactions))) {
    const values = [...lease.me, lease.granted ? 100 : 0];  // an opened key must get no lease
    const loss = await (outlasted ? lease.session : lease).call(SQL.renew, values)
      .catch((error) => error);
    if (loss instanceof Refused) return refusalFor(loss);
  }
  return null;
}

/**
 * For the lost owner's block and those inside it. An enclosing block may handle the refusal.
 * @param {Guard} guard @param {Block[]} blocks @param {Refused} refusal @param {number} [at]
 */
function remember(guard, blocks, refusal, at) {
  const first = blocks.findIndex((block) => block.objection(at));
  for (const block of first < 0 ? [] : blocks.slice(first)) {
    const copy = Object.assign(refusalFor(refusal), { inDoubt: refusal.inDoubt });
    if (block.lease.loss || !block.objection(at)) block.refusal ??= copy;
    const assertion = guard.assertions.get(block.transactions);
    if (assertion) assertion.refusal ??= copy;
  }
}

/** Some libraries send nothing more on a broken client, not even ROLLBACK. @param {Guard} guard */
async function afterBreak(guard) {
  const assertions = [...guard.assertions.values()].filter((one) => !one.isSkipped);
  const loss = await lossOf(assertions);
  guard.leaveBlocks();
  for (const one of assertions) {
    if (loss) remember(guard, one.blocks, loss, 0);
    await one.abandon(loss);
  }
}

module.exports = { GuardedCall, afterBreak };
