'use strict';
// session.leader and session.every.
const assert = require('node:assert/strict');
const { test } = require('node:test');
const { Refused, currentOwner } = require('fencedb');
const { ask, file, newKey, proxy, session, tick, until } = require('./place');

const FOR_EVER = '100000d';  // a period whose only tick is 0
const inLine = (key) => ask(`SELECT key FROM fence.fence_candidates WHERE key = '${key}'`);

/** A session, and a function that counts its warnings with some words. */
function logging(t, options, connect) {
  const lines = [], logger = { warn: ({ message }) => lines.push(message) };
  return [session(t, { ...options, logger }, connect),
    (words) => lines.filter((line) => line.includes(words)).length];
}

test('a leader hands over at its stop, and ends with its session', async (t) => {
  const key = newKey(), other = session(t, { lease: '5m' });
  const first = session(t, { lease: '5m' }).leader('app', key, (owner) => owner.waitForLoss());
  await until(() => first.isLeader);
  const second = other.leader('app', key);
  assert.equal(await first.use(() => currentOwner().epoch), first.epoch);
  await assert.rejects(second.use(() => {}), Refused);
  await first.stop(Infinity);
  assert.deepEqual([first.isLeader, first.epoch], [false, null]);
  await until(() => second.epoch === 2n);
  other.leader('app', key);
  await until(async () => (await inLine(key)).length === 2);
  await other.close();
  assert.deepEqual(await inLine(key), []);
});

test('a handle, a fleet and a session end when they are disposed of', async (t) => {
  const mine = session(t, { lease: '5m' }), key = newKey(), leader = mine.leader('app', key);
  const fleet = await mine.join(newKey(), 1, { warmup: 0 });
  await until(() => leader.isLeader && fleet.shards.length > 0);
  await Promise.all([leader[Symbol.asyncDispose](), fleet[Symbol.asyncDispose]()]);
  assert.deepEqual([await inLine(key), fleet.shards], [[], []]);
  const owner = await mine.acquire('app', key);
  await mine[Symbol.asyncDispose]();
  assert.ok(owner.signal.aborted);
});

test('work that has returned keeps the key, and runs again in the next term', async (t) => {
  const [keys, count] = logging(t, { lease: '3s', maxStall: '3s' }), key = newKey(), terms = [];
  keys.leader('app', key, (owner) => { terms.push(owner); });
  await until(() => terms.length > 0);
  const end = Date.now() + 5000;
  await until(() => Date.now() > end);
  assert.deepEqual([count('stalled'), terms.at(-1).loss], [0, null]);
  await ask(`SELECT fence.fence_depose('app', '${key}')`);
  await until(() => terms.length > 1);
});

test('a handle logs each error and retries', async (t) => {
  const [keys, count] = logging(t, { lease: '2s' }), key = newKey();
  const failing = (errors = [new Error('oops'), new Refused('oops')]) => () => {
    if (errors.length > 0) throw errors.pop();
  };
  const leader = keys.leader('app', newKey(), failing());
  keys.every('app', key, FOR_EVER, failing());
  await until(async () => leader.epoch >= 3n && (await tick(key)).length > 0);
  assert.equal(count('oops'), 4);
});

test('refused logins never end a handle', { skip: Boolean(file) }, async (t) => {
  const { connect, order } = await proxy(t), [keys] = logging(t, { lease: 300 }, connect);
  const refuse = () => order('refuse 28P01 password authentication failed'), ran = new Set();
  await refuse();
  keys.leader('app', newKey(), () => ran.add('leader'));
  keys.every('app', newKey(), '1s', () => ran.add('job'));
  for (const ms of [0, 5000]) {  // at the start, and later for more than ten leases
    const end = Date.now() + ms;
    await until(async () => await order('refused') > 0 && Date.now() > end);
    ran.clear();
    await order('admit');
    await until(() => ran.size === 2);
    await refuse().then(() => order('cut'));
  }
});

test('stuck work is logged each lease, until it ends', async (t) => {
  const [keys, count] = logging(t, { lease: '1s', maxStall: '1s' }), ends = [];
  const leader = keys.leader('app', newKey(), () => new Promise((end) => ends.push(end)));
  await until(() => count('has not ended since') >= 2);
  assert.deepEqual([ends.length, leader.isStuck], [1, true]);
  ends[0]();
  await until(() => ends.length === 2);
  assert.equal(leader.isStuck, false);
  await leader.stop(0);
});

/** Work that loses its key at once, and then hangs until the test calls what it adds to `ends`. */
const hang = (owner, ends) => ask(`SELECT fence.fence_depose('app', '${owner.key}')`)
  .then(() => owner.check()).catch(() => new Promise((end) => ends.push(end)));

