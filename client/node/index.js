'use strict';
// Fence for Node. index.d.ts documents the API.
const { actAsFirst } = require('./copies');
const { unfenced } = require('./current');
const { Conflict, ConnectionLost, Contended, FenceError, Refused, SetupError, UnknownOutcome } =
  require('./errors');
const { load, loadablePath, sqlEdition } = require('./extension');
const { shardOf } = require('./fleet/hash');
const { currentOwner, followOwner } = require('./follow');
const { prismaExtension } = require('./hook/adapter_prisma');
const { lead } = require('./lead');
const { Owner } = require('./owner');
const { Session } = require('./session');

// A literal of plain names, which is what lets an ES module import them by name.
module.exports = {
  Conflict, ConnectionLost, Contended, FenceError, Owner, Refused, Session, SetupError,
  UnknownOutcome, currentOwner, followOwner, lead, load, loadablePath, prismaExtension, shardOf,
  sqlEdition, unfenced,
};
actAsFirst(module.exports);
