'use strict';
// Work that ends the owner's transaction or closes its connection, on SQLite.
const assert = require('node:assert/strict');
const { test } = require('node:test');
const { insert, notes, open, own } = require('./place');

test("a close after the work's own COMMIT is final, and the owner goes on", async (t) => {
  const owner = await own(t), { key } = owner;
  for (const [text, then] of [['first', () => {}], ['second', () => owner.append('x')]]) {
    await assert.rejects(owner.transaction(async (db) => {
      await insert(db, key, text);
      db.exec('COMMIT').close();
      await then();
    }), { name: 'FenceError', message: /ended early/ });
  }
  await owner.transaction((db) => insert(db, key, 'third'));
  assert.deepEqual(await notes(key), ['first', 'second', 'third']);
});

test("a locked file after the work's own COMMIT is final, and the cause", async (t) => {
  const owner = await own(t), other = await open(t);
  for (const text of ['COMMIT', 'COMMIT; BEGIN']) {
    await assert.rejects(owner.transaction(async (db) => {
      db.exec(text);
      other.exec('BEGIN IMMEDIATE');
      await insert(db, owner.key, 'late').finally(() => other.exec('ROLLBACK'));
    }), (error) => /ended early/.test(error.message) && error.cause.code === 'SQLITE_BUSY');
  }
  other.pragma('busy_timeout = 0');
  await assert.rejects(owner.transaction(() => other.exec('BEGIN IMMEDIATE')),
    { code: 'SQLITE_BUSY' });
});

test("a write after SQLite's own rollback is refused, and the owner goes on", async (t) => {
  const owner = await own(t), { key } = owner;
  await assert.rejects(owner.transaction(async (db) => {
    await insert(db, key, 'first');
    assert.throws(() => db.exec(`INSERT OR ROLLBACK INTO note VALUES ('${key}', 'first')`));
    db.exec('CREATE TABLE late(n)');
  }), (error) => /ended early/.test(error.message) && /COMMITHOOK/.test(error.cause.code));
  await owner.transaction((db) => insert(db, key, 'second'));
  assert.deepEqual(await notes(key), ['second']);
});
