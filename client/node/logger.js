'use strict';
// A session's events, for the application's logger. Without one, warnings are process warnings.
const { Console } = require('node:console');
const { withoutOwner } = require('./current');
const { escape } = require('./errors');
/** @import { Logger, Warning } from './index' */

/**
 * @typedef {object} About
 * @property {{namespace: string, key?: string, epoch?: bigint, granted?: boolean}} [subject]
 *   a lease, or a fleet's roster
 * @property {any} [error] whose code is passed on. Its other members could quote a writer.
 * @property {boolean} [traced] the error's stack is shown too
 * @property {{host: string, durationMs: number}} [fields] of an outage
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
  info(event, message, about) {
    const logger = this.#logger;
    // A console would write to standard output, which belongs to the application.
    if (typeof logger.info !== 'function' || logger instanceof Console
      || logger.info === console.info) return;
    const entry = this.#entry(event, `${this.#label} ${message}`, about);
    Promise.resolve().then(() => withoutOwner(() => logger.info?.(entry))).catch(() => {});
  }

  /** @type {(...event: Parameters<Warn>) => Warning} */
  #entry(event, text, { subject, error, traced, fields } = {}) {
    const trace = traced && String(error?.stack).match(/^ +at .*/gm)?.map(escape).join('\n');
    const message = escape(text);
    return {
      event, message, msg: message, label: this.#label, ...fields,
      ...subject && { namespace: subject.namespace },
      ...subject?.key !== undefined && { key: subject.key },
      ...subject?.granted && { epoch: String(subject.epoch) },
      ...typeof error?.code === 'string' && { code: error.code },
      ...trace && { trace },
    };
  }

  /** @type {Warn} */
  #emit(event, message, about) {
    const warning = this.#entry(event, message, about);
    if (this.#logger === PROCESS) return void withoutOwner(() => PROCESS.warn(warning));
    // Later, so that a logger which throws or calls the session cannot disturb the caller's work.
    Promise.resolve().then(() => withoutOwner(() => this.#logger.warn(warning)))
      .catch(() => PROCESS.warn(warning));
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
