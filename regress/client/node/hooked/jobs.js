'use strict';
// The verdict on a hooked job, where the shared cases cannot express what a Node program does.
const assert = require('node:assert/strict');
const { beforeEach, test } = require('node:test');
const { setTimeout: sleep } = require('node:timers/promises');
const { Refused, followOwner, prismaExtension } = require('fencedb');
const pg = require('pg');
const Cursor = require('pg-cursor');
const { ask, newKey, proxy, session, tick, until } = require('../place');
const { libraries, plainPrisma } = require('./libraries');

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

const KILL = 'SELECT pg_terminate_backend(pg_backend_pid())';

/** What the work does before it returns, and the SQLSTATE of the warning, if there is one. */
const DONE = {
  'a released client': [async ({ pool }) =>
    (await begin(await pool.connect(), insert(2))).release()],
  'a discarded client': [async ({ pool }) =>
    (await begin(await pool.connect(), insert(2))).release(true)],
  'a client whose end is not awaited': [async ({ client }) => {
    (await begin(client, insert(2))).end();
  }],
  'a failure of transaction': [({ owner }) =>
    owner.transaction((db) => db.query(FAIL)).catch(ignore)],
  'a rollback after assertOn': [async ({ owner, client }) => {
    await owner.assertOn(await begin(client));
    await client.query('ROLLBACK');
  }],
  'a broken connection': [async ({ pool }) =>
    (await begin(await pool.connect(), insert(2), KILL)).release(true), '57P01'],
  'an aborted transaction that is released': [async ({ pool }) =>
    (await begin(await pool.connect(), insert(2), FAIL)).release(), '22012'],
  'an open transaction whose first statement has failed': [({ client }) =>
    begin(client, FAIL), '22012'],
  'a pool that cannot connect': [({ t }) =>
    hookedPool(t, { database: 'missing' }).query(insert(2)).catch(ignore), '3D000'],
};

for (const [name, [work, code]] of Object.entries(DONE)) {
  test(`a job is done despite ${name}`, async (t) => {
    const pool = hookedPool(t), client = await hookedClient(t), { logged, run } = jobs(t);
    assert.equal(await run((owner) => work({ t, owner, pool, client })), 'done');
    assert.deepEqual(logged.join().match(/(?<=statement failed with )\w+/g), code ? [code] : null);
    await stored();
  });
}

/** The reason in the job's error, and what the work does before it returns. */
const DUE = {
  'a transaction that is left open': [/still open/, ({ client }) => begin(client, insert(2))],
  'an aborted transaction that is left open': [/aborted/, ({ client }) =>
    begin(client, insert(2), FAIL)],
  'two transactions that outlast it': [/still open/, ({ outers }) =>
    Promise.all(outers.map((outer, n) => outer.query(insert(n))))],
  'a transaction of wrap that is left open': [/still open/, async ({ t, owner }) => {
    const plain = new pg.Pool(), client = await begin(await owner.wrap(plain).connect(), insert(2));
    t.after(() => plain.end(client.release()));
  }],
  'a rollback after finish': [/finish has failed/, async ({ owner, client }) => {
    await owner.finish(await begin(client));
    await client.query('ROLLBACK');
  }],
  'a cursor that writes in autocommit': [/the hook has caused: .* a cursor/, ({ client }) =>
    client.query(new Cursor(`${insert(2)} RETURNING n`)).read(1).catch(ignore)],
};

for (const [name, [reason, work]] of Object.entries(DUE)) {
  test(`a job stays due after ${name}`, async (t) => {
    const pool = hookedPool(t), client = await hookedClient(t);
    const outers = [await begin(await hookedClient(t)), await begin(await hookedClient(t))];
    assert.match(await jobs(t).run(async (owner) => {
      await work({ t, owner, client, outers });
      await pool.query(insert(9));
    }), reason);
  });
}

test('a committed finish decides, whatever the work does next', async (t) => {
  const client = await hookedClient(t), outer = await begin(await hookedClient(t));
  const { logged, run } = jobs(t);
  assert.equal(await run(async (owner) => {
    await owner.transaction((db) => owner.finish(db));
    await client.query('VACUUM note').catch(ignore);
    await outer.query(insert(1));
    await outer.query(FAIL).catch(ignore);
  }), 'done');
  assert.deepEqual(logged, []);
});

test("a job stays due if it catches the hook's refusal of an unhooked Prisma", async (t) => {
  const db = plainPrisma(where).$extends(prismaExtension);
  t.after(() => db.$disconnect());
  assert.match(await jobs(t).run(() => db.note.count().catch(ignore)),
    /the hook has caused: .* does not use a hooked pool/);
});

/** Without the hook. Each calls `work` with a transaction's handle, and a way to fail in it. */
const UNHOOKED = {
  knex(t, work) {
    const knex = require('knex')({ client: 'pg', connection: where });
    t.after(() => knex.destroy());
    return knex.transaction((tx) => work(tx, () => tx.raw(FAIL)));
  },
  kysely(t, work) {
    const { Kysely, PostgresDialect, sql } = require('kysely');
    const db = new Kysely({ dialect: new PostgresDialect({ pool: new pg.Pool() }) });
    t.after(() => db.destroy());
    return db.transaction().execute((tx) => work(tx, () => sql.raw(FAIL).execute(tx)));
  },
  prisma(t, work) {
    const db = plainPrisma(where);
    t.after(() => db.$disconnect());
    return db.$transaction((tx) => work((text, values) => tx.$queryRawUnsafe(text, ...values),
      () => tx.$queryRawUnsafe(FAIL)));
  },
};

for (const [name, transaction] of Object.entries(UNHOOKED)) {
  test(`${name}: an error after assertOn keeps a job due only until its rollback`, async (t) => {
    const { run } = jobs(t);
    const spoil = async (owner, tx, fail) => {
      await owner.assertOn(tx);
      await fail();
    };
    assert.equal(await run((owner) =>
      transaction(t, (tx, fail) => spoil(owner, tx, fail)).catch(ignore)), 'done');
    let result;
    await transaction(t, async (tx, fail) => {
      result = await run((owner) => spoil(owner, tx, fail).catch(ignore));
    }).catch(ignore);
    assert.match(result, /is not done, because .* aborted/);
  });
}

test('the transaction that outlasts a job logs a caught error when it commits', async (t) => {
  const pool = hookedPool(t), outer = await begin(await hookedClient(t));
  const { keys, logged } = jobs(t), key = newKey();
  await keys.once('app', key, 1, async () => {
    await outer.query(insert(1));
    await pool.query(FAIL).catch(ignore);
  });
  assert.deepEqual(logged, []);
  await outer.query('COMMIT');
  assert.deepEqual(await tick(key), ['1']);
  assert.match(logged.join('\n'), /^done-despite-failure: .* 22012; .*$/);
});

test('an open transaction of assertOn carries the mark, even if it has not written', async (t) => {
  const outer = await begin(await hookedClient(t)), key = newKey();
  await jobs(t).keys.once('app', key, 1, (owner) => owner.assertOn(outer));
  assert.deepEqual(await tick(key), []);
  await outer.query('COMMIT');
  assert.deepEqual(await tick(key), ['1']);
});

test('a break of the transaction that outlasts a job is logged', async (t) => {
  const outer = await begin(await hookedClient(t)), { keys, logged } = jobs(t);
  await keys.once('app', newKey(), 1, () => outer.query(insert(1)));
  outer.connection.stream.destroy();
  await until(() => logged.length > 0);
  assert.match(logged.join('\n'), /^not-done: .* stays due, because.*$/);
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
