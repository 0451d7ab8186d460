'use strict';
// Work that closes the connection of the owner's transaction, on SQLite.
const assert = require('node:assert/strict');
const { test } = require('node:test');
const { insert, notes, own } = require('./place');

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
