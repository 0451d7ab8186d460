'use strict';
// The calls of hooked_calls.py under followOwner:  hooked_calls.js URL
const { createInterface } = require('node:readline');
const { Session, followOwner } = require('fencedb');
const { Client, Pool } = require('pg');

const connectionString = process.argv[2];
const pool = followOwner(new Pool({ connectionString, max: 1, idleTimeoutMillis: 0 }));
const insert = (db) => db.query('INSERT INTO trip VALUES ($1)', [1]);
const calls = {
  statement: () => insert(pool),
  async transaction() {
    const db = await pool.connect();
    await db.query('BEGIN');
    await insert(db);
    await db.query('COMMIT');
    db.release();
  },
};
const under = ([owner, ...others], work) => owner ? owner.use(() => under(others, work)) : work();

async function main() {
  const session = new Session(() => new Client({ connectionString }), { lease: 3_600_000 });
  const owners = await Promise.all(
    [0, 1].map((n) => session.acquire('trips', `${process.pid}/${n}`)));
  for await (const call of createInterface({ input: process.stdin })) {
    const [kind, current] = call.split('_');
    await under(owners.slice(0, Number(current)), calls[kind]);
    console.log('ok');
  }
  await Promise.all([session.close(), pool.end()]);
}

main();
