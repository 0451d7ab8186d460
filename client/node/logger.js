'use strict';
// A session's warnings, for the application's logger or else as process warnings.
const { escape } = require('./errors');
/** @import { Logger, Warning } from './index' */

/**
 * @typedef {object} About
 * @property {{namespace: string, key?: string}} [subject] a lease, or a fleet's roster
 * @property {any} [error] whose code is passed on. Its other members could quote a writer.
 * @property {boolean} [traced] the error's stack is shown too
 */
/** @typedef {(event: Warning['event'], message: string, about?: About) => void} Warn */

const MOST_TOLD = 4096;
/** For each logger, the messages of `warnOnce`. @type {WeakMap<Logger, Set<string>>} */
const told = new WeakMap();

/** @type {Logger} */
const PROCESS = {
  warn: ({ message, trace }) =>
    process.emitWarning(message, { type: 'FenceWarning', detail: trace }),
};

class SessionLogger {
  #label; #logger;

  /** @param {string} label @param {Logger} [logger] */
  constructor(label, logger = PROCESS) {
    this.#label = label;
    this.#logger = logger;
  }

  /** The message goes on after the session's label. @type {Warn} */
  warn(event, message, about) { this.#emit(event, `${this.#label} ${message}`, about); }

  /** @type {Warn} */
  #emit(event, message, { subject, error, traced } = {}) {
    const trace = traced && String(error?.stack).match(/^ +at .*/gm)?.map(escape).join('\n');
    /** @type {Warning} */
    const warning = {
      event, message: escape(message), label: this.#label,
      ...subject && { namespace: subject.namespace },
      ...subject?.key !== undefined && { key: subject.key },
      ...typeof error?.code === 'string' && { code: error.code },
      ...trace && { trace },
    };
    if (this.#logger === PROCESS) return void PROCESS.warn(warning);
    // Later, so that a logger which throws or calls the session cannot disturb the caller's work.
    Promise.resolve().then(() => this.#logger.warn(warning)).catch(() => PROCESS.warn(warning));
  }

  /**
   * For what every connection or call repeats.
   * @param {Warning['event']} event @param {string} message @param {string} remedy
   * @param {About} [about]
   */
  warnOnce(event, message, remedy, about) {
    const messages = told.get(this.#logger) ?? new Set();
    if (messages.has(message)) return;
    if (messages.size >= MOST_TOLD) messages.clear();
    told.set(this.#logger, messages.add(message));
    this.#emit(event, `${message}; ${remedy}`, about);
  }
}

module.exports = { SessionLogger };
