'use strict';
// What the scenes cannot show of a started session's trouble: pg's modes, `connect`, and loggers.
const assert = require('node:assert/strict');
const { PassThrough } = require('node:stream');
const { test } = require('node:test');
const { Client } = require('pg');
const { ConnectionLost, UnknownOutcome, lead } = require('fencedb');
const { connect, insert, newKey, own, proxy, session, start, until } = require('./place');

test('an error that ends the connection at COMMIT is an unknown outcome', async (t) => {
  const { order, port } = await proxy(t);
  for (const pipeline of [false, true]) {
    const owner = await own(t, {}, () => new Client({ port, pipeline }));
    for (const state of ['XX000', 'PANIC:53100', 'PANIK:53100', 'ВАЖНО:23505']) {
      await assert.rejects(owner.transaction(async (db) => {
        await insert(db, owner.key, state);
        await order(`fatal ${state} trouble at COMMIT`);
      }), UnknownOutcome, `${state}, pipeline: ${pipeline}`);
    }
  }
});

test('an error of connect is itself at the start, and later the cause', async (t) => {
  const cause = new TypeError('no token for postgres://app:secret@db/app or password=secret');
  let fails = true;
  const mine = session(t, {}, () => fails ? Promise.reject(cause) : connect());
  await assert.rejects(mine.acquire('app', newKey(), { wait: '1m' }), (error) => error === cause);
  fails = false;
  const owner = await mine.acquire('app', newKey());
  fails = true;
  await assert.rejects(owner.transaction(assert.fail), (error) => error instanceof ConnectionLost
    && error.cause === cause && /no token/.test(error.message) && !/secret/.test(error.message));
});

test('refused logins of the work end a leader and a member whose connections last', async (t) => {
  function refusedLater() {
    let opened = 0;
    return () => new Client(++opened > 2 ? { database: 'missing' } : {});
  }
  const options = { lease: 500, logger: { warn() {} } }, began = performance.now();
  const work = (owner) => owner.transaction(assert.fail);
  const fleet = await session(t, options, refusedLater()).join(newKey(), 1, work);
  await Promise.all([fleet.wait(), lead(refusedLater(), 'app', newKey(),
    { ...options, retry: true }, work)].map(async (call) => {
    await assert.rejects(call,
      /ConnectionLost.*not exist; giving up, because logins have been refused for ten leases$/);
    assert.ok(performance.now() - began >= 5000);
  }));
});

test('after a stall, lead leaves the work the last quarter of its lease', async () => {
  const sent = {}, stop = new AbortController();
  class Watched extends Client {
    query(statement, ...rest) {
      if (/fence_(campaign|renew)/.test(statement.text)) sent.renewal = performance.now();
      if (/fence_release/.test(statement.text)) sent.after ??= performance.now() - sent.renewal;
      return super.query(statement, ...rest);
    }
  }
  const options = { lease: 3000, maxStall: 3000, signal: stop.signal, logger: { warn() {} } };
  await lead(() => new Watched(), 'app', newKey(), options, async (owner) => {
    await until(() => sent.after);
    stop.abort();
    assert.match(owner.loss.message, /stalled/);
  });
  assert.ok(sent.after > 2600, `${sent.after} ms`);  // the loss comes after 2250
});

