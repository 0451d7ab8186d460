'use strict';
// Limits the connections that the transactions of one member of a fleet use.
const { Queue } = require('../connection/queue');
const { ConnectionWaits } = require('../lease/connection_waits');

const CONNECTIONS = 2;

class ConnectionLimit {
  turns = new Queue(() => CONNECTIONS);

  /** @param {import('./roster').Roster} roster @param {AbortSignal} leaving */
  constructor(roster, leaving) {
    this.leaving = leaving;
    this.waits = new ConnectionWaits(
      () => `the transactions of ${roster} share ${roster.session.sqlite ? 'one' : 'two'}`, roster);
  }
}

module.exports = { ConnectionLimit };
