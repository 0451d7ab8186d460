'use strict';
// A session with the application's own transactions, on either engine.
const assert = require('node:assert/strict');
const { test } = require('node:test');
const { inspect } = require('node:util');
const { sql } = require('drizzle-orm');
const { DatabaseError, Sequelize } = require('sequelize');
const { Contended, Owner, Refused, Session, lead, load } = require('fencedb');
const {
  ask, column, connect, entries, file, insert, newKey, notes, open, own, session, start, takeOver,
  tick, until, warnings,
} = require('./place');

function knexOf(t, more = {}) {
  const knex = require('knex')(file
    ? { client: 'better-sqlite3', connection: { filename: file }, useNullAsDefault: true,
      pool: { afterCreate(db, done) { load(db); done(); } } }
    : { client: 'pg', connection: {}, ...more });
  t.after(() => knex.destroy());
  return knex;
}

/** Calls `work(query, insert)` in a transaction, where `query` is the guide's function. */
function bySequelize(t, work) {
  const { PGDATABASE: database, PGHOST: host, PGPORT: port, PGUSER: username } = process.env;
  const sequelize = new Sequelize({ dialect: 'postgres', database, host, port, username,
    logging: false });
  t.after(() => sequelize.close());
  return sequelize.transaction((transaction) => {
    const query = (text, bind) => sequelize.query(text, { bind, transaction, type: 'SELECT' });
    return work(query, (...row) => query('INSERT INTO note VALUES ($1, $2)', row));
  });
}

const drizzleOf = (db) =>
  require(`drizzle-orm/${file ? 'better-sqlite3' : 'node-postgres'}`).drizzle(db);
const isHeld = async (key) =>
  (await ask(`SELECT key FROM fence.fence_leases WHERE key = '${key}'`)).length > 0;

/** Each form of transaction calls `work(transaction, insert)`, and commits unless that throws. */
async function byDriver(t, work, handle = (db) => db) {
  const db = await open(t);
  await column(db, 'BEGIN');
  try {
    await work(handle(db), (key, text) => insert(db, key, text));
  } catch (error) {
    await column(db, 'ROLLBACK');
    throw error;
  }
  await column(db, 'COMMIT');
}
// Behind a function, the client cannot listen for the connection's eviction.
const listened = (db) => file || db.on('error', () => {});
const FORMS = {
  driver: byDriver,
  function: (t, work) => byDriver(t, work, (db) => listened(db) && (async (text, values) =>
    file ? db.prepare(text).all(values) : (await db.query(text, values)).rows)),
  knex: (t, work) => knexOf(t).transaction((trx) =>
    work(trx, (key, text) => trx('note').insert({ key, text }))),
  // On SQLite, Drizzle's transactions cannot await.
  ...file ? {} : {
    drizzle: async (t, work) => drizzleOf(await open(t)).transaction((tx) =>
      work(tx, (key, text) => tx.execute(sql`INSERT INTO note VALUES (${key}, ${text})`))),
    sequelize: bySequelize,
  },
};

for (const [name, transact] of Object.entries(FORMS)) {
  if (!file) test(`a takeover in the transaction ends the work as Refused: ${name}`, async (t) => {
    const depose = ({ key }) => ask(`SELECT fence.fence_depose('app', '${key}')`);
    // Drizzle sends ROLLBACK after a failed COMMIT, which puts a warning in the server's log.
    for (const take of name === 'drizzle' ? [depose] : [takeOver, depose]) {
      const work = (owner) => transact(t, async (tx, add) => {
        await owner.assertOn(tx);
        await add(owner.key, 'late');
        await take(owner);
      });
      await assert.rejects(session(t).acquire('app', newKey(), work), Refused);
    }
  });

  test(`a tick and the release share the fate of an outer transaction: ${name}`, async (t) => {
    const mine = session(t);
    for (const call of ['assertOn', 'finish']) {
      const key = newKey();
      const job = (last) => transact(t, async (tx, add) => {
        await mine.once('app', key, 5, { wait: 10_000 }, async (owner) => {
          await owner[call](tx);
          await add(key, 'done');
        });
        assert.deepEqual([await tick(key), await isHeld(key)], [[], true]);
        last();
      });
      await assert.rejects(job(() => { throw new Error('mine'); }), /mine/);
      assert.deepEqual([await notes(key), await tick(key)], [[], []]);
      await job(() => {});
      assert.deepEqual([await notes(key), await tick(key), await isHeld(key)],
        [['done'], ['5'], false]);
    }
  });

  test(`a refusal is typed, and shows no writer: ${name}`, async (t) => {
    const owner = await own(t);
    await takeOver(owner);
    const error = await transact(t, async (tx) => owner.assertOn(tx)).catch((error) => error);
    assert.ok(error instanceof Refused && error === owner.loss, error);
    assert.ok(!inspect([error, error.stack]).includes(owner.writer));
  });
}

