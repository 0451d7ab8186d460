'use strict';
// What the hook has to get right about node-postgres itself.
const assert = require('node:assert/strict');
const { once } = require('node:events');
const { Readable } = require('node:stream');
const { pipeline } = require('node:stream/promises');
const { beforeEach, test } = require('node:test');
const { inspect } = require('node:util');
const { Refused, SetupError, currentOwner, followOwner, unfenced } = require('fencedb');
const pg = require('pg');
const copy = require('pg-copy-streams');
const Cursor = require('pg-cursor');
const QueryStream = require('pg-query-stream');
const { ask, newKey, proxy, session, takeOver, tick, until } = require('../place');

const NEWER_PG = { skip: process.env.OLDEST_PG && 'that pg lacks the option' };
const insert = (n) => `INSERT INTO note VALUES (${n})`;
const stored = async (...numbers) =>
  assert.deepEqual((await ask('SELECT n FROM note ORDER BY n')).map(Number), numbers);
const logged = [], logger = { warn: ({ event }) => logged.push([event, currentOwner()]) };
const own = (t, work) => session(t, { logger }).acquire('app', newKey(), work);

function hookedPool(t, options, settings) {
  const pool = followOwner(new pg.Pool({ max: 1, ...options }), settings);
  t.after(() => pool.end());
  return pool;
}

async function hookedClient(t, options) {
  const client = followOwner(new pg.Client(options));
  t.after(() => client.end());
  await client.connect();
  return client;
}

beforeEach(() => ask('DELETE FROM note'));

// First, because the process must not have a hook yet.
test("a shard's work has a block only after followOwner, which must come first", async (t) => {
  const seen = [], join = () => session(t).join(newKey(), 1, { warmup: 0 }, (shard) => {
    seen.push(currentOwner() === shard);
    return shard.waitForStop();
  });
  const early = await join();
  await until(() => seen.length === 1);
  assert.equal(await early.admit('key', currentOwner), undefined);
  assert.throws(() => followOwner(pg), /before session.join/);
  await early.leave();

  const pool = hookedPool(t), fleet = await own(t, join);
  await until(() => seen.length === 2);
  assert.deepEqual(seen, [false, true]);
  await assert.rejects(fleet.admit('key', async (shard) => {
    await pool.query(insert(1));
    await ask(`SELECT fence.fence_depose('${shard.namespace}', '0')`);
    await pool.query(insert(2));
  }), Refused);
  await stored(1);
});

test('it changes a pool in place, copies the module, and refuses the rest', async (t) => {
  const plain = new pg.Pool(), client = await plain.connect(), { Pool } = followOwner(pg);
  t.after(() => client.release() ?? plain.end());
  assert.ok(Pool !== pg.Pool && new Pool() instanceof pg.Pool);
  for (const wrong of [client, () => {}, 'pg', null, { Pool, Client: class {} }]) {
    assert.throws(() => followOwner(wrong), SetupError);
  }
  assert.equal(followOwner(followOwner(plain)), plain);
});

test("callbacks run in their caller's context, also from a full pool", async (t) => {
  const pool = hookedPool(t), client = await hookedClient(t);
  const ways = [(done) => pool.query('SELECT 1', done), (done) => pool.query('wrong', [], done),
    (done) => pool.connect((error, lent, release) => lent.query('SELECT 1', () => done(release()))),
    (callback) => client.query({ text: 'SELECT 1', callback }),
    (done) => client.query(new pg.Query('SELECT 1')).on('end', done)];
  const check = async (owner) => assert.deepEqual(await Promise.all(ways.map((way) =>
    new Promise((resolve) => way(() => resolve(currentOwner() === owner))))), ways.map(() => true));
  const keys = session(t);
  const owners = await Promise.all([1, 2].map(() => keys.acquire('a', newKey())));
  await Promise.all([owners[0].use(check), check(undefined), owners[1].use(check)]);
});

