'use strict';
// Node's calls for the part `trips`:  calls.js URL
const { createInterface } = require('node:readline');
const { Session } = require('fencedb');
const { connect } = require('./connect');

const insert = (db) => db.query('INSERT INTO trip VALUES ($1)', [1]);

async function main() {
  const session = new Session(connect, { lease: 3_600_000 }), db = connect();
  await db.connect();
  let owner;
  const inTransaction = async (first) => {
    await db.query('BEGIN');
    await first?.();
    await insert(db);
    await db.query('COMMIT');
  };
  const calls = {
    acquire: async () => { owner = await session.acquire('trips', process.pid); },
    release: () => owner.release(),
    append: () => owner.append('x'),
    read: async () => { for (const entries = owner.read(); !(await entries.next()).done;); },
    transaction: () => owner.transaction(insert),
    asserted: () => inTransaction(() => owner.assertOn(db)),
    bare_statement: () => insert(db),
    bare_transaction: () => inTransaction(),
  };
  for await (const call of createInterface({ input: process.stdin })) {
    await calls[call]();
    console.log('ok');
  }
  await Promise.all([session.close(), db.end()]);
}

main();
