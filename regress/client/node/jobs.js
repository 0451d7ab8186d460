'use strict';
// What the scenes cannot show of `once`: its arguments, its warning, and promises left running.
const assert = require('node:assert/strict');
const { test } = require('node:test');
const { file, newKey, open, session, tick, until, warnings } = require('./place');
const { dates, malformed } = require('../../conformance/vectors/ticks.json');

test('with an interval, the tick may be left out', async (t) => {
  const mine = session(t), key = newKey(), options = { minInterval: 3_600_000.5 };
  assert.equal(await mine.once('app', key, options, () => 'ran'), 'ran');
  await mine.once('app', key, options, assert.fail);
  await mine.once('app', key, null, options, assert.fail);
  assert.deepEqual(await tick(key), []);
});

test('an overtaken tick is logged, or passed to a function whose error counts', async (t) => {
  const mine = session(t), key = newKey(), logged = warnings(t);
  await mine.once('app', key, 2n ** 60n + 1n, () => {});
  await assert.rejects(mine.once('app', key, 7, { onOvertaken: (at) => Promise.reject(at) },
    assert.fail), (stored) => stored === 2n ** 60n + 1n);
  await mine.once('app', key, 8, assert.fail);
  await until(() => logged.length);
  assert.match(logged.join(), /^\S+ skipped tick 8 of .* tick 1152921504606846977 is done$/);
});

test('a date stands for its midnight in UTC, in every time zone', async (t) => {
  const mine = session(t);
  t.after(() => delete process.env.TZ);
  for (process.env.TZ of ['Pacific/Kiritimati', 'America/Los_Angeles']) {
    for (const [date, seconds] of Object.entries(dates)) {
      const key = newKey();
      await mine.once('app', key, date, () => {});
      assert.deepEqual(await tick(key), [`${seconds}`]);
    }
  }
  for (const date of malformed) {
    await assert.rejects(mine.once('app', 'key', date, assert.fail), /TypeError: .*'2027-01-31'/);
  }
});

test("a skip is logged with its reason, and as a warning if the key is the caller's", async (t) => {
  const lines = [], at = (level) => ({ event, message }) =>
    lines.push(`${level} ${event}: ${message.replace(/^\S+ skipped | of key .*"/g, '')}`);
  const mine = session(t, { logger: { info: at('info'), warn: at('warn') } });
  const key = newKey(), minInterval = '1h';
  await mine.once('app', key, 5, { minInterval }, () => {});
  for (const words of [[5], [5, { minInterval }], [6, { minInterval }], [{ minInterval }],
    [4, { onOvertaken() {} }]]) await mine.once('app', key, ...words, assert.fail);
  await mine.acquire('app', key, () => mine.once('app', key, 5, assert.fail));
  assert.deepEqual(lines, [
    'info skipped: tick 5, because it is done',
    'info skipped: tick 5, because it is done',
    'info skipped: tick 6, because it last ran less than 3600 s ago',
    'info skipped: the run, because it last ran less than 3600 s ago',
    'info skipped: tick 4, because the later tick 5 is done',
    'warn skipped: tick 5, because it is done; the caller itself holds this key, so give the job'
      + ' its own']);
});

test('the error for a last transaction that was rolled back names finish', async (t) => {
  await assert.rejects(session(t).once('app', newKey(), 1, async (owner) => {
    await owner.transaction(() => {});
    await owner.transaction(() => Promise.reject(new Error('caught'))).catch(() => {});
  }), /is not done, because its last transaction .* owner.finish/);
});

test('a job that releases its key is done only if it has finished', async (t) => {
  const mine = session(t), key = newKey();
  await assert.rejects(mine.once('app', key, 1, (owner) => owner.release()), /released/);
  assert.deepEqual(await tick(key), []);
  await mine.once('app', key, 1, async (owner) => {
    await owner.transaction((db) => owner.finish(db));
    await owner.release();
  });
  assert.deepEqual(await tick(key), ['1']);
});

if (file) test("an application's connection whose library lacks steps marks no job", async (t) => {
  const mine = session(t), db = await open(t), key = newKey();
  const query = (text, values) => db.prepare(text.replace('fence_step', 'absent')).all(values);
  await assert.rejects(mine.once('app', key, 1, (owner) => {
    try {
      owner.assertOn(db.exec('BEGIN IMMEDIATE') && query);
    } finally {
      db.exec('ROLLBACK');
    }
  }), /SetupError: this connection lacks Fence, or has an older one/);
  assert.deepEqual(await tick(key), []);
});

test('transactions that were not awaited count if they end promptly', async (t) => {
  const key = newKey();
  let results;
  await session(t).once('app', key, 1, (owner) => {
    results = Promise.all([1, 2].map((n) => owner.transaction(() => n)));
  });
  assert.deepEqual([await results, await tick(key)], [[1, 2], ['1']]);
});
