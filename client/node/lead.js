'use strict';
// A leader's terms: it campaigns again after a loss. index.d.ts documents it.
const check = require('./arguments');
const { now, pause } = require('./clock');
const { SQL } = require('./connection/statements');
const { isBreak, isOutage, isTransient } = require('./connection/transient_errors');
const { Refused, driverError } = require('./errors');
const { take } = require('./lease/campaign');
const { SessionState } = require('./lease/session_state');
const { Lease } = require('./lease/states');
const { unlessStuck } = require('./lease/stuck_work');
const { Owner, within } = require('./owner');
const { onSignals } = require('./signals');
const { TERM_INTERVAL } = require('./timing');

/**
 * Calls `work` once. Returns `{ result }` if that ends the leading.
 * @param {Lease} lease @param {Owner<unknown>} owner @param {(owner: any) => any} work
 */
async function serve(lease, owner, work) {
  const { session } = lease, { db } = session.calls, end = session.leases.get(lease);
  // The successor need not wait for work that is slow to notice a loss.
  lease.signal.addEventListener('abort', () => end?.());
  const interrupted = () => lease.state === 'lost' || session.closing.aborted;
  let outage = false;
  try {
    const result = await within(owner, async () => {
      try {
        return await lease.stallWatch.watch(() => work(owner));
      } catch (error) {
        // Any error can stand for a loss or an outage. A network error of the application's counts
        // only if the client's connection broke too.
        outage = isOutage(error)
          || await lease.call(SQL.check, lease.me).then(() => false, isTransient)
          || isBreak(driverError(error)) && session.calls.db !== db;
        throw error;
      }
    });
    return interrupted() ? null : { result };
  } catch (/** @type {any} */ error) {
    if (!interrupted() && !outage && !isOutage(error)) throw error;
    if (!(error instanceof Refused) && error?.name !== 'AbortError') {
      session.outage.report(`stopped leading ${lease}: ${error}`);
    }
    return null;
  }
}

/** @type {(connect: () => any, namespace: string, key: any, ...rest: any[]) => Promise<any>} */
async function lead(connect, namespace, key, ...rest) {
  const [options, work] = check.optionsAndWork(rest, true);
  const { signal, handleSignals, ...given } =
    check.options(options, ...check.SESSION, 'maxHold', 'signal', 'handleSignals');
  const names = check.names(namespace, key), session = new SessionState(connect, given);

  function stop() {
    session.leases.forEach((_, lease) => lease.drop());
    return session.close();
  }

  const unlisten = onSignals({ signal, handleSignals }, () => void stop(), { logger: session.logger,
    stopped: `stopped campaigning for ${new Lease(session, ...names)}`, call: 'lead' });
  try {
    for (let hasLed = false; !session.closing.aborted; hasLed = true) {
      const lease = new Lease(session, ...names);
      const goal = { ...given, awaitsDatabase: true, resumes: true, hasLed };
      const owner = await take(lease, goal, () => new Owner(lease)), began = now();
      const ended = owner && await unlessStuck(lease, serve(lease, owner, work));
      if (ended) return ended.result;
      // Work that fails at once must not use up epochs at full speed.
      await pause(began + TERM_INTERVAL - now(), session.closing);
    }
  } catch (error) {
    if (!session.closing.aborted) throw error;
  } finally {
    unlisten();
    await stop();
  }
}

module.exports = { lead };
