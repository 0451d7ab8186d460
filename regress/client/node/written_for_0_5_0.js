'use strict';
// Uses all that 0.5.0 added, and passes on that release. Never adapt it to a later one.
const assert = require('node:assert/strict');
const { test } = require('node:test');
const { Owner, Refused, Session, lead } = require('fencedb');

const file = process.env.SQLITE_FILE;
const connect = () => file ? new (require('better-sqlite3'))(file) : new (require('pg').Client)();

function open(t, options) {
  const warnings = [], logger = { warn: (warning) => warnings.push(warning) };
  const session = new Session(connect, { label: 'first', logger, ...options });
  t.after(() => session.close());
  return { session, warnings };
}

test('a checkpoint', async () => {
  const owner = await Owner.acquire(connect, 'app', 50, { lease: '1h', maxStall: 3_600_000 });
  assert.deepEqual([owner.progress(), await owner.get('state')], [undefined, null]);
  await owner.append('one');
  assert.deepEqual([await owner.append('two'), await owner.trim(1)], [2n, 1]);
  await owner.put('state', new Uint8Array());
  assert.deepEqual(await owner.get('state'), Buffer.alloc(0));
  await owner.transaction(async () => {
    await owner.put('state', 'two');
    assert.equal(await owner.trim(2n), 1);
  });
  await owner.release();
  await assert.rejects(owner.put('state', 'late'), Refused);

  const state = async (next) => `${await next.get('state')}`;
  const options = { lease: '1m', maxHold: '1h', maxStall: Infinity, logger: console };
  assert.equal(await lead(connect, 'app', 50, options, state), 'two');
  assert.equal(await Owner.run(connect, 'app', 50, { ...options, wait: '1m' }, state), 'two');
});

test('durations as text', async (t) => {
  const { session } = open(t, { lease: '1h', maxStall: '2h' }), run = () => 'ran';
  const limits = { wait: '1m', maxHold: '1h' }, daily = { ...limits, minInterval: '22h' };
  assert.equal(await session.acquire('app', 51, limits, (one) => one.waitForLoss('1ms')), null);
  assert.equal(await session.claim('app', 51, 7, { maxHold: '1h' }, (one) => one.epoch), 7n);
  assert.equal(await session.once('app', 52, daily, run), 'ran');
  assert.equal(await session.once('app', 52, 1, daily, run), undefined);

  let gain;
  const gained = new Promise((resolve) => { gain = resolve; });
  const fleet = await session.join('fleet of 0.5.0', 1, { drain: '1m', warmup: '0s' }, gain);
  assert.equal(await (await gained).waitForStop('1ms'), false);
  await fleet.leave();
});

test('a stall', async (t) => {
  assert.throws(() => new Session(connect, { maxStall: '29s' }), RangeError);
  const { session } = open(t, { lease: '1s', maxStall: '1s' });
  const loss = await (await session.acquire('app', 53)).waitForLoss();
  assert.deepEqual([loss instanceof Refused, loss.code], [true, null]);
});

test('the fields of a warning', async (t) => {
  const { session, warnings } = open(t, { lease: '1h' }), rival = open(t).session;
  const owner = await session.acquire('app', 54);
  await rival.claim('app', 54, 7);
  await assert.rejects(owner.append('late'), Refused);
  const { label, namespace, key, code, message } = warnings.find(({ event }) => event === 'lost');
  assert.deepEqual([label, namespace, key, code, typeof message],
    ['first', 'app', '54', 'ZF001', 'string']);

  let failed;
  const failure = new Promise((resolve) => { failed = resolve; });
  const logger = { warn: (warning) => warning.event === 'work-failed' && failed(warning) };
  await open(t, { logger }).session.join('failing in 0.5.0', 1, { warmup: 0 }, () => {
    throw new Error('thrown');
  });
  assert.match((await failure).trace, /written_for_0_5_0/);
});
