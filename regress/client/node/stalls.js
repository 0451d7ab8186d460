'use strict';
// maxStall: its forms, and the kinds of progress that only this client has.
const assert = require('node:assert/strict');
const { test } = require('node:test');
const { setTimeout: sleep } = require('node:timers/promises');
const { Owner, Refused, Session, lead } = require('fencedb');
const { column, connect, file, newKey, open, own, session, until } = require('./place');

test('maxStall is at least the lease, wherever that is accepted', async (t) => {
  const tooShort = /RangeError: maxStall must be at least the lease of 30000 ms, not 29000 ms/;
  assert.throws(() => new Session(connect, { maxStall: '29s' }), tooShort);
  for (const call of [lead, Owner.run]) {
    await assert.rejects(call(connect, 'app', 1, { maxStall: 29_000 }, assert.fail), tooShort);
    for (const maxStall of [30_000, '1h', Infinity]) {
      assert.equal(await call(connect, 'app', newKey(), { maxStall }, () => 7), 7);
    }
  }
  for (const maxStall of [NaN, null, 0, '30']) {
    assert.throws(() => new Session(connect, { maxStall }), /RangeError: maxStall must be/);
  }
  await assert.rejects(session(t).acquire('app', 1, { maxStall: '1h' }), /no option maxStall/);
});

test('owners that assert or append outlast one that only makes other calls', async (t) => {
  const logged = [], logger = { warn: ({ event, key }) => logged.push([event, key]) };
  const options = { lease: '3s', maxStall: '3s', logger }, mine = session(t, options);
  const db = await open(t), pool = !file && new (require('pg').Pool)();
  if (pool) t.after(() => pool.end());
  const kinds = [
    (owner) => owner.append('x'),
    (owner) => owner.assertion,
    async (owner) => {
      await column(db, file ? 'BEGIN IMMEDIATE' : 'BEGIN');
      await owner.assertOn(db);
      await column(db, 'COMMIT');
    },
    ...pool ? [(owner) => owner.wrap(pool).query('SELECT 1')] : [],
  ];
  // Each connection's first call is slow, and together they could outlast maxStall.
  for (const kind of kinds) await mine.acquire('app', newKey(), kind);
  const owners = await Promise.all(kinds.map(() => mine.acquire('app', newKey())));
  const stalling = await own(t, options);
  while (!stalling.loss) {
    for (const [at, kind] of kinds.entries()) await kind(owners[at]);
    await Promise.allSettled([stalling.check(), stalling.put('v', ''), stalling.get('v')]);
    await sleep(50);
  }

  assert.ok(stalling.loss instanceof Refused && stalling.loss.code === null);
  assert.match(stalling.loss.message, /stalled/);
  await until(() => logged.length >= 2);  // the logger is called after the loss
  assert.deepEqual(logged, [['stalled', stalling.key], ['lost', stalling.key]]);
});
