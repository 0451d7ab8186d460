'use strict';
// What a session knows about the database's failures, so that it logs each outage once.

class Outage {
  /** A campaign or claim has been answered, so the address is right and failures may end. */
  proven = false;
  /** An outage has been logged, and no poll or renewal has succeeded since. */
  ongoing = false;

  /** @param {import('../logger').SessionLogger} logger */
  constructor(logger) { this.logger = logger; }

  /** Logs the first failure of an outage. @param {string} problem */
  report(problem) {
    if (!this.ongoing) this.logger.warn('outage', problem);
    this.ongoing = true;
  }

  end() { this.ongoing = false; }
}

module.exports = { Outage };