test('a statement has the owners of its checkout and of its BEGIN', async (t) => {
  const pool = hookedPool(t), single = await hookedClient(t);
  for (const open of [() => pool.connect(), () => single.query('BEGIN').then(() => single)]) {
    const { promise, resolve } = Promise.withResolvers();
    const elsewhere = promise.then((client) => client.query(insert(1)));
    await assert.rejects(own(t, async (owner) => {
      const client = await open();
      await takeOver(owner);
      resolve(client);
      await elsewhere.catch(() => client.release ? unfenced(() => client.query(insert(2))) : null);
      await (client.release ? client.release() : client.query('ROLLBACK'));
    }), Refused);
  }
  await stored(2);
});

test("a stream's consumer and a cursor's callback have the stream's owner", async (t) => {
  const client = await hookedClient(t), series = 'SELECT generate_series(1, 3)';
  await own(t, async (owner) => {
    const seen = new Set(), note = () => seen.add(currentOwner());
    await once(client.query(new QueryStream(series, [], { batchSize: 1 })).on('data', note), 'end');
    await once(client.query(copy.to(`COPY (${series}) TO STDOUT`)).on('data', note), 'end');
    const cursor = client.query(new Cursor(series));
    await new Promise((done) => cursor.read(1, () => note() && cursor.close(() => done(note()))));
    assert.ok(seen.size === 1 && seen.has(owner));
  });
});

test('a cursor or stream writes only inside a transaction', async (t) => {
  const client = await hookedClient(t);
  const load = (n) => pipeline(Readable.from([n]), client.query(copy.from('COPY note FROM STDIN')));
  await assert.rejects(own(t, async (owner) => {
    await assert.rejects(load('1\n'), { code: '25006', hint: /inside a transaction/ });
    await assert.rejects(client.query(new Cursor('SELECT add_note(2)')).read(1), { code: '25006' });
    await client.query('BEGIN');
    await load('3\n');
    await client.query('COMMIT');
    await takeOver(owner);
    await client.query('BEGIN');
    await load('4\n').finally(() => client.query('ROLLBACK'));
  }), Refused);
  await stored(3);
});

test('nothing hangs behind a cursor that is closed at once or left open', async (t) => {
  const client = await hookedClient(t), series = 'SELECT generate_series(1, 3)';
  const { cursor } = await own(t, async () => {
    await client.query(new Cursor(series)).close();
    client.query(new QueryStream(series)).destroy();
    await client.query(insert(1));
    const open = client.query(new Cursor(series));
    await open.read(1);
    return { cursor: open };
  });
  await cursor.close();
  await client.query(insert(2));
  await stored(1, 2);
});

test('a release takes effect at once, and only once', async (t) => {
  const pool = hookedPool(t);
  await own(t, async () => {
    const client = await pool.connect(), { release } = client, sent = client.query(insert(1));
    release();
    assert.equal(pool.idleCount, 1);
    const next = await pool.connect();
    await next.query('BEGIN');
    await next.query(insert(2));
    assert.throws(release, /already been released/);
    await Promise.all([sent, next.query('COMMIT'), next.query('BEGIN'), next.query(insert(3))]);
    next.release();
  });
  await pool.query(insert(4));
  await stored(1, 2, 4);
});

test('drain, and end in pipeline mode, wait for the statements', NEWER_PG, async (t) => {
  const plain = await hookedClient(t), piped = await hookedClient(t, { pipeline: true });
  await own(t, async () => {
    for (const n of [1, 2]) plain.query(insert(n));
    await once(plain, 'drain');
    await stored(1, 2);
    await Promise.all([piped.query(insert(3)), piped.query(insert(4)), piped.end()]);
  });
  await stored(1, 2, 3, 4);
});

test('a statement whose query_timeout has fired is rolled back', NEWER_PG, async (t) => {
  const client = await hookedClient(t), blocker = await hookedClient(t);
  await blocker.query('BEGIN; LOCK note');
  await own(t, async () => {
    for (const n of [1, 2]) {
      await assert.rejects(client.query({ text: insert(n), query_timeout: 300 }), /read timeout/);
    }
    await unfenced(() => blocker.query('COMMIT'));
  });
  await client.query(insert(3));
  await stored(3);
});

