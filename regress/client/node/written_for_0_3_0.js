'use strict';
// Uses all that 0.3.0 added, and passes on that release. Never adapt it to a later one.
const assert = require('node:assert/strict');
const { randomUUID } = require('node:crypto');
const { test } = require('node:test');
const { Contended, Owner, Refused, Session, lead, load } = require('fencedb');

const file = process.env.SQLITE_FILE;
const connect = () => file ? new (require('better-sqlite3'))(file) : new (require('pg').Client)();
const HOUR = 3_600_000;

/** Two sessions, and a connection of the application's. */
async function open(t) {
  const db = connect();
  await (file ? load(db) : db.connect());
  const session = new Session(connect, { lease: HOUR, label: 'first' });
  const rival = new Session(connect);
  t.after(() => Promise.all(
    [file ? db.close() : db.end(), session.close(), rival[Symbol.asyncDispose]()]));
  function query(text, values = []) {
    if (!file) return db.query(text, values).then(({ rows }) => rows);
    const statement = db.prepare(text.replace('fence.fence_', 'fence_'));
    return statement.reader ? statement.all(values) : statement.run(values);
  }
  async function write(key, before, after = () => {}) {
    await query(file ? 'BEGIN IMMEDIATE' : 'BEGIN');
    await before();
    await query(`INSERT INTO note VALUES ('${key}', '${randomUUID()}')`);
    await after();
    await query('COMMIT');
  }
  const label = async (key) =>
    (await query(`SELECT label FROM fence.fence_candidates WHERE key = '${key}'`))[0].label;
  return { db, session, rival, query, write, label };
}

test('a session', async (t) => {
  const { session, rival, label } = await open(t);
  const { signal } = new AbortController(), writer = randomUUID();
  const owner = await session.acquire('app', 30, { wait: 0, maxHold: HOUR, signal });
  assert.deepEqual([owner instanceof Owner, owner.epoch, await label(30)], [true, 1n, 'first']);
  await assert.rejects(rival.acquire('app', 30, { wait: 0 }, assert.fail), Contended);
  await assert.rejects(rival.acquire('app', 30, { signal: AbortSignal.abort('why') }),
    (reason) => reason === 'why');
  assert.equal(await rival.claim('app', 30, 5, { writer, maxHold: HOUR, signal },
    (next) => next.writer), writer);
  await assert.rejects(owner.check(), Refused);
  await owner.release();
  await assert.rejects(session.claim('app', 30, 5), Refused);
  assert.equal(await session.claim('app', 30, 7n, (next) => next.epoch), 7n);
  assert.ok(await Owner.run(connect, 'app', 31, { lease: 1000, maxHold: 50 },
    (held) => held.waitForLoss()));

  const last = await session.acquire('app', 30);
  await session.close();
  assert.ok(last.signal.aborted);
  assert.equal(await Owner.run(connect, 'app', 30, { wait: 0, label: 'own', maxHold: HOUR },
    () => label(30)), 'own');
});

test("the application's transactions", async (t) => {
  const { db, session, query, write } = await open(t);
  await session.acquire('app', 32, async (owner) => {
    await write(32, () => owner.assertOn(db));
    await write(32, () => owner.assertOn(query));
    const { text, sql, strings, values } = owner.assertion;
    await write(32, () => query(text, values));
    assert.deepEqual([strings.join('?'), strings.raw.length], [sql, values.length + 1]);
    if (file) return;
    const pool = owner.wrap(new (require('pg').Pool)());
    await pool.query("INSERT INTO note VALUES ('32', 'wrapped')");
    await pool.end();
  });
  assert.equal((await query("SELECT 1 FROM note WHERE key = '32'")).length, file ? 3 : 4);
});

test('a scheduled job', async (t) => {
  const { db, session, rival, write } = await open(t);
  await assert.rejects(session.once('app', 33, 1000, () => Promise.reject(new URIError())),
    URIError);
  assert.equal(await session.once('app', 33, new Date(1_000_500), { wait: HOUR }, async (owner) => {
    await write(33, () => owner.assertOn(db), () => owner.finish(db));
    return 'ran';
  }), 'ran');
  assert.equal(await rival.once('app', 33, 1000, assert.fail), undefined);
  await rival.once('app', 33, 1001n, (owner) => owner.transaction((own) => owner.finish(own)));
  assert.equal(await session.once('app', 33, 1001, assert.fail), undefined);
  assert.equal(await rival.once('app', 33, 1002, () => 'ran'), 'ran');
  for (const tick of [1002, 999]) await session.once('app', 33, tick, assert.fail);
});

test('a leader', async (t) => {
  const { rival, label } = await open(t);
  assert.equal(await lead(connect, 'app', 34, async (leader) => {
    if (leader.epoch === 1n) await rival.claim('app', 34, 2, () => {});
    await leader.check();
    return leader.epoch;
  }), 3n);
  const stop = new AbortController(), labels = [];
  const options = { lease: HOUR, label: 'led', maxHold: HOUR, signal: stop.signal };
  assert.equal(await lead(connect, 'app', 34, options, async (leader) => {
    labels.push(await label(34));
    stop.abort();
    return leader.waitForLoss();
  }), undefined);
  assert.deepEqual(labels, ['led']);
  assert.equal(await rival.acquire('app', 34, { wait: 0 }, (next) => next.epoch), 5n);
});
