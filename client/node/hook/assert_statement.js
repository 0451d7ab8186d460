'use strict';
// What happens around one statement of the application on a hooked client: the hook first asserts
// the current owners' keys, and then sends the statement, if possible in the same round trip.
const { setImmediate: nextTurn } = require('node:timers/promises');
const { SQL } = require('../connection/statements');
const { isBreak } = require('../connection/transient_errors');
const { FenceError, Refused, SetupError, inDoubt, refusalIn } = require('../errors');
const { classify } = require('../transaction/control');
const { keepJobsDue, refusalFor } = require('./current_block');
const { canPipeline, sendPipelined } = require('./pipeline');
const { HookedTransaction } = require('./transaction_state');
/** @import { PlainQuery } from './adapter_pg_query' */
/** @import { HookedConnection } from './connection_state' */
/** @import { Block } from './current_block' */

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
 * @property {Block[]} blocks were current at the call, or at the client's checkout
 * @property {boolean} unfenced @property {boolean} [requireOwner]
 * @property {() => void} [check] throws if the pool is not set up for owners
 */
/**
 * A statement that has succeeded. It has an error if it has committed, but a type parser threw.
 * @typedef {{result?: unknown, error?: unknown}} Sent
 */

class HookedCall {
  #connection; #query; #caller; #kind; #savepoint; #lentTo;
  /** @type {Block[]} */
  #blocks = [];
  /** The owners' parts that end with this call. @type {HookedTransaction[]} */
  #ending = [];
  /** The hook begins and commits a transaction for this statement alone. */
  #isAutocommit = false;
  #isPipelined = false;
  /** The server may have begun to run a COMMIT. */
  #sendsCommit = false;
  /** The server has ended the cursor or stream with an error, which its caller gets at once. */
  #hasStreamFailed = false;
  /** The hook calls this when the statement has had its turn. */
  onSend = () => {};

