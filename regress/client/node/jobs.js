'use strict';
// What the scenes cannot show of `once`: its arguments, its warning, and promises left running.
const assert = require('node:assert/strict');
const { test } = require('node:test');
const { Refused, unfenced } = require('fencedb');
const { newKey, session, takeOver, tick, until, warnings } = require('./place');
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

test('a finish that fails before it is sent leaves the job due', async (t) => {
  const key = newKey();
  await assert.rejects(session(t).once('app', key, '2027-01-09', async (owner) => {
    await owner.transaction(() => {});
    assert.throws(() => owner.finish({}), TypeError);
  }), /tick 1799452800 \(2027-01-09\) of .* is not done, because finish has failed/);
  assert.deepEqual(await tick(key), []);
});

test("a job stays due if its owner's signal aborts, but not if its wait's does", async (t) => {
  const mine = session(t), key = newKey(), wait = new AbortController();
  await mine.once('app', key, 1, { signal: wait.signal }, () => wait.abort());
  await assert.rejects(mine.once('app', key, 2, async (owner) => {
    await mine.close();
    assert.ok(owner.signal.aborted);
  }), /released/);
  assert.deepEqual(await tick(key), ['1']);
});

test('a job stays due if an enclosing key is lost, unless it is unfenced', async (t) => {
  const mine = session(t), key = newKey();
  await mine.acquire('app', newKey(), async (outer) => {
    await assert.rejects(mine.once('app', key, 1, async () => {
      await takeOver(outer);
      await assert.rejects(outer.check(), Refused);
    }), /is not done, because the enclosing key .* is lost/);
    assert.deepEqual(await tick(key), []);
    await unfenced(() => mine.once('app', key, 1, () => {}));
  });
  assert.deepEqual(await tick(key), ['1']);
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

test('transactions that were not awaited count if they end promptly', async (t) => {
  const key = newKey();
  let results;
  await session(t).once('app', key, 1, (owner) => {
    results = Promise.all([1, 2].map((n) => owner.transaction(() => n)));
  });
  assert.deepEqual([await results, await tick(key)], [[1, 2], ['1']]);
});
