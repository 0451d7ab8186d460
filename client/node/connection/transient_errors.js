'use strict';
// The table of errors: which are transient, and which mean that the connection broke.
const { ConnectionLost, UnknownOutcome, driverError } = require('../errors');

/** @type {(error: any) => boolean} */
const isBusy = (error) => /^SQLITE_BUSY/.test(error?.code);

// The transient errors, which docs/reference/errors.md lists.
const TRANSIENT =
  /^(08...|57P0[1-5]|25P0[34]|53300|25006|40001|40P01|55P03|57014)$|^SQLITE_(BUSY|LOCKED)/;
// PgBouncer has one code, 08P01, for all its errors. PostgreSQL gives it to a wrong number of
// parameters.
const WRONG_PARAMETERS = /^bind message /;
const POOLER_REFUSES = new RegExp('authentication failed|no such (user|database)|does not exist'
  + '|login rejected|^not allowed|SSL required|unsupported startup parameter');
// Node's codes for a wrong certificate, and what pg itself refuses.
const WRONG_CERTIFICATE = /CERT|^UNABLE_TO_VERIFY|^HOSTNAME_MISMATCH/;
const DRIVER_REFUSES = /does not support SSL|^SASL: /;
// Passwords in a connection string, which an error of `connect` may quote.
const PASSWORDS = /(?<=:\/\/[^\s:/]*:)\S+(?=@)|(?<=password=)('[^']*'|[^\s&]+)/gi;
const GIVING_UP = '; giving up, because logins have been refused for ten leases';

/**
 * What each ConnectionLost or SetupError stands for. A refused login is final at a session's
 * `start`, and again when refusals have gone on for `too long`.
 * @typedef {{code?: string, final?: 'start' | 'too long'}} Origin
 * @type {WeakMap<object, Origin>}
 */
const origins = new WeakMap();

/** Whether the same call can succeed later. @type {(error: any) => boolean} */
const isTransient = (error) => error instanceof ConnectionLost ? !origins.get(error)?.final
  : TRANSIENT.test(error?.code) && !(error.code === '08P01'
    && (POOLER_REFUSES.test(error.message) || WRONG_PARAMETERS.test(error.message)));

/** Even a refused login may be repaired within a lease. @type {(error: unknown) => boolean} */
const mayBeTransient = (error) => error instanceof ConnectionLost || isTransient(error);

/** A proxy gives XX000 to an outage, and to a wrong password. @type {(error: any) => boolean} */
const isWrongPassword = (error) => /authentication failed/.test(error.message);

/** Whether the table calls a failure to connect final. @type {(error: any) => boolean} */
const isRefusedLogin = (error) => error?.severity
  ? error.code === 'XX000' ? isWrongPassword(error) : !isTransient(error)
  : WRONG_CERTIFICATE.test(error?.code) || DRIVER_REFUSES.test(error?.message);

/** This ends even a call whose campaign has been answered. @type {(error: any) => boolean} */
const isLockedOut = (error) => origins.get(error)?.final === 'too long';

/** @type {(error: unknown) => boolean} */
const isDiskFull = (error) => /^(53100|SQLITE_FULL)$/.test(driverError(error)?.code);

/** Notes the code of the server's error. @param {Error} error replaces it @param {string} code */
function standingFor(error, code) {
  origins.set(error, { code });
  return error;
}

/** Of a replacement, the driver's. @type {(error: any) => string | undefined} */
const codeOf = (error) => [error?.code, origins.get(error)?.code]
  .find((code) => typeof code === 'string');

/** The severity is translated, so the codes are needed too. @type {(error: any) => boolean} */
const isFatal = (error) => error?.severity === 'FATAL' || error?.severity === 'PANIC'
  || /^(08...|57P0.|25P0[34])$/.test(error?.code) && !WRONG_PARAMETERS.test(error.message);
const BROKEN = /(Connection terminated|Client .* not queryable|database connection is not open)/;
/** @type {(error: any) => boolean} */
const isBreak = (error) => isFatal(error) || Boolean((error?.errors?.[0] ?? error)?.syscall)
  || error?.code === 'ECONNRESET'  // it has no syscall during the TLS handshake
  || BROKEN.test(error?.message);

/** Whether an error of the application's work is transient. @param {unknown} thrown */
function isOutage(thrown) {
  const error = driverError(thrown);
  return error instanceof UnknownOutcome || isTransient(error)
    || isFatal(error) && !/^(08|22|28|3D|42|55)/.test(error.code)  // refused logins and settings
      && !isWrongPassword(error)
    || /^(Connection terminated unexpectedly|Client has encountered)/.test(error?.message);
}

/**
 * The error for a connection that broke or could not be opened.
 * @param {any} error the driver's. It becomes the cause only if it comes from `connecting`, because
 *   that of a statement can quote the writer.
 * @param {{final?: Origin['final']}} [connecting]
 */
function lost(error, connecting) {
  const reason = String(error.message || error.code || error).replace(PASSWORDS, '(password)');
  const end = connecting?.final === 'too long' ? GIVING_UP : '';
  const result = new ConnectionLost(`no connection to the database: ${reason}${end}`,
    { cause: connecting && error });
  origins.set(result, { code: error.code, ...connecting });
  return result;
}

module.exports = {
  GIVING_UP, codeOf, isBreak, isBusy, isDiskFull, isFatal, isLockedOut, isOutage, isRefusedLogin,
  isTransient, lost, mayBeTransient, standingFor,
};
