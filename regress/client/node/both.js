'use strict';
// What an owner does on either engine.
const assert = require('node:assert/strict');
const { randomUUID } = require('node:crypto');
const { test } = require('node:test');
const { inspect } = require('node:util');
const { Conflict, Contended, FenceError, Owner, Refused } = require('fencedb');
const {
  ask, claim, column, connect, entries, file, insert, newKey, notes, own, stored, takeOver,
} = require('./place');

test('run releases the key however its function ends', async (t) => {
  const key = newKey(), failure = new Error('mine');
  assert.equal(await Owner.run(connect, 'app', key, (owner) => owner.append('a')), 1n);
  await assert.rejects(Owner.run(connect, 'app', key, { wait: 0 }, () => { throw failure; }),
    failure);
  const owner = await own(t, { wait: 0 }, connect, key);
  assert.deepEqual([owner.epoch, await owner.append('b')], [3n, 2n]);
  assert.deepEqual(JSON.parse(JSON.stringify(owner)), { namespace: 'app', key, epoch: '3' });
  await owner[Symbol.asyncDispose]();
  await assert.rejects(owner.check(), { name: 'Refused', message: 'the key was released' });
});

test('a label does not confuse the detail', async (t) => {
  const key = newKey(), label = '} {"code":"ZF001"}; hint: \\\n';
  await ask(`SELECT fence.fence_campaign('app', '${key}', '${randomUUID()}', 60000, '${label}')`);
  await assert.rejects(own(t, { wait: 0 }, connect, key),
    (error) => error instanceof Contended && error.detail.label === label);
});

test('a wait runs out, is aborted, or ends with the release', async (t) => {
  const first = await own(t), { key } = first;
  await assert.rejects(own(t, { wait: 100 }, connect, key),
    (error) => error instanceof Contended && error.code === 'ZF016' && error.detail.key === key);
  await assert.rejects(own(t, { signal: AbortSignal.timeout(100) }, connect, key),
    { name: 'TimeoutError' });
  await assert.rejects(own(t, { signal: AbortSignal.abort() }), { name: 'AbortError' });
  const next = own(t, { wait: 20_000 }, connect, key);
  await first.release();
  await (await next).check();
});

test('entries come back exact, in order and across pages', async (t) => {
  const key = newKey(), epoch = 2n ** 60n + 1n;
  await ask(claim(key, epoch - 1n));
  const owner = await own(t, {}, connect, key);
  const payloads = ['', 'C:\\café', Uint8Array.from({ length: 256 }, (_, i) => i)];
  assert.deepEqual(await Promise.all(payloads.map((one) => owner.append(one))), [1n, 2n, 3n]);
  assert.deepEqual(await entries(owner),
    payloads.map((one, i) => ({ idx: BigInt(i + 1), epoch, payload: Buffer.from(one) })));
  await owner.transaction(() => Promise.all(Array.from({ length: 1000 }, () => owner.append('x'))));
  assert.deepEqual((await entries(owner, 2)).map((entry) => Number(entry.idx)),
    Array.from({ length: 1002 }, (_, i) => i + 2));
  let held = 0;  // What is yielded after the trim was on the first page.
  await assert.rejects(async () => {
    for await (const { idx } of owner.read()) if (++held === 1) await owner.trim(idx + 1002n);
  }, /trimmed through idx 1003, so it cannot be read from idx 1001/);
  assert.equal(held, 1000);
});

test('a replay holds few large entries', async (t) => {
  const owner = await own(t), me = `'app', '${owner.key}', ${owner.epoch}, '${owner.writer}'`;
  for (let i = 0; i < 11; ++i) await owner.append(Buffer.alloc(i < 3 ? 1 : 2 ** 20));
  const seen = [];
  await assert.rejects(async () => {
    for await (const { idx } of owner.read()) {
      // What is yielded after the trim was held in memory.
      if (seen.push(idx) === 1) await ask(`SELECT fence.fenced_drop_prefix(${me}, 11)`);
    }
  }, /was trimmed through idx 11/);
  assert.deepEqual(seen, [1n, 2n, 3n, 4n, 5n, 6n, 7n]);
  await ask(`SELECT fence.fenced_append_text(${me}, ${2n ** 63n - 1n}, 'last')`);
  assert.deepEqual((await entries(owner)).map(({ idx }) => idx), [2n ** 63n - 1n]);
});

test('the detail is found whatever the names', async (t) => {
  const key = `${newKey()} {b} {"code":"ZF002"}`, owner = await own(t, {}, connect, key);
  await takeOver(owner);
  await assert.rejects(owner.check(), (error) => error.detail.key === key);
});

