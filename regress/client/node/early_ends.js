'use strict';
// Work that ends the owner's transaction itself, and an eviction behind PgBouncer.
const assert = require('node:assert/strict');
const { join } = require('node:path');
const { test } = require('node:test');
const { Client, Pool } = require('pg');
const { ConnectionLost, lead } = require('fencedb');
const {
  ask, claim, connect, insert, newKey, notes, own, session, start, takeOver, tick, until,
} = require('./place');

const { PGHOST, PGPORT, POOLER } = process.env;
const ENDED = { name: 'FenceError', message: /ended early/ };
const DIE = 'SELECT pg_terminate_backend(pg_backend_pid())';
const ignore = () => {};

/** Its end waits for every client, so a test hangs if one is not returned. */
function poolOf(t, config) {
  const pool = new Pool(config);
  t.after(() => pool.end());
  return pool;
}

const send = (...texts) => async (db) => { for (const text of texts) await db.query(text); };
const BREAKS = {
  end: (db) => db.query('COMMIT').then(() => db.end()),
  'end without a wait': (db) => db.query({ text: 'END' }).then(() => void db.end()),
  'a new transaction, then end': (db) => send('COMMIT', 'BEGIN')(db).then(() => db.end()),
  'the next statement': send('/* mine */ commit and chain', DIE),
  'the same text': send(`SELECT '--'; COMMIT; ${DIE}`),
  'an ignored error': (db) => send('COMMIT', DIE)(db).catch(ignore),
  "the owner's call": (db, owner) =>
    send('COMMIT', 'BEGIN')(db).then(() => db.end()).then(() => owner.append('x')),
};

for (const pipeline of [false, true]) {
  test(`a break after the work's own COMMIT is final (pipeline: ${pipeline})`, async (t) => {
    const mine = session(t, {}, () => new Client({ pipeline }));
    for (const [name, ending] of Object.entries(BREAKS)) {
      await mine.acquire('app', newKey(), async (owner) => {
        await assert.rejects(owner.transaction((db) =>
          insert(db, owner.key, 'kept').then(() => ending(db, owner))), ENDED, name);
        await owner.transaction((db) => insert(db, owner.key, 'next'));
        assert.deepEqual(await notes(owner.key), ['kept', 'next'], name);
      });
    }
  });
}

test('so is a lost reply to it, and a break after a statement that commits alone', async (t) => {
  const { child, line } = start(t, '/usr/bin/python3', join(__dirname, '../../support/proxy.py'),
    `${PGHOST}/.s.PGSQL.${PGPORT}`);
  const port = Number(await line()), owner = await own(t, {}, () => new Client({ port }));
  child.stdin.write('cut-after COMMIT\n');
  await line();
  await assert.rejects(owner.transaction((db) =>
    insert(db, owner.key, 'kept').then(() => db.query('COMMIT'))), ENDED);
  await until(async () => (await notes(owner.key)).length === 1);
  await assert.rejects(owner.transaction(send('ROLLBACK', 'SELECT 1', DIE)), ENDED);
  await owner.release();
});

test('a text that only looks like COMMIT leaves a break transient', async (t) => {
  const owner = await own(t);
  await assert.rejects(owner.transaction(send('DO $a$ BEGIN NULL; END $a$', 'SELECT 1 -- ; commit',
    `SELECT '; commit', E'\\'; commit' AS "; end", CASE WHEN true THEN 1 END /* ; end */`,
    'SAVEPOINT s', 'ROLLBACK TO s', DIE)), ConnectionLost);
});

test('a loss after that COMMIT and a break is in doubt', async (t) => {
  const owner = await own(t);
  await assert.rejects(owner.transaction(async (db) => {
    await db.query('COMMIT');
    await takeOver(owner);
    await db.end();
  }), { name: 'Refused', code: 'ZF001', inDoubt: true });
});

test('a leader that commits and closes its connection writes once', async (t) => {
  const pool = poolOf(t), pooled = () => pool.connect();
  for (const [how, close] of [[connect, (db) => db.end()], [pooled, (db) => db.release()],
    [pooled, (db) => db.release(true)]]) {
    const key = newKey();
    await assert.rejects(lead(how, 'app', key, (leader) => leader.transaction(async (db) => {
      assert.equal(leader.epoch, 1n);
      await insert(db, key, 'once');
      await db.query('COMMIT');
      await close(db);
    })), ENDED);
    assert.deepEqual(await notes(key), ['once']);
  }
});

