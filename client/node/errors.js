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
  ZF020: Refused, ZF012: SetupError, ZF013: Conflict, ZF016: Contended,
};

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
  return new (TYPES[code] ?? FenceError)(message, { code, detail });
}

/**
 * The error for a code that the database returned instead of raising it.
 * @param {string} code @param {string} problem @param {Record<string, unknown>} detail
 */
const errorFor = (code, problem, detail) =>
  new (TYPES[code] ?? FenceError)(`${code} ${problem}`, { code, detail: { code, ...detail } });

/**
 * What to throw if a commit got no reply, and `error` followed.
 * @param {unknown} error
 */
const inDoubt = (error) => error instanceof Refused
  ? Object.assign(new Refused(error.message, error), { inDoubt: true })
  : new UnknownOutcome('the commit was not confirmed, so it may or may not have happened',
    { cause: error });

/** Drizzle wraps the driver's error. @type {(error: any) => any} */
const driverError = (error) => error?.query && error.cause || error;

/** @type {(error: any) => boolean} */
const isBusy = (error) => /^SQLITE_BUSY/.test(error?.code);

/**
 * Whether the same call can succeed later. 25006 is a former primary's answer.
 * @type {(error: any) => boolean}
 */
const isPassing = (error) => error instanceof ConnectionLost || error instanceof Contended
  || isBusy(error) || ['25006', '40001', '40P01', '55P03', '57014'].includes(error?.code);

/** @param {string} message */
const warn = (message) => process.emitWarning(message, 'FenceWarning');

module.exports = {
  Conflict, ConnectionLost, Contended, FenceError, Refused, SetupError, Unconfirmed, UnknownOutcome,
  driverError, errorFor, inDoubt, isBusy, isPassing, refusalIn, warn,
};
