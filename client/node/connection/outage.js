'use strict';
// What a session knows about the database's failures. It logs each outage's start, course and end.
const { now } = require('../clock');
const { hide } = require('../errors');
const { nextReminder } = require('../timing');
const { GIVING_UP, codeOf } = require('./transient_errors');

const MOST_KINDS = 64;  // of errors that one outage logs at once

/** @param {number} ms */
const seconds = (ms) => `${(ms / 1000).toFixed(1)} s`;

class Outage {
  /** A campaign or claim has been answered, so the address is right and failures may end. */
  proven = false;
  #logger; #dialer;
  /** The leases and rosters whose last call has failed. @type {Set<object>} */
  #failing = new Set();
  /** The kinds of error that this outage has logged. @type {Set<string>} */
  #kinds = new Set();
  #began = 0;
  /** At which duration the next reminder is due. */
  #reminder = 0;

  /** @param {import('../logger').SessionLogger} logger @param {import('./dial').Dialer} dialer */
  constructor(logger, dialer) {
    this.#logger = logger;
    this.#dialer = dialer;
  }

  get ongoing() { return this.#kinds.size > 0; }

  /** @param {{writer?: string | null} & object} source will try again @param {any} error */
  failed(source, error) {
    const first = !this.ongoing, code = codeOf(error);
    // Renewals and releases go on after that limit.
    const text = hide(String(error?.message || error).replace(GIVING_UP, ''),
      source.writer ?? null);
    const kind = code ?? text.split('\n', 1)[0].replace(/\d/g, '');
    const novel = !this.#kinds.has(kind) && this.#kinds.size < MOST_KINDS;
    this.#failing.add(source);
    if (novel) this.#kinds.add(kind);
    if (first) [this.#began, this.#reminder] = [now(), nextReminder(0)];
    const duration = now() - this.#began;
    if (!novel && duration < this.#reminder) return;
    while (this.#reminder <= duration) this.#reminder = nextReminder(this.#reminder);
    if (first) this.#log('outage', 'cannot', `, and will try again: ${text}`, duration, code);
    else {
      this.#log('outage-continues', 'still cannot', ` after ${seconds(duration)}: ${text}`,
        duration, code);
    }
  }

  /** @param {object} source */
  succeeded(source) {
    this.forget(source);
    if (!this.ongoing || this.#failing.size > 0) return;
    this.#kinds.clear();
    const duration = now() - this.#began;
    this.#log('outage-ended', 'can', ` again, after ${seconds(duration)}`, duration);
  }

  /**
   * The source will not try again. That says nothing about the database, so the outage lasts until
   * the next success.
   * @param {object} source
   */
  forget(source) { this.#failing.delete(source); }

  /** @type {(event: string, can: string, rest: string, ms: number, code?: string) => void} */
  #log(event, can, rest, ms, code) {
    const { host } = this.#dialer;
    this.#logger.warn(event, `${can} use the database${host ? ` at ${host}` : ''}${rest}`,
      { error: { code }, fields: { host, durationMs: Math.round(ms) } });
  }
}

module.exports = { Outage };
