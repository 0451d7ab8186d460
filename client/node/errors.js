'use strict';
// The package's errors. Errors that do not concern Fence stay those of the driver.

class FenceError extends Error {
  /**
   * @param {string} message
   * @param {{code?: string | null, detail?: Record<string, unknown>, cause?: unknown}} [options]
   */
  constructor(message, { code = null, detail = {}, cause } = {}) {
    super(message, cause === undefined ? {} : { cause });
    this.code = code;
    this.detail = detail;
  }

  get name() { return this.constructor.name; }
}

class Refused extends FenceError { inDoubt = false; }
class Contended extends FenceError {}
class Conflict extends FenceError {}
class SetupError extends FenceError {}
class ConnectionLost extends FenceError {}
class UnknownOutcome extends FenceError {}
/** Internal: a cancelled wait for the standbys, which is handled like a lost reply. */
class Unconfirmed extends ConnectionLost {}

// A minifier renames classes, but not an object's keys.
for (const [value, type] of Object.entries({
  Conflict, ConnectionLost, Contended, FenceError, Refused, SetupError, Unconfirmed, UnknownOutcome,
})) Object.defineProperty(type, 'name', { value });

/** @type {Record<string, typeof FenceError>} */
const TYPES = {
  ZF001: Refused, ZF002: Refused, ZF003: Refused, ZF004: Refused, ZF007: Refused, ZF009: Refused,
  ZF020: Refused, ZF012: SetupError, ZF013: Conflict, ZF016: Contended, ZF017: Contended,
};

const TOO_OLD = 'Fence in this database is older than 0.4.0; install the current release, and then'
  + ' run `fence install`';

// The characters that core/base/escape.cc escapes. They could forge a line or steer a terminal.
const CONTROL = /[\p{Cc}\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069]/gu;
/** @type {(text: string) => string} */
const escape = (text) =>
  text.replace(CONTROL, (one) => `\\u${one.charCodeAt(0).toString(16).padStart(4, '0')}`);
/** @type {(name: string) => string} */
const quoted = (name) => `"${escape(name.replace(/["\\]/g, '\\$&'))}"`;

/**
 * Converts a driver's error, if it carries one of Fence's codes. The driver's error does not
 * become the cause, because its context can quote the writer.
 * @param {any} error
 */
function refusalIn(error) {
  if (error instanceof FenceError) return error;
  let message, json;
  if (/^ZF\d{3}$/.test(error?.code)) {
    message = `${error.code} ${error.message}; hint: ${error.hint}`;
    json = error.detail ?? '';
  } else if (/^SQLITE_/.test(error?.code) && /^ZF\d{3} /.test(error.message)) {
    // Names before the detail can hold anything. Inside it, their quotes are escaped.
    const at = error.message.lastIndexOf(' {"code":"ZF');
    message = at < 0 ? error.message : error.message.slice(0, at);
    json = error.message.slice(message.length + 1);
  } else {
    return null;
  }
  const code = message.slice(0, 5);
  /** @type {Record<string, unknown>} */
  let detail = {};
  try {
    if (json.startsWith('{')) detail = JSON.parse(json);
  } catch {
    // A name in a message that has no detail.
  }
  return new (TYPES[code] ?? FenceError)(escape(message), { code, detail });
}

/**
 * The error for a code that the database returned instead of raising it.
 * @param {string} code @param {string} problem @param {Record<string, unknown>} detail
 */
const errorFor = (code, problem, detail) => new (TYPES[code] ?? FenceError)(
  escape(`${code} ${problem}`), { code, detail: { code, ...detail } });

/** What to throw if a commit got no reply, and `error` followed. @param {unknown} error */
const inDoubt = (error) => error instanceof Refused
  ? Object.assign(new Refused(error.message, error), { inDoubt: true })
  : new UnknownOutcome('the commit was not confirmed, so it may or may not have happened',
    { cause: error });

/**
 * The driver's error, which an ORM puts into one that also has the statement.
 * @type {(error: any) => any}
 */
const driverError = (error) => (error?.query || error?.sql)
  && [error.cause, ...Object.values(error)].find((inner) => inner instanceof Error) || error;

/**
 * Removes the writer from an error and those inside it, where libraries put their parameters.
 * Arrays and plain objects are replaced, not changed, because the application may use them again.
 * @type {(value: any, writer: string | null, depth?: number) => any}
 */
function hide(value, writer, depth = 5) {
  if (!writer || !value || depth === 0) return value;
  if (typeof value === 'string') return value.replaceAll(writer, '(writer)');
  const plain = Array.isArray(value) || Object.getPrototypeOf(value) === Object.prototype;
  if (!plain && !(value instanceof Error)) return value;
  let result = value;
  for (const [name, { get }] of Object.entries(Object.getOwnPropertyDescriptors(value))) {
    if (get && name !== 'stack') continue;  // it could throw
    const member = value[name], hidden = hide(member, writer, depth - 1);
    if (Object.is(hidden, member)) continue;
    if (plain && result === value) result = Array.isArray(value) ? [...value] : { ...value };
    Reflect.set(result, name, hidden);
  }
  return result;
}

module.exports = {
  Conflict, ConnectionLost, Contended, FenceError, Refused, SetupError, Unconfirmed, UnknownOutcome,
  TOO_OLD, driverError, errorFor, escape, hide, inDoubt, quoted, refusalIn,
};
