'use strict';
// Prisma sends all batches and `findUnique` calls of one tick in the first caller's context, which
// would let a deposed owner write as another. So each context gets its own turn of the event loop.
const { EventEmitter } = require('node:events');
const { setImmediate } = require('node:timers');
const { enclosing, storage } = require('../current');
const { SetupError } = require('../errors');
const { Block, currentBlocks, keepJobsDue } = require('./current_block');

const USAGE = 'new PrismaClient({ adapter: new PrismaPg(followOwner(new pg.Pool())) })'
  + '.$extends(prismaExtension)';

let isExtended = false;
/** The next turn of each context that waits for one. @type {Map<unknown, Promise<void>>} */
const turns = new Map();
/** The turns that are awaited, or whose tick may not have ended. */
let openTurns = 0;

function nextTurn() {
  const context = storage.getStore();
  if (turns.has(context)) return turns.get(context);
  openTurns += 1;
  // Node runs all ticks and promise jobs between two immediates.
  turns.set(context, new Promise((resolve) => {
    setImmediate(() => resolve(void turns.delete(context)));
    setImmediate(() => { openTurns -= 1; });
  }));
  return turns.get(context);
}

/**
 * A hooked pool answers a probe by itself, because the caller's transaction may have its last
 * client. Returns nothing for any other caller.
 */
function clientForProbe() {
  const [scope] = enclosing();
  if (!scope?.isProbe) return undefined;
  scope.isSeen = true;
  /** @type {(config: any, values: unknown, callback?: Function) => unknown} */
  function query({ text }, _, callback) {
    const answer = /^(BEGIN|SET |SELECT 1\b|COMMIT|ROLLBACK)/.test(text)
      ? Promise.resolve({ rows: [], fields: [] })
      : Promise.reject(new SetupError("Prisma has mixed a call with prismaExtension's probe"));
    return !callback ? answer
      : answer.then((result) => callback(null, result), (error) => callback(error));
  }
  return Object.assign(new EventEmitter(), { query, release() {} });
}

/** The turns rely on Prisma's timing, so two batches test it. @param {any} client */
async function probe(client) {
  const scopes = [1, 2].map(() => ({ unfenced: true, isProbe: true, isSeen: false }));
  await Promise.allSettled(scopes.map((scope) => storage.run([scope],
    async () => await client.$transaction([client.$queryRaw`SELECT 1`]))));
  if (scopes.every(({ isSeen }) => isSeen)) return;
  throw new SetupError(scopes.some(({ isSeen }) => isSeen)
    ? 'this version of Prisma mixes the calls of different owners; upgrade fencedb'
    : `this Prisma client does not use a hooked pool; write ${USAGE}`);
}

/** @param {any} client @param {{passed?: Promise<void>}} probed shared with later extensions */
function extend(client, probed) {
  /** @type {any} */
  const extended = client.$extends({
    name: 'fencedb',
    query: {
      /** @param {{args: unknown, query: (args: unknown) => unknown}} call */
      async $allOperations({ args, query }) {
        const { blocks } = currentBlocks(), isOwned = blocks.length > 0;
        // A block's end must wait for these delays, during which the pool sees nothing. It must not
        // wait for the whole call, which never ends if another call of its batch is invalid.
        const done = Block.track(blocks);
        try {
          if (isOwned) await (probed.passed ??= probe(extended));
          if (isOwned || storage.getStore() || openTurns > 0) await nextTurn();
        } catch (/** @type {any} */ error) {
          keepJobsDue(blocks, error.message);
          throw error;
        } finally {
          done();
        }
        try {
          return await query(args);
        } catch (/** @type {any} */ error) {
          // Prisma keeps only the code and the message of an error that it does not know.
          if (/^ZF/.test(error?.code)) error.cause ??= blocks.at(-1)?.refusal;
          throw error;
        }
      },
    },
    client: {
      // A later extension goes before this one, or it could delay a call into another owner's turn.
      $extends: (/** @type {unknown} */ later) => typeof later === 'function' ? later(extended)
        : extend(client.$extends(later), probed),
    },
  });
  return extended;
}

/** @param {any} client */
function prismaExtension(client) {
  if (typeof client?.$extends !== 'function') throw new TypeError(`write ${USAGE}`);
  isExtended = true;
  return extend(client, {});
}

/** Only its listener on the pool reveals Prisma's adapter. A minifier keeps these words of it. */
const LISTENER = /Error from idle pool client[^]*onPoolError/;

/** @param {EventEmitter} [pool] */
function requireExtension(pool) {
  if (!isExtended && pool?.listeners('error').some((one) => LISTENER.test(`${one}`))) {
    throw new SetupError(`Prisma would mix the calls of different owners; write ${USAGE}`);
  }
}

module.exports = { clientForProbe, prismaExtension, requireExtension };