test("a block's end waits for sent statements, and fails a forgotten transaction", async (t) => {
  const pool = hookedPool(t), client = await hookedClient(t), key = newKey();
  await own(t, () => { for (const n of [1, 2]) pool.query(insert(n)); });
  await stored(1, 2);
  await assert.rejects(session(t, { logger }).once('app', key, 1, async () => {
    await client.query('BEGIN');
    await client.query(insert(3));
  }), /not done/);
  await assert.rejects(client.query('COMMIT'), Refused);
  await stored(1, 2);
  assert.deepEqual(await tick(key), []);
});

test('a lost owner may still send BEGIN, SET and ROLLBACK, but no listener writes', async (t) => {
  const client = await hookedClient(t), errors = [];
  const owner = await session(t, { logger }).acquire('app', newKey());
  const refused = (text) => client.query(text).catch((error) => errors.push(error));
  owner.signal.addEventListener('abort', () => refused(insert(1)));
  await assert.rejects(owner.use(async () => {
    await takeOver(owner);
    await unfenced(() => owner.check()).catch(() => {});
    for (const text of ['BEGIN', 'SET lock_timeout = 0', 'SET LOCAL ROLE NONE', 'ROLLBACK']) {
      await refused(text);
    }
  }), Refused);
  assert.deepEqual([...new Set(errors)].map((error) => error.name), ['Refused', 'Refused']);
  assert.ok(!inspect(errors, { depth: 9 }).includes(owner.writer));
  await stored();
});

test("Fence's own connections, wrap and the logger have no current owner", async (t) => {
  const pool = followOwner(followOwner(new pg.Pool(), { requireOwner: true }));
  const keys = session(t, { logger }, () => pool.connect());
  t.after(() => pool.end());
  await assert.rejects(pool.query(insert(1)), /no owner is current/);
  await own(t, async (outer) => {
    await takeOver(outer);
    const owner = await keys.acquire('app', newKey());
    await owner.transaction((db) => db.query(insert(2)));
    await owner.wrap(pool).query(insert(3));
    await owner.release();
  });
  await stored(2, 3);
  assert.deepEqual(logged.at(-1), ['never-current', undefined]);
});

test('assertOn and finish work on a hooked client', async (t) => {
  const client = await hookedClient(t), keys = session(t), key = newKey();
  await own(t, (owner) => assert.rejects(owner.assertOn(client), /needs an open transaction/));
  for (const [ending, ticks] of [['ROLLBACK', []], ['COMMIT', ['1']]]) {
    await client.query('BEGIN');
    await keys.once('app', key, 1, { wait: 0 }, (owner) => owner.finish(client));
    await client.query(ending);
    assert.deepEqual(await tick(key), ticks);
  }
});

test('BEGIN travels with an assertion that needs a round trip of its own', async (t) => {
  const { port, order } = await proxy(t);
  for (const options of [{ port }, { port, pipeline: true }]) {
    const client = await hookedClient(t, options), { connection } = client, { parse } = connection;
    connection.parse = (...words) => {  // a stall, in which a BEGIN that went ahead is answered
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 100);
      return parse.apply(connection, words);
    };
    const before = await order('trips');
    await own(t, () => client.query('VALUES (1)'));
    assert.equal(await order('trips') - before, 3);
    await client.end();
  }
});

test('the COMMIT of a transaction that failed before the block names the cause', async (t) => {
  const client = await hookedClient(t);
  await client.query('BEGIN');
  await client.query(insert(1));
  await assert.rejects(client.query('SELECT 1 / 0'), { code: '22012' });
  await own(t, () => assert.rejects(client.query('COMMIT'), /rolled back after an ignored error/));
  await client.query(insert(2));
  await stored(2);
});
