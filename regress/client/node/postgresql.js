'use strict';
// Connections that break, a pooler, type parsers and missing setup.
const assert = require('node:assert/strict');
const { join } = require('node:path');
const { test } = require('node:test');
const { inspect } = require('node:util');
const { Client, Pool } = require('pg');
const { ConnectionLost, Owner, UnknownOutcome } = require('fencedb');
const { ask, claim, entries, insert, newKey, notes, own, start, stored, takeOver, until } =
  require('./place');

const { OLD_DATABASE, PGHOST, PGPORT, POOLER } = process.env;

async function proxy(t) {
  const { child, line } = start(t, '/usr/bin/python3', join(__dirname, '../../support/proxy.py'),
    `${PGHOST}/.s.PGSQL.${PGPORT}`);
  const port = Number(await line());
  return {
    child,
    port,
    connect: () => new Client({ port }),
    order: (text) => { child.stdin.write(`${text}\n`); return line(); },
  };
}

const sessionsOf = (name) => `FROM pg_stat_activity WHERE application_name = '${name}'`;
const terminate = (name) => ask(`SELECT pg_terminate_backend(pid) ${sessionsOf(name)}`);

test('both connections are terminated, and both come back', async (t) => {
  const owner = await own(t, { lease: 1500 }, () => new Client({ application_name: 'both' }));
  const renewers = () => ask(`SELECT pid ${sessionsOf('both')} AND query LIKE '%fence_renew%'`);
  await until(async () => (await renewers()).length);
  const before = await renewers();
  assert.equal((await terminate('both')).length, 2);
  assert.equal(await owner.append('x'), 1n);
  await until(async () => (await renewers()).some((pid) => !before.includes(pid)));
  assert.equal(owner.loss, null);
});

test('a transaction whose session is terminated stores nothing, and can be repeated', async (t) => {
  const owner = await own(t, {}, () => new Client({ application_name: 'cut' }));
  for (const after of [(db) => db.query('SELECT 1'), () => owner.append('y'), () => {}]) {
    await assert.rejects(owner.transaction(async (db) => {
      await owner.append('x');
      await Promise.all([new Promise((ended) => db.on('end', ended)), terminate('cut')]);
      await after(db);
    }), ConnectionLost);
  }
  assert.equal(await owner.transaction(() => owner.append('z')), 1n);
});

test("a successor's eviction is reported as the refusal", async (t) => {
  const owner = await own(t);
  await assert.rejects(owner.transaction(async (db) => {
    const ended = new Promise((resolve) => db.on('end', resolve));
    const sql = claim(owner.key, 2);
    await ask(sql);
    await ask(sql.replace('oplog_metadata_upsert', 'fence_evict'));
    await ended;
    await insert(db, owner.key, 'late');
  }), { name: 'Refused', code: 'ZF001', inDoubt: false });
});

test('a takeover during the transaction refuses its commit', async (t) => {
  const owner = await own(t);
  await assert.rejects(owner.transaction(async (db) => {
    await insert(db, owner.key, 'late');
    await takeOver(owner);
  }), { name: 'Refused', code: 'ZF001' });
  assert.deepEqual([await notes(owner.key), owner.loss.code], [[], 'ZF001']);
});

