'use strict';
// What is particular to fleets in Node, on either engine. ../scenes has their rules.
const assert = require('node:assert/strict');
const { getEventListeners } = require('node:events');
const { test } = require('node:test');
const { setImmediate: nextTurn, setTimeout: sleep } = require('node:timers/promises');
const { Refused, shardOf } = require('fencedb');
const vectors = require('../../conformance/vectors/ring_hash.json');
const { ask, column, file, newKey, open, session, start, until, warnings } = require('./place');

const NEVER = 600_000;
const OPTIONS = { lease: 4000 };  // a poll every 400 ms, and renewals that a busy machine can keep

const leases = (name) => ask(`SELECT key FROM fence.fence_leases WHERE namespace = '${name}'`);
const listeners = () => process.listenerCount('SIGTERM') + process.listenerCount('SIGINT');
const timers = () => process.getActiveResourcesInfo().filter((one) => one === 'Timeout').length;

/** A member that has all shards of a new fleet. */
async function alone(t, count, work = () => {}, options = {}) {
  const mine = session(t, OPTIONS), name = newKey(), shards = [];
  const fleet = await mine.join(name, count, { drain: NEVER, ...options },
    (shard) => work(shards[shard.number] = shard));
  await until(() => fleet.shards.length === count);
  return { mine, name, fleet, shards };
}

test('shardOf agrees with the vectors and the database, for each kind of key', async () => {
  for (const { key, shards, shard } of vectors.shards) assert.equal(shardOf(key, shards), shard);
  for (const key of [0, -17, Number.MAX_SAFE_INTEGER, 2n ** 63n - 1n, 'é'.repeat(512)]) {
    assert.deepEqual([`${shardOf(key, 2 ** 31 - 1)}`],
      await ask(`SELECT fence.fence_shard('${key}', ${2 ** 31 - 1})`));
  }
});

test('bad arguments of a fleet are named, and send nothing', async (t) => {
  const mine = session(t, {}, assert.fail);
  for (const [call, message] of [
    ...[0, 4097, 1.5, '4', 4n].map((count) => [() => mine.join('f', count), /RangeError: shards/]),
    [() => mine.join(7, 4), /namespace must be a string/],
    ...['', 'é'.repeat(128)].map((name) => [() => mine.join(name, 4), /RangeError: namespace/]),
    ...[function* () {}, async function* () {}.bind(null)]
      .map((work) => [() => mine.join('f', 4, work), /TypeError: .* not a generator/]),
    [() => mine.join('f', 4, { drain: -1 }), /drain must be 0 to/],
    [() => mine.join('f', 4, { warmup: NaN }), /warmup must be 0 to/],
    [() => mine.join('f', 4, { lease: 500 }), /no option lease/],
    [() => mine.join('f', 4, {}, 'work'), /must be a function/],
    [() => mine.locate('f', 4097, 'k'), /shards must be/],
    [() => mine.locate('f', 4, 1.5), /key must be a string/],
    [() => shardOf('k', 0), /shards must be/],
    [() => shardOf('\ud800', 4), /valid Unicode/],
    ...['', 'é'.repeat(513)].map((key) => [() => shardOf(key, 4), /1 to 1,024 bytes/]),
  ]) await assert.rejects(async () => call(), message);
});

