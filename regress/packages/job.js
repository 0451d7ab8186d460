// Owns a key and appends NAME: job.js ENGINE FILE NAME. After a line of input it appends again.
'use strict';
const { once } = require('node:events');
const Database = require('better-sqlite3');
const { Owner, Refused, load, sqlEdition } = require('fencedb');
const { Client } = require('pg');

const [engine, file, name] = process.argv.slice(2);

async function connect() {
  if (engine === 'postgresql') return new Client();
  if (engine === 'sql') {
    const client = new Client();
    await client.connect();
    await client.query(sqlEdition());
    return client;
  }
  const db = new Database(file);
  load(db);
  db.exec('SELECT fence_install()');
  return db;
}

async function append(owner) {
  await owner.append(name);
  const log = [];
  for await (const entry of owner.read()) log.push(String(entry.payload));
  console.log('log:', ...log);
}

Owner.run(connect, 'jobs', 'one', { lease: 1000 }, async (owner) => {
  await append(owner);
  await once(process.stdin, 'data');
  process.stdin.destroy();
  await append(owner);
}).catch((error) => {
  if (!(error instanceof Refused)) throw error;
  console.log('refused');
});
