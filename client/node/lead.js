'use strict';
// A leader's terms: it campaigns again after a loss. index.d.ts documents it.
const check = require('./arguments');
const { now, pause } = require('./clock');
const { SQL } = require('./connection/statements');
const { isBreak, isDiskFull, isLockedOut, isOutage } = require('./connection/transient_errors');
const { ConnectionLost, Refused, driverError } = require('./errors');
const { take } = require('./lease/campaign');
const { WorkPauses, logFailedWork } = require('./lease/failed_work');
const { SessionState } = require('./lease/session_state');
const { Lease } = require('./lease/states');
const { timeToStop, unlessStuck } = require('./lease/stuck_work');
const { Owner, within } = require('./owner');
const { onSignals } = require('./signals');
const { TERM_INTERVAL } = require('./timing');

const STOP_TIMEOUT = 10_000;

/** @type {(error: unknown) => boolean} */
const isTrouble = (error) => isOutage(error) || driverError(error) instanceof ConnectionLost;

/**
 * Calls `work` once. Returns `{ result }` if that ends the leading.
 * @param {Lease} lease @param {Owner<unknown>} owner
 * @param {{work: (owner: any) => any, retry?: boolean, pauses?: WorkPauses, what?: string,
 *   stopping: AbortSignal, retryAt?: () => number}} leader `what` and `retryAt` are a job's
 */
async function serve(lease, owner, { work, retry, pauses, what = 'leading', stopping, retryAt }) {
  const { session } = lease, { db } = session.calls, end = session.leases.get(lease), began = now();
  // The successor need not wait for work that is slow to notice a loss. It does wait after a stop.
  lease.signal.addEventListener('abort', () => {
    if (lease.state !== 'lost') return;
    const ms = timeToStop(lease);
    if (ms > 0) setTimeout(() => end?.(), ms).unref();
    else end?.();
  });
  const interrupted = () => lease.state === 'lost' || stopping.aborted;
  let outage = false;
  try {
    const result = await within(owner, async () => {
      try {
        return await lease.stallWatch.watch(() => work(owner));
      } catch (error) {
        // Any error can stand for a loss or an outage. A network error of the application's counts
        // only if the client's connection broke too.
        outage = isTrouble(error)
          || await lease.call(SQL.check, lease.me).then(() => false, (next) => next !== lease.loss)
          || isBreak(driverError(error)) && session.calls.db !== db;
        throw error;
      }
    });
    pauses?.reset(lease);
    return interrupted() ? null : { result };
  } catch (/** @type {any} */ error) {
    const failed = isDiskFull(error) || !interrupted() && !outage && !isTrouble(error);
    if (isLockedOut(error) || failed && !retry && !isDiskFull(error)) throw error;
    if (failed || !(error instanceof Refused) && error?.name !== 'AbortError') {
      logFailedWork(lease, what, error, stopping.aborted ? undefined : retryAt?.());
    }
    pauses?.failed(lease, began, failed);
    return null;
  }
}

/**
 * Gives the work time to end after a stop, so that the successor does not begin beside it.
 * @param {Lease} lease @param {Promise<unknown>} run ends with the work
 */
async function awaitStopped(lease, run, limit = STOP_TIMEOUT) {
  const ended = new AbortController(), end = () => ended.abort();
  run.then(end, end);
  await pause(limit, ended.signal);
  if (!lease.stallWatch.working || ended.signal.aborted) return;
  lease.session.logger.warn('stuck', `gives up ${lease}, whose work has not ended within ${limit}`
    + ' ms of its stop', { subject: lease });
}

/** @type {(connect: () => any, namespace: string, key: any, ...rest: any[]) => Promise<any>} */
async function lead(connect, namespace, key, ...rest) {
  const [options, work] = check.optionsAndWork(rest, true);
  const { signal, handleSignals, retry, ...given } =
    check.options(options, ...check.SESSION, 'maxHold', 'signal', 'handleSignals', 'retry');
  const names = check.names(namespace, key), session = new SessionState(connect, given);
  const pauses = new WorkPauses(), stopper = new AbortController(), stopping = stopper.signal;
  /** @type {{lease: Lease, run: Promise<unknown>} | undefined} */
  let term;

  async function stop() {
    stopper.abort();
    session.leases.forEach((_, lease) => lease.drop());
    if (term?.lease.state === 'released' && term.lease.stallWatch.working) {
      await awaitStopped(term.lease, term.run);
    }
    await session.close();
  }

  const unlisten = onSignals({ signal, handleSignals }, stop, { logger: session.logger,
    stopped: `stopped campaigning for ${new Lease(session, ...names)}`, call: 'lead' });
  try {
    for (let answered = false; !stopping.aborted; answered = true) {
      const lease = new Lease(session, ...names);
      const goal = { ...given, awaitsDatabase: true, resumes: true, answered };
      const owner = await take(lease, goal, () => new Owner(lease)), began = now();
      if (owner) {
        lease.announce();
        // The work can stop its own leader before `serve` returns, so the term is noted first.
        const { promise: run, resolve } = Promise.withResolvers();
        term = { lease, run };
        resolve(serve(lease, owner, { work, retry, pauses, stopping }));
        const ended = await unlessStuck(lease, run);
        if (ended) return ended.result;
      }
      // Work that fails at once must not use up epochs at full speed.
      const next = Math.max(began + TERM_INTERVAL, pauses.until(lease.key));
      await pause(next - now(), stopping);
    }
  } catch (error) {
    if (!stopping.aborted) throw error;
  } finally {
    unlisten();
    await stop();
  }
}

module.exports = { STOP_TIMEOUT, awaitStopped, lead, serve };
