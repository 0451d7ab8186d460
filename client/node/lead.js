'use strict';
// A leader that campaigns again after a loss. index.d.ts documents it.
const check = require('./arguments');
const { take } = require('./campaign');
const { isBreak, isFatal } = require('./connection');
const { ConnectionLost, Refused, UnknownOutcome, driverError, warn } = require('./errors');
const { Link } = require('./link');
const { Owner, within } = require('./owner');
const { pause } = require('./time');

const SIGNALS = ['SIGTERM', 'SIGINT'];

/** @type {(connect: () => any, namespace: string, key: any, ...rest: any[]) => Promise<any>} */
async function lead(connect, namespace, key, ...rest) {
  const [options, work] = check.optionsAndWork(rest, true);
  const { signal, ...given } = check.options(options, 'lease', 'label', 'maxHold', 'signal');
  const names = check.names(namespace, key), link = new Link(connect, given);

  /** Without the handlers, a second signal ends a process whose work does not return. */
  function stop() {
    for (const name of SIGNALS) process.off(name, stop);
    signal?.removeEventListener('abort', stop);
    link.members.forEach((_, lease) => lease.drop());
    return link.close();
  }

  for (const name of SIGNALS) process.on(name, stop);
  signal?.addEventListener('abort', stop);
  try {
    while (!signal?.aborted && !link.closing.aborted) {
      const term = await take(link, names, given, (lease) => ({ lease, owner: new Owner(lease) }));
      if (!term) break;
      // The successor need not wait for work that is slow to notice a loss.
      const end = link.members.get(term.lease);
      term.lease.signal.addEventListener('abort', () => end?.());
      const interrupted = () => term.lease.reported || link.closing.aborted;
      const { db } = link.calls;
      try {
        const result = await within(term.owner, work);
        if (!interrupted()) return result;
      } catch (/** @type {any} */ error) {
        // A network error of the application's counts only if the client's connection broke too.
        const cause = driverError(error);
        const outage = error instanceof ConnectionLost || error instanceof UnknownOutcome
          || isFatal(cause) || isBreak(cause) && link.calls.db !== db;
        if (!interrupted() && !outage) throw error;
        if (!(error instanceof Refused) && error?.name !== 'AbortError') {
          warn(`${link.label} stopped leading ${term.lease}: ${error}`);
        }
        await pause(100, link.closing);
      }
    }
  } catch (error) {
    if (!link.closing.aborted) throw error;
  } finally {
    await stop();
  }
}

module.exports = { lead };
