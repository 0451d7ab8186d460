'use strict';
// Release 0.8.0 added no name, so this and hooked/written_for_0_8_0.js rely on what it newly
// promised. It passes on that release. Never adapt it to a later one.
const assert = require('node:assert/strict');
const { test } = require('node:test');
const { Contended, Session } = require('fencedb');

const file = process.env.SQLITE_FILE;

function open(t) {
  const session = new Session(
    () => file ? new (require('better-sqlite3'))(file) : new (require('pg').Client)(),
    { lease: '1min' });
  t.after(() => session.close());
  return session;
}

async function ask(sql) {
  const db = new (require('pg').Client)();
  await db.connect();
  return (await db.query(sql).finally(() => db.end())).rows;
}

test('a call that does not wait, after fence_lock', async (t) => {
  if (file) {
    const db = new (require('better-sqlite3'))(file);
    require('fencedb').load(db);
    db.exec("SELECT fence_lock('app', 80)").close();
  } else {
    await ask("SELECT fence.fence_lock('app', 80)");
  }
  assert.equal((await open(t).acquire('app', 80, { wait: 0 })).epoch, 2n);
  await assert.rejects(open(t).acquire('app', 80, { wait: 0 }), Contended);
  if (file) return;
  assert.deepEqual(
    await ask("SELECT position FROM fence.fence_candidates WHERE key = '80' AND position > 0"), []);
});
