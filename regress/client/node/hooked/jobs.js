'use strict';
// The verdict on a hooked job, where the shared cases cannot express what a Node program does.
const assert = require('node:assert/strict');
const { Readable } = require('node:stream');
const { pipeline } = require('node:stream/promises');
const { beforeEach, test } = require('node:test');
const { setTimeout: sleep } = require('node:timers/promises');
const { Refused, followOwner } = require('fencedb');
const pg = require('pg');
const copy = require('pg-copy-streams');
const Cursor = require('pg-cursor');
const { ask, newKey, proxy, session, tick, until } = require('../place');
const { libraries } = require('./libraries');

const { PGHOST: host, PGPORT, PGUSER: user, PGDATABASE: database } = process.env;
const where = { host, port: Number(PGPORT), user, database };
const insert = (n) => `INSERT INTO note VALUES (${n})`, FAIL = 'SELECT 1 / 0';
const stored = async (...numbers) =>
  assert.deepEqual((await ask('SELECT n FROM note ORDER BY n')).map(Number), numbers);
const ignore = () => {};

/** `run` starts a new job, and gives "done" or the job's error. */
function jobs(t, options) {
  const logged = [], logger = { warn: ({ event, message }) => logged.push(`${event}: ${message}`) };
  const keys = session(t, { logger, ...options });
  async function run(work, key = newKey()) {
    const result = await keys.once('app', key, 1, work).then(() => 'done', String);
    assert.deepEqual(await tick(key), result === 'done' ? ['1'] : [], result);
    return result;
  }
  return { keys, logged, run };
}

function hookedPool(t, options) {
  const pool = followOwner(new pg.Pool(options));
  t.after(() => pool.end());
  return pool;
}

async function hookedClient(t) {
  const client = followOwner(new pg.Client()).on('error', ignore);
  t.after(() => client.end());
  await client.connect();
  return client;
}

/** Sends BEGIN and those statements, ignores their errors, and leaves the transaction open. */
async function begin(client, ...texts) {
  for (const text of ['BEGIN', ...texts]) await client.query(text).catch(ignore);
  return client;
}

beforeEach(() => ask('DELETE FROM note'));

test("a block waits for Prisma's start, which precedes its first query", async (t) => {
  // A client that is an ES module loads its engine over many turns. This one would need only one.
  const { prototype } = require('@prisma/adapter-pg').PrismaPg, { connect } = prototype;
  t.mock.method(prototype, 'connect', function () { return sleep(50).then(connect.bind(this)); });
  const { db, write, close } = libraries.prisma(where);
  t.after(close);
  assert.equal(await jobs(t).run(() => { write(db, 1).catch(ignore); }), 'done');
  await stored(1);
});

for (const [name, open] of Object.entries(libraries)) {
  test(`${name}: a query that starts inside the block belongs to it`, async (t) => {
    const { db, rows, write, transaction, close } = await open(where), { logged, run } = jobs(t);
    const log = (error) => logged.push(error);
    t.after(close);
    await rows(db, 'SELECT 1');
    assert.equal(await run(() => { write(db, 1).catch(log); }), 'done');
    await stored(1);
    assert.equal(await run(async () => {
      await write(db, 2);
      write(db, 3).then(() => transaction(db, async (tx) => write(tx, 4))).catch(log);
    }), 'done');
    await stored(1, 2, 3, 4);
    assert.deepEqual(logged, []);
  });
}

test('a Prisma batch that never sends a query does not hold up the block', async (t) => {
  const { db, write, close } = libraries.prisma(where);
  t.after(close);
  assert.equal(await jobs(t).run(() => assert.rejects(
    db.$transaction([write(db, 1), write(db, 'text')]), /Invalid value/)), 'done');
});

test('statements after the end of a block are refused, and logged once', async (t) => {
  const pool = hookedPool(t), { logged, run } = jobs(t), ended = Promise.withResolvers();
  let late;
  await run(() => { late = [1, 2].map((n) => ended.promise.then(() => pool.query(insert(n)))); });
  ended.resolve();
  await Promise.all(late.map((one) => assert.rejects(one, Refused)));
  assert.match(logged.join('\n'), /^left-open: \S+ refused a statement, .* has ended;.*$/);
});

test('queries that go on until the deadline leave the job due', async (t) => {
  const pool = hookedPool(t);
  let loop;
  assert.match(await jobs(t, { lease: '10s' }).run(async () => {
    await pool.query(insert(1));
    loop = (async () => { for (;;) await pool.query('SELECT pg_sleep(0.1)'); })().catch(String);
  }), /is not done, because .* still open/);
  assert.match(await loop, /^Refused/);
});

