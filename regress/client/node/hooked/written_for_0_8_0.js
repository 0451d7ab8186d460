'use strict';
// Relies on the warning that 0.8.0 added for a hooked job that catches a violated constraint. It
// passes on that release. Never adapt it to a later one.
const assert = require('node:assert/strict');
const { test } = require('node:test');
const { Session, followOwner } = require('fencedb');
const pg = require('pg');

test('a violated CHECK is logged, and a duplicate is not', async (t) => {
  const pool = followOwner(new pg.Pool()), warnings = [];
  const session = new Session(() => new pg.Client(),
    { lease: '1min', logger: { warn: ({ event, key }) => warnings.push([event, key]) } });
  t.after(() => Promise.all([session.close(), pool.end()]));
  const insert = (n) => pool.query(`INSERT INTO "of 0.8.0" VALUES (${n})`);
  await pool.query('CREATE TABLE "of 0.8.0"(n int UNIQUE CHECK (n > 0))');
  await insert(1);

  for (const [key, n, state] of [['duplicate', 1, '23505'], ['check', 0, '23514']]) {
    const run = () => session.once('app', key, 1, () => insert(n).catch(({ code }) => code));
    assert.deepEqual([await run(), await run()], [state, undefined]);
  }
  assert.deepEqual(warnings.filter(([event]) => event.includes('done')),
    [['done-despite-failure', 'check']]);
});
