'use strict';
// Durations as text in every place that takes one, and the logger.
const assert = require('node:assert/strict');
const { test } = require('node:test');
const { Refused, Session, lead } = require('fencedb');
const { ask, connect, newKey, own, session, takeOver, until, warnings } = require('./place');

function logger() {
  return { logged: [], warn(warning) { this.logged.push(warning); } };
}

test('every duration may be text', async (t) => {
  const options = Object.freeze({ lease: '1h30m', wait: '0', maxHold: '1d' });
  const owner = await own(t, options), mine = session(t, { lease: '2s' });
  const [ms] = await ask(`SELECT remaining_ms FROM fence.fence_leases WHERE key = '${owner.key}'`);
  assert.equal(Math.ceil(ms / 600_000), 9);
  assert.equal(await owner.waitForLoss('1ms'), null);
  await assert.rejects(mine.acquire('app', owner.key, { wait: '10ms' }), { name: 'Contended' });
  const held = await mine.claim('app', newKey(), 1, { maxHold: '10ms' });
  assert.ok(await held.waitForLoss('1m'));
  assert.equal(await lead(connect, 'app', newKey(), { lease: '1m', maxHold: '1h' }, () => 7), 7);
  let stopped;
  await session(t).join(newKey(), 1, { drain: '1s', warmup: '0s' }, async (shard) => {
    stopped = await shard.waitForStop('1ms');
  });
  await until(() => stopped === false);
  for (const lease of ['99ms', '1d1ms', '30']) {
    assert.throws(() => new Session(connect, { lease }), /RangeError: lease must be 100 to/);
  }
});

test('an interval that looks like hours or seconds is logged once', async (t) => {
  const log = logger(), mine = session(t, { logger: log });
  for (const minInterval of [22, 22, 79_200, 1800, '22ms', '22h', 1000, 1500, 79_200_000]) {
    assert.equal(await mine.once('app', newKey(), { minInterval }, () => 'ran'), 'ran');
  }
  assert.deepEqual(log.logged.map(({ event, message }) => [event, message.split(',')[0]]),
    [22, 79_200, 1800].map((ms) =>
      ['implausible-interval', `minInterval: ${ms} is in milliseconds`]));
});

test('a logger gets the warnings of its own session, with their fields', async (t) => {
  const emitted = warnings(t), log = logger(), key = `${newKey()}\n%s`;
  const mine = session(t, { logger: log, label: 'web' }), name = newKey();
  const owner = await mine.acquire('app', key), other = await own(t);
  for (const one of [owner, other]) {
    await takeOver(one);
    await assert.rejects(one.check(), Refused);
  }
  await mine.once('app', name, 2, () => {});
  await mine.once('app', name, 1, assert.fail);
  await mine.join(name, 1, () => { throw new Error('mine'); });
  await until(() => log.logged.length > 2);

  const [{ message, msg, ...lost }, overtaken, failed] = log.logged;
  assert.deepEqual(lost,
    { event: 'lost', label: 'web', namespace: 'app', key, epoch: '1', code: 'ZF001' });
  assert.equal(msg, message);
  assert.match(message, /^web lost .*%s.*$/);
  assert.deepEqual([overtaken.event, overtaken.key], ['overtaken', name]);
  assert.deepEqual([failed.event, failed.namespace, failed.key], ['work-failed', name, '0']);
  assert.match(failed.trace, /options\.js/);
  assert.deepEqual(emitted.filter((text) => text.startsWith('web ')), []);
  assert.ok(emitted.some((text) => text.includes(other.key)));
});

test("a leader's outage goes to its logger", async () => {
  const log = logger(), stop = new AbortController();
  const absent = () => new (require('pg').Client)({ host: __dirname });  // it holds no socket
  const leading = lead(absent, 'app', 1, { logger: log, signal: stop.signal }, assert.fail);
  await until(() => log.logged.length).finally(() => stop.abort());
  await leading;
  assert.deepEqual(log.logged.map(({ event }) => event), ['outage']);
});

test('a logger that fails loses no warning, and does not hide the loss', async (t) => {
  const emitted = warnings(t);
  const fail = () => { throw new Error('no'); }, reject = async () => fail();
  for (const logger of [{ warn: fail, info: fail }, { warn: reject, info: reject },
    require('pino')({}, { write: fail })]) {
    const epoch = await lead(connect, 'app', newKey(), { logger, retry: true },
      (leader) => leader.epoch > 1n ? leader.epoch : fail());
    assert.equal(epoch, 2n);
    const owner = await own(t, { logger });
    await takeOver(owner);
    await assert.rejects(owner.check(), Refused);
    await until(() => owner.signal.aborted && emitted.some((text) => text.includes(owner.key)));
  }
  assert.throws(() => new Session(connect, { logger: console.warn }), /logger must be an object/);
});
