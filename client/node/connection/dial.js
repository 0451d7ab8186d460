'use strict';
// A session's attempts to connect: their spacing while the database is unavailable, and what
// their failures mean.
const { now, pause } = require('../clock');
const { ConnectionLost } = require('../errors');
const { connectPause, hangingConnectPause } = require('../timing');
const { isBreak, isBusy, isRefusedLogin, lost } = require('./transient_errors');

class Dialer {
  hasConnected = false;
  /** The server that it connected to last, if any. */
  host = '';
  /** When an open connection last broke. */
  brokeAt = -Infinity;
  /** When a statement last lost its connection. The server may still be running it. */
  unansweredAt = -Infinity;
  /** As PostgreSQL names it, because a pooler may log in as another role. */
  role = '';
  #refusalLimit;
  /** Since when every login has been refused. */
  #refusedAt = Infinity;
  /** The calls of `connect` that were given up since one last worked, until they return. */
  #hanging = new Set();
  #hungAt = 0;
  /** Zero except in an outage. */
  #pause = 0;
  #nextAt = 0;
  /** @type {Promise<void> | undefined} */
  #attempt;

  /** @param {number} refusalLimit for how many milliseconds refused logins are transient */
  constructor(refusalLimit = Infinity) { this.#refusalLimit = refusalLimit; }

  /**
   * What the next attempt must wait for, if anything. It rejects if the current one fails, so that
   * many callers do not each wait for a pause of their own.
   */
  obstacle() {
    // This pause can be longer than any deadline, so nothing waits for it.
    if (now() < this.#hungAt + hangingConnectPause(this.#hanging.size)) {
      throw lost({ message: `${this.#hanging.size} calls of connect have not returned; give it a`
        + " timeout, such as pg's connectionTimeoutMillis. If it uses a pool, the pool may be"
        + ' full' });
    }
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

  /** @param {{host?: string, port?: number}} db */
  connected({ host, port }) {
    this.hasConnected = true;
    this.host = host ? `${host.includes(':') ? `[${host}]` : host}:${port}` : '';
    this.#refusedAt = Infinity;
    this.#hanging.clear();
  }

  /** Nothing waits for this call of `connect` any more. @param {Promise<unknown>} call */
  abandon(call) {
    this.#hanging.add(call);
    this.#hungAt = now();
    call.catch(() => {}).then(() => this.#hanging.delete(call));
  }

  /** Notes why an attempt has failed, and returns what to throw. @param {any} error */
  explain(error) {
    const refused = isRefusedLogin(error);
    this.#refusedAt = refused ? Math.min(this.#refusedAt, now()) : Infinity;
    if (error instanceof ConnectionLost || isBusy(error)) return error;
    if (this.hasConnected) {
      const tooLong = now() - this.#refusedAt >= this.#refusalLimit;
      return lost(error, tooLong ? { final: 'too long' } : {});
    }
    const unreachable = isBreak(error) || error?.severity
      || /^timeout (expired|exceeded)/.test(error?.message);
    return unreachable ? lost(error, refused ? { final: 'start' } : {}) : error;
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
