'use strict';
// A wrapped pg.Pool, a session on a pool's clients, and the pool of postgres.js.
const assert = require('node:assert/strict');
const { test } = require('node:test');
const { promisify } = require('node:util');
const { sql } = require('drizzle-orm');
const { drizzle } = require('drizzle-orm/node-postgres');
const { Pool } = require('pg');
const { Owner, Refused, Session } = require('fencedb');
const { ask, claim, column, insert, newKey, notes, own, session, takeOver, tick, until } =
  require('./place');

const NOT_DONE = /is not done, because/;

/** A pool whose end waits for every client, so that a test hangs if one is not returned. */
function poolOf(t, max = 1) {
  const pool = new Pool({ max });
  t.after(() => pool.end());
  return pool;
}

test('every statement and transaction asserts the key', async (t) => {
  const owner = await own(t), { key } = owner, plain = poolOf(t), pool = owner.wrap(plain);
  await insert(pool, key, 'alone');
  await promisify(pool.query)('INSERT INTO note VALUES ($1, $2)', [key, 'callback']);
  await drizzle(pool).transaction((tx) =>
    tx.execute(sql`INSERT INTO note VALUES (${key}, 'drizzle')`));
  const client = await pool.connect();
  for (const statement of ['/* mine */ begin;', 'SET TRANSACTION ISOLATION LEVEL SERIALIZABLE',
    'SAVEPOINT s']) await client.query(statement);
  await assert.rejects(insert(client, key, 'alone'), { code: '23505' });
  await client.query('ROLLBACK TO s');
  await insert(client, key, 'explicit');
  assert.deepEqual(await column(client, 'SHOW transaction_isolation'), ['serializable']);
  await client.query('COMMIT');
  await client.query('BEGIN');
  await insert(client, key, 'forgotten');
  client.release();
  await assert.rejects(insert(plain, key, 'unfenced'), { code: 'ZF005' });
  assert.deepEqual(await notes(key), ['alone', 'callback', 'drizzle', 'explicit']);

  await takeOver(owner);
  await assert.rejects(pool.query('SELECT 1'), { name: 'Refused', code: 'ZF001' });
  await assert.rejects(pool.connect(), (error) => error === owner.loss);
});

test('a COMMIT that stores nothing is an error, which a job may catch', async (t) => {
  const mine = session(t), plain = poolOf(t);
  for (const [statement, message] of [['SELECT 1/0', /ignored error/],
    ['SELECT 1; ROLLBACK', /ended early/], [null]]) {
    const key = newKey();
    await mine.once('app', key, 1, async (owner) => {
      const client = await owner.wrap(plain).connect();
      await client.query('BEGIN');
      await insert(client, key, 'lost');
      if (statement) {
        await client.query(statement).catch(() => {});
        await assert.rejects(client.query('COMMIT'), message);
      }
      client.release();
    });
    assert.deepEqual([await notes(key), await tick(key)], [[], ['1']]);
  }
});

test('a tick is not done while a transaction is open, even one that has finished', async (t) => {
  const mine = session(t), plain = poolOf(t, 3), key = newKey(), clients = [];
  const begin = async (pool) => {
    const client = await pool.connect();
    clients.push(client);
    await client.query('BEGIN');
    await insert(client, key, newKey());
    return client;
  };
  for (const job of [
    (owner, pool) => begin(pool),
    (owner, pool) => { insert(pool, key, 'not awaited').catch(() => {}); },
    async (owner, pool) => { await begin(pool); await pool.query('SELECT 1'); },
    async (owner, pool) => owner.assertOn(await begin(pool)),
    async (owner, pool) => owner.finish(await begin(pool)),
  ]) {
    await assert.rejects(mine.once('app', key, 1, (owner) => job(owner, owner.wrap(plain)))
      .finally(() => clients.splice(0).forEach((client) => client.release())), NOT_DONE);
  }
  assert.deepEqual([await notes(key), await tick(key)], [[], []]);
});

test('finish outside a wrapped transaction leaves the tick open, if caught too', async (t) => {
  const mine = session(t), plain = poolOf(t, 2), key = newKey();
  for (const [handle, problem] of [[(pool, client) => client, /ZF012/], [(pool) => pool, TypeError],
    [(pool) => (text, values) => pool.query(text, values), /ZF012/]]) {
    await assert.rejects(mine.once('app', key, 1, async (owner) => {
      const pool = owner.wrap(plain), client = await pool.connect();
      await insert(client, key, newKey());
      await assert.rejects(async () => owner.finish(handle(pool, client)), problem);
      client.release();
    }), NOT_DONE);
  }
  assert.deepEqual(await tick(key), []);
});

