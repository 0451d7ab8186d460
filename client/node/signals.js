'use strict';
// What stops a leader or a member of a fleet: SIGTERM, SIGINT, or the application's AbortSignal.

const SIGNALS = ['SIGTERM', 'SIGINT'];
const LINGERING = 5000;  // a process that runs for this long after it has stopped is told why

/**
 * Calls `stop` at the first signal, and returns the function that ends the listening.
 * @param {import('./index').SignalOptions} options @param {() => Promise<void> | void} stop
 * @param {{logger: import('./logger').SessionLogger, stopped: string, call: string}} warning
 */
function onSignals({ signal, handleSignals = true }, stop, { logger, stopped, call }) {
  function unlisten() {
    for (const name of SIGNALS) process.off(name, onSignal);
    signal?.removeEventListener('abort', end);
  }

  /** Without the handlers, a second signal ends a process whose work does not return. */
  function end() {
    unlisten();
    return stop();
  }

  /** @param {string} name */
  async function onSignal(name) {
    await end();
    const message = `is still running, but ${stopped} at ${name}; let the work end`
      + ` when its signal aborts, and when ${call} returns, close your servers and pools, or pass`
      + ' handleSignals: false';
    setTimeout(() => logger.warn('still-running', message), LINGERING).unref();
  }

  if (handleSignals) for (const name of SIGNALS) process.on(name, onSignal);
  signal?.addEventListener('abort', end);
  if (signal?.aborted) end();
  return unlisten;
}

module.exports = { onSignals };