if (!file) test("Sequelize's errors hide the writer, and a leader survives them", async (t) => {
  const logged = warnings(t), writers = [], errors = [], key = newKey();
  const depose = () => ask(`SELECT fence.fence_depose('app', '${key}')`);
  const terms = [
    async (owner, query) => { await depose(); await owner.assertOn(query); },
    ({ assertion }, query) => depose().then(() => query(assertion.text, assertion.values)),
    async (owner, query) => { await owner.assertOn(query); await depose(); },
    (owner, query) => query("DO 'BEGIN RAISE serialization_failure; END'"),
    async (owner, query) => {
      await query('SELECT 1/0').catch(() => {});
      errors.push(await owner.assertOn(query).catch((error) => error));
      await query(owner.assertion.text, owner.assertion.values);
    },
  ];
  errors.push(await lead(connect, 'app', key, (owner) => {
    writers.push(owner.writer);
    return bySequelize(t, (query) => terms.shift()(owner, query));
  }).catch((error) => error));
  assert.deepEqual(errors.map((error) => error instanceof DatabaseError && error.parent.code),
    ['25P02', '25P02']);
  const shown = inspect([errors, logged], { depth: 9, showHidden: true });
  assert.ok(!writers.some((writer) => shown.includes(writer)), shown);
});

test('an error of any shape is a refusal if the key is lost, and otherwise stays', async (t) => {
  const opaque = new Error('opaque');
  const fail = (then) => session(t).acquire('app', newKey(), async (owner) => {
    await byDriver(t, (db) => owner.assertOn(db));
    opaque.meta = { values: owner.assertion.values };
    await then(owner);
    throw opaque;
  }).catch((error) => error);
  assert.equal(await fail(() => {}), opaque);
  assert.equal(await fail((owner) => owner.release()), opaque);
  const error = await fail(takeOver);
  assert.ok(error instanceof Refused && error.code === 'ZF001' && error.cause === opaque, error);
  assert.equal(opaque.meta.values[3], '(writer)');
});

test('a wait with a limit is not taken for a deadlock', async (t) => {
  const mine = session(t), key = newKey();
  const waitsInLine = async () =>
    (await ask(`SELECT position FROM fence.fence_candidates WHERE key = '${key}'`)).length > 1;
  let later;
  await mine.acquire('app', key, () => {
    later = mine.acquire('app', key, { wait: 30_000 }, (owner) => owner.epoch);
    return Promise.race([later, until(waitsInLine)]);
  });
  assert.equal(await later, 2n);
  await knexOf(t).transaction(async (trx) => {
    await mine.acquire('app', key, (owner) => owner.assertOn(trx));
    later = mine.acquire('app', key, { wait: 30_000 }, (owner) => owner.epoch);
    await assert.rejects(mine.acquire('app', key), /still open; commit it/);
  });
  assert.equal(await later, 4n);
});

test('the same key twice in one open transaction is an error, and later is not', async (t) => {
  const mine = session(t), key = newKey();
  await knexOf(t).transaction(async (trx) => {
    await mine.acquire('app', key, (owner) => owner.assertOn(trx));
    await assert.rejects(mine.acquire('app', key, assert.fail), /still open; commit it/);
    await assert.rejects(Owner.run(connect, 'app', key, assert.fail), /still open; commit it/);
  });
  assert.equal(await mine.acquire('app', key, { wait: 0 }, (owner) => owner.epoch), 2n);
});

test('the same key inside its own block is an error, and from outside it waits', async (t) => {
  const mine = session(t), key = newKey();
  await Owner.run(connect, 'app', key, () => assert.rejects(Owner.acquire(connect, 'app', key),
    (error) => error instanceof Contended && /already held by the caller/.test(error.message)));
  const turns = [1, 2, 3].map(() => mine.acquire('app', key, (owner) => owner.append('x')));
  assert.deepEqual((await Promise.all(turns)).sort(), [1n, 2n, 3n]);
});

