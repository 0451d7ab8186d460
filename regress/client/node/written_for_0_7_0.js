'use strict';
// With hooked/written_for_0_7_0.js, uses all that 0.7.0 added, and passes on that release. Never
// adapt it to a later one.
const assert = require('node:assert/strict');
const { EventEmitter, on } = require('node:events');
const { test } = require('node:test');
const { Refused, Session } = require('fencedb');

const { SQLITE_FILE: file, PGHOST, PGPORT } = process.env;
const connect = () => file ? new (require('better-sqlite3'))(file) : new (require('pg').Client)();

function open(t, lease = '1min') {
  const events = new EventEmitter();
  const at = (level) => (fields) => events.emit(`${level} ${fields.event}`, fields);
  const session = new Session(connect, { lease, logger: { warn: at('warn'), info: at('info') } });
  t.after(() => session.close());
  return { session, watch: (name) => on(events, name) };
}

test('a date as the tick', async (t) => {
  const { session, watch } = open(t), skips = watch('info skipped'), midnight = 1801353600;
  const run = (tick) => session.once('app', 70, tick, () => 'ran');
  assert.deepEqual([await run('2027-01-31'), await run(midnight), await run(midnight + 1)],
    ['ran', undefined, 'ran']);
  const { value: [{ namespace, key }] } = await skips.next();
  assert.deepEqual([namespace, key], ['app', '70']);
  await assert.rejects(async () => run('2027-02-30'), TypeError);
});

test('a job that is stuck', async (t) => {
  const { session, watch } = open(t, '300ms'), abandoned = watch('warn abandoned');
  let free;
  const freed = new Promise((resolve) => { free = resolve; });
  const job = session.every('app', 71, '1w', { maxHold: 100 }, () => freed);
  assert.deepEqual([job.isStuck, session.leader('app', 72).isStuck], [false, false]);
  for (let runs = 0; runs < 3; runs++) assert.equal((await abandoned.next()).value[0].key, '71');
  assert.equal(job.isStuck, true);
  free();
});

test('a transaction of postgres.js', { skip: Boolean(file) }, async (t) => {
  const sql = require('postgres').default({ path: `${PGHOST}/.s.PGSQL.${PGPORT}` });
  t.after(() => sql.end());
  const { session } = open(t), db = require('drizzle-orm/postgres-js').drizzle(sql);
  const transactions = { 73: (work) => sql.begin(work), 74: (work) => db.transaction(work) };
  for (const [key, transact] of Object.entries(transactions)) {
    await assert.rejects(session.once('app', key, 1, async (owner) => {
      await transact((tx) => owner.finish(tx));
      throw new RangeError('the job is done by now');
    }), RangeError);
    assert.equal(await session.once('app', key, 1, () => 'ran'), undefined);

    const owner = await session.acquire('app', key);
    await transact((tx) => owner.assertOn(tx));
    await sql`SELECT fence.fence_depose('app', ${key})`;
    await assert.rejects(transact((tx) => owner.assertOn(tx)), Refused);
  }
});