test('lost requests and replies', async (t) => {
  const { child, connect, order, port } = await proxy(t);

  await t.test('an append is resent, and stored once', async (t) => {
    const owner = await own(t, {}, connect);
    for (const fate of ['cut-before', 'cut-after']) {
      await order(`${fate} fenced_append`);
      await owner.append(fate);
    }
    assert.deepEqual([await stored(owner.key), await order('unspent')], [['1', '2'], '0']);
  });

  await t.test("so is one that the driver's query_timeout gave up", async (t) => {
    const owner = await own(t, {}, () => new Client({ port, query_timeout: 500 }));
    await order('hold fenced_append');
    assert.equal(await owner.append('x'), 1n);
    await order('free');
    assert.deepEqual(await stored(owner.key), ['1']);
  });

  await t.test('an append that loses every reply ends the ownership', async (t) => {
    const owner = await own(t, {}, connect);
    for (let sent = 0; sent < 3; sent++) await order('cut-after fenced_append');
    await assert.rejects(owner.append('x'), UnknownOutcome);
    assert.ok(owner.loss instanceof UnknownOutcome);
  });

  await t.test('a refusal after a lost reply is in doubt', async (t) => {
    let owner = null;
    owner = await own(t, {}, async () => { if (owner) await takeOver(owner); return connect(); });
    await order('cut-after fenced_append');
    await assert.rejects(owner.append('x'), { name: 'Refused', code: 'ZF001', inDoubt: true });
  });

  await t.test('a commit without a reply has an unknown outcome', async (t) => {
    const owner = await own(t, {}, connect);
    await order('cut-after COMMIT');
    await assert.rejects(owner.transaction((db) => insert(db, owner.key, 'x')), UnknownOutcome);
    assert.deepEqual([await notes(owner.key), owner.loss], [['x'], null]);
  });

  await t.test('a hung server costs the key, and holds neither release nor exit', async (t) => {
    const { exit, line } = start(t, process.execPath, '--no-warnings', '-e', `
      const connect = () => new (require('pg').Client)({ port: ${port} });
      require('fencedb').Owner.run(connect, 'app', '${newKey()}', { lease: 600 }, async (owner) => {
        process.kill(${child.pid}, 'SIGSTOP');
        console.log((await owner.waitForLoss()).message);
      })`);
    assert.match(await line(), /not renewed in time/);
    assert.deepEqual(await exit, [0, null]);
  });
});

test('an append that could not connect leaves no doubt', async (t) => {
  let database;
  const owner = await own(t, {}, () => new Client({ database, application_name: 'down' }));
  await terminate('down');
  database = 'missing';
  await until(() => owner.check().then(() => false, () => true));
  await assert.rejects(owner.append('x'), ConnectionLost);
  database = undefined;
  assert.equal(await owner.append('x'), 1n);
});

test("connected clients, a pooler, and the application's settings change nothing", async () => {
  const pool = new Pool({ max: 1 });
  for (const connect of [
    () => pool.connect(),
    () => new Client({ host: POOLER, port: 6432 }),
    () => new Client({ binary: true, options: '-c bytea_output=escape' }),
    () => new Client({ types: { getTypeParser: () => Number } }),
  ]) {
    const key = newKey(), epoch = 2n ** 60n + 1n, payload = Buffer.from([0, 92, 255]);
    await ask(claim(key, epoch - 1n));
    await Owner.run(connect, 'app', key, async (owner) => {
      await owner.transaction(() => owner.append(payload));
      assert.deepEqual(await entries(owner), [{ idx: 1n, epoch, payload }]);
    });
  }
  assert.equal(pool.totalCount, 0);
});

test("a server's error does not quote the writer", async (t) => {
  const owner = await own(t, {}, () => new Client({
    options: '-c log_parameter_max_length_on_error=-1' }));
  await owner.transaction((db) => db.query('SET default_transaction_read_only = on'));
  const error = await owner.append('x').catch((error) => error);
  await owner.release();  // fails too, but only warns
  assert.equal(error.code, '25006');
  assert.ok(!inspect(error).includes(owner.writer));
});

test('a wait outlasts statement_timeout', async (t) => {
  const { key } = await own(t);
  const impatient = () => new Client({ statement_timeout: 200 });
  // Both limits end the first wait at once.
  for (const wait of [200, 400]) {
    await assert.rejects(own(t, { wait }, impatient, key), { name: 'Contended' });
  }
});

// The tests of the SQL edition have no superuser.
test('missing setup gives one message that says what to do', { skip: !OLD_DATABASE }, async (t) => {
  await ask('CREATE ROLE stranger LOGIN');
  t.after(() => ask('DROP ROLE stranger'));
  for (const [config, name, message] of [
    [{ database: 'postgres' }, 'SetupError', /CREATE EXTENSION fence.*sqlEdition/],
    [{ database: OLD_DATABASE }, 'SetupError', /ALTER EXTENSION fence UPDATE/],
    [{ user: 'stranger' }, 'SetupError', /fence_grant_writer/],
    [{ port: 1 }, 'ConnectionLost', /ENOENT/],
  ]) await assert.rejects(own(t, {}, () => new Client(config)), { name, message });
});