test('a rollback takes the calls from inside with it, and no call from outside', async (t) => {
  const owner = await own(t);
  let entered;
  const outside = new Promise((resolve) => { entered = resolve; }).then(() => owner.append('out'));
  await assert.rejects(owner.transaction(async (db) => {
    entered();
    await insert(db, owner.key, 'lost');
    assert.equal(await owner.append('in'), 1n);
    await assert.rejects(owner.transaction(() => {}), /cannot be nested/);
    await assert.rejects(owner.release(), /inside its transaction/);
    throw new Error('mine');
  }), /mine/);
  assert.equal(await outside, 1n);
  assert.equal(await owner.transaction((db) => insert(db, owner.key, 'kept').then(() => 7)), 7);
  assert.deepEqual((await entries(owner)).map((entry) => `${entry.payload}`), ['out']);
  assert.deepEqual(await notes(owner.key), ['kept']);
});

test('an ignored error that ended the transaction is not taken for a commit', async (t) => {
  const owner = await own(t);
  await assert.rejects(owner.transaction(async (db) => {
    await insert(db, owner.key, 'once');
    await assert.rejects(column(db, `INSERT ${file ? 'OR ROLLBACK' : ''} INTO note
      VALUES ('${owner.key}', 'once')`), /unique/i);
    await assert.rejects(owner.append('alone'));
  }), (error) => error instanceof FenceError && /ignore/.test(error.message));
  assert.deepEqual([await notes(owner.key), await stored(owner.key), owner.loss], [[], [], null]);
});

test("a refusal that concerns another key is typed, and is not this key's loss", async (t) => {
  const owner = await own(t);
  await assert.rejects(owner.transaction((db) => insert(db, 'other', 'x')),
    { name: 'FenceError', code: 'ZF005' });
  await assert.rejects(owner.transaction((db) => column(db,
    `SELECT fence.fence_assert('other', '${owner.key}', 1, '${owner.writer}')`)), Refused);
  await owner.check();
});

test('the first refusal is kept, and nothing shows the writer', async (t) => {
  const owner = await own(t);
  await takeOver(owner);
  const refusal = await owner.append('late').catch((error) => error);
  assert.ok(refusal instanceof Refused);
  assert.deepEqual([refusal.code, refusal.detail.stored_epoch, refusal.inDoubt],
    ['ZF001', '2', false]);
  const calls = [owner.check(), owner.append(''), owner.transaction(assert.fail), entries(owner)];
  for (const call of calls) {
    assert.equal(await call.catch((error) => error), refusal);
  }
  assert.equal(owner.signal.reason, refusal);
  assert.match(owner.writer, /^[0-9a-f-]{36}$/);
  for (const thing of [owner, refusal]) {
    const shown = inspect(thing, { showHidden: true, getters: true }) + JSON.stringify(thing);
    assert.ok(shown.includes(owner.key) && !shown.includes(owner.writer), shown);
  }
});

test('an entry that the owner did not append is a conflict', async (t) => {
  const owner = await own(t);
  await ask(`SELECT fence.fenced_append_text('app', '${owner.key}', 1, '${owner.writer}', 1, 'x')`);
  await assert.rejects(owner.append('y'), Conflict);
  assert.equal(owner.loss.code, 'ZF013');
});

test('so is its repeat beside other writes, at the commit', async (t) => {
  const owner = await own(t);
  await ask(`SELECT fence.fenced_append_text('app', '${owner.key}', 1, '${owner.writer}', 1, 'x')`);
  await assert.rejects(owner.transaction(async (db) => {
    await owner.append('x');
    await insert(db, owner.key, 'again');
  }), Conflict);
  assert.equal(owner.loss.detail.already_stored, true);
});

test('renewals outlast the lease, idle or busy, and notice a takeover', async (t) => {
  const idle = await own(t, { lease: 4000 });
  assert.equal(await idle.waitForLoss(4100), null);
  await assert.rejects(own(t, { wait: 0 }, connect, idle.key), Contended);
  await takeOver(idle);
  assert.equal((await idle.waitForLoss()).code, 'ZF001');

  const busy = await own(t, { lease: 4000 });
  const work = async () => {
    for (const end = Date.now() + 4100; Date.now() < end;) await busy.check();
  };
  await (file ? work() : busy.transaction(work));
  await assert.rejects(own(t, { wait: 0 }, connect, busy.key), Contended);
});

test('bad arguments are named', async (t) => {
  const owner = await own(t), used = connect();
  // On SQLite, an owner takes only one connection.
  if (file) await (await own(t, {}, () => used)).release();
  for (const [call, message] of [
    [() => own(t, { lease: 30 }), /lease must be 100 to/],
    [() => own(t, { wait: NaN }), /wait must be/],
    [() => own(t, { leaseMs: 500 }), /no option leaseMs/],
    [() => own(t, {}, connect, 2 ** 53), /key must be/],
    [() => own(t, {}, 'app.db'), /connect must be a function/],
    [() => own(t, {}, () => new (require('pg').Pool)()), /new pg.Client .* not \w*Pool/],
    [() => own(t, {}, () => used), /not the same one/],
    [() => Owner.run(connect, 'app', 1, {}), /must be a function/],
    [() => owner.append({}), /payload must be/],
    [() => owner.waitForLoss('1'), /timeout must be/],
  ]) await assert.rejects(call, message);
});
