'use strict';
// Attempts to connect that never end.
const assert = require('node:assert/strict');
const { test } = require('node:test');
const { connect, newKey, own, proxy, session, until } = require('./place');

test('calls of connect that hang are spaced, but never given up', async (t) => {
  const calls = [];
  let hangs = false;
  const mine = session(t, { lease: '12s' }, () => {
    calls.push(performance.now());
    return hangs ? new Promise(() => {}) : connect();
  });
  const owners = [];
  while (owners.length < 3) owners.push(await mine.acquire('app', newKey()));
  hangs = true;
  const began = performance.now();
  await Promise.all(owners.map((owner) => assert.rejects(owner.transaction(assert.fail),
    /ConnectionLost.*connectionTimeoutMillis/)));
  hangs = false;
  await until(() => owners[0].transaction(() => true).catch(() => false));
  assert.ok(calls.at(-1) - began >= 5000 + 3 * 2000, `${calls}`);
  assert.ok(await owners[1].transaction(() => owners[2].transaction(() => true)));
});

test('the error for a host that stays silent at the login names the setting', async (t) => {
  const { child, connect } = await proxy(t);
  child.kill('SIGSTOP');
  await assert.rejects(own(t, { lease: '1s' }, connect),
    /did not accept the connection in time.*connectionTimeoutMillis/);
});
