'use strict';
// Node's callers, as bench/cycle_programs.py describes them:  callers.js URL
const assert = require('node:assert/strict');
const { performance } = require('node:perf_hooks');
const { createInterface } = require('node:readline');
const { setTimeout: sleep } = require('node:timers/promises');
const { Session, followOwner } = require('fencedb');
const { Pool } = require('pg');
const { address, connect } = require('../trips/connect');

const NAMESPACE = 'cycles', INSERT = 'INSERT INTO written VALUES ($1)';
const session = new Session(connect, { label: 'cycler', maxConnections: 9 });
const plain = new Pool(address), hooked = followOwner(new Pool(address));

const hold = (workMs) => async (owner) => {
  if (workMs) await sleep(workMs);
  assert.equal(owner.loss, null);
};

const cycles = {
  async lock(key, workMs) {
    const db = await plain.connect();
    await db.query('SELECT pg_advisory_lock(hashtextextended($1, 0))', [key]);
    if (workMs) await sleep(workMs);
    const { rows } = await db.query('SELECT pg_advisory_unlock(hashtextextended($1, 0)) ok', [key]);
    assert(rows[0].ok);
    db.release();
  },
  cycle: (key, workMs) => session.acquire(NAMESPACE, key, hold(workMs)),
  once: (key, workMs, number) => session.once(NAMESPACE, key, number, hold(workMs)),
};

const owned = {
  transaction: (owner) => owner.transaction((db) => db.query(INSERT, [owner.key])),
  hooked: (owner) => owner.use(() => hooked.query(INSERT, [owner.key])),
  append: (owner) => owner.append(owner.key),
  read: async (owner) => assert.deepEqual(
    await Array.fromAsync(owner.read(), (entry) => String(entry.payload)), [owner.key]),
  put: (owner, number) => owner.put('name', String(number)),
  get: async (owner) => assert.equal(String(await owner.get('name')), owner.key),
};

async function prepare(kind, key) {
  const owner = await session.acquire(NAMESPACE, key);
  await owner.use(async () => { // The hook warns of an owner that is never current.
    if (kind === 'read') await owner.append(key);
    if (kind === 'get') await owner.put('name', key);
  });
  return owner;
}

async function run(kind, ms, workMs, keys) {
  const owners = kind in owned ? await Promise.all(keys.map((key) => prepare(kind, key))) : [];
  const began = performance.now();
  const counts = await Promise.all(keys.map(async (key, index) => {
    let steps = 0;
    do {
      steps++;
      await (kind in owned ? owned[kind](owners[index], steps) : cycles[kind](key, workMs, steps));
    } while (performance.now() < began + ms);
    return steps;
  }));
  const seconds = (performance.now() - began) / 1000;
  await Promise.all(owners.map((owner) => owner.release()));
  return [seconds, ...counts].join(' ');
}

async function main() {
  for await (const line of createInterface({ input: process.stdin })) {
    const [kind, ms, workMs, ...keys] = line.split(' '), waits = kind !== 'background';
    const answer = run(waits ? kind : 'cycle', Number(ms), Number(workMs), keys);
    console.log(waits ? await answer : 'ok');
  }
  process.exit();
}

main();
