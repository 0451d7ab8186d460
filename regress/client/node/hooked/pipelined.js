'use strict';
// Statements that travel with their assertions, and those that must not.
const assert = require('node:assert/strict');
const { beforeEach, test } = require('node:test');
const { Refused, followOwner } = require('fencedb');
const pg = require('pg');
const { ask, newKey, open, session, takeOver, tick, until } = require('../place');

const insert = (n) => `INSERT INTO note VALUES (${n})`;
const stored = async (...numbers) =>
  assert.deepEqual((await ask('SELECT n FROM note ORDER BY n')).map(Number), numbers);
const keys = (t) => session(t, { lease: '5m', logger: { warn() {} } });
const own = (t, work) => keys(t).acquire('app', newKey(), work);
const ASLEEP = "pg_stat_activity WHERE datname = current_database() AND wait_event = 'PgSleep'";
const asleep = () => until(async () => (await ask(`SELECT 1 FROM ${ASLEEP}`)).length === 1);

/** The client's `trips` counts the round trips of some work, each of which has one such reply. */
async function hookedClient(t, options, Client = pg.Client) {
  const client = followOwner(new Client(options));
  await client.connect();
  t.after(() => client.end());
  let replies = 0;
  client.connection.prependListener('readyForQuery', () => { replies += 1; });
  client.trips = async (work) => {
    replies = 0;
    await work();
    return replies;
  };
  return client;
}

beforeEach(() => ask('DELETE FROM note'));

for (const [name, options] of Object.entries({ directly: {}, 'in pipeline mode': { pipeline: true },
  'through PgBouncer': { host: process.env.POOLER, port: 6432 } })) {
  test(`a job takes as many round trips as without an owner, ${name}`, async (t) => {
    const client = await hookedClient(t, options), key = newKey();
    const statements = async () => {
      await client.query('INSERT INTO note VALUES ($1)', [1]);
      assert.deepEqual((await client.query('SELECT n FROM note;')).rows, [{ n: 1 }]);
      await client.query({ text: 'update note SET n = $1', values: [2] });
      await client.query('WITH old AS (SELECT 2) DELETE FROM note');
    };
    const job = async () => [await client.trips(statements), await client.trips(
      () => client.query('BEGIN').then(statements).then(() => client.query('COMMIT')))];
    assert.deepEqual(await job(), [4, 6]);
    assert.deepEqual(await keys(t).once('app', key, 1, job), [4, 6]);
    assert.deepEqual(await own(t, () => own(t, job)), [4, 6]);
    assert.deepEqual(await tick(key), ['1']);
  });
}

test('a wrapper, a timeout, another pg or another statement takes three round trips', async (t) => {
  class Wrapped extends pg.Client { query(...words) { return super.query(...words); } }
  class Logging extends pg.Client {
    static Query = class extends pg.Query { submit(to) { return super.submit(to); } };
  }
  const client = await hookedClient(t), text = 'SELECT 1';
  const others = [await hookedClient(t, {}, Wrapped), await hookedClient(t, {}, Logging),
    await hookedClient(t, { query_timeout: 60_000 })];
  await own(t, async () => {
    for (const other of others) assert.equal(await other.trips(() => other.query(text)), 3);
    for (const query of [{ text, query_timeout: 60_000 }, { text, rows: 5 }, `${text}; ${text}`]) {
      assert.equal(await client.trips(() => client.query(query)), 3);
    }
    const member = Object.getOwnPropertyDescriptor(pg.Client.prototype, 'queryQueue');
    if (process.env.OLDEST_PG) return;  // it cannot work without that member
    t.after(() => Object.defineProperty(pg.Client.prototype, 'queryQueue', member));
    delete pg.Client.prototype.queryQueue;
    assert.equal(await client.trips(() => client.query(text)), 3);
  });
});

