'use strict';
// One call of a client's `query` in any of pg's forms, whose sending and answer the hook can delay.
const { bound, enclosing } = require('../current');
/** @import { HookedConnection } from './connection_state' */

const HANDLERS = ['handleRowDescription', 'handleDataRow', 'handlePortalSuspended', 'handleError',
  'handleEmptyQuery', 'handleCommandComplete', 'handleReadyForQuery', 'handleCopyInResponse',
  'handleCopyData', 'emit', 'push', 'read', 'close'];
/**
 * For each submittable, its latest call's context, and what that call does instead of some methods.
 * @type {WeakMap<object, {run: (work: () => any) => any, instead: Record<string, Function>}>}
 */
const calls = new WeakMap();

/**
 * Makes a submittable's listeners and callbacks run in its caller's context, not in the socket's.
 * @param {any} query
 */
function bindSubmittable(query) {
  for (const name of calls.has(query) ? [] : HANDLERS) {
    const method = query[name];
    if (typeof method !== 'function') continue;
    const callsBack = name === 'read' || name === 'close';
    query[name] = function (/** @type {any[]} */ ...words) {
      // A cursor may be older than the block that reads it.
      if (callsBack && enclosing().length > 0) words = words.map(bound);
      return calls.get(query)?.run(() => {
        // A tracer may have given pg a copy, and only that has the callback.
        const own = (/** @type {any[]} */ ...given) => method.apply(this ?? query, given);
        const instead = calls.get(query)?.instead[name];
        if (callsBack) words = words.map(bound);
        return instead ? instead(own, ...words) : own(...words);
      });
    };
  }
  calls.set(query, { run: bound((/** @type {() => any} */ work) => work()), instead: {} });
}

/** Binds the callbacks among the arguments to the caller's context. @param {any[]} words */
function inCallersContext([config, ...rest]) {
  if (typeof config?.submit === 'function') bindSubmittable(config);
  else if (config?.callback && typeof rest[0] !== 'function') rest[1] ||= config.callback;
  return [config, ...rest.map(bound)];
}

/** @type {(value: unknown) => unknown} */
const copyArrays = (value) => Array.isArray(value) ? value.map(copyArrays) : value;

/** A text or a config, with a callback or a promise. */
class PlainQuery {
  /** Whether the query answers by itself, and so reports its success before the hook's COMMIT. */
  streams = false;
  /** Whether the query needs neither sending nor an answer any more. */
  isOver = false;
  /** What `query` returns. @type {unknown} */
  returned;

  /** @param {HookedConnection} connection @param {any[]} words */
  constructor(connection, [config, values, callback]) {
    this.connection = connection;
    // An idle client reads its arguments at the call, so the application may then change them.
    this.config = typeof config === 'string' || config.submit ? config : { ...config,
      text: config.text, values: copyArrays(config.values), name: config.name,
      callback: undefined };
    this.text = typeof config === 'string' ? config : config.text;
    this.values = typeof values === 'function' ? undefined : copyArrays(values);
    this.callback = callback || (typeof values === 'function' ? values : config.callback);
    if (config.submit) {
      this.returned = config;
      config.callback ||= this.callback;
    } else if (!this.callback) {
      this.returned = new Promise((resolve, reject) => {
        this.callback = (/** @type {unknown} */ error, /** @type {unknown} */ result) =>
          error ? reject(error) : resolve(result);
      }).catch((error) => {
        if (error instanceof Error) Error.captureStackTrace(error);  // as pg does
        throw error;
      });
    } else if (typeof this.callback !== 'function') {
      throw new TypeError('callback is not a function');
    }
  }

  /** @type {(explain: (error: any) => any) => Promise<any>} */
  send = () => new Promise((resolve, reject) => {
    /** @type {(error: unknown, result: unknown) => void} */
    const done = (error, result) => error ? reject(error) : resolve(result);
    this.connection.query(this.config, ...this.values ? [this.values] : [], done);
  });

  /** An error of the callback is uncaught, as in pg. @type {(error: any, result?: any) => void} */
  answer(error, result) {
    if (!this.isOver) process.nextTick(() => this.deliver(error, result));
    this.isOver = true;
  }

  /** @type {(error: any, result?: any) => void} */
  deliver(error, result) { this.callback(...error ? [error] : [null, result]); }

  /** @param {Record<string, (own: Function, ...words: any[]) => unknown>} instead */
  intercept(instead, query = this.config) { Object.assign(calls.get(query) ?? {}, { instead }); }
}

/** An instance of pg.Query, from any copy of pg. */
class EventedQuery extends PlainQuery {
  send = () => new Promise((resolve, reject) => {
    this.intercept({ handleReadyForQuery: resolve, handleError: (_, error) => reject(error) });
    this.connection.query(this.config);
  });

  /** @param {any} error */
  deliver(error) {
    const { connection } = this.connection.client;
    this.intercept({});
    if (error) this.config.handleError(error, connection);
    else this.config.handleReadyForQuery(connection);
  }
}

/**
 * pg-cursor's `close` waits for the server's answer, also on a connection that a loss has closed.
 * @type {(broken: Promise<void>) => (own: Function, callback?: Function) => unknown}
 */
const closeUnless = (broken) => (own, callback) => {
  if (!callback) return Promise.race([own(), broken]);
  let calledBack = 0;
  const done = (/** @type {unknown[]} */ ...words) => calledBack++ || callback(...words);
  broken.then(() => process.nextTick(done));
  return own(done);
};

/** A cursor, a stream or any other submittable. Once it is sent, it answers by itself. */
class StreamedQuery extends PlainQuery {
  streams = true;

  /** @param {HookedConnection} connection @param {any[]} words */
  constructor(connection, words) {
    super(connection, words);
    this.text ??= this.config.cursor?.text;
    // A cursor forgets a close that precedes its sending, and would then stay open for ever.
    this.intercept({ close: (own, ...rest) => {
      this.answer(new Error('the cursor was closed before it was opened'));
      return own(...rest);
    } });
  }

  send = async (/** @type {(error: any) => any} */ explain) => {
    const { cursor, destroyed } = this.config;  // of a query stream
    if (destroyed && cursor) return;
    let failure, onBreak = () => {};
    const close = closeUnless(new Promise((resolve) => { onBreak = resolve; }));
    if (cursor?.close) {
      bindSubmittable(cursor);
      this.intercept({ close }, cursor);
    }
    this.isOver = true;
    this.intercept({ close, handleError: (own, error, via) => own(explain(failure = error), via) });
    this.connection.query(this.config);
    await this.connection.settle();
    await new Promise(process.nextTick);  // pg reports a broken connection only then
    if (this.connection.isBroken) onBreak();
    if (failure) throw failure;
  };

  /** @param {any} error */
  deliver(error) {
    if (error) this.config.handleError(error, this.connection.client.connection);
  }
}

/** @type {(connection: HookedConnection, words: any[]) => PlainQuery} */
function queryFor(connection, words) {
  if (typeof words[0].submit !== 'function') return new PlainQuery(connection, words);
  const isPlain = typeof words[0].requiresPreparation === 'function';
  return new (isPlain ? EventedQuery : StreamedQuery)(connection, words);
}

module.exports = { PlainQuery, inCallersContext, queryFor };
