'use strict';
// The client under OpenTelemetry's instrumentation of pg, which must be loaded before pg is.
const { trace } = require('@opentelemetry/api');
const { PgInstrumentation } = require('@opentelemetry/instrumentation-pg');
const { InMemorySpanExporter, NodeTracerProvider, SimpleSpanProcessor } =
  require('@opentelemetry/sdk-trace-node');

const exporter = new InMemorySpanExporter();
new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] }).register();
const instrumentation = new PgInstrumentation();

const assert = require('node:assert/strict');
const { randomUUID } = require('node:crypto');
const { test } = require('node:test');
const { inspect } = require('node:util');
const { Client, Pool } = require('pg');
const { drizzle } = require('drizzle-orm/node-postgres');
const { Kysely, PostgresDialect } = require('kysely');
const { Contended, followOwner, lead } = require('fencedb');
const { ask, connect, entries, insert, newKey, notes, open, session, tick, until } =
  require('./place');

const tracer = trace.getTracer('application');
const inSpan = (work) => tracer.startActiveSpan('work', (span) => work().finally(() => span.end()));
const depose = ({ key }) => ask(`SELECT fence.fence_depose('app', '${key}')`);

/** Gives a function that returns all that has been recorded, as text. */
function record(config) {
  exporter.reset();
  instrumentation.setConfig({ ...config, enhancedDatabaseReporting: true,
    requestHook: (span, { query }) => span.setAttribute('hook',
      [inspect(query, { showHidden: true }), JSON.stringify(query.values?.filter(
        (value) => typeof value !== 'bigint')), query.values].join(' ')) });
  return () => JSON.stringify(exporter.getFinishedSpans().map(
    ({ name, attributes, events, status }) => [name, attributes, events, status]));
}

/** No test here has a UUID that is not a writer. */
function assertSecret(recorded, calls) {
  assert.equal(/.{0,200}[\da-f]{8}-[\da-f]{4}-.{0,40}/.exec(recorded)?.[0], undefined);
  assert.deepEqual(calls.filter((call) => !recorded.includes(`fence.${call}(`)), []);
}

for (const [name, around] of [['in a span', inSpan], ['outside a span', (work) => work()]]) {
  test(`a leader works with comments on its statements, ${name}`, async () => {
    const recorded = record({ addSqlCommenterCommentToQueries: true });
    const key = newKey(), stop = new AbortController();
    await around(() => lead(connect, 'app', key, { signal: stop.signal }, async (leader) => {
      await leader.put('name', 'value');
      const { rows } = await leader.transaction((db) =>
        insert(db, key, 'kept').then(() => db.query('SELECT current_query()')));
      assert.match(rows[0].current_query, /traceparent=/);
      await assert.rejects(leader.transaction((db) => db.query('ROLLBACK')), /ended early/);
      assert.deepEqual([`${await leader.get('name')}`, await notes(key)], ['value', ['kept']]);
      stop.abort();
    }));
    assert.ok(stop.signal.aborted);
    assertSecret(recorded(), ['fence_campaign', 'fence_assert', 'fenced_put', 'fence_release']);
  });
}

// In pipeline mode, the assertion is a statement like any other.
for (const pipeline of [false, true]) {
  test(`no statement of a session shows a writer (pipeline: ${pipeline})`, async (t) => {
    const recorded = record(), key = newKey();
    const mine = session(t, { lease: 6000 }, () => new Client({ pipeline }));
    await mine.claim('app', key, 1, { writer: randomUUID() }, async (owner) => {
      await owner.transaction(() => owner.append('x'));
      await owner.append('y');
      await owner.put('name', 'value');
      await owner.trim(1);
      await owner.check();
      assert.equal((await entries(owner, 2)).length, 1);
      await assert.rejects(mine.acquire('app', key, { wait: 50 }), Contended);
      if (!pipeline) await until(() => recorded().includes('fence_renew_many'));
    });
    await mine.once('app', key, 1, (owner) => owner.transaction((db) => insert(db, key, 'x')));
    assert.deepEqual(await tick(key), ['1']);
    await mine.close();
    assertSecret(recorded(), ['oplog_metadata_upsert', 'fence_renew', 'fence_assert',
      'fenced_append', 'fenced_put', 'fenced_drop_prefix', 'fence_check', 'fence_campaign',
      'fence_resign', 'fence_release', 'fence_once', 'fence_finish']);
    assert.ok(recorded().includes(`["app","${key}","1","(writer)"]`));  // the rest is of use
  });
}

