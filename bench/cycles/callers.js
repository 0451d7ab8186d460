'use strict';
// Node's callers for the part `cycles`:  callers.js URL MAX_CONNECTIONS
const { createInterface } = require('node:readline');
const { Session } = require('fencedb');
const { connect } = require('../trips/connect');

const INSERT = 'INSERT INTO trip VALUES (1)', maxConnections = Number(process.argv[3]);
const session = new Session(connect, { label: 'cycler', ...maxConnections && { maxConnections } });
const connections = new Map();

async function fenced(key, writes) {
  const owner = await session.acquire('trips', key);
  if (writes) await owner.transaction((db) => db.query(INSERT));
  await owner.release();
}

async function bare(key, writes) {
  if (!connections.has(key)) await connections.set(key, connect()).get(key).connect();
  const db = connections.get(key);
  await db.query('SELECT pg_advisory_lock(hashtext($1))', [key]);
  for (const sql of writes ? ['BEGIN', INSERT, 'COMMIT'] : []) await db.query(sql);
  await db.query('SELECT pg_advisory_unlock(hashtext($1))', [key]);
}

async function main() {
  for await (const line of createInterface({ input: process.stdin })) {
    const [kind, work, cycles, ...keys] = line.split(' '), cycle = kind === 'bare' ? bare : fenced;
    const callers = keys.map(async (key) => {
      for (let left = Number(cycles); left > 0; left--) await cycle(key, work === 'write');
    });
    if (kind !== 'background') await Promise.all(callers);
    console.log('ok');
  }
  process.exit();
}

main();