test('after one run hangs on each of two replicas, later ticks run', async (t) => {
  const key = newKey(), ends = [], ticks = new Set(), late = [];
  const replicas = [1, 2].map(() => {
    const [keys, count] = logging(t, { lease: '1s' });
    let hasHung = false;
    const job = keys.every('app', key, '1s', async (owner, at) => {
      if (ends.length === 2) return ticks.add(at);
      if (hasHung) throw new Error('the other replica is to hang too');
      hasHung = true;
      await hang(owner, ends);
      late.push(await owner.append('late').catch((error) => error));
    });
    return { job, count };
  });
  await until(() => ticks.size >= 2 && replicas.every(({ count }) => count('abandoned') === 1));
  assert.ok(replicas.every(({ job }) => !job.isStuck));
  for (const end of ends) end();
  await until(() => late.length === 2);
  assert.ok(late.every((error) => error instanceof Refused));
});

test('with three abandoned runs, a job is stuck until one ends, but can stop', async (t) => {
  const [keys, count] = logging(t, { lease: 500 }), key = newKey(), ends = [];
  const job = keys.every('app', key, FOR_EVER, (owner) => hang(owner, ends));
  await until(() => ends.length === 3 && job.isStuck);
  const end = Date.now() + 1000;  // the pause after three failures is 400 ms
  await until(() => Date.now() > end);
  assert.deepEqual([ends.length, count('abandoned tick 0')], [3, 3]);
  ends[1]();
  await until(() => ends.length === 4 && job.isStuck);
  await job.stop(Infinity);
  assert.deepEqual([job.isStuck, count('gives up'), ends.length], [false, 0, 4]);
});

/** A statement timeout is a transient error, after which a leader would not pause. */
const timeOut = () => Promise.reject(Object.assign(new Error('timeout'), { code: '57014' }));

test('each failed run doubles the pause, beyond the longest of a leader', async (t) => {
  const [keys, count] = logging(t, { lease: 400 }), starts = [];
  keys.every('app', newKey(), FOR_EVER, () => starts.push(performance.now()) && timeOut());
  await until(() => starts.length === 7);
  assert.ok(starts.slice(1).every((at, n) => at - starts[n] >= 2 ** (n + 1) * 40 - 1), `${starts}`);
  assert.ok(count('timeout; it tries again in') > 0);
});

test('the pause starts afresh at each tick', async (t) => {
  const [keys] = logging(t, { lease: '1s' }), ticks = [];
  keys.every('app', newKey(), '1s', (_, at) => ticks.push(at) && timeOut());
  // If the pause went on doubling, it would last longer than the period by then.
  await until(() => ticks.slice(5).some((at, n) => at === ticks[n + 4]));
});

test('each tick runs once, and a long run skips some', async (t) => {
  const both = [logging(t), logging(t)], key = newKey(), ticks = [];
  const warned = () => both.some(([, count]) => count('outlasted its period') >= 2);
  const jobs = both.map(([keys]) =>
    keys.every('app', key, '1s', (_, at) => ticks.push(at) && until(warned)));
  await until(() => ticks.length >= 3);
  await Promise.all(jobs.map((job) => job.stop()));
  assert.ok(ticks[0] <= ticks[1] - 2 && ticks.at(-1) <= Date.now() / 1000);
  assert.deepEqual([ticks, await tick(key)], [[...new Set(ticks)].sort(), [`${ticks.at(-1)}`]]);
});

test('a tick that finds its key busy is skipped, with the cause', async (t) => {
  const key = newKey(), lines = [];
  const logger = { warn() {}, info: ({ message }) => lines.push(message) };
  await session(t, { label: 'rival' }).acquire('app', key);
  session(t, { logger }).every('app', key, '1s', assert.fail);
  await until(() => lines.some((line) => /skipped .* during the wait .*held by rival/.test(line)));
});

test("a job's stop waits a limited time for its run", async (t) => {
  const [keys, count] = logging(t), key = newKey();
  for (const [timeout, done] of [[100, []], [Infinity, ['0']]]) {
    let end;
    const job = keys.every('app', key, FOR_EVER, () => new Promise((free) => { end = free; }));
    await until(() => end);
    if (done.length > 0) setTimeout(end, 200);
    await job.stop(timeout);
    assert.deepEqual([await tick(key), await inLine(key)], [done, []]);
  }
  assert.equal(count('has not ended within'), 1);
});

test('a wrong argument fails at once', (t) => {
  for (const period of [0, 60, '1500ms', undefined]) {
    assert.throws(() => session(t).every('app', 'key', period, () => {}), /whole seconds/);
  }
  assert.throws(() => session(t).leader('app', ''), /1 to 1024 bytes/);
  assert.throws(() => session(t).leader('app', 'key', {}), TypeError);
});
