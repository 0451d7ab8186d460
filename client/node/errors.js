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

/** @type {Record<string, typeof FenceError>} */
const TYPES = {
  ZF001: Refused, ZF002: Refused, ZF003: Refused, ZF004: Refused, ZF007: Refused, ZF009: Refused,
  ZF020: Refused, ZF012: SetupError, ZF013: Conflict, ZF016: Contended, ZF017: Contended,
};

// The characters that core/base/escape.cc escapes. They could forge a line or steer a terminal.
const CONTROL = /[\p{Cc}\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069]/gu;
/** @type {(text: string) => string} */
const escape = (text) =>
  text.replace(CONTROL, (one) => `\\u${one.charCodeAt(0).toString(16).padStart(4, '0')}`);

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

/**
 * What to throw if a commit got no reply, and `error` followed.
 * @param {unknown} error
 */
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

/** @type {(error: any) => boolean} */
const isBusy = (error) => /^SQLITE_BUSY/.test(error?.code);

// The transient errors, which docs/reference/errors.md lists.
const PASSING =
  /^(08...|57P0[1-5]|25P0[34]|53300|25006|40001|40P01|55P03|57014)$|^SQLITE_(BUSY|LOCKED)/;
// PgBouncer has one code, 08P01, for all its errors. PostgreSQL gives it to a wrong number of
// parameters.
const WRONG_PARAMETERS = /^bind message /;
const POOLER_REFUSES = new RegExp('authentication failed|no such (user|database)|does not exist'
  + '|login rejected|^not allowed|SSL required|unsupported startup parameter');
/** The ConnectionLost errors of refused logins. */
const final = new WeakSet();

/** Whether the same call can succeed later. @type {(error: any) => boolean} */
const isPassing = (error) => error instanceof ConnectionLost ? !final.has(error)
  : PASSING.test(error?.code) && !(error.code === '08P01'
    && (POOLER_REFUSES.test(error.message) || WRONG_PARAMETERS.test(error.message)));

/** Even a refused login may be repaired within a lease. @type {(error: unknown) => boolean} */
const mayPass = (error) => error instanceof ConnectionLost || isPassing(error);

/**
 * After a good start this is transient, as when policy quorum lacks a standby for a while.
 * @type {(error: any) => boolean}
 */
const isMisconfigured = (error) => error?.code === 'ZF012';

/** The severity is translated, so the codes are needed too. @type {(error: any) => boolean} */
const isFatal = (error) => error?.severity === 'FATAL'
  || /^(08...|57P0.|25P0[34])$/.test(error?.code) && !WRONG_PARAMETERS.test(error.message);
const BROKEN = /(Connection terminated|Client .* not queryable|database connection is not open)/;
/** @type {(error: any) => boolean} */
const isBreak = (error) => isFatal(error) || Boolean((error?.errors?.[0] ?? error)?.syscall)
  || error?.code === 'ECONNRESET'  // it has no syscall during the TLS handshake
  || BROKEN.test(error?.message);

/** Whether an error of the application's work passes. @param {unknown} thrown */
function isOutage(thrown) {
  const error = driverError(thrown);
  return error instanceof UnknownOutcome || isPassing(error)
    || isFatal(error) && !/^(08|22|28|3D|42|55)/.test(error.code)  // refused logins and settings
    || /^(Connection terminated unexpectedly|Client has encountered)/.test(error?.message);
}

/**
 * The error for a connection that broke or could not be opened.
 * @param {any} error the driver's @param {boolean} [login] the server has answered a login with it
 */
function lost(error, login = error.code === '08P01') {
  const reason = error.message || error.code;
  const result = new ConnectionLost(`no connection to the database: ${reason}`);
  if (login && !isPassing(error)) final.add(result);
  return result;
}

module.exports = {
  Conflict, ConnectionLost, Contended, FenceError, Refused, SetupError, Unconfirmed, UnknownOutcome,
  driverError, errorFor, escape, hide, inDoubt, isBreak, isBusy, isFatal, isMisconfigured, isOutage,
  isPassing, lost, mayPass, refusalIn,
};