test("a pool gets back its clients as they were, and never the owner's transaction", async (t) => {
  const pool = poolOf(t, { max: 3 }), mine = session(t, {}, () => pool.connect()), key = newKey();
  await mine.acquire('app', key, async (owner) => {
    await assert.rejects(owner.transaction((db) =>
      insert(db, key, 'undone').then(() => db.release())), ConnectionLost);
    const db = await owner.transaction((db) => insert(db, key, 'kept').then(() => db));
    assert.equal(db.query, Client.prototype.query);
  }).finally(() => mine.close());
  assert.deepEqual(await notes(key), ['kept']);
});

test("a break after a COMMIT inside a wrapped pool's text is final", async (t) => {
  const owner = await own(t), pool = owner.wrap(poolOf(t));
  await assert.rejects(
    pool.query(`INSERT INTO note VALUES ('${owner.key}', 'kept'); COMMIT; ${DIE}`), ENDED);
  await assert.rejects(pool.query(DIE), ConnectionLost);
  assert.deepEqual(await notes(owner.key), ['kept']);
});

test("a transient error after the work's own COMMIT is final, and the cause", async (t) => {
  const plain = poolOf(t), raise = (code) => `DO $$ BEGIN RAISE SQLSTATE '${code}'; END $$`;
  for (const transact of [
    (owner, ...texts) => owner.transaction(send(...texts)),
    (owner, ...texts) => owner.wrap(plain).query(texts.join('; ')),
    async (owner, ...texts) => {
      const client = await owner.wrap(plain).connect();
      await send('BEGIN', texts.join('; '), 'COMMIT')(client).finally(() => client.release());
    },
  ]) {
    for (const [code, ...begin] of [['57014'], ['40001', 'BEGIN'], ['53100'], ['23505']]) {
      const key = newKey();
      await assert.rejects(lead(connect, 'app', key, (leader) => leader.epoch > 1n
        || transact(leader, `INSERT INTO note VALUES ('${key}', 'once')`, 'COMMIT', ...begin,
          raise(code))), (error) => code === '23505' ? error.code === code
        : /ended early.*COMMIT are stored/.test(error.message) && error.cause.code === code);
      assert.deepEqual(await notes(key), ['once']);
    }
  }
});

test('ROLLBACK and BEGIN in a job are an error, and leave its tick open', async (t) => {
  const mine = session(t), plain = poolOf(t), key = newKey();
  const write = `INSERT INTO note VALUES ('${key}', 'undone')`;
  for (const job of [
    (owner) => owner.transaction(send(write, 'ROLLBACK', 'BEGIN')),
    (owner) => owner.transaction(send(write, 'ROLLBACK AND CHAIN')),
    (owner) => owner.wrap(plain).query(`${write}; ROLLBACK; BEGIN`),
    async (owner) => {
      const client = await owner.wrap(plain).connect();
      await send('BEGIN', `${write}; ROLLBACK; BEGIN`, 'COMMIT')(client)
        .finally(() => client.release());
    },
  ]) {
    await assert.rejects(mine.acquire('app', key, job), ENDED);
    await assert.rejects(mine.once('app', key, 1, job), ENDED);
  }
  assert.deepEqual([await notes(key), await tick(key)], [[], []]);
});

test('a transaction that is evicted behind PgBouncer raises the loss', async (t) => {
  const address = { host: POOLER, port: 6432 }, pool = poolOf(t, address);
  // PgBouncer's error follows the server's, and may find the client back in its pool.
  pool.on('error', () => {});
  const mine = session(t, {}, () => new Client(address));
  async function onClientOf(pool, work) {
    const db = await pool.connect();
    await db.query('BEGIN').then(() => work(db)).then(() => db.query('COMMIT'))
      .finally(() => db.release(true));
  }
  for (const noticed of [true, false]) {
    for (const transact of [
      (owner, work) => owner.transaction(work),
      (owner, work) => onClientOf(owner.wrap(pool), work),
      (owner, work) => onClientOf(pool, (db) => owner.assertOn(db).then(() => work(db))),
    ]) {
      const key = newKey();
      await assert.rejects(mine.acquire('app', key, (owner) => transact(owner, async (db) => {
        const ended = new Promise((resolve) => db.on('end', resolve)), sql = claim(key, 2);
        await insert(db, key, 'late');
        // The client then reads of its eviction only after it has sent COMMIT.
        if (!noticed) db.connection.stream.pause();
        await ask(sql);
        await ask(sql.replace('oplog_metadata_upsert', 'fence_evict'));
        if (noticed) await ended;
        else setImmediate(() => db.connection.stream.resume());
      })), { name: 'Refused', code: 'ZF001' });
      assert.deepEqual(await notes(key), []);
    }
  }
});
