'use strict';
// Hooks the pools and clients of node-postgres. docs/internals/hooks.md lists what it replaces.
const { taken } = require('../connection/connection');
const { replaceMethod } = require('../connection/replace_method');
const { bound, outside } = require('../current');
const { Refused, SetupError } = require('../errors');
const { WRAPPED } = require('../transaction/of_application');
const { inCallersContext, queryFor } = require('./adapter_pg_query');
const { clientForProbe, requireExtension } = require('./adapter_prisma');
const { HookedCall, afterBreak } = require('./assert_statement');
const { HookedConnection } = require('./connection_state');
const { Block, currentBlocks } = require('./current_block');

/** @typedef {{requireOwner?: boolean, pool?: any}} Settings */

const OF_PLAIN_POOL = 'this client belongs to a pg.Pool, which would mix up the owners of its'
  + ' callers; give followOwner the pool instead';

/** @type {WeakMap<object, HookedClient>} */
const clients = new WeakMap();
/** @type {WeakMap<object, Settings>} */
const pools = new WeakMap();
const ignore = () => {};

class HookedClient {
  #connection; #emit;

  /** @param {any} client @param {Settings} settings */
  constructor(client, settings) {
    this.settings = settings;
    this.#connection = new HookedConnection(client,
      replaceMethod(client, 'query', this.#query.bind(this)));
    this.#emit = replaceMethod(client, 'emit', this.#onEvent.bind(this));
    const connect = replaceMethod(client, 'connect', (/** @type {unknown[]} */ ...words) => {
      const callbacks = words.map(bound);
      return outside(() => connect(...callbacks));
    });
    const end = replaceMethod(client, 'end', (/** @type {unknown} */ given) => {
      const callback = bound(given), connection = this.#connection, { queue } = connection;
      const close = () => {
        // Until the client has ended, a block would take its transaction for one that is left open.
        if (!connection.isBroken) client.once('end', Block.track(connection.blocks));
        return end(callback);
      };
      if (!client.pipeline || queue.idle) return close();
      const ended = queue.run(() => connection.settle()).then(close);
      return callback ? undefined : ended;
    });
    client[WRAPPED] = true;
    clients.set(client, this);
  }

  /** @param {any[]} given */
  #query(...given) {
    const connection = this.#connection, { client } = connection;
    const { pool, requireOwner } = this.settings;
    const words = inCallersContext(given);
    const { blocks, unfenced } = taken.has(client) ? { blocks: [], unfenced: true }
      : currentBlocks();
    if (!unfenced || blocks.length > 0) blocks.unshift(...connection.lentTo ?? []);
    const isOfPlainPool = client.release && !pool;
    const isNeeded = blocks.length > 0 || connection.hasOwnedTransaction || !connection.queue.idle
      || connection.brokeUnderOwner || requireOwner && !unfenced;
    if (isOfPlainPool && !taken.has(client)) throw new SetupError(OF_PLAIN_POOL);
    if (!isNeeded || (words[0] ?? null) === null) return connection.query(...words);

    const query = queryFor(connection, words), done = Block.track(blocks);
    const call = new HookedCall(connection, query,
      { blocks, unfenced, requireOwner, check: () => requireExtension(pool) });
    // pg's own timer starts only when the statement has had its turn.
    const timeout = words[0].query_timeout || client.connectionParameters?.query_timeout;
    const timer = timeout
      && setTimeout(() => query.answer(new Error('Query read timeout')), timeout);
    call.onSend = () => {
      clearTimeout(timer);
      if (query.streams) done();  // the application may never close it
    };
    this.#enqueue(() => call.run()).then(() => {
      clearTimeout(timer);
      done();
    });
    return query.returned;
  }

  /** @param {() => Promise<unknown>} work */
  async #enqueue(work) {
    const connection = this.#connection;
    await connection.queue.run(work);
    process.nextTick(() => {  // the answer comes first, because its callback may send more
      if (!connection.isBroken && connection.client.readyForQuery) connection.client.emit('drain');
    });
  }

  /** @param {string} event @param {unknown[]} words */
  #onEvent(event, ...words) {
    const connection = this.#connection, { pool } = this.settings;
    const isBusy = !connection.queue.idle;
    if (connection.hear(event)) {
      const blocks = [...connection.transactions.values()].flatMap((one) => one.blocks);
      const explained = this.#enqueue(() => afterBreak(connection)), { lentTo } = connection;
      explained.then(Block.track(connection.blocks));
      if (event === 'error' && lentTo) {
        explained.then(() => process.nextTick(() => this.#tellBorrower(lentTo, blocks, words[0])));
      }
    }
    if (event === 'drain' && isBusy) return false;
    const emit = () => outside(() => this.#emit(event, ...words));
    if (event !== 'error' || !connection.brokeUnderOwner) return emit();
    // An eviction must not end the process. The borrower's statements report it as the loss, and
    // the pool discards the client at its release.
    if (connection.lentTo || connection.client.listenerCount('error') === 0) return false;
    pool?.on('error', ignore);
    try {
      return emit();
    } finally {
      pool?.off('error', ignore);
    }
  }

  /**
   * Emits the error that was held back, unless it stood for a loss.
   * @param {Block[]} lentTo at the break @param {Block[]} asserted @param {unknown} error
   */
  #tellBorrower(lentTo, asserted, error) {
    const { client, lentTo: lentNow } = this.#connection;
    const isLoss = [...lentTo, ...asserted].some(({ lease }) => lease.loss);
    if (isLoss || lentNow !== lentTo || client.listenerCount('error') === 0) return;
    outside(() => this.#emit('error', error));
  }

  /** @param {Block[]} blocks that were current at the checkout */
  lend(blocks) {
    const connection = this.#connection, { client } = connection, { release } = client;
    let isReleased = false;
    client.release = (/** @type {unknown} */ error) => {
      if (!isReleased) this.#takeBack();
      isReleased = true;
      // `pool.query` would discard a sound client after each refusal.
      if (error instanceof Refused) error = undefined;
      if (!connection.isSound) error ||= true;
      return outside(() => release(error));  // the pool may open a socket for the next caller
    };
    connection.lend(blocks);
  }

  /** Rolls back an owner's open transaction. The next borrower's statements wait behind that. */
  #takeBack() {
    const connection = this.#connection;
    connection.takeBack();
    if (connection.queue.idle && !connection.hasOwnedTransaction) return;
    const rollback = new HookedCall(connection, queryFor(connection, ['ROLLBACK', ignore]),
      { blocks: [], unfenced: true });
    this.#enqueue(async () => {
      if (connection.hasOwnedTransaction) await rollback.run();
      connection.leaveBlocks();  // the pool may be closing the client instead
    }).then(Block.track(connection.blocks));
  }
}