/** Each follows a committed write of the job. */
const NEVER_FORGIVEN = {
  'a released client': [/released or closed/, async ({ pool }) =>
    (await begin(await pool.connect(), insert(2))).release()],
  'a discarded client': [/released or closed/, async ({ pool }) =>
    (await begin(await pool.connect(), insert(2))).release(true)],
  'a closed client': [/released or closed/, async ({ client }) =>
    (await begin(client, insert(2))).end()],
  'a client that is released after an error was undone': [/released or closed/, async ({ pool }) =>
    (await begin(await pool.connect(), insert(2), 'SAVEPOINT s', FAIL, 'ROLLBACK TO s')).release()],
  'a transaction that is left open': [/still open/, ({ client }) => begin(client, insert(2))],
  'a failure of transaction': [/last transaction .* owner.finish/, ({ owner }) =>
    owner.transaction((db) => db.query(FAIL)).catch(ignore)],
  'a failure of wrap': [/last transaction .* owner.finish/, ({ owner }) =>
    owner.wrap(new pg.Pool({ database: 'missing' })).query(FAIL).catch(ignore)],
  'a rollback after assertOn': [/last transaction .* owner.finish/, async ({ owner, client }) => {
    await owner.assertOn(await begin(client));
    await client.query('ROLLBACK');
  }],
  'a rollback after finish': [/given to finish/, async ({ owner, client }) => {
    await owner.finish(await begin(client));
    await client.query('ROLLBACK');
  }],
};

for (const [name, [reason, fail]] of Object.entries(NEVER_FORGIVEN)) {
  test(`an earlier write does not make up for ${name}`, async (t) => {
    const pool = hookedPool(t), client = await hookedClient(t);
    assert.match(await jobs(t).run(async (owner) => {
      await pool.query(insert(1));
      await pool.query(FAIL).catch(ignore);
      await fail({ owner, pool, client });
      await pool.query('SELECT 1');
    }), reason);
  });
}

test('a later write makes up for a released client', async (t) => {
  const pool = hookedPool(t, { max: 1 });
  assert.equal(await jobs(t).run(async () => {
    (await begin(await pool.connect(), insert(1))).release();
    await pool.query(insert(2));
  }), 'done');
});

const KILL = 'SELECT pg_terminate_backend(pg_backend_pid())';
const FORGIVEN = {
  'a broken connection': ['57P01', async ({ pool }) =>
    (await begin(await pool.connect(), insert(2), KILL)).release(true)],
  'an aborted transaction that is left open': ['22012', ({ client }) =>
    begin(client, insert(2), FAIL, insert(3))],
  'an aborted transaction that is released': ['22012', async ({ pool }) =>
    (await begin(await pool.connect(), insert(2), FAIL)).release()],
  'an aborted transaction that began before the job': ['22012', ({ outer }) =>
    outer.query(FAIL).catch(ignore)],
  'a pool that cannot connect': ['3D000', ({ t }) =>
    hookedPool(t, { database: 'missing' }).query(insert(2)).catch(ignore)],
};

for (const [name, [code, fail]] of Object.entries(FORGIVEN)) {
  test(`only a committed write makes up for ${name}`, async (t) => {
    for (const first of ['SELECT 1', insert(1)]) {
      const pool = hookedPool(t), client = await hookedClient(t), { logged, run } = jobs(t);
      const outer = await begin(await hookedClient(t));
      const result = await run(async () => {
        await pool.query(first);
        await fail({ t, pool, client, outer });
      });
      const warnings = logged.filter((one) => one.startsWith('done-despite-failure'));
      assert.match(`${result} ${warnings}`, RegExp(first === 'SELECT 1'
        ? `not done, because .* with ${code}` : `^done [^,]*, although [^,]*${code}[^,]*$`));
      await outer.query('ROLLBACK');
    }
  });
}

test('a write forgives a later failure, however it was sent', async (t) => {
  const client = await hookedClient(t), { run } = jobs(t);
  const inTransaction = (send) => begin(client).then(send).then(() => client.query('COMMIT'));
  for (const [isWrite, send] of [
    [true, () => client.query(`SELECT set_config('app.user', '7', true); ${insert(1)}; SELECT 1`)],
    [true, () => client.query('WITH two AS (SELECT 2) INSERT INTO note TABLE two')],
    [true, () => new Promise((end) => client.query(new pg.Query(insert(3))).on('end', end))],
    [true, () => inTransaction(() => client.query(new Cursor(`${insert(4)} RETURNING n`)).read(9))],
    [true, () => client.query('MERGE INTO note USING (SELECT) s ON n=1 WHEN MATCHED THEN DELETE')],
    [false, () => client.query(`${insert(2)} ON CONFLICT DO NOTHING`)],
    [true, (owner) => owner.transaction((db) => db.query(insert(6)))],
    [false, (owner) => owner.transaction((db) => db.query('TABLE note'))],
    [true, () => inTransaction(() =>
      pipeline(Readable.from(['5\n']), client.query(copy.from('COPY note FROM STDIN'))))],
  ]) {
    const result = await run((owner) => send(owner).then(() => client.query(FAIL).catch(ignore)));
    assert.equal(result === 'done', isWrite, `${send}`);
  }
});

