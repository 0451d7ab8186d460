'use strict';
// A leader that is told to stop keeps its key until its work has ended.
const assert = require('node:assert/strict');
const { test } = require('node:test');
const { Contended, lead } = require('fencedb');
const { ask, connect, newKey, session, until } = require('./place');

const isHeld = async (key) =>
  (await ask(`SELECT key FROM fence.fence_leases WHERE key = '${key}'`)).length > 0;

/** Each starts a leader, and returns what stops it. */
const LEADERS = {
  SIGTERM(_, key, options, work) {
    const leading = lead(connect, 'app', key, options, work);
    return () => process.emit('SIGTERM', 'SIGTERM') && leading;
  },
  stop(t, key, options, work) {
    const leader = session(t, options).leader('app', key, work);
    return (timeout) => leader.stop(timeout);
  },
  close(t, key, options, work) {
    const keys = session(t, options);
    keys.leader('app', key, work);
    return () => keys.close();
  },
};

/** Starts a leader whose work ignores its signal, and settles when the test says so. */
async function slowLeader(t, how, lease = '5m') {
  const key = newKey(), item = Promise.withResolvers(), began = Promise.withResolvers(), lines = [];
  const logger = { warn: ({ message }) => lines.push(message) };
  t.after(() => item.resolve());
  const stop = LEADERS[how](t, key, { lease, logger }, (owner) => {
    began.resolve(owner);
    return item.promise;
  });
  return { key, item, lines, stop, owner: await began.promise };
}

for (const how of Object.keys(LEADERS)) {
  test(`after ${how}, the release waits for the work`, async (t) => {
    for (const end of ['resolve', 'reject']) {
      const { key, item, lines, stop, owner } = await slowLeader(t, how), stopped = stop();
      assert.ok(owner.signal.aborted);
      await assert.rejects(session(t).acquire('app', key, { wait: 200 }), Contended);
      item[end](owner.signal.reason);
      await stopped;
      assert.deepEqual([await isHeld(key), lines], [false, []]);
    }
  });
}

test('work that does not end loses its key at the timeout', async (t) => {
  const { key, lines, stop } = await slowLeader(t, 'stop');
  await stop(50);
  assert.equal(await isHeld(key), false);
  assert.match(lines[0], /has not ended within 50 ms/);
});

test('or when its lease ends, which is no longer renewed', async (t) => {
  const { key, stop } = await slowLeader(t, 'stop', '1s');
  stop(Infinity);
  await session(t).acquire('app', key);
});

test('lead gives it ten seconds', { skip: !process.env.WAITS_LONG }, async (t) => {
  const { key, lines, stop } = await slowLeader(t, 'SIGTERM');
  stop();
  await until(async () => !await isHeld(key));
  assert.match(lines[0], /has not ended within 10000 ms/);
});
