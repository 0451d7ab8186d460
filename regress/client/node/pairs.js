'use strict';
// A transaction sends BEGIN with its assertion, and its last check with COMMIT. test_round_trips.py
// runs this directly, through PgBouncer and behind pgpool-II.
const assert = require('node:assert/strict');
const { test } = require('node:test');
const { Client } = require('pg');
const { ask, column, insert, newKey, notes, session, takeOver } = require('./place');

const { ROUTE, ROUTE_HOST: host, ROUTE_PORT: port } = process.env;
const ignore = () => {};

/** An error and the ReadyForQuery after it often arrive together, but need not. */
function withLateReady(db) {
  if (db.pipeline) return db;  // the next query's answer would overtake it
  const { connection } = db, emit = connection.emit.bind(connection);
  connection.emit = (event, ...rest) =>
    event === 'readyForQuery' ? setTimeout(emit, 1, event, ...rest) : emit(event, ...rest);
  return db;
}

// In pipeline mode, pg takes no submittable. Behind pgpool-II, a BEGIN in the simple protocol then
// fails after a failed COMMIT, whoever sends it: the standby's transaction is still aborted.
for (const pipeline of ROUTE === 'pgpool' ? [false] : [false, true]) {
  const open = (t) =>
    session(t, {}, () => withLateReady(new Client({ host, port, pipeline })));
  const check = (name, body) => test(`${name} (pipeline: ${pipeline})`, async (t) => {
    const mine = open(t), owner = await mine.acquire('app', newKey());
    await body(owner);
    assert.deepEqual(await notes(owner.key), []);
    // The same connection serves the next transaction.
    await mine.acquire('app', newKey(), async (next) => {
      await next.transaction((db) => insert(db, next.key, 'kept'));
      assert.deepEqual(await notes(next.key), ['kept']);
    });
  });

  check('a refused assertion keeps the work from running', async (owner) => {
    await takeOver(owner);
    await assert.rejects(owner.transaction(assert.fail), { code: 'ZF001', inDoubt: false });
    assert.equal(owner.loss.code, 'ZF001');
  });

  check('a refused COMMIT is the refusal', (owner) => assert.rejects(
    owner.transaction((db) => insert(db, owner.key, 'late').then(() => takeOver(owner))),
    { code: 'ZF001', inDoubt: false }));

  check("a transaction that has replaced the owner's is not committed", async (owner) => {
    await assert.rejects(owner.transaction(async (db) => {
      for (const sql of ['ROLLBACK', 'BEGIN', 'INSERT INTO plain VALUES (1)']) await db.query(sql);
    }), /ended early/);
    assert.deepEqual(await ask('SELECT text FROM plain'), []);
  });

  check('a ROLLBACK that is not awaited is no commit', async (owner) => {
    await assert.rejects(owner.transaction(async (db) => {
      await insert(db, owner.key, 'undone');
      db.query('ROLLBACK').catch(ignore);
    }), /ended early/);
  });

  check('an ignored error is no commit, awaited or not', async (owner) => {
    for (const awaited of [true, false]) {
      await assert.rejects(owner.transaction(async (db) => {
        await insert(db, owner.key, 'undone');
        const failed = column(db, 'INSERT INTO plain VALUES (1 / 0)').catch(ignore);
        if (awaited) await failed;
      }), /rolled back after an ignored error/);
    }
  });

  check("a COMMIT's error is not taken for that of the check", (owner) => assert.rejects(
    owner.transaction(async (db) => {
      await insert(db, owner.key, 'undone');
      await db.query("INSERT INTO plain VALUES ('no number')");
    }), { code: '22P02', message: /no number/ }));
}
