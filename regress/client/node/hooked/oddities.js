'use strict';
// Less usual ways to call node-postgres, each of which the hook has once got wrong.
const assert = require('node:assert/strict');
const { once } = require('node:events');
const { beforeEach, test } = require('node:test');
const { Refused, currentOwner, followOwner, unfenced } = require('fencedb');
const pg = require('pg');
const copy = require('pg-copy-streams');
const Cursor = require('pg-cursor');
const QueryStream = require('pg-query-stream');
const { ask, newKey, open, proxy, session, takeOver, until } = require('../place');

const NEWER_PG = { skip: process.env.OLDEST_PG && 'that pg lacks the option' };
const insert = (n) => `INSERT INTO note VALUES (${n})`;
const stored = async (...numbers) =>
  assert.deepEqual((await ask('SELECT n FROM note ORDER BY n')).map(Number), numbers);
const own = (t, work) => session(t, { logger: { warn() {} } }).acquire('app', newKey(), work);

function hookedPool(t) {
  const pool = followOwner(new pg.Pool({ max: 1 }));
  t.after(() => pool.end());
  return pool;
}

async function hookedClient(t) {
  const client = followOwner(new pg.Client());
  t.after(() => client.end());
  await client.connect();
  return client;
}

beforeEach(() => ask('DELETE FROM note'));

test("a cursor's callback has the owner of its read, or else of the cursor", async (t) => {
  const client = await hookedClient(t), pool = hookedPool(t);
  const early = client.query(new Cursor('SELECT generate_series(1, 3)'));
  await assert.rejects(own(t, async (owner) => {
    await takeOver(owner);
    await Promise.allSettled([(done) => early.read(1, done), (done) => early.close(done)].map(
      (call, n) => new Promise((resolve) => call(() => resolve(pool.query(insert(n)))))));
  }), Refused);
  await stored();
  const [owner, late] = await own(t, (mine) => [mine, client.query(new Cursor('SELECT 1'))]);
  assert.equal(await new Promise((resolve) => late.read(2, () => resolve(currentOwner()))), owner);
});

test("a write fails if a wrapper's statement before its COMMIT has failed", async (t) => {
  let before = 'SELECT 1 / 0';
  class Tracing extends pg.Client {
    query(config, ...rest) {
      if ((config.text ?? config) === 'COMMIT') super.query(before, () => {});
      return super.query(config, ...rest);
    }
  }
  const client = followOwner(new Tracing());
  t.after(() => client.end());
  await client.connect();
  const inTransaction = async (text) => {
    for (const statement of ['BEGIN', text, 'COMMIT']) await client.query(statement);
  };
  await own(t, async () => {
    await assert.rejects(client.query(insert(1)), /rolled back/);
    await assert.rejects(inTransaction(insert(2)), /rolled back/);
    before = 'SELECT 1';
    await client.query(insert(3));
    await inTransaction(insert(4));
  });
  await stored(3, 4);
});

test('a COMMIT after the block fails if a refusal has aborted the transaction', async (t) => {
  const pool = hookedPool(t);
  for (const commits of [true, false]) {
    const client = await pool.connect();
    try {
      await client.query(`BEGIN; ${insert(1)}`);
      await assert.rejects(
        own(t, (owner) => takeOver(owner).then(() => client.query(insert(9)))), Refused);
      if (commits) await assert.rejects(client.query('COMMIT'), /rolled back/);
    } finally {
      client.release();
    }
    await pool.query(`${insert(2)} ON CONFLICT DO NOTHING`);
  }
  await stored(2);
});

test('the caller may reuse its arrays as soon as it has called query', async (t) => {
  const client = await hookedClient(t), text = 'INSERT INTO note SELECT unnest($1::int[])';
  await own(t, async () => {
    for (const n of [1, 2]) {
      const values = [[n]];
      const sent = n === 1 ? client.query(text, values) : client.query({ text, values });
      values[0].length = 0;
      await sent;
    }
  });
  await stored(1, 2);
});

