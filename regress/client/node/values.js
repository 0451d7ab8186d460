'use strict';
// What the scenes of put, get and trim cannot express.
const assert = require('node:assert/strict');
const { test } = require('node:test');
const { newKey, own, session } = require('./place');

test('values are exact, and bad arguments spoil no transaction', async (t) => {
  const owner = await own(t), bytes = Uint8Array.from({ length: 1 << 20 }, (_, i) => i);
  await owner.transaction(async () => {
    assert.equal(await owner.put("'?$1", bytes.subarray(1)), undefined);
    await assert.rejects(owner.put('v', null), /TypeError: value must/);
    await assert.rejects(owner.put('', 'x'), /RangeError: name must/);
    await assert.rejects(owner.get(7), /TypeError: name must/);
    await assert.rejects(owner.get('\ud800'), /TypeError: name must/);
    for (const idx of [undefined, 1.5, '1', 2n ** 63n]) {
      await assert.rejects(owner.trim(idx), /TypeError: throughIdx must/);
    }
  });
  assert.deepEqual(await owner.get("'?$1"), Buffer.from(bytes.subarray(1)));
});

test('a trim in a transaction leaves the end of the log known', async (t) => {
  const owner = await own(t), trimAll = async () => owner.trim(await owner.append('b'));
  await owner.append('a');
  await assert.rejects(owner.transaction(async () => { throw new Error(await trimAll()); }), /2/);
  assert.equal(await owner.transaction(trimAll), 2);
  assert.deepEqual(await Promise.all([owner.append('c'), owner.trim(9)]), [3n, 1]);
});

test('a job that keeps a value is done', async (t) => {
  const jobs = session(t), key = newKey();
  const run = () => jobs.once('app', key, 5, async (owner) => {
    await owner.put('cursor', '9');
    return `${await owner.get('cursor')}`;
  });
  assert.deepEqual([await run(), await run()], ['9', undefined]);
});
