'use strict';
// With hooked/written_for_0_6_0.js, uses all that 0.6.0 added, and passes on that release. Never
// adapt it to a later one.
const assert = require('node:assert/strict');
const { EventEmitter, once } = require('node:events');
const { test } = require('node:test');
const { Refused, Session, currentOwner, lead, unfenced } = require('fencedb');

const file = process.env.SQLITE_FILE;
const connect = (options) =>
  file ? new (require('better-sqlite3'))(file) : new (require('pg').Client)(options);

function open(t, how = connect) {
  const events = new EventEmitter();
  const at = (level) => (fields) => events.emit(`${level} ${fields.event}`, fields);
  const session = new Session(() => how(), { lease: '1min', label: 'first', maxConnections: 3,
    logger: { warn: at('warn'), info: at('info') } });
  t.after(() => session.close());
  return { session, next: async (name) => (await once(events, name))[0] };
}

test('the current owner', async (t) => {
  assert.throws(() => new Session(connect, { maxConnections: 2 }), RangeError);
  const { session } = open(t), other = await session.acquire('app', 60);
  assert.equal(currentOwner(), undefined);
  await session.acquire('app', 61, { wait: '60 s', maxHold: '2 days' }, async (owner) => {
    assert.equal(await unfenced(currentOwner), undefined);
    assert.ok(await other.use((used) => used === other && currentOwner() === other));
    assert.equal(currentOwner(), owner);
  });
});

test('a leader', async (t) => {
  const { session, next } = open(t), logged = [next('info acquired'), next('info released')];
  let leader;
  const owner = await new Promise((resolve) => { leader = session.leader('app', 62, resolve); });
  assert.deepEqual([leader.isLeader, leader.epoch], [true, 1n]);
  assert.equal(await leader.use(currentOwner), owner);

  const standby = open(t).session.leader('app', 62);
  assert.deepEqual([standby.isLeader, standby.epoch], [false, null]);
  await assert.rejects(async () => standby.use(() => {}), Refused);
  await standby.stop();
  await leader.stop('1min');
  assert.deepEqual([leader.isLeader, owner.signal.aborted], [false, true]);
  for (const { label, namespace, key, epoch, msg, message } of await Promise.all(logged)) {
    assert.deepEqual([label, namespace, key, epoch, msg], ['first', 'app', '62', '1', message]);
  }
});

test('a periodic job', async (t) => {
  const { session, next } = open(t);
  let handle;
  const [key, tick] = await new Promise((resolve) => {
    handle = session.every('app', 63, '1w', { maxHold: '1 hour' },
      (owner, due) => resolve([owner.key, due]));
  });
  await handle.stop(60_000);
  assert.deepEqual([key, tick % (7 * 86_400)], ['63', 0]);
  assert.equal(await session.once('app', 63, tick, () => 'ran'), undefined);

  const failed = next('warn work-failed');
  handle = session.every('app', 64, 60_000, () => { throw new Error('thrown'); });
  assert.equal((await failed).key, '64');
  await handle[Symbol.asyncDispose]();
});

test('a retry', async () => {
  const warnings = [], logger = { warn: (warning) => warnings.push(warning) };
  assert.equal(await lead(() => connect(), 'app', 65, { lease: '1min', retry: true, logger },
    ({ epoch }) => epoch > 1n ? epoch : Promise.reject(new Error('thrown'))), 2n);
  assert.match(warnings.find(({ event }) => event === 'work-failed').trace, /written_for_0_6_0/);
});

test('an outage', { skip: Boolean(file) }, async (t) => {
  let code;
  const { session, next } = open(t, () => {
    if (code) throw Object.assign(new Error('unavailable'), { code });
    return connect({ application_name: '0.6.0' });
  });
  await session.acquire('app', 66, () => {});
  code = '57P03';
  const began = next('warn outage'), db = connect();
  await db.connect();
  await db.query(`SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity
    WHERE application_name = '0.6.0' AND datname = current_database()`);
  await db.end();
  session.leader('app', 66);
  await began;
  code = '53300';
  await next('warn outage-continues');
  code = undefined;
  const { host, durationMs } = await next('warn outage-ended');
  assert.ok(/:\d+$/.test(host) && durationMs > 0);
});