function poolOf(t) {
  const pool = new Pool();
  t.after(() => pool.end());
  return pool;
}

async function onClient(db, work) {
  await db.query('BEGIN');
  return work(db).then(() => db.query('COMMIT'), async (error) => {
    await db.query('ROLLBACK');
    throw error;
  });
}

/** Each gives a function that runs `work` in a transaction of the application's. */
const FORMS = {
  pg: (t) => async (work) => onClient(await open(t), work),
  Drizzle: (t) => (work) => drizzle(poolOf(t)).transaction(work),
  Kysely: (t) => (work) =>
    new Kysely({ dialect: new PostgresDialect({ pool: poolOf(t) }) }).transaction().execute(work),
  Knex(t) {
    const knex = require('knex')({ client: 'pg', connection: {} });
    // Knex has put the statement and its values into the message by then.
    knex.on('query-error', (error) => trace.getActiveSpan().recordException(error));
    t.after(() => knex.destroy());
    return (work) => knex.transaction(work);
  },
  wrap: (t) => async (work, owner) => {
    const db = await owner.wrap(poolOf(t)).connect();
    await onClient(db, work).finally(() => db.release());
  },
};

for (const [name, form] of Object.entries(FORMS)) {
  test(`no assertion or refusal shows a writer: ${name}`, async (t) => {
    const recorded = record({ addSqlCommenterCommentToQueries: true });
    const mine = session(t), key = newKey(), transact = form(t);
    await mine.once('app', key, 1, (owner) => transact((db) => owner.finish(db), owner));
    assert.deepEqual(await tick(key), ['1']);
    await inSpan(() => mine.acquire('app', key, async (owner) => {
      await transact((db) => owner.assertOn(db), owner);
      await depose(owner);
      await transact((db) => owner.assertOn(db), owner);
    }).then(assert.fail, (error) => {
      assert.equal(error.code, 'ZF003');
      trace.getActiveSpan().recordException(error);
    }));
    assertSecret(recorded(), ['fence_finish', 'fence_assert']);
  });
}

test("an assertion that is not awaited precedes Kysely's next statement", async (t) => {
  const recorded = record(), key = newKey(), transact = FORMS.Kysely(t);
  await session(t).acquire('app', key, (owner) => transact((trx) => Promise.all([
    owner.assertOn(trx), trx.insertInto('note').values({ key, text: 'kept' }).execute()])));
  assert.deepEqual(await notes(key), ['kept']);
  assertSecret(recorded(), ['fence_assert']);
});

test('a driver that may not be pg gets the writer as a string', async (t) => {
  const owner = await session(t).acquire('app', newKey()), db = await open(t), seen = new Set();
  const query = (text, values) => {
    for (const value of values) seen.add(typeof value);
    return db.query(text, [...values]);
  };
  const connection = { executeQuery: ({ sql, parameters }) => query(sql, parameters) };
  const dialect = Object.assign(new PostgresDialect({}), { createDriver: () => ({
    async init() {}, acquireConnection: () => connection, releaseConnection() {},
    beginTransaction: () => db.query('BEGIN'), commitTransaction: () => db.query('COMMIT') }) });
  await new Kysely({ dialect }).transaction().execute((trx) => owner.assertOn(trx));
  await onClient(db, () => owner.assertOn(query));
  assert.deepEqual([...seen], ['string']);
});

// Last, because a hook stays in its process.
for (const pipeline of [false, true]) {
  test(`a hooked pool serves a session, and shows no writer (pipeline: ${pipeline})`, async (t) => {
    const recorded = record({ addSqlCommenterCommentToQueries: true }), key = newKey();
    const pool = followOwner(new Pool({ pipeline })), mine = session(t, {}, () => pool.connect());
    t.after(() => pool.end());
    await mine.once('app', key, 1, () => insert(pool, key, 'a'));
    await inSpan(() => assert.rejects(mine.acquire('app', key, async (owner) => {
      await owner.transaction((db) => insert(db, key, 'b'));
      await insert(pool, key, 'c');
      await depose(owner);
      await insert(pool, key, 'd').catch((error) => trace.getActiveSpan().recordException(error));
    }), { code: 'ZF003' }));
    assert.deepEqual(await notes(key), ['a', 'b', 'c']);
    assertSecret(recorded(), ['fence_assert']);
  });
}
