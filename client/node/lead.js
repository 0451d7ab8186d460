'use strict';
// A leader that campaigns again after a loss. index.d.ts documents it.
const check = require('./arguments');
const { take } = require('./campaign');
const { Refused, driverError, isBreak, isOutage, isPassing } = require('./errors');
const { Lease } = require('./lease');
const { Link } = require('./link');
const { Owner, within } = require('./owner');
const { onSignals } = require('./signals');
const { SQL } = require('./sql');
const { pause } = require('./time');

/**
 * Calls `work` once. Returns `{ result }` if that ends the leading.
 * @param {Lease} lease @param {Owner<unknown>} owner @param {(owner: any) => any} work
 */
async function serve(lease, owner, work) {
  const { link } = lease, { db } = link.calls, end = link.members.get(lease);
  // The successor need not wait for work that is slow to notice a loss.
  lease.signal.addEventListener('abort', () => end?.());
  const interrupted = () => lease.reported || link.closing.aborted;
  let outage = false;
  try {
    const result = await within(owner, async () => {
      try {
        return await work(owner);
      } catch (error) {
        // Any error can stand for a loss or an outage. A network error of the application's counts
        // only if the client's connection broke too.
        outage = isOutage(error)
          || await lease.call(SQL.check, lease.me).then(() => false, isPassing)
          || isBreak(driverError(error)) && link.calls.db !== db;
        throw error;
      }
    });
    return interrupted() ? null : { result };
  } catch (/** @type {any} */ error) {
    if (!interrupted() && !outage && !isOutage(error)) throw error;
    if (!(error instanceof Refused) && error?.name !== 'AbortError') {
      link.complain(`stopped leading ${lease}: ${error}`);
    }
    await pause(100, link.closing);
    return null;
  }
}

/** @type {(connect: () => any, namespace: string, key: any, ...rest: any[]) => Promise<any>} */
async function lead(connect, namespace, key, ...rest) {
  const [options, work] = check.optionsAndWork(rest, true);
  const { signal, handleSignals, ...given } =
    check.options(options, 'lease', 'label', 'logger', 'maxHold', 'signal', 'handleSignals');
  const names = check.names(namespace, key), link = new Link(connect, given);

  function stop() {
    link.members.forEach((_, lease) => lease.drop());
    return link.close();
  }

  const unlisten = onSignals({ signal, handleSignals }, () => void stop(), { link,
    stopped: `stopped campaigning for ${new Lease(link, ...names)}`, call: 'lead' });
  try {
    while (!link.closing.aborted) {
      const lease = new Lease(link, ...names);
      const owner = await take(lease, { ...given, patient: true }, () => new Owner(lease));
      const ended = owner && await serve(lease, owner, work);
      if (ended) return ended.result;
    }
  } catch (error) {
    if (!link.closing.aborted) throw error;
  } finally {
    unlisten();
    await stop();
  }
}

module.exports = { lead };
