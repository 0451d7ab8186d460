'use strict';
// Many callers share one client of each library: some healthy, some deposed, and some unowned.
const assert = require('node:assert/strict');
const { test } = require('node:test');
const { Refused, SetupError, followOwner, prismaExtension } = require('fencedb');
const pg = require('pg');
const { ask, newKey, session } = require('../place');
const { libraries, plainPrisma } = require('./libraries');

const { PGHOST: host, PGPORT, PGUSER: user, PGDATABASE: database } = process.env;
const where = { host, port: Number(PGPORT), user, database };
const KINDS = ['healthy', 'deposed', 'unowned'];
const quiet = { lease: '10m', logger: { warn() {} } };

/** All start in one tick, with each kind in front once. Only the database knows who is deposed. */
async function mix(t, ways) {
  const keys = session(t, quiet), wanted = [];
  await ask('DELETE FROM note');
  for (let round = 0, n = 0; round < KINDS.length; round++) {
    const callers = [];
    for (let at = 0; at < 12 * ways.length; at++) {
      const kind = KINDS[(round + at) % 3], way = ways[Math.floor(at / 3) % ways.length];
      const owner = kind !== 'unowned' && await keys.acquire(kind, newKey());
      callers.push({ kind, owner, work: way.bind(null, ++n) });
      if (kind !== 'deposed') wanted.push(`${n}`);
    }
    await ask("SELECT fence.fence_depose(namespace, key) FROM fence.fence_leases WHERE namespace ="
      + " 'deposed'");
    const results = await Promise.allSettled(
      callers.map(async ({ owner, work }) => await (owner ? owner.use(work) : work())));
    assert.deepEqual(results.map(({ reason }) => reason instanceof Refused ? 'refused' : reason),
      callers.map(({ kind }) => kind === 'deposed' ? 'refused' : undefined));
  }
  assert.deepEqual(await ask('SELECT n FROM note ORDER BY n'), wanted);
}

// First, because the process must not have used the extension yet.
test('Prisma needs both the hooked pool and the extension', async (t) => {
  const pool = followOwner(new pg.Pool()), keys = session(t), own = plainPrisma(where);
  t.after(() => Promise.all([pool.end(), own.$disconnect()]));
  const count = (db) => keys.acquire('app', newKey(), () => db.note.count());
  await assert.rejects(count(plainPrisma(pool)), { name: 'SetupError', message: /would mix/ });
  await assert.rejects(count(own.$extends(prismaExtension)), /does not use a hooked pool/);
});

test('the probe notices a Prisma that batches across turns', async (t) => {
  const pool = followOwner(new pg.Pool()), db = plainPrisma(pool).$extends(prismaExtension);
  const { nextTick } = process;
  t.after(() => pool.end());
  t.mock.method(process, 'nextTick', (call, ...words) =>
    /dispatchBatches/.test(call) ? setImmediate(call) : nextTick(call, ...words));
  await assert.rejects(session(t).acquire('app', newKey(), () => db.note.count()), SetupError);
});

for (const [name, open] of Object.entries(libraries)) {
  test(`${name} stores every healthy or unowned write, and no stale one`, async (t) => {
    const { db, rows, write, transaction, close } = await open(where);
    t.after(close);
    await rows(db, 'SELECT 1');
    await mix(t, [(n) => write(db, n), (n) => transaction(db, async (tx) => write(tx, n))]);
  });
}

for (const later of [false, true]) {
  test(`so do Prisma's batches and merged calls${later ? ', under a later extension' : ''}`,
    async (t) => {
      const app = libraries.prisma({ ...where, max: 1 });
      let timer;
      const db = !later ? app.db : app.db.$extends({ query: {
        async $allOperations({ args, query }) {
          await (timer ??= new Promise(setImmediate).then(() => { timer = null; }));
          return query(args);
        } } });
      t.after(app.close);
      // The probe must not wait for the only client.
      await db.$transaction((tx) => session(t).acquire('app', newKey(), () => tx.note.count()));
      await mix(t, [(n) => db.$transaction([db.note.count(), app.write(db, n)]),
        (n) => db.$transaction((tx) => app.write(tx, n)),
        async (n) => {
          await Promise.all([1, 2].map((id) => db.note.findUnique({ where: { n: id } })));
          await ask(`INSERT INTO note VALUES (${n})`);  // unhooked, so the read must be refused
        }]);
    });
}