test('the bare assertion fences a job, with or without finish', async (t) => {
  const mine = session(t), knex = knexOf(t), key = newKey();
  const write = async (owner, trx, text) => {
    assert.ok(!(inspect(owner.assertion) + JSON.stringify(owner.assertion)).includes(owner.writer));
    await trx.raw(owner.assertion.sql, owner.assertion.values);
    await trx('note').insert({ key, text });
  };
  await mine.once('app', key, 1, (owner) => knex.transaction((trx) => write(owner, trx, 'inner')));
  assert.deepEqual(await tick(key), ['1']);
  await knex.transaction((trx) =>
    mine.once('app', key, 2, (owner) => write(owner, trx, 'outer').then(() => owner.finish(trx))));
  assert.deepEqual([await notes(key), await tick(key)], [['inner', 'outer'], ['2']]);
});

test("Drizzle runs the assertion, and on SQLite's synchronous transactions finish", async (t) => {
  const db = drizzleOf(await open(t)), key = newKey();
  await session(t).once('app', key, new Date(7999), (owner) => {
    const { strings, values } = owner.assertion;
    const steps = [sql(strings, ...values), sql`INSERT INTO note VALUES (${key}, 'done')`];
    return db.transaction(file ? (tx) => {
      steps.forEach((step) => tx.run(step));
      assert.equal(owner.finish(tx), undefined);
    } : async (tx) => {
      for (const step of steps) await tx.execute(step);
      await owner.finish(tx);
    });
  });
  assert.deepEqual([await notes(key), await tick(key)], [['done'], ['7']]);
});

test('a transaction that other code has ended is not taken for a commit', async (t) => {
  const owner = await session(t).acquire('app', newKey());
  const endings = [['ROLLBACK'], ['ROLLBACK', 'BEGIN'], ['COMMIT'], ['COMMIT', 'BEGIN']];
  for (const ending of endings) {
    await assert.rejects(owner.transaction(async (db) => {
      await owner.append('same');
      for (const statement of ending) await column(db, statement);
    }), /ended early/);
  }
  // The two appends that were committed must not make this one pass for a repeat.
  assert.deepEqual([await owner.append('same'), (await entries(owner)).length], [3n, 3]);
});

test("an ORM's transaction inside the owner's is an error", { skip: Boolean(file) }, async (t) => {
  const owner = await own(t), knex = knexOf(t);
  const fail = () => { throw new Error('mine'); };
  for (const nested of [(db) => drizzleOf(db).transaction(fail),
    (db) => knex.transaction(async () => fail(), { connection: db })]) {
    await assert.rejects(owner.transaction(async (db) => {
      await insert(db, owner.key, 'lost');
      await assert.rejects(nested(db), /mine/);
    }), /ended early.*assertOn/);
  }
  assert.deepEqual(await notes(owner.key), []);
});

test("a key's call works inside the transactions of two keys", async (t) => {
  const mine = session(t);
  const a = await mine.acquire('app', newKey()), b = await mine.acquire('app', newKey());
  const nested = a.transaction(() => b.transaction(() => a.append('x')));
  if (file) await assert.rejects(nested, /use assertOn for the other key/);
  else assert.equal(await nested, 1n);
  await a.transaction(async (db) => {
    await b.assertOn(db);
    await insert(db, b.key, 'both');
  });
  await b.release();
  assert.deepEqual([await notes(b.key), await isHeld(b.key)], [['both'], false]);
});

test('a loop of transactions does not starve the renewals', async (t) => {
  const mine = session(t, { lease: 4000 }), end = Date.now() + 4100;
  await Promise.all([1, 2, 3].map(() => mine.acquire('app', newKey(), async (owner) => {
    while (Date.now() < end) await owner.transaction(() => owner.append('x'));
    await owner.check();
  })));
});

test('close ends the waits, releases the keys, and lets the process exit', async (t) => {
  const held = await own(t), key = newKey();
  const { exit, line } = start(t, process.execPath, '-e', `(async () => {
    const session = new (require('fencedb').Session)(require('${__dirname}/place').connect,
      { lease: 3_600_000 });
    const waiting = session.acquire('app', '${held.key}').catch((error) => error.message);
    await (await session.acquire('app', '${key}')).transaction(() => {});
    await session.close();
    console.log(await waiting, await session.acquire('app', 1).catch((error) => error.name));
  })()`);
  assert.deepEqual([await line(), await exit], ['the session is closed FenceError', [0, null]]);
  assert.equal(await isHeld(key), false);
  assert.deepEqual(await ask(`SELECT position FROM fence.fence_candidates
    WHERE key = '${held.key}'`), ['0']);
});

