'use strict';
// Loading the extension, and waiting for SQLite's lock without blocking the event loop.
const assert = require('node:assert/strict');
const { test } = require('node:test');
const { setImmediate: nextTurn } = require('node:timers/promises');
const Database = require('better-sqlite3');
const { Owner, load, loadablePath } = require('fencedb');
const { connect, file, own, stored } = require('./place');

test('load is repeatable, and an unprepared database says what to do', async (t) => {
  const db = new Database(':memory:');
  load(db);
  load(db);
  assert.equal(db.prepare('SELECT fence_install()').pluck().get(), 7);
  assert.match(loadablePath(), /fencedb.fence\.so$/);
  await assert.rejects(own(t, {}, () => db), { name: 'SetupError', message: /connect to a file/ });
  await assert.rejects(own(t, {}, () => new Database(`${file}.empty`)),
    { name: 'SetupError', message: /fence_install/ });
});

test('load refuses only a library before 0.4.0', () => {
  const withFence = (version) => new Database().function('fence_version', () => version);
  for (const version of ['0.1.0', '0.3.0']) {
    assert.throws(() => load(withFence(version)), /SetupError: .* older than 0\.4\.0/);
  }
  for (const version of ['0.4.0', '0.10.0', '0.30.1', '1.0.0']) {
    const db = withFence(version);
    load(db);
    assert.equal(db.prepare('SELECT fence_version()').pluck().get(), version);
  }
});

test('a connection that a pool keeps is left as it was', async (t) => {
  const db = new Database(file, { timeout: 1234 });
  t.after(() => Database.prototype.close.call(db));
  db.close = () => {};
  for (const key of 'ab') await Owner.run(() => db, 'app', key, (owner) => owner.append('x'));
  await Owner.run(() => db, 'app', 'c', { lease: 100, maxHold: 1 },
    (owner) => assert.rejects(owner.transaction(() => owner.waitForLoss())));
  await Owner.run(() => db, 'app', 'd',
    (owner) => assert.rejects(owner.transaction(() => Promise.reject(new Error('rolled back')))));
  assert.deepEqual([db.pragma('busy_timeout', { simple: true }), db.inTransaction], [1234, false]);
  db.exec('CREATE TABLE still_commits(n)');
});

// The holder is in this process, so a call that blocked would never see the lock released.
for (const journal of ['WAL', 'DELETE']) {
  test(`calls wait for a lock that this process holds, in ${journal} mode`, async (t) => {
    const open = () => new Database(`${file}.${journal}`), holder = open();
    holder.pragma(`journal_mode = ${journal}`);
    load(holder);
    holder.exec('SELECT fence_install()');
    async function behind(sql, call) {
      holder.exec(sql);
      const result = call();
      await nextTurn();
      holder.exec('COMMIT');
      return result;
    }
    const owner = await behind('BEGIN EXCLUSIVE', () => own(t, { wait: 0 }, open));
    for (const lock of ['BEGIN EXCLUSIVE', 'BEGIN; SELECT * FROM sqlite_schema']) {
      await behind(lock, () => owner.append('alone'));
      await behind(lock, () => owner.transaction(() => owner.append('inside')));
    }
    await behind('BEGIN EXCLUSIVE', () => owner.release());
    assert.equal(holder.prepare('SELECT count(*) FROM oplog_entries').pluck().get(), 4);
    await Owner.run(open, 'app', owner.key, { wait: 0 }, (next) => assert.equal(next.epoch, 2n));
  });
}

test("a wait for the lock ends with the connection's timeout", async (t) => {
  const owner = await own(t, {}, () => new Database(file, { timeout: 50 }));
  const holder = connect().exec('BEGIN IMMEDIATE');
  await assert.rejects(owner.append('x'), { code: 'SQLITE_BUSY' });
  holder.close();
  assert.equal(await owner.append('x'), 1n);
});

test('a transaction that outlasts the lease blocks no timer, and is rolled back', async (t) => {
  const owner = await own(t, { lease: 800 });
  await assert.rejects(owner.transaction(async () => {
    await owner.append('x');
    await owner.waitForLoss();
  }), { name: 'Refused', message: /not renewed in time/ });
  assert.deepEqual(await stored(owner.key), []);
});
