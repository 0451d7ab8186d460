'use strict';
// What the scenes cannot show of a session's connections: pools, `connect`, and the option itself.
const assert = require('node:assert/strict');
const { test } = require('node:test');
const { Pool } = require('pg');
const { ConnectionLost, Owner, Session } = require('fencedb');
const { connect, newKey, proxy, session, stored, until } = require('./place');

const lease = '1h';

/** Acquires so many keys at once, and calls `work` in a transaction of each. */
const burst = (mine, length, work) => Promise.all(Array.from({ length },
  () => mine.acquire('app', newKey(), (owner) => owner.transaction(work))));

test('maxConnections is an integer of at least 3, and only for a Session', async () => {
  for (const maxConnections of [2, 3.5, '9', null, Infinity]) {
    assert.throws(() => new Session(connect, { maxConnections }), /an integer of at least 3/);
  }
  await assert.rejects(Owner.acquire(connect, 'app', 1, { maxConnections: 3 }), /no option/);
});

test("only maxConnections lets a session keep more of a pool's clients", async () => {
  for (const [maxConnections, kept] of [[undefined, 2], [4, 4]]) {
    const pool = new Pool(), borrowed = () => pool.totalCount - pool.idleCount;
    const mine = new Session(() => pool.connect(), { lease, maxConnections });
    const owners = [];
    while (owners.length < 4) owners.push(await mine.acquire('app', newKey()));
    await Promise.all(owners.map((owner) => owner.transaction(() => {})));
    assert.equal(borrowed(), kept);
    await mine.close();
    await pool.end();  // waits for every client
  }
});

test("calls that overlap take no further client of the application's pool", async () => {
  const pool = new Pool(), mine = new Session(() => pool.connect(), { lease });
  await Promise.all(Array.from({ length: 20 }, () => mine.acquire('app', newKey(), () => {})));
  assert.equal(pool.totalCount, 2);
  await mine.close();
  await pool.end();
});

test("further clients of the application's pool go back to it when they are idle", async () => {
  const pool = new Pool(), mine = new Session(() => pool.connect(), { lease, maxConnections: 5 });
  await Promise.all(Array.from({ length: 20 }, () => mine.acquire('app', newKey(), () => {})));
  await until(() => pool.totalCount > 2);
  await until(() => pool.totalCount - pool.idleCount === 2);
  await mine.close();
  await pool.end();
});

test('a call of connect that has missed its deadline frees its place', async (t) => {
  let calls = 0;
  const mine = session(t, { lease: '12s', maxConnections: 3 },
    () => ++calls === 3 ? new Promise(() => {}) : connect());
  assert.deepEqual(await burst(mine, 2, () => 'ran'), ['ran', 'ran']);
});

test("a release does not overtake its key's append on another connection", async (t) => {
  const { connect, order } = await proxy(t), key = newKey();
  const mine = session(t, { lease, maxConnections: 4 }, connect);
  const leader = mine.leader('app', key);
  await until(() => leader.isLeader);
  await order('hold fenced_append');
  const append = leader.use((owner) => owner.append('x'));
  await until(async () => await order('unspent') === '0');
  const stopped = leader.stop();
  await burst(mine, 1, () => {});
  await order('free');
  await Promise.all([append, stopped]);
  assert.deepEqual(await stored(key), ['1']);
});

test('a campaign does not overtake a release that nobody has awaited', async (t) => {
  const { connect, order } = await proxy(t), key = newKey();
  const mine = session(t, { lease, maxConnections: 4 }, connect);
  const owner = await mine.acquire('app', key);
  await order('hold fence_release');
  const released = owner.release(), again = mine.acquire('app', key, { wait: 0 });
  await until(async () => await order('unspent') === '0');
  await mine.acquire('app', newKey(), () => {});  // so the earlier call has had a connection too
  await order('free');
  assert.equal((await Promise.all([released, again]))[1].epoch, 2n);
});

test('a single owner whose poll outlasts its wait keeps only that connection', async (t) => {
  const { order, port } = await proxy(t), pool = new Pool({ port });
  const borrowed = () => pool.totalCount - pool.idleCount;
  await order('hold fence_campaign');
  await assert.rejects(Owner.acquire(() => pool.connect(), 'app', newKey(), { lease, wait: 2000 }),
    ConnectionLost);
  assert.equal(borrowed(), 1);
  await order('free');
  await pool.end();
});