  /** @param {HookedConnection} connection @param {PlainQuery} query @param {Caller} caller */
  constructor(connection, query, caller) {
    this.#connection = connection;
    this.#query = query;
    this.#caller = caller;
    this.#lentTo = connection.lentTo;
    ({ kind: this.#kind, savepoint: this.#savepoint } = classify(query.text));
  }

  get #transactions() { return [...this.#connection.transactions.values()]; }

  get #unasserted() {
    return [...new Set(this.#blocks.map(({ ownership }) => ownership))]
      .filter((one) => !this.#connection.transactions.has(one));
  }

  /** Answers the query, and never rejects. The caller must have the connection's turn. */
  async run() {
    const connection = this.#connection, query = this.#query, { blocks, unfenced } = this.#caller;
    await connection.settle();
    if (!connection.hasStatus) await connection.askStatus();
    if (query.isOver && this.#kind !== 'rollback') return;
    // A client that has failed to connect would accept the statement, and never answer.
    if (!connection.hasStatus) return query.answer(new Error('Connection terminated'));
    const begunIn = unfenced && blocks.length === 0 ? [] : connection.begunIn;
    const all = [...new Set([...begunIn, ...blocks])];
    this.#blocks = all.filter((block) => !all.some((other) => other.replaces(block)));
    const isOwned = all.length > 0 || connection.hasOwnedTransaction;
    const wasIdle = connection.status === 'I', unwatch = this.#cutAtLoss();
    let error, result;
    try {
      const sent = await (this.#canPipeline ? this.#sendPipelined() : this.#sendInTurn(isOwned));
      await this.#after();
      ({ error, result } = sent);
    } catch (thrown) {
      error = await this.#afterError(thrown);
      // The library would report this error instead of the one that made it roll back.
      const hasBroken = isOwned && connection.isBroken || connection.brokeUnderOwner;
      if (hasBroken && this.#kind === 'rollback') [error, result] = [null, rolledBack()];
    }
    unwatch();
    connection.afterCall(isOwned, wasIdle && !this.#isAutocommit ? this.#blocks : null);
    const ended = connection.status === 'I' ? this.#transactions : this.#ending;
    for (const one of ended) await one.end();
    query.answer(error, result);
  }

  /** @param {boolean} isOwned @returns {Promise<Sent>} */
  async #sendInTurn(isOwned) {
    const query = this.#query;
    await this.#before(isOwned);
    this.onSend();
    if (query.isOver && this.#kind !== 'rollback') return {};
    return this.#send(() => query.send((thrown) => {
      this.#hasStreamFailed = Boolean(thrown?.severity);
      return this.#explainAtOnce(thrown);
    }));
  }

  /**
   * A wrapper of `query`, such as a tracer, can send a statement of its own just before a COMMIT.
   * If that statement fails, the server answers the COMMIT with ROLLBACK, which pg calls a success.
   * The tag is read from the connection, because the result of a pg.Query does not pass the hook.
   * @param {() => Promise<unknown>} send @returns {Promise<Sent>}
   */
  async #send(send) {
    if (!this.#sendsCommit) return { result: await send() };
    const { connection } = this.#connection.client;
    let tag = '';
    const hear = (/** @type {{text: string}} */ { text }) => { tag = text; };
    connection.on('commandComplete', hear);
    const result = await send().finally(() => connection.off('commandComplete', hear));
    if (tag === 'ROLLBACK') throw new FenceError(IGNORED);
    return { result };
  }

  get #canPipeline() {
    const owners = this.#unasserted;
    return owners.length > 0 && canPipeline(this.#connection, this.#query)
      && owners.every((one) => !one.lease.session.sqlite);
  }

  /** Sends the assertions, and in autocommit BEGIN and COMMIT, with it. @returns {Promise<Sent>} */
  async #sendPipelined() {
    const connection = this.#connection;
    this.#require(this.#blocks);
    this.#caller.check?.();
    this.onSend();
    this.#isPipelined = true;
    const isAutocommit = this.#isAutocommit = connection.status === 'I';
    const parts = this.#unasserted.map(
      (ownership) => new HookedTransaction(connection, ownership, this.#blocks, isAutocommit));
    /** @type {unknown[]} */
    const taken = [];
    const assertions = parts.map((one) => one.assertion()).map(({ sql, values, take }) =>
      ({ sql, values, take: (/** @type {string[] | undefined} */ row) => taken.push(take(row)) }));
    const { error, result, hasCommitted } = await sendPipelined(connection, this.#query, {
      before: isAutocommit ? [{ sql: SQL.begin }, ...assertions] : assertions,
      commit: isAutocommit ? { sql: SQL.commit } : undefined,
      onCommit: () => { this.#sendsCommit = true; } });
    await Promise.all(taken);
    const unanswered = parts.slice(taken.length);
    if (unanswered.length > 0) {
      const explained = await unanswered[0].explainAssertion(error);
      for (const one of unanswered) await one.end();
      throw explained;
    }
    if (error && !hasCommitted) throw error;
    return { error, result };
  }

  /**
   * Cancels the statement if a key is lost, but never a COMMIT, whose outcome would be unknown.
   * Returns a function that ends the watch.
   */
  #cutAtLoss() {
    let isWatching = true;
    const watches = this.#blocks.map(({ lease, ownership }) => {
      const cut = async () => {
        // After a pause, timers run before the socket is read, which may tell of the COMMIT.
        if (this.#isPipelined && this.#isAutocommit) await nextTurn().then(nextTurn);
        // Sequelize sends settings for a new client, which another caller may be waiting for.
        const isHarmless = ownership.isOutlasted || this.#kind === 'setting'
          || this.#isAutocommit && this.#query.streams && lease.state !== 'lost';
        const isRunning = !this.#connection.client.readyForQuery && !this.#sendsCommit;
        // A cut would fail the next borrower too. The hook cannot see a release to Knex's pool.
        const mayBePassedOn = this.#hasStreamFailed || this.#connection.lentTo !== this.#lentTo;
        if (isWatching && isRunning && !isHarmless && !mayBePassedOn) this.#connection.cut();
      };
      lease.signal.addEventListener('abort', cut);
      return () => lease.signal.removeEventListener('abort', cut);
    });
    return () => {
      isWatching = false;
      for (const unwatch of watches) unwatch();
    };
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
      for (const one of this.#transactions) if (one.isReadOnly) await one.end();
    }
    if (kind === 'commit') await this.#beforeCommit();
    else if (kind === 'rollback') this.#beforeRollback(this.#transactions);
    else if (kind === 'rollback_to') {
      const undone = this.#transactions.filter((one) => !one.returnTo(this.#savepoint));
      this.#beforeRollback(undone);
    } else if (kind !== 'begin' && kind !== 'setting' && kind !== 'release') {
      await this.#beforeStatement();
    }
  }

  /** @param {(Block | HookedTransaction)[]} parties */
  #require(parties) { for (const one of parties) one.require(); }

  async #beforeStatement() {
    const kind = this.#kind, isIdle = this.#connection.status === 'I';
    if (isIdle && (kind === 'role' || kind === 'savepoint')) return;
    this.#require(this.#blocks);
    this.#caller.check?.();
    if (kind === 'lock') return;
    this.#isAutocommit = isIdle;
    await this.#assertOwners();
    this.#require(this.#blocks);  // nothing would cancel the statement of a key lost meanwhile
  }

  async #assertOwners() {
    const connection = this.#connection;
    const begin = this.#query.streams ? SQL.beginReadOnly : SQL.begin;
    for (const ownership of this.#unasserted) {
      const part = new HookedTransaction(connection, ownership, this.#blocks, this.#isAutocommit);
      await part.assert(connection.status === 'I' ? begin : undefined).catch(async (error) => {
        await part.end();
        throw error;
      });
    }
  }

  async #beforeCommit() {
    const connection = this.#connection;
    if (connection.status === 'I') return;
    this.#require([...this.#transactions,
      ...this.#blocks.filter((block) => !connection.transactions.has(block.ownership))]);
    if (connection.status === 'E') throw new FenceError(IGNORED);  // pg would report a success
    await this.#assertOwners();
    for (const one of this.#ending = this.#transactions) await one.beforeCommit();
    this.#sendsCommit = !connection.isBroken;
  }

  /** @param {HookedTransaction[]} ending */
  #beforeRollback(ending) { for (const one of this.#ending = ending) one.beforeRollback(); }

  async #after() {
    const connection = this.#connection;
    if (this.#query.isOver && !this.#query.streams && this.#kind !== 'rollback') {
      throw new FenceError('the caller has been told of a timeout');
    }
    if (this.#isAutocommit && !this.#sendsCommit) {
      await this.#beforeCommit();
      if (connection.status !== 'I') await this.#send(() => connection.send(SQL.commit));
    }
    if (this.#sendsCommit) for (const one of this.#ending) one.afterCommit();
    for (const one of this.#transactions) {
      if (this.#kind === 'statement') one.afterStatement();
      if (this.#kind === 'savepoint') one.afterSavepoint(this.#savepoint);
      if (this.#kind === 'release') one.afterRelease(this.#savepoint);
    }
    // A task that has outlived its block can still send BEGIN and ROLLBACK, but is no progress.
    const working = [...this.#blocks.filter((block) => !block.hasEnded), ...this.#transactions];
    for (const { lease } of working) lease.stallWatch.note();
  }

  /** Returns what the application gets. @param {any} error */
  async #afterError(error) {
    const connection = this.#connection, kind = this.#kind;
    // After query_timeout the statement runs on, and the caller does not wait for its rollback.
    if (!(error instanceof FenceError || error?.severity || isBreak(error))) {
      this.#query.answer(error);
      if (this.#blocks.length > 0 && error?.message === 'Query read timeout') {
        connection.noteOverdue();
      }
    }
    await connection.settle();
    const owners = [...this.#blocks, ...this.#transactions];
    const isHooksOwn = kind === 'mixed' || error instanceof SetupError;
    const remedy = isHooksOwn ? error.message : this.#hintFor(error);
    if (remedy) keepJobsDue(owners, remedy);
    for (const { ownership } of owners) ownership.verdict?.noteFailure(error);
    if (this.#isAutocommit || kind === 'commit') {
      this.#beforeRollback(this.#transactions);
      if (connection.status !== 'I') {
        await connection.send(SQL.rollback).catch(() => connection.cut());
      }
    }
    const loss = connection.isBroken && !(error instanceof FenceError)
      && await lossOf([...this.#blocks, ...this.#transactions.filter((one) => !one.isReadOnly)]);
    const explained = loss ? this.#sendsCommit ? inDoubt(loss) : loss : this.#explainAtOnce(error);
    if (!(explained instanceof Refused)) return explained;
    remember(connection, this.#blocks, explained);
    // MikroORM throws its own class, with a copy of the members. So the cause says what it was.
    return Object.assign(new Refused(explained.message, { cause: explained }), explained);
  }

  /** Gives the remedy if the hook's own transaction has caused the error. @param {any} error */
  #hintFor(error) {
    if (!this.#isAutocommit) return undefined;
    if (/^(25001|2D000)$/.test(error?.code)) return NEEDS_UNFENCED;
    return this.#query.streams && error?.code === '25006' ? NEEDS_TRANSACTION : undefined;
  }

  /** Explains an error without asking the database. @param {any} error */
  #explainAtOnce(error) {
    const owners = [...this.#blocks, ...this.#transactions], hint = this.#hintFor(error);
    if (hint) error.hint ??= hint;
    if (owners.length === 0 || error instanceof FenceError) return error;
    const refusal = refusalIn(error)
      ?? (isBreak(error) && owners.find(({ lease }) => lease.state === 'lost')?.lease.loss);
    for (const { lease } of owners) lease.noteIfMine(refusal);
    return refusal instanceof Refused ? refusalFor(refusal) : refusal || error;
  }
}

/**
 * Asks whether a key is lost, because the usual cause of a broken connection is an eviction. Unlike
 * a check, a renewal waits for the commit of the transaction that has evicted the owner.
 * @param {(Block | HookedTransaction)[]} owners
 */
async function lossOf(owners) {
  for (const { lease, isOutlasted } of new Set(owners.map((one) => one.ownership))) {
    const values = [...lease.me, lease.granted ? 100 : 0];  // an opened key must get no lease
    const loss = await (isOutlasted ? lease.session : lease).call(SQL.renew, values)
      .catch((error) => error);
    if (loss instanceof Refused) return refusalFor(loss);
  }
  return null;
}

/**
 * Notes a refusal in the lost owner's block and in the blocks inside it. The enclosing blocks do
 * not get it, because their work may handle it.
 * @param {HookedConnection} connection @param {Block[]} blocks @param {Refused} refusal
 */
function remember(connection, blocks, refusal) {
  const first = blocks.findIndex((block) => block.objection());
  for (const block of first < 0 ? [] : blocks.slice(first)) {
    const copy = Object.assign(refusalFor(refusal), { inDoubt: refusal.inDoubt });
    block.noteRefusal(copy);
    connection.transactions.get(block.ownership)?.noteRefusal(copy);
  }
}

/**
 * Abandons the transaction of a broken client, because some libraries send no ROLLBACK on one.
 * @param {HookedConnection} connection
 */
async function afterBreak(connection) {
  const transactions = [...connection.transactions.values()].filter((one) => !one.isReadOnly);
  const loss = await lossOf(transactions);
  connection.leaveBlocks();
  for (const one of transactions) {
    if (loss) remember(connection, one.blocks, loss);
    await one.abandon(loss);
  }
}

module.exports = { HookedCall, afterBreak };