test('a job is done although its wrapped pool cannot connect', async (t) => {
  const key = newKey();
  await session(t).once('app', key, 1, (owner) =>
    assert.rejects(owner.wrap(new Pool({ database: 'missing' })).query('SELECT 1'), /missing/));
  assert.deepEqual(await tick(key), ['1']);
});

test('a takeover or an eviction in a transaction is reported as the refusal', async (t) => {
  const plain = poolOf(t);
  for (const evict of [false, true]) {
    const owner = await own(t), client = await owner.wrap(plain).connect();
    const ended = new Promise((resolve) => client.on('end', resolve));
    await client.query('BEGIN');
    await insert(client, owner.key, 'late');
    const taking = claim(owner.key, 2);
    await ask(taking);
    if (evict) {
      await Promise.all([ask(taking.replace('oplog_metadata_upsert', 'fence_evict')), ended]);
      await assert.rejects(insert(client, owner.key, 'later'), Refused);
    }
    await assert.rejects(client.query('COMMIT'), { name: 'Refused', code: 'ZF001' });
    await client.query('ROLLBACK');
    client.release();
    assert.deepEqual(await notes(owner.key), []);
  }
});

test('a loss ends a statement, and a wait for the full pool', async (t) => {
  const owner = await own(t), pool = owner.wrap(poolOf(t));
  const calls = [pool.query('SELECT pg_sleep(20)'), pool.query('SELECT 1')]
    .map((call) => assert.rejects(call, Refused));
  const sleepers = "FROM pg_stat_activity WHERE query = 'SELECT pg_sleep(20)'";
  await until(async () => (await ask(`SELECT pid ${sleepers}`)).length);
  await owner.release();
  await Promise.all(calls);
  await ask(`SELECT pg_terminate_backend(pid) ${sleepers}`);
});

test('what a wrapped pool cannot fence is refused', async (t) => {
  const pool = (await own(t)).wrap(poolOf(t)), client = await pool.connect();
  await assert.rejects(client.query('BEGIN; SELECT 1; COMMIT'), /plain and alone/);
  await assert.rejects(pool.query('BEGIN'), /needs one client/);
  assert.throws(() => client.query(new (require('pg').Query)('SELECT 1')), /cursor or stream/);
  client.release();
  await assert.rejects(client.query('SELECT 1'), /has been released/);
});

test("a session returns a pool's clients, and single owners share a small pool", async (t) => {
  const pool = poolOf(t, 3), connect = () => pool.connect(), mine = new Session(connect);
  const write = (owner) => owner.transaction((db) => insert(db, owner.key, 'x'));
  const keys = Array.from({ length: 6 }, newKey);
  await Promise.all(keys.slice(3).map((key) => mine.acquire('app', key, write)));
  assert.deepEqual([pool.totalCount, pool.idleCount], [3, 1]);
  const [kept, untouched] = [await pool.connect(), await poolOf(t).connect()];
  const listeners = (client) => [client.listenerCount('error'), client.listenerCount('notice'),
    client.connection.listenerCount('readyForQuery')];
  assert.deepEqual(listeners(kept), listeners(untouched));
  for (const client of [kept, untouched]) client.release();
  await mine.close();
  assert.equal(pool.totalCount, 1);  // the session's own two are closed, and not returned
  await Promise.all(keys.slice(0, 3).map((key) => Owner.run(connect, 'app', key, write)));
  assert.deepEqual((await Promise.all(keys.map(notes))).flat(), Array(6).fill('x'));
});

test('assertOn and finish take a transaction of postgres.js, or of Drizzle on it', async (t) => {
  const { PGHOST, PGPORT } = process.env, mine = session(t), key = newKey();
  const client = require('postgres').default({ path: `${PGHOST}/.s.PGSQL.${PGPORT}` });
  const db = require('drizzle-orm/postgres-js').drizzle(client);
  const write = (tx, text) => tx.execute(sql`INSERT INTO note VALUES (${key}, ${text})`);
  t.after(() => client.end());
  await mine.once('app', key, 1, async (owner) => {
    for (const pool of [db, client]) await assert.rejects(async () => owner.assertOn(pool), /open/);
    await client.begin((tx) => owner.assertOn(tx));
    await db.transaction((tx) => owner.finish(tx).then(() => write(tx, 'job')));
  });
  await assert.rejects(mine.acquire('app', key, async (owner) => {
    await db.transaction((outer) => outer.transaction(
      (tx) => owner.assertOn(tx).then(() => write(tx, 'nested'))));
    await takeOver(owner);
    await db.transaction((tx) => owner.assertOn(tx).then(() => write(tx, 'stale')));
  }), { name: 'Refused', code: 'ZF001' });
  assert.deepEqual([await notes(key), await tick(key)], [['job', 'nested'], ['1']]);
});