test("lead ends with its work's result or error, or with a signal", async () => {
  const key = newKey(), stop = new AbortController();
  assert.equal(await lead(connect, 'app', key, async (owner) => {
    if (owner.epoch > 1n) return owner.epoch;
    await ask(`SELECT fence.fence_depose('app', '${key}')`);
    await owner.check().catch(() => {});
  }), 2n);
  await assert.rejects(lead(connect, 'app', key, () => { throw new Error('mine'); }), /mine/);
  let wasHeld;
  assert.equal(await lead(connect, 'app', key, { signal: stop.signal }, async (owner) => {
    stop.abort();
    wasHeld = await isHeld(key);
    await owner.check();
  }), undefined);
  assert.deepEqual([wasHeld, await isHeld(key), process.listenerCount('SIGTERM')],
    [true, false, 0]);
});

test('bad arguments of a session are named', async (t) => {
  const mine = session(t), owner = await own(t), idle = await open(t), busy = await open(t);
  await column(busy, 'BEGIN');
  for (const [call, message] of [
    [() => new Session(connect, { lease: '30' }), /lease must be 100 to .* not '30'/],
    [() => new Session(connect, { lease: true }), /lease must be/],
    [() => new Session(connect, { label: 'é'.repeat(128) }), /label is over 255 bytes/],
    [() => new Session(new (require('pg').Pool)()), /function that returns .* pool.connect/],
    [() => own(t, {}, () => busy), /not one with an open transaction/],
    [() => mine.acquire('app', 'a\0b'), /key must be valid Unicode without NUL/],
    [() => mine.acquire('app', '\ud800'), /key must be valid Unicode/],
    [() => mine.acquire('app', 1, { lease: 500 }), /no option lease; use wait/],
    [() => mine.acquire('app', 1, { maxHold: -1 }), /maxHold must be/],
    [() => mine.claim('app', 1, 1.5), /epoch must be an integer/],
    [() => mine.once('app', 1, '1 January', () => {}), /tick must be an integer or a valid Date/],
    [() => mine.once('app', 1, new Date(NaN), () => {}), /tick must be/],
    [() => mine.once('app', 1, null, () => {}), /tick must be/],
    [() => mine.once('app', 1, { min_interval: '1h' }, () => {}), /or the option minInterval/],
    [() => mine.once('app', 1, () => {}), /or the option minInterval/],
    [() => mine.once('app', 1, { minInterval: 0 }, () => {}), /minInterval must be 1 to/],
    [() => mine.once('app', 1, 1, { onOvertaken: 1 }, () => {}), /onOvertaken must be a function/],
    [() => lead(connect, 'app', 1, { handleSignals: 0 }, () => {}), /must be a boolean/],
    [() => mine.once('app', 1, 1), /must be a function/],
    [() => owner.finish(idle), /only an owner from once/],
    [() => owner.assertOn(idle), /ZF012/],
    [() => owner.assertOn(knexOf(t)), /expected an open transaction: .* Knex, Drizzle, Kysely/],
    [() => owner.assertOn(() => {}), /must return the statement's rows/],
    [() => owner.wrap(idle), /wrap needs a pg.Pool/],
  ]) await assert.rejects(async () => call(), message);
  assert.equal(owner.loss, null);
});

test("a claim under a shard takes the executor's writer", async (t) => {
  const writer = require('node:crypto').randomUUID(), name = newKey();
  const [edition] = await ask("SELECT fence.fence_capabilities() ->> 'edition'");
  if (edition === 'sql') return;  // it has no shards
  await ask(`SELECT fence.shard_space_create('${name}', 1)`);
  await ask(`SELECT fence.fence_namespace_set('${name}', 'required', false, '${name}')`);
  await ask(`SELECT fence.executor_register('${name}', '${writer}', '${writer}', 'here')`);
  await assert.rejects(session(t).claim(name, 1, 0), Refused);
  assert.equal(await session(t).claim(name, 1, 0, { writer }, (owner) => owner.append('x')), 1n);
});

if (!file) test("a nested Knex transaction leaves the release to its parent", async (t) => {
  const key = newKey();
  await knexOf(t).transaction((outer) => session(t).once('app', key, 1, (owner) =>
    outer.transaction(async (inner) => {
      await owner.assertOn(inner);
      await inner('note').insert({ key, text: 'done' });
    })));
  assert.deepEqual([await notes(key), (await tick(key)).length, await isHeld(key)],
    [['done'], 1, false]);
});