test('a member, its shards and their opened keys', async (t) => {
  const logged = warnings(t), before = timers();
  const { mine, name, fleet, shards } = await alone(t, 2,
    (shard) => sleep(NEVER, undefined, { signal: shard.stopping }));
  const key = newKey(), shard = shards[shardOf(key, 2)], other = shards[1 - shard.number];
  for (const [call, message] of [
    [() => fleet.admit(key), /admit needs a function/],
    [() => fleet.admit(key, function* () {}), /not a generator/],
    [() => fleet.wait(1000), /options must be an object/],
    [() => shard.waitForStop('1'), /timeout must be milliseconds/],
    [() => shard.open(name, key), /RangeError: the fleet's own namespace/],
    [() => other.open('app', key), /RangeError: the key belongs to shard/],
    [() => fleet.admit(key, () => { throw new Error('mine'); }), /mine/],
    ...file ? [[() => shard.transaction(() => shard.open('app', key)), /open the key before/]] : [],
  ]) await assert.rejects(call, message);
  assert.deepEqual([await shard.waitForStop(1), fleet.shards], [false, [0, 1]]);

  const released = await shard.open('app', key)
    .then((owner) => owner.release().then(() => new WeakRef(owner)));
  await nextTurn();
  globalThis.gc();
  assert.equal(released.deref(), undefined);

  const actor = await shard.open('app', key), lost = actor.waitForLoss();
  const stop = new AbortController();
  assert.equal(await shard.open('app', key), actor);
  const waits = [fleet.wait({ handleSignals: false, signal: stop.signal }), fleet.wait()];
  assert.equal(listeners(), 2);
  stop.abort();
  assert.deepEqual([shard.stopping.aborted, shard.loss, fleet.shards], [true, null, []]);
  await Promise.all(waits);
  assert.ok(await lost instanceof Refused);
  assert.deepEqual([listeners(), getEventListeners(stop.signal, 'abort')], [0, []]);
  assert.ok(timers() <= before);

  await mine.close();
  assert.deepEqual([await leases(name), logged], [[], []]);
  // Neither the shard's end nor the session's has released the key.
  await ask(`SELECT fence.fence_check('app', '${key}', ${actor.epoch}, '${actor.writer}')`);
});

test('close drains a fleet, and ends one that is warming up', async (t) => {
  const { mine, name, fleet } = await alone(t, 1, async (shard) => {
    await shard.waitForStop();
    await shard.transaction(() => shard.append('drained'));
  });
  const second = await mine.join(name, 1, { warmup: NEVER });
  await Promise.all([fleet.wait(), second.wait(), mine.close()]);
  assert.deepEqual(await leases(name), []);
  assert.deepEqual(await ask(`SELECT idx FROM fence.oplog_read('${name}', '0')`), ['1']);
  await assert.rejects(mine.join(name, 1), /the session is closed/);
});

if (!file) test("no release of a shard joins the application's open transaction", async (t) => {
  const { name, fleet, shards } = await alone(t, 2), db = await open(t);
  await column(db, 'BEGIN');
  for (const shard of shards) await shard.assertOn(db);
  await Promise.all([shards[0].release(), fleet.leave()]);
  assert.deepEqual(await leases(name), []);
  await column(db, 'ROLLBACK');
});

if (!file) test('nested transactions do not wait for the two connections', async (t) => {
  const { shards } = await alone(t, 2), key = newKey();
  assert.equal(await shards[0].transaction(() => shards[1].transaction(async () => {
    const actor = await shards[shardOf(key, 2)].open('app', key);
    return actor.transaction(() => actor.append('x'));
  })), 1n);
});

if (file) test('64 shards that write without a pause starve no poll or renewal', async (t) => {
  const { fleet, shards } = await alone(t, 64, async (shard) => {
    while (!shard.stopping.aborted) await shard.transaction(() => {});
  });
  await sleep(OPTIONS.lease);
  assert.ok(shards.every((shard) => shard.epoch === 1n && !shard.loss));
  await fleet.leave();
});

if (file) test('a signal drains the member, and a second one ends the process', async (t) => {
  for (const [stuck, ending] of [[false, [0, null]], [true, [null, 'SIGINT']]]) {
    const { child, exit, line } = start(t, process.execPath, '-e', `(async () => {
      const session = new (require('fencedb').Session)(require('${__dirname}/place').connect,
        ${JSON.stringify(OPTIONS)});
      const fleet = await session.join('${newKey()}', 1, { drain: ${NEVER} }, async (shard) => {
        console.log('gained');
        await shard.waitForStop();
        console.log(String(await shard.append('drained')));
        if (${stuck}) await shard.waitForLoss();
      });
      await fleet.wait();
      await session.close();
    })()`);
    assert.equal(await line(), 'gained');
    child.kill('SIGINT');
    assert.equal(await line(), '1');
    if (stuck) child.kill('SIGINT');
    assert.deepEqual(await exit, ending);
  }
});

test('a final error is logged, and only wait throws it', async (t) => {
  const logged = warnings(t), mine = session(t, OPTIONS), name = newKey();
  await ask(`SELECT fence.fence_acquire('${name}', '0', ${NEVER})`);
  const fleet = await mine.join(name, 1, { warmup: NEVER });
  await mine.acquire(name, 'member/2/0');
  await until(() => logged.some((line) => /has left fleet .* 2 shards, not 1/.test(line)));
  await fleet.leave();
  await assert.rejects(fleet.wait(), { name: 'SetupError' });
  assert.equal(listeners(), 0);
});