for (const [name, text, levels, make] of [
  ['pino', 'msg', [30, 40], (stream) => require('pino')(stream)],
  ['winston', 'message', ['info', 'warn'], (stream) => {
    const { createLogger, transports } = require('winston');
    return createLogger({ transports: [new transports.Stream({ stream })] });
  }],
]) test(`${name} gets the events with their fields`, async (t) => {
  const { connect, order, port } = await proxy(t), key = newKey(), [info, warn] = levels;
  const lines = [], stream = new PassThrough().on('data', (line) => lines.push(JSON.parse(line)));
  const first = (event) => lines.find((line) => line.event === event);
  const options = { lease: '3s', label: 'web', logger: make(stream), retry: true };
  await lead(connect, 'app', key, options, async (owner) => {
    if (owner.epoch === 1n) throw new Error('mine');
    if (first('outage')) return;
    await order('refuse XX000 no compute node');
    await order('cut');
    await until(() => lines.some(({ code }) => code === 'XX000'));
    await order('refuse 28P01 wrong password');
    await until(() => lines.some(({ code }) => code === '28P01'));
    await order('admit');
    await until(() => first('outage-ended'));
  });
  await until(() => first('released'));

  const ofKey = { namespace: 'app', key, epoch: '1' }, host = `${process.env.PGHOST}:${port}`;
  for (const [event, fields, message] of [
    ['acquired', { level: info, ...ofKey }, /^web acquired /],
    ['released', { level: info, ...ofKey }, /^web released /],
    ['work-failed', { level: warn, ...ofKey }, /^web stopped leading .*mine$/],
    ['outage', { level: warn, host }, /^web cannot use the database at .*, and will try again: /],
    ['outage-continues', { level: warn, host }, /^web still cannot use .* after \d+\.\d s: /],
    ['outage-ended', { level: warn, host }, /^web can use .* again, after /],
  ]) {
    const line = first(event);
    assert.deepEqual(line, { ...line, label: 'web', ...fields });
    assert.match(line[text], message);
    if (fields.host) assert.ok(Number.isInteger(line.durationMs));
  }
  assert.ok(!('code' in first('outage-ended')));
});

/** A logger, and the function that gives its events of one name. */
function recorder() {
  const events = [], note = (entry) => events.push(entry);
  return [{ info: note, warn: note }, (name) => events.filter(({ event }) => event === name)];
}

test('a shard is logged as released only when the database has answered', async (t) => {
  const { connect, order } = await proxy(t), [logger, logged] = recorder();
  const shards = (name) => logged(name).map(({ key }) => key).filter((key) => key < 2).sort();
  let down = false;
  const mine = session(t, { logger },
    () => down ? Promise.reject(new Error('no token\nfor you')) : connect());
  const fleet = await mine.join(newKey(), 2, { warmup: 0 }, () => {});
  await until(() => logged('acquired').length === 2);
  down = true;
  await order('cut');
  await fleet.leave();
  assert.deepEqual([shards('released'), shards('not-released')], [[], ['0', '1']]);
  for (const { message } of logged('not-released')) assert.doesNotMatch(message, /u000a/);
  down = false;
  await until(() => logged('released').length === 2);
});

test("an outage has the server's code for a setup error", async (t) => {
  const { connect, order } = await proxy(t), [logger, logged] = recorder();
  const stop = new AbortController(), { key } = await own(t);
  const leading = lead(connect, 'app', key, { logger, signal: stop.signal }, assert.fail);
  t.after(() => stop.abort());
  await until(() => logged('waiting').length > 0);
  await order('fail 42501 denied at fence_campaign');
  await until(() => logged('outage').length > 0);
  stop.abort();
  await leading;
  assert.match(logged('outage')[0].message, /may not write/);
  assert.equal(logged('outage')[0].code, '42501');
});

test('a release that close interrupts is no outage', async (t) => {
  const { connect, order } = await proxy(t), [logger, logged] = recorder();
  const mine = session(t, { logger }, connect), owner = await mine.acquire('app', newKey());
  await order('fail 57014 cancelled at fence_release');
  await owner.release();
  await until(() => logged('outage').length > 0);
  await order('hold fence_release');
  await order('admit');
  await until(async () => await order('unspent') === '0');
  await mine.close();
  await until(() => logged('outage-ended').length > 0);
  for (const { message } of logged('outage-continues')) assert.doesNotMatch(message, /closed/);
});

test('a console gets only warnings, so standard output stays clean', async (t) => {
  const { exit, line } = start(t, process.execPath, '-e', `
    const { connect } = require('${__dirname}/place');
    (async () => {
      for (const logger of [console, { ...console }, new console.Console(process.stdout)]) {
        await require('fencedb').lead(connect, 'app', '${newKey()}', { logger, lease: '1h' },
          () => {});
      }
      console.log('end');
    })();`);
  assert.equal(await line(), 'end');
  await exit;
});

test('a pause after failed work ends at a signal, and retry must be a boolean', async () => {
  const stop = new AbortController(), logger = { warn: () => stop.abort() };
  const options = { retry: true, logger, signal: stop.signal };
  assert.equal(await lead(connect, 'app', newKey(), options, assert.fail), undefined);
  await assert.rejects(lead(connect, 'app', 1, { retry: 1 }, () => {}), /retry must be a boolean/);
});
