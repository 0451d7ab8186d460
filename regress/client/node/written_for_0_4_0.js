'use strict';
// Uses all that 0.4.0 added, and passes on that release. Never adapt it to a later one.
const assert = require('node:assert/strict');
const { test } = require('node:test');
const { Owner, Refused, Session, SetupError, lead, shardOf } = require('fencedb');

const file = process.env.SQLITE_FILE;
const connect = () => file ? new (require('better-sqlite3'))(file) : new (require('pg').Client)();
const HOUR = 3_600_000, handlers = () => process.listenerCount('SIGTERM');

function open(t) {
  const session = new Session(connect, { lease: HOUR, label: 'first' });
  const rival = new Session(connect);
  t.after(() => Promise.all([session.close(), rival.close()]));
  return { session, rival };
}

test('a job with an interval', async (t) => {
  const { session, rival } = open(t), run = () => 'ran', overtaken = [];
  assert.equal(await session.once('app', 40, { minInterval: HOUR }, run), 'ran');
  for (const tick of [null, undefined, 1]) {
    assert.equal(await rival.once('app', 40, tick, { minInterval: HOUR }, run), undefined);
  }
  assert.equal(await session.once('app', 41, 9, { minInterval: HOUR, wait: 0 }, run), 'ran');
  assert.equal(await rival.once('app', 41, 8, { onOvertaken: (tick) => overtaken.push(tick) }, run),
    undefined);
  assert.deepEqual(overtaken, [9n]);
});

test('a fleet', async (t) => {
  const { session, rival } = open(t), drained = [];
  assert.deepEqual([shardOf(17, 64), shardOf('tenant/4711', 64)], [19, 53]);
  assert.throws(() => shardOf('', 64), RangeError);
  assert.equal(await rival.locate('fleet of 0.4.0', 1, 42), null);
  let gain;
  const gained = new Promise((resolve) => { gain = resolve; });
  const fleet = await session.join('fleet of 0.4.0', 1, { drain: HOUR, warmup: 0 }, async (one) => {
    gain(one);
    drained.push(await one.waitForStop(), one.stopping.aborted, await one.append('drained'));
  });
  const shard = await gained;
  assert.deepEqual([fleet.shards, shard.number, shard.key, shard instanceof Owner],
    [[0], 0, '0', true]);
  assert.deepEqual([shard.stopping.aborted, await shard.waitForStop(1)], [false, false]);
  assert.equal(await rival.locate('fleet of 0.4.0', 1, 42), 'first');
  await assert.rejects(rival.join('fleet of 0.4.0', 3), SetupError);
  const actor = await fleet.admit(42, (admitted) => admitted.open('app', 42));
  assert.deepEqual([await actor.append('one'), await shard.open('app', 42) === actor], [1n, true]);
  await assert.rejects(shard.open('fleet of 0.4.0', 42), RangeError);

  const stop = new AbortController(), before = handlers();
  const left = fleet.wait({ signal: stop.signal, handleSignals: false });
  assert.equal(handlers(), before);
  stop.abort();
  await left;
  assert.deepEqual([drained, fleet.shards, shard.signal.aborted], [[true, true, 1n], [], true]);
  assert.equal(await fleet.admit(42, (admitted) => admitted), null);
  await assert.rejects(actor.append('late'), Refused);
});

test('a shard that is released is taken again', async (t) => {
  const { session } = open(t);
  let gain;
  const again = new Promise((resolve) => { gain = resolve; });
  const fleet = await session.join('released in 0.4.0', 1,
    (shard) => shard.epoch === 1n ? shard.release() : gain(shard.epoch));
  assert.equal(await again, 2n);
  await fleet.leave();
  await fleet.wait();
  const idle = await session.join('idle in 0.4.0', 1);
  await idle[Symbol.asyncDispose]();
  assert.deepEqual([fleet.shards, idle.shards], [[], []]);
});

test('a leader that leaves the signals alone', async () => {
  const before = handlers();
  assert.equal(await lead(connect, 'app', 43, { handleSignals: false }, handlers), before);
});
