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
/** The ConnectionLost errors of refused logins. */
const final = new WeakSet();

/** Whether the same call can succeed later. @type {(error: any) => boolean} */
const isTransient = (error) => error instanceof ConnectionLost ? !final.has(error)
  : TRANSIENT.test(error?.code) && !(error.code === '08P01'
    && (POOLER_REFUSES.test(error.message) || WRONG_PARAMETERS.test(error.message)));

/** Even a refused login may be repaired within a lease. @type {(error: unknown) => boolean} */
const mayBeTransient = (error) => error instanceof ConnectionLost || isTransient(error);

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

/** Whether an error of the application's work is transient. @param {unknown} thrown */
function isOutage(thrown) {
  const error = driverError(thrown);
  return error instanceof UnknownOutcome || isTransient(error)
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
  if (login && !isTransient(error)) final.add(result);
  return result;
}

module.exports = {
  isBreak, isBusy, isFatal, isMisconfigured, isOutage, isTransient, lost, mayBeTransient,
};
