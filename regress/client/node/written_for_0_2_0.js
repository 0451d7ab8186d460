'use strict';
// Uses all that 0.2.0 exported, and passes on that release. Never adapt it to a later one.
const assert = require('node:assert/strict');
const { existsSync } = require('node:fs');
const { test } = require('node:test');
const {
  Conflict, ConnectionLost, Contended, FenceError, Owner, Refused, SetupError, UnknownOutcome,
  load, loadablePath, sqlEdition,
} = require('fencedb');

const file = process.env.SQLITE_FILE;
const connect = () => file ? new (require('better-sqlite3'))(file) : new (require('pg').Client)();
const run = (db, sql) => file ? db.prepare(sql.replace('fence.', '')).run() : db.query(sql);

test('the package', () => {
  assert.ok(existsSync(loadablePath()) && sqlEdition().includes('fence_acquire'));
  load(new (require('better-sqlite3'))());
  for (const Type of [Conflict, ConnectionLost, Contended, Refused, SetupError, UnknownOutcome]) {
    const error = new Type('text', { code: 'ZF001', detail: { key: 'k' }, cause: 1 });
    assert.ok(error instanceof FenceError);
    assert.deepEqual([error.name, error.code, error.detail.key, error.cause],
      [Type.name, 'ZF001', 'k', 1]);
  }
});

test('an owner', async () => {
  const { signal } = new AbortController();
  const owner = await Owner.acquire(connect, 'app', 20n, { lease: 60_000, wait: 0, signal });
  assert.deepEqual([owner.namespace, owner.key, owner.epoch, owner.loss, owner.signal.aborted],
    ['app', '20', 1n, null, false]);
  assert.deepEqual(owner.toJSON(), { namespace: 'app', key: '20', epoch: '1' });
  await assert.rejects(Owner.run(connect, 'app', 20, { wait: 0 }, assert.fail),
    (error) => error instanceof Contended && error.code === 'ZF016' && error.detail.key === '20');
  assert.deepEqual([await owner.check(), await owner.waitForLoss(1)], [undefined, null]);
  assert.equal(await owner.append('one'), 1n);
  assert.equal(await owner.transaction(async (db) => {
    await run(db, "INSERT INTO note VALUES ('20', 'x')");
    return owner.append(Uint8Array.of(2));
  }), 2n);
  assert.deepEqual((await owner.read(2).next()).value,
    { idx: 2n, epoch: 1n, payload: Buffer.of(2) });
  await owner.transaction((db) =>
    run(db, `SELECT fence.fenced_append_text('app', '20', 1, '${owner.writer}', 3, 'other')`));
  await assert.rejects(owner.append('three'), Conflict);
  assert.equal(await owner.waitForLoss(), owner.signal.reason);
  await owner[Symbol.asyncDispose]();

  // A short job could run on one connection.
  const db = connect();
  const next = await Owner.run(() => db, 'app', '20', async (next) => {
    assert.equal(await next.append('four'), 4n);
    return next;
  });
  await next.release();
  await assert.rejects(next.check(), (error) => error instanceof Refused && !error.inDoubt);
});
