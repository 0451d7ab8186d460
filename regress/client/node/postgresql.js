'use strict';
// Connections that break, a pooler, type parsers and missing setup.
const assert = require('node:assert/strict');
const { test } = require('node:test');
const { inspect } = require('node:util');
const { Client, Pool } = require('pg');
const { ConnectionLost, Owner, Session, UnknownOutcome, lead } = require('fencedb');
const { ask, claim, entries, insert, newKey, own, proxy, session, stored, takeOver, until } =
  require('./place');

const { EMPTY_SCHEMA, POOLER } = process.env;

const sessionsOf = (name) => `FROM pg_stat_activity WHERE application_name = '${name}'`;
const terminate = (name) => ask(`SELECT pg_terminate_backend(pid) ${sessionsOf(name)}`);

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

test('work is not given a connection that broke with the reply to its assertion', async (t) => {
  let breaks = false;
  class Breaking extends Client {
    query(statement, callback) {
      if (!breaks || !statement.text?.includes('fence_assert')) return super.query(...arguments);
      return super.query(statement, (error, result) => {
        callback(error, result);
        this.emit('error', new Error('Connection terminated unexpectedly'));
      });
    }
  }
  const owner = await own(t, {}, () => new Breaking());
  breaks = true;
  await assert.rejects(owner.transaction((db) => db.query('SELECT 1')), ConnectionLost);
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

test('lost requests and replies', async (t) => {
  const { connect, order } = await proxy(t);

  await t.test("an append that the driver's query_timeout gave up is resent", async (t) => {
    const opened = [], owner = await own(t, {}, () => {
      opened.push(connect());
      return opened.at(-1);
    });
    // Not for the campaign or the resent append, because a new connection's first call is slow.
    for (const db of opened) db.connectionParameters.query_timeout = 500;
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

test('a release that fails is repeated in the background', async (t) => {
  let database;
  const owner = await own(t, { lease: 600_000 },
    () => new Client({ database, application_name: 'brief' }));
  database = 'missing';
  await ask(`SELECT pg_terminate_backend(pid, 20000) ${sessionsOf('brief')}`);
  await owner.release();
  await assert.rejects(own(t, { wait: 0 }, undefined, owner.key), { name: 'Contended' });
  database = undefined;
  await own(t, { wait: 20_000 }, undefined, owner.key);
  await until(async () => (await ask(`SELECT pid ${sessionsOf('brief')}`)).length === 0);
});

test("lead takes the application's network error for an outage only during one", async () => {
  const connect = () => new Client({ application_name: 'leader' });
  let terms = 0;
  await assert.rejects(lead(connect, 'app', newKey(), async () => {
    if (++terms === 1) await ask(`SELECT pg_terminate_backend(pid, 20000) ${sessionsOf('leader')}`);
    await new Client({ port: 1 }).connect();
  }), { syscall: 'connect' });
  assert.equal(terms, 2);
});

test('an owner takes no key without a connection to renew on, or one to write on', async (t) => {
  const key = newKey(), databases = ['missing', undefined];
  await assert.rejects(own(t, {}, () => new Client({ database: databases.pop() }), key),
    ConnectionLost);
  await assert.rejects(own(t, {}, () => new Client({
    options: '-c default_transaction_read_only=on' }), key), /read-only/);
  assert.equal((await own(t, { wait: 0 }, undefined, key)).epoch, 1n);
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

test("a pooler's refusal of a login ends a wait at once", async (t) => {
  await assert.rejects(own(t, { wait: 600_000 },
    () => new Client({ host: POOLER, port: 6432, user: 'nobody' })), ConnectionLost);
});

test('a pool that is too small for a session is named as the cause', async (t) => {
  // A renewal that missed its deadline would free a client. Connecting still has only 5 s.
  const pool = new Pool({ max: 2 }), mine = new Session(() => pool.connect(), { lease: '12s' });
  t.after(() => mine.close().then(() => pool.end()));
  await assert.rejects(mine.acquire('app', newKey(), (owner) => owner.transaction(() => {})),
    /the pool may be full/);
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

// The tests of the SQL edition have no superuser.
test('missing setup gives one message that says what to do', { skip: !EMPTY_SCHEMA }, async (t) => {
  await ask('CREATE ROLE stranger LOGIN');
  t.after(() => ask('DROP ROLE stranger'));
  for (const [config, name, message] of [
    [{ database: 'postgres' }, 'SetupError', /CREATE EXTENSION fence.*sqlEdition/],
    [{ database: EMPTY_SCHEMA }, 'SetupError', /not installed/],
    [{ user: 'stranger' }, 'SetupError', /fence_grant_writer/],
    [{ port: 1 }, 'ConnectionLost', /ENOENT/],
  ]) await assert.rejects(own(t, {}, () => new Client(config)), { name, message });
});

/** A member whose only shard is in a long statement. `ended` resolves to that one's error. */
async function busyMember(t, how) {
  const name = newKey(), sleeping = async () =>
    (await ask(`SELECT pid ${sessionsOf(name)} AND wait_event = 'PgSleep'`)).length > 0;
  const fleet = await session(t, { lease: 4000 }, how).join(name, 1, { drain: 0 });
  await until(() => fleet.shards.length > 0);
  const ended = fleet.admit('k', (shard) => shard.transaction((db) =>
    db.query(`SET LOCAL application_name = '${name}'; SELECT pg_sleep(600)`))).catch((e) => e);
  await until(sleeping);
  return { name, fleet, ended, sleeping };
}

test("a shard's statement is cancelled over TCP and through a pooler", async (t) => {
  const { connect } = await proxy(t);
  for (const how of [connect, () => new Client({ host: POOLER, port: 6432 })]) {
    const { fleet, ended, sleeping } = await busyMember(t, how);
    await fleet.leave();
    assert.equal((await ended).name, 'Refused');
    await until(async () => !await sleeping());
  }
});

test('a member leaves although the server does not answer the cancellation', async (t) => {
  const { child, connect } = await proxy(t), { name, fleet, ended } = await busyMember(t, connect);
  child.kill('SIGSTOP');
  await fleet.leave();
  assert.equal((await ended).name, 'Refused');
  await terminate(name);
});

test("a fleet's missing grant names the namespace", { skip: !EMPTY_SCHEMA }, async (t) => {
  await ask('CREATE ROLE narrow LOGIN');
  await ask("SELECT fence.fence_grant_writer('narrow', 'granted')");
  const mine = session(t, { lease: 4000 }, () => new Client({ user: 'narrow' }));
  const missing = { name: 'SetupError', message: /"other".*grant_writer\('narrow', 'other'\)/ };
  await assert.rejects(mine.join('other', 1).then((fleet) => fleet.wait()), missing);
  const fleet = await mine.join('granted', 1);
  await until(() => fleet.shards.length > 0);
  await assert.rejects(fleet.admit('k', (shard) => shard.open('other', 'k')), missing);
});
