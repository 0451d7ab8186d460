'use strict';
// Leaders and waits, when the database fails, a signal arrives or the machine sleeps.
const assert = require('node:assert/strict');
const os = require('node:os');
const { test } = require('node:test');
const { setTimeout: sleep } = require('node:timers/promises');
const { Client } = require('pg');
const { Contended, lead } = require('fencedb');
const { ask, connect, file, newKey, own, session, start, until, warnings } = require('./place');

test('lead campaigns again after any error of work that has lost its key', async () => {
  const key = newKey();
  assert.equal(await lead(connect, 'app', key, async (owner) => {
    if (owner.epoch > 1n) return owner.epoch;
    await ask(`SELECT fence.fence_depose('app', '${key}')`);
    throw new Error('opaque');
  }), 2n);
});

test('terms that end at once are spaced', async () => {
  const key = newKey(), starts = [];
  await lead(connect, 'app', key, async (owner) => {
    if (starts.push(performance.now()) === 3) return;
    await ask(`SELECT fence.fence_depose('app', '${key}')`);
    await owner.check();
  });
  // A timer can be a little early, and the work starts a little after its term.
  assert.ok(starts[2] - starts[0] >= 400, `${starts}`);
});

test('lead takes a wait of its work that ran out for no outage', async (t) => {
  const { key } = await own(t);
  await assert.rejects(lead(connect, 'app', newKey(), () => own(t, { wait: 0 }, connect, key)),
    Contended);
});

if (file) test('lead outlasts a full disk', async () => {
  const logged = [], logger = { warn: ({ event, code }) => logged.push([event, code]) };
  const epoch = await lead(connect, 'app', newKey(), { lease: '3s', logger }, async (owner) => {
    if (owner.epoch > 1n) return owner.epoch;
    await owner.transaction((db) => {
      db.exec('CREATE TEMP TABLE filler(b); PRAGMA temp.max_page_count = 2');
      db.exec('INSERT INTO filler VALUES (zeroblob(1000000))');
    });
  });
  assert.deepEqual([epoch, logged[0]], [2n, ['work-failed', 'SQLITE_FULL']]);
});

test('with handleSignals off, lead listens for no signal', async () => {
  assert.equal(await lead(connect, 'app', newKey(), { handleSignals: false },
    () => process.listenerCount('SIGTERM') + process.listenerCount('SIGINT')), 0);
});

if (file) test('a process that outlives its leader after SIGTERM is told why', async (t) => {
  const { child, line } = start(t, process.execPath, '--no-warnings', '-e', `
    process.on('warning', ({ message }) => console.log(message)).stdin.resume();
    const { connect } = require('${__dirname}/place');
    require('fencedb').lead(connect, 'app', '${newKey()}', (owner) => {
      console.log('leading');
      return owner.waitForLoss();
    }).then(() => console.log('returned'));`);
  assert.equal(await line(), 'leading');
  child.kill('SIGTERM');
  assert.equal(await line(), 'returned');
  assert.match(await line(), /still running, but stopped campaigning .* SIGTERM.*handleSignals/);
});

if (!file) test('in an outage, waiters connect one at a time, with growing pauses', async (t) => {
  const logged = warnings(t), attempts = [];
  let down = true;
  const mine = session(t, {}, () => {
    attempts.push(performance.now());
    return new Client(down ? { port: 1 } : {});  // no socket in the server's folder has that port
  });
  const waits = Array.from({ length: 20 },
    () => mine.acquire('app', newKey(), { wait: 60_000 }, () => 'ran'));
  await until(() => attempts.length >= 5);
  down = false;
  assert.deepEqual(await Promise.all(waits), Array(20).fill('ran'));
  for (const [i, least] of [50, 100, 200, 400].entries()) {
    assert.ok(attempts[i + 1] - attempts[i] >= least, `${attempts}`);
  }
  assert.equal(logged.filter((line) => /no connection/.test(line)).length, 1);
});

// No test can suspend the machine. This moves the two clocks that a suspension moves.
if (file) test('the key is lost after a sleep, but not when the clock is set', async (t) => {
  const HOUR = 3_600_000, { now } = Date, { uptime } = os;
  const [owner, watched] = [await own(t, { lease: HOUR }), await own(t, { lease: HOUR })];
  const { signal } = watched;
  Date.now = () => now() + HOUR;
  assert.equal(owner.loss, null);
  [Date.now, os.uptime] = [() => now() + 2 * HOUR, () => uptime() + HOUR / 1000];
  assert.match(`${owner.loss}`, /not renewed in time/);
  await assert.rejects(sleep(30_000, undefined, { signal }), { name: 'AbortError' });
});