test('a named statement is not taken for parsed after a refusal', async (t) => {
  const client = await hookedClient(t), named = { name: 'add', text: insert('$1') };
  await assert.rejects(
    own(t, (owner) => takeOver(owner).then(() => client.query(named, [1]))), Refused);
  await own(t, async () => {
    await client.query(named, [2]);
    assert.equal(await client.trips(() => client.query(named, [3])), 1);
  });
  await stored(2, 3);
});

test('results and errors are the same as without an owner', async (t) => {
  const client = await hookedClient(t), fail = () => { throw new RangeError('wrong'); };
  const queries = ['SELECT 1.5::float8 AS a, NULL AS b', 'SELECT WHERE false', 'SELECT $1',
    'SELECT wrong', { text: 'SELECT 1.5::numeric', binary: true, rowMode: 'array' },
    { text: 'SELECT $1::int', values: [7], binary: true }, { text: 'SELECT 1', values: 'wrong' },
    { text: 'SELECT $1::int', values: [1, 2] },
    { text: 'SELECT $1', values: Array(66_000).fill(1) },
    // The oldest pg hangs after this error, even without an owner.
    ...process.env.OLDEST_PG ? [] : [{ text: insert('$1'), values: [{ toPostgres: fail }] }],
    { text: 'SELECT 1', types: { getTypeParser: () => fail } }];
  async function outcomes() {
    const all = [];
    for (const query of queries) {
      all.push(await client.query(query).then(
        ({ command, rowCount, rows, fields }) => ({ command, rowCount, rows, fields }), String));
    }
    return all;
  }
  const key = newKey();
  assert.deepEqual(await keys(t).once('app', key, 1, async () => {
    const all = await outcomes();
    await client.query(insert(1));
    return all;
  }), await outcomes());
  await stored(1);
});

test("a type parser's error does not hide a failed COMMIT", async (t) => {
  const client = await hookedClient(t), types = { getTypeParser: () => assert.fail };
  await client.query('CREATE TEMP TABLE pair(n int UNIQUE DEFERRABLE INITIALLY DEFERRED)');
  await own(t, () => assert.rejects(
    client.query({ text: 'INSERT INTO pair VALUES (1), (1) RETURNING n', types }), /duplicate/));
});

test('a statement that a loss cuts is in doubt, unless the server has stopped it', async (t) => {
  for (const inDoubt of [true, false]) {
    const client = await hookedClient(t);
    await assert.rejects(own(t, async (owner) => {
      const sent = client.query('SELECT add_note(1), pg_sleep(600)').catch((error) => error);
      await asleep();
      await ask(`SELECT fence.fence_depose('app', '${owner.key}')`);
      await (inDoubt ? assert.rejects(owner.check(), Refused)
        : ask(`SELECT pg_terminate_backend(pid) FROM ${ASLEEP}`));
      await sent;
    }), { name: 'Refused', inDoubt });
    await until(async () => (await ask(`SELECT 1 FROM ${ASLEEP}`)).length === 0);
  }
  await stored();
});

test('a job stays due while a statement is running that its work did not start', async (t) => {
  const blocker = await open(t), write = 'INSERT INTO note SELECT 1 FROM pg_advisory_xact_lock(1)';
  for (const text of [write, `/* not pipelined */ ${write}`]) {
    const client = await hookedClient(t), key = newKey();
    const { promise, resolve } = Promise.withResolvers();
    const refused = assert.rejects(
      promise.then((owner) => owner.use(() => client.query(text))), Refused);
    await blocker.query('SELECT pg_advisory_lock(1)');
    await assert.rejects(keys(t).once('app', key, 1, async (owner) => {
      resolve(owner);
      await until(async () => (await ask('SELECT 1 FROM pg_locks WHERE NOT granted')).length > 0);
    }), /is not done, because .* still open/);
    await refused;
    await blocker.query('SELECT pg_advisory_unlock(1)');
    assert.deepEqual(await tick(key), []);
  }
  await stored();
});
