'use strict';
// Fence for Node. index.d.ts documents the API.
const { Conflict, ConnectionLost, Contended, FenceError, Refused, SetupError, UnknownOutcome } =
  require('./errors');
const { load, loadablePath, sqlEdition } = require('./extension');
const { Owner } = require('./owner');

// A literal of plain names, which is what lets an ES module import them by name.
module.exports = {
  Conflict, ConnectionLost, Contended, FenceError, Owner, Refused, SetupError, UnknownOutcome,
  load, loadablePath, sqlEdition,
};