test('statements that wait for a connection fail with it', async (t) => {
  const client = followOwner(new pg.Client({ database: 'missing' }));
  await own(t, () => Promise.all([assert.rejects(client.connect(), { code: '3D000' }),
    ...[insert(1), 'BEGIN'].map((text) => assert.rejects(client.query(text), /terminated/))]));
});

test('the next borrower does not get a client that a loss is about to close', async (t) => {
  const pool = hookedPool(t);
  let next;
  await own(t, async (owner) => {
    const client = await pool.connect();
    await client.query(new Cursor('SELECT generate_series(1, 3)')).read(1);
    next = unfenced(() => pool.query(insert(1))).catch((error) => error);
    await takeOver(owner);
    await assert.rejects(owner.check(), Refused);
    client.release();
  }).catch((error) => assert.ok(error instanceof Refused, error));
  assert.equal((await next).rowCount, 1);
});

/** The hook sees no release to a pool such as Knex's, which lends a hooked client. */
const LENDERS = {
  'a pool': (t) => hookedPool(t),
  async "a library's own pool"(t) {
    const client = await hookedClient(t);
    return { connect: () => client, query: (text) => client.query(text) };
  },
};

for (const [name, lender] of Object.entries(LENDERS)) {
  test(`a loss spares the client that ${name} has lent after a failed cursor`, async (t) => {
    const pool = await lender(t);
    let next;
    await own(t, async (owner) => {
      const client = await pool.connect(), { stream } = client.connection;
      await takeOver(owner);
      await assert.rejects(client.query(new Cursor('SELECT add_note(9)')).read(1));
      stream.pause();  // the hook's rollback must still be running at the loss
      client.release?.();
      next = unfenced(() => pool.query(insert(1))).catch((error) => error);
      await assert.rejects(owner.check(), Refused).finally(() => stream.resume());
    }).catch((error) => assert.ok(error instanceof Refused, error));
    assert.ifError((await next).message);
    await stored(1);
  });
}

test('a loss spares a client that was released during its statement', async (t) => {
  const pool = hookedPool(t), blocker = await hookedClient(t);
  let next;
  await blocker.query('BEGIN; LOCK note');
  await assert.rejects(own(t, async (owner) => {
    const client = await pool.connect(), sent = client.query(insert(9));
    client.release();
    next = unfenced(() => pool.query(insert(1))).catch((error) => error);
    await until(async () => (await ask('SELECT 1 FROM pg_locks WHERE NOT granted')).length > 0);
    await ask(`SELECT fence.fence_depose('app', '${owner.key}')`);
    await assert.rejects(owner.check(), Refused);
    await Promise.all([sent, ask('SELECT 1').then(() => unfenced(() => blocker.query('COMMIT')))]);
  }), Refused);
  assert.ifError((await next).message);
  await stored(1);
});

test('a transaction that began before followOwner is not committed by the hook', async (t) => {
  const client = await open(t);
  await client.query('BEGIN');
  await own(t, () => followOwner(client).query(insert(1)));
  await client.query('ROLLBACK');
  await stored();
});

test('a job is done although it has discarded a client in a read-only transaction', async (t) => {
  const pool = hookedPool(t);
  await session(t).once('app', newKey(), 1, async () => {
    const client = await pool.connect();
    await client.query('BEGIN READ ONLY');
    await client.query('SELECT 1');
    client.release(true);
  });
});

const SERIES = 'SELECT generate_series(1, 1000000)';
/** Each awaits `midway` while it is open. */
const STREAMS = {
  async cursor(client, midway) {
    const cursor = client.query(new Cursor(SERIES));
    await cursor.read(1).then(midway).then(() => cursor.read(1)).finally(() => cursor.close());
  },
  'query stream': (client, midway) => client.query(new QueryStream(SERIES)).forEach(midway),
  'COPY stream': (client, midway) =>
    client.query(copy.to(`COPY (${SERIES}) TO STDOUT`)).forEach(midway),
};

