'use strict';
// Work that returns something whose code runs only later, when its key would be gone.
const assert = require('node:assert/strict');
const { test } = require('node:test');
const { currentOwner, lead } = require('fencedb');
const { defer, lastValueFrom, of } = require('rxjs');
const { connect, newKey, session, tick, until } = require('../place');

const LAZY = {
  generator: function* () {},
  'async generator': async function* () {},
  Observable: () => defer(() => of(currentOwner())),
};
const REFUSAL = /TypeError: work has returned an? (generator|Observable).*lastValueFrom/;

for (const [name, make] of Object.entries(LAZY)) {
  test(`no work may return a lazy ${name}`, async (t) => {
    const lines = [], logger = { warn: ({ message }) => lines.push(message) };
    const keys = session(t, { logger }), key = newKey(), work = () => make();
    const owner = await keys.acquire('app', newKey());
    const fleet = await keys.join(newKey(), 1, { warmup: 0 });
    await until(() => fleet.shards.length > 0);
    for (const call of [
      () => keys.acquire('app', key, work), () => keys.once('app', key, 1, async () => make()),
      () => lead(connect, 'app', key, work), () => owner.use(work), () => owner.transaction(work),
      () => fleet.admit(key, work),
    ]) await assert.rejects(call, REFUSAL);
    assert.deepEqual(await tick(key), []);
    for (const start of [
      () => keys.leader('app', key, work), () => keys.every('app', key, '1d', work),
      () => keys.join(key, 1, { warmup: 0 }, work),
    ]) {
      lines.length = 0;
      const started = await start();
      await until(() => lines.some((line) => line.includes('work has returned')));
      await started[Symbol.asyncDispose]();
    }
  });
}

test('work may consume them, and return other iterables and subscribers', async (t) => {
  const keys = session(t), own = (work) => keys.acquire('app', newKey(), work);
  assert.equal((await own(() => lastValueFrom(LAZY.Observable()))).epoch, 1n);
  assert.deepEqual(await own(() => Array.fromAsync(LAZY['async generator']())), []);
  for (const result of [null, new Map().keys(), { subscribe() {} }, process.stdout]) {
    assert.equal(await own(() => result), result);
  }
});