test('a write that outlasts the job makes up for a failure, unless it is undone', async (t) => {
  const pool = hookedPool(t), outer = await hookedClient(t), { keys, logged } = jobs(t);
  for (const isUndone of [true, false]) {
    const key = newKey();
    await begin(outer);
    await keys.once('app', key, 1, async () => {
      for (const text of ['SAVEPOINT s', insert(1)]) await outer.query(text);
      await pool.query(FAIL).catch(ignore);
    });
    assert.deepEqual(logged, []);
    if (isUndone) await outer.query('ROLLBACK TO s');
    await (isUndone ? assert.rejects(outer.query('COMMIT'), /not done/) : outer.query('COMMIT'));
    assert.deepEqual(await tick(key), isUndone ? [] : ['1']);
    assert.match(logged.splice(0).join('\n'), isUndone ? /^not-done: .*$/ : /^done-despite.*$/);
  }
});

test('a break of the transaction that outlasts a job is logged', async (t) => {
  const outer = await begin(await hookedClient(t)), { keys, logged } = jobs(t);
  await keys.once('app', newKey(), 1, () => outer.query(insert(1)));
  outer.connection.stream.destroy();
  await until(() => logged.length > 0);
  assert.match(logged.join('\n'), /^not-done: .* stays due, because.*$/);
});

test('a question to pg_locks travels with an autocommit statement', async (t) => {
  const { port, order } = await proxy(t), pool = hookedPool(t, { port });
  assert.equal(await jobs(t).run(async () => {
    await pool.query('SELECT 1');
    const before = await order('trips');
    assert.deepEqual((await pool.query('SELECT add_note(1)')).rows, [{ add_note: 1 }]);
    assert.equal(await order('trips') - before, 1);
    await pool.query(FAIL).catch(ignore);
  }), 'done');
});

test('a failure costs no further round trip once a write has committed', async (t) => {
  const { port, order } = await proxy(t), pool = hookedPool(t, { port }), trips = [];
  await jobs(t).run(async () => {
    await pool.query(insert(1));
    for (const text of ['SELECT 1', insert(2)]) {
      const client = await begin(await pool.connect(), insert(3)), before = await order('trips');
      await client.query('ROLLBACK').finally(() => client.release());
      await pool.query(text);
      trips.push(await order('trips') - before);
    }
  });
  assert.deepEqual(trips, [2, 2]);
});

test('a job that leaves a read open is done after lost connections', async (t) => {
  const { connect, order } = await proxy(t), key = newKey(), client = await hookedClient(t);
  await client.query('BEGIN');
  const job = session(t, { lease: 60_000 }, connect).once('app', key, 1, async () => {
    await hookedPool(t).query(insert(1));
    await client.query('SELECT 1');
    await order('bar SELECT');
  });
  await Promise.race([job, until(async () => await order('barred') > 2)]);
  await order('admit');
  await job;
  await client.query('ROLLBACK');
  assert.deepEqual(await tick(key), ['1']);
  await stored(1);
});

test('a periodic job is done after lost connections', async (t) => {
  const { connect, order } = await proxy(t), key = newKey(), pool = hookedPool(t);
  await order('bar fence_finish');
  session(t, { lease: 60_000 }, connect)
    .every('app', key, '100000d', (owner) => pool.query(insert(owner.epoch)));
  await until(async () => await order('barred') > 2);
  await order('admit');
  await until(async () => (await tick(key)).length > 0);
  await stored(1);
});

test("the session's close ends the repeats of a mark", async (t) => {
  const { connect, order } = await proxy(t), keys = session(t, { lease: 60_000 }, connect);
  await order('bar fence_finish');
  const failed = assert.rejects(keys.once('app', newKey(), 1, ignore),
    { name: 'UnknownOutcome', message: /^cannot confirm that tick 1 of .* is done/ });
  await until(async () => await order('barred') > 2);
  await Promise.all([keys.close(), failed]);
  assert.ok(await order('barred') < 20, 'it went on for the whole lease');
});
