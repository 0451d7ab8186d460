'use strict';
// A leader that campaigns again after a loss. index.d.ts documents it.
const check = require('./arguments');
const { take } = require('./lease/campaign');
const { Refused, driverError, isBreak, isOutage, isPassing } = require('./errors');
const { Lease } = require('./lease/states');
const { Link } = require('./lease/session_state');
const { Owner, within } = require('./owner');
const { onSignals } = require('./signals');
const { SQL } = require('./connection/statements');
const { now, pause } = require('./clock');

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
        return await lease.progress.watch(() => work(owner));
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

/**
 * Waits for the end of the ownership, and returns whether the work then stays stuck.
 * @param {Lease} lease @param {number} maxStall @param {AbortSignal} ended aborts with the term
 */
async function staysStuck(lease, maxStall, ended) {
  const { link } = lease, running = () => lease.progress.working && !link.closing.aborted;
  await lease.wait(Infinity);
  if (!lease.reported) return false;
  // Work that waits for the database is not at fault, and a restart would not help it. On SQLite,
  // the work itself may have the lock that the release needs.
  while (running() && !link.sqlite && !lease.superseded && !lease.released) await pause(50, ended);
  await Promise.all(link.cancels);  // only then does the work's statement fail
  const end = now() + (lease.stalled ? 0 : maxStall) + link.lease;
  while (running() && now() < end) await pause(end - now(), ended);
  return running();
}

/**
 * Settles like the term, but with `maxStall` throws the loss if the work does not end after it.
 * @type {<T>(lease: Lease, term: Promise<T>) => Promise<T>}
 */
async function unlessStuck(lease, term) {
  const { label, log, maxStall = Infinity } = lease.link, ended = new AbortController();
  if (maxStall === Infinity) return term;
  term.catch(() => {}).then(() => ended.abort());
  if (!await staysStuck(lease, maxStall, ended.signal)) return term;
  log.warn('stuck', `${label} cannot lead again, because its work has not ended since the loss of`
    + ` ${lease}; restart the process`, { subject: lease });
  throw lease.loss;
}

/** @type {(connect: () => any, namespace: string, key: any, ...rest: any[]) => Promise<any>} */
async function lead(connect, namespace, key, ...rest) {
  const [options, work] = check.optionsAndWork(rest, true);
  const { signal, handleSignals, ...given } =
    check.options(options, ...check.SESSION, 'maxHold', 'signal', 'handleSignals');
  const names = check.names(namespace, key), link = new Link(connect, given);

  function stop() {
    link.members.forEach((_, lease) => lease.drop());
    return link.close();
  }

  const unlisten = onSignals({ signal, handleSignals }, () => void stop(), { link,
    stopped: `stopped campaigning for ${new Lease(link, ...names)}`, call: 'lead' });
  try {
    for (let hasLed = false; !link.closing.aborted; hasLed = true) {
      const lease = new Lease(link, ...names);
      const goal = { ...given, patient: true, resumes: true, hasLed };
      const owner = await take(lease, goal, () => new Owner(lease));
      const ended = owner && await unlessStuck(lease, serve(lease, owner, work));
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
