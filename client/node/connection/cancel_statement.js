'use strict';
// Cancels a statement on PostgreSQL. Closing its connection would leave it running, with its locks.
const { connect } = require('node:net');

const LONGEST = 2000;  // how long it waits for a silent server
const CANCEL_REQUEST = 80877102;

/**
 * Returns a promise that never rejects, or nothing if there is no statement to cancel. The caller
 * must close the connection afterwards: a pooler drops the request of a client that has gone.
 * pg's own `cancel` has no time limit, and looks up a name that may lead to several servers.
 * @param {any} db a pg.Client @returns {Promise<void> | undefined}
 */
function cancel(db) {
  const stream = db?.connection?.stream;
  if (!stream || db.readyForQuery !== false || !Number.isInteger(db.secretKey)) return;
  const address = stream.remoteAddress ? { host: stream.remoteAddress, port: stream.remotePort }
    : db.host?.startsWith('/') && { path: `${db.host}/.s.PGSQL.${db.port}` };
  if (!address) return;
  // Until it is closed, the application must neither see a reply nor send another statement.
  stream.pause().cork();
  db.on('error', () => {});
  const request = Buffer.alloc(16);
  [request.length, CANCEL_REQUEST, db.processID, db.secretKey]
    .forEach((word, at) => request.writeInt32BE(word, 4 * at));
  return new Promise((resolve) => {
    const socket = connect(address), timer = setTimeout(() => socket.destroy(), LONGEST);
    // The server's only answer is to close the socket.
    socket.on('error', () => {}).on('close', () => resolve(clearTimeout(timer)));
    socket.resume().write(request);
  });
}

module.exports = { cancel };
