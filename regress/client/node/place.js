'use strict';
// The database that test_node_client.py made, and what the tests of both engines do with it.
const assert = require('node:assert/strict');
const { spawn } = require('node:child_process');
const { randomUUID } = require('node:crypto');
const { once } = require('node:events');
const { createInterface } = require('node:readline');
const { setTimeout: sleep } = require('node:timers/promises');
const { Owner, Session, load } = require('fencedb');

const file = process.env.SQLITE_FILE;
const connect = () => file ? new (require('better-sqlite3'))(file) : new (require('pg').Client)();

/** The first column of each row, as text. */
async function column(db, sql) {
  if (!file) return (await db.query({ text: sql, rowMode: 'array' })).rows.map((r) => `${r[0]}`);
  const statement = db.prepare(sql.replaceAll('fence.', ''));
  if (statement.reader) return statement.pluck().all().map(String);
  statement.run();
  return [];
}

/** The same, on a connection of its own. */
async function ask(sql) {
  const db = connect();
  await (file ? load(db) : db.connect());
  try {
    return await column(db, sql);
  } finally {
    await (file ? db.close() : db.end());
  }
}

/** A connection of the application's, which is closed when the test ends. */
async function open(t) {
  const db = connect();
  await (file ? load(db) : db.connect());
  t.after(() => file ? db.close() : db.end());
  return db;
}

function session(t, options = {}, how = connect) {
  const made = new Session(how, options);
  t.after(() => made.close());
  return made;
}

let keys = 0;
const newKey = () => `${process.pid}-${++keys}`;

/** An owner of a new key, which is released when the test ends. */
async function own(t, options = {}, how = connect, key = newKey()) {
  const owner = await Owner.acquire(how, 'app', key, options);
  t.after(() => owner.release());
  return owner;
}

const claim = (key, epoch) =>
  `SELECT fence.oplog_metadata_upsert('app', '${key}', ${epoch}, '${randomUUID()}')`;
const takeOver = (owner) => ask(claim(owner.key, owner.epoch + 1n));
const insert = (db, key, text) => column(db, `INSERT INTO note VALUES ('${key}', '${text}')`);
const notes = (key) => ask(`SELECT text FROM note WHERE key = '${key}' ORDER BY text`);
const tick = (key) =>
  ask(`SELECT value FROM fence.fenced_values WHERE key = '${key}' AND name LIKE '%.tick'`);
const stored = (key) => ask(`SELECT idx FROM fence.oplog_read('app', '${key}')`);

async function entries(owner, from) {
  const found = [];
  for await (const entry of owner.read(from)) found.push(entry);
  return found;
}

async function until(condition) {
  for (const end = Date.now() + 30_000; !await condition(); await sleep(10)) {
    assert.ok(Date.now() < end, `it did not come to pass: ${condition}`);
  }
}

/** The list of the warnings that are logged during the test. */
function warnings(t) {
  const logged = [], note = ({ message }) => logged.push(message);
  process.on('warning', note);
  t.after(() => process.off('warning', note));
  return logged;
}

/** A process that ends with the test. `line` resolves to the next line that it prints. */
function start(t, command, ...words) {
  const child = spawn(command, words, { stdio: ['pipe', 'pipe', 'inherit'] });
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  t.after(() => child.kill('SIGKILL'));
  return { child, exit: once(child, 'exit'), line: async () => (await lines.next()).value };
}

/** A process of regress/support/proxy.py, which ends with the test. */
async function proxy(t) {
  const { child, line } = start(t, '/usr/bin/python3', `${__dirname}/../../support/proxy.py`,
    `${process.env.PGHOST}/.s.PGSQL.${process.env.PGPORT}`);
  const port = Number(await line());
  return {
    child,
    port,
    connect: () => new (require('pg').Client)({ port }),
    order: (text) => { child.stdin.write(`${text}\n`); return line(); },
  };
}

module.exports = {
  ask, claim, column, connect, entries, file, insert, newKey, notes, open, own, proxy, session,
  start, stored, takeOver, tick, until, warnings,
};