/** @param {any} Client */
function requireSupport(Client) {
  // A client does not tell its version. Before pg had the field `_ended`, its `end` never returned
  // after the hook had cut the connection. pg-native lacks `getStartupConf`.
  const { getTransactionStatus, getStartupConf } = Client?.prototype ?? {};
  if (getStartupConf && (getTransactionStatus || '_ended' in new Client())) return;
  throw new SetupError('followOwner needs pg 8.11 or later, without pg-native; upgrade pg, or use'
    + ' owner.assertOn');
}

/** @param {any} client @param {Settings} settings */
function hookClient(client, settings) {
  requireSupport(client.constructor);
  const hooked = clients.get(client);
  if (client.release && !hooked?.settings.pool) throw new SetupError(OF_PLAIN_POOL);
  if (!hooked) new HookedClient(client, settings);
  else if (!hooked.settings.pool && settings.requireOwner) hooked.settings = settings;
  return client;
}

/** @param {any} pool @param {Settings} given */
function hookPool(pool, { requireOwner }) {
  requireSupport(pool.Client);
  const settings = pools.get(pool) ?? { pool };
  settings.requireOwner ||= requireOwner;
  if (pools.has(pool)) return pool;
  pools.set(pool, settings);

  // The application may have taken a client, or a bound `connect`, before this call. Only a hooked
  // checkout applies requireOwner, which would refuse the pool's own `verify`.
  const adopt = (/** @type {any} */ client) =>
    clients.get(client) ?? new HookedClient(client, { pool });
  pool._clients?.forEach(adopt);
  pool.on('acquire', adopt);

  /** @param {(error: unknown, client?: any, release?: Function) => void} borrower */
  function checkOut(borrower) {
    const probe = clientForProbe(), { blocks } = currentBlocks();
    if (probe) return borrower(undefined, probe, probe.release);
    const done = Block.track(blocks);
    // A full pool calls back in the context of whoever has released a client.
    const lend = bound((/** @type {unknown} */ error, /** @type {any} */ client) => {
      done();
      if (error) {
        for (const { ownership } of blocks) ownership.verdict?.noteFailure(error);
        return borrower(error, undefined, ignore);
      }
      const hooked = adopt(client);
      hooked.settings = settings;
      hooked.lend(blocks);
      borrower(undefined, client, client.release);
    });
    outside(() => connect(lend));
  }

  const connect = replaceMethod(pool, 'connect', (/** @type {any} */ callback) => callback
    ? checkOut(callback) : new pool.Promise((/** @type {Function[]} */ ...[resolve, reject]) =>
      checkOut((error, client) => error ? reject(error) : resolve(client))));
  return pool;
}

/**
 * Returns a copy of the module, whose pools and clients are hooked.
 * @param {any} pg @param {Settings} settings
 */
function hookModule(pg, settings) {
  requireSupport(pg.Client);
  class Client extends pg.Client {
    constructor(/** @type {unknown[]} */ ...words) { hookClient(super(...words), settings); }
  }
  class Pool extends pg.Pool {
    constructor(/** @type {unknown[]} */ ...words) { hookPool(super(...words), settings); }
  }
  const copy = { ...pg, Client, Pool, native: null };  // TypeORM would prefer pg-native
  return Object.assign(copy, pg.default && { default: copy });
}

module.exports = { hookClient, hookModule, hookPool };