for (const [name, consume] of Object.entries(STREAMS)) {
  test(`a ${name} ends when a loss closes its connection`, async (t) => {
    const pool = hookedPool(t);
    for (const first of ['SELECT 1', 'BEGIN']) {
      await assert.rejects(own(t, async (owner) => {
        const client = await pool.connect();
        await client.query(first);
        await consume(client, () => owner.loss
          ?? ask(`SELECT fence.fence_depose('app', '${owner.key}')`)
            .then(() => assert.rejects(owner.check(), Refused))).finally(() => client.release());
      }), Refused);
    }
  });
}

test('the next borrower does not get a client whose statement timed out', NEWER_PG, async (t) => {
  const pool = hookedPool(t), blocker = await hookedClient(t);
  await blocker.query('BEGIN; LOCK note');
  await own(t, async () => {
    const client = await pool.connect();
    await client.query('BEGIN');
    await client.query('SELECT 1');
    await assert.rejects(client.query({ text: insert(1), query_timeout: 300 }), /read timeout/);
    client.release();
    await unfenced(() => pool.query('SELECT 1').then(() => blocker.query('COMMIT')));
  });
  await stored();
});

test("a borrower's listener hears of a break that is no loss", async (t) => {
  const pool = hookedPool(t);
  await own(t, async () => {
    const client = await pool.connect(), heard = once(client, 'error');
    await client.query('BEGIN');
    await client.query(insert(1));
    client.connection.stream.destroy();
    client.release(...await heard);
    await pool.query(insert(2));
  });
  await stored(2);
});

/** Each takes something from a pool, and returns a function that writes with it once. */
const TAKEN_EARLY = {
  async 'a client'(pool) {
    const client = await pool.connect();
    return (text) => client.query(text).finally(() => client.release());
  },
  'a bound connect'(pool) {
    const connect = pool.connect.bind(pool);
    return (text) => connect().then((client) => client.query(text).finally(() => client.release()));
  },
  'a bound query': (pool) => pool.query.bind(pool),
};

for (const [name, take] of Object.entries(TAKEN_EARLY)) {
  test(`${name} that was taken from a pool before followOwner is fenced`, async (t) => {
    const pool = new pg.Pool(), first = await take(pool), second = await take(pool);
    t.after(() => pool.end());
    followOwner(pool);
    await assert.rejects(own(t, async (owner) => {
      await first(insert(1));
      await takeOver(owner);
      await second(insert(2));
    }), Refused);
    await stored(1);
  });
}

test("requireOwner spares the pool's own check of a new client", async (t) => {
  const verify = (client, done) => client.query('SELECT 1', done);
  const pool = followOwner(new pg.Pool({ verify }), { requireOwner: true });
  t.after(() => pool.end());
  await own(t, () => pool.query(insert(1)));
  await assert.rejects(pool.query(insert(2)), /no owner is current/);
});

test('a proxy that would not pass the hook on to its pool is refused', () => {
  const pool = new pg.Pool(), lazy = new Proxy({}, { get: (_, name) => pool[name] });
  assert.throws(() => followOwner(lazy), /SetupError: .* proxy/);
});

test('a generator, whose code would run after its block, is refused as work', async (t) => {
  const keys = session(t), key = newKey(), work = async function* () {};
  await assert.rejects(keys.acquire('app', key, work), /TypeError: .* not a generator/);
  await assert.rejects(keys.once('app', key, 1, work), /TypeError: .* not a generator/);
  assert.equal(await keys.once('app', key, 1, () => 'ran'), 'ran');
});

test('a loss does not cut a setting, which may be the set-up of a shared client', async (t) => {
  const { port, order } = await proxy(t), client = followOwner(new pg.Client({ port }));
  t.after(() => client.end());
  await client.connect();
  await order('hold SET TIME ZONE');
  await session(t).acquire('app', newKey(), async (owner) => {
    const setUp = client.query("SET TIME ZONE 'UTC'");
    await until(async () => await order('unspent') === '0');
    await ask(`SELECT fence.fence_depose('app', '${owner.key}')`);
    await assert.rejects(owner.check(), Refused);
    await order('free');
    await setUp;
  });
  await client.query('SELECT 1');
});
