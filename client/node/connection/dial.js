'use strict';
// Spaces a session's attempts to connect while the database is unavailable.
const { now, pause } = require('../clock');
const { connectPause } = require('../timing');

class Dialer {
  /** Zero except in an outage. */
  #pause = 0;
  #nextAt = 0;
  /** @type {Promise<void> | undefined} */
  #attempt;

  /**
   * What the next attempt must wait for, if anything. It rejects if the current one fails, so that
   * many callers do not each wait for a pause of their own.
   */
  obstacle() {
    return this.#attempt ?? (now() < this.#nextAt ? pause(this.#nextAt - now()) : undefined);
  }

  /** Outside an outage, attempts may overlap. @param {Promise<void>} attempt */
  async track(attempt) {
    if (this.#pause) this.#attempt = attempt;
    try {
      await attempt;
    } catch (error) {
      this.failed();
      throw error;
    } finally {
      if (this.#attempt === attempt) this.#attempt = undefined;
    }
  }

  failed() {
    if (now() < this.#nextAt) return;  // attempts that overlapped count as one
    this.#pause = connectPause(this.#pause);
    this.#nextAt = now() + this.#pause;
  }

  /** A new connection has done some work. Connecting is not enough, since a standby allows that. */
  recovered() { this.#pause = this.#nextAt = 0; }
}

module.exports = { Dialer };
