'use strict';
// Uses followOwner on every library that 0.6.0 named, and passes on that release. Never adapt it to
// a later one. It needs a generated Prisma client, prisma-notes, but none of its models.
const assert = require('node:assert/strict');
const { after, before, test } = require('node:test');
const { Refused, Session, SetupError, followOwner, prismaExtension, unfenced } = require('fencedb');
const pg = require('pg');

const { PGHOST: host, PGUSER: user, PGDATABASE: database } = process.env;
const port = Number(process.env.PGPORT), admin = new pg.Pool(), events = [];
const session = new Session(() => new pg.Client(),
  { lease: '1min', logger: { warn: ({ event }) => events.push(event) } });
const insert = (note) => `INSERT INTO hooked VALUES ('${note}')`;
const takeNotes = async () =>
  (await admin.query('DELETE FROM hooked RETURNING note')).rows.map(({ note }) => note).sort();

// The table is unprotected, so only the hook can refuse a write.
before(() => admin.query('CREATE TABLE hooked(note text)'));
after(() => Promise.all([session.close(), admin.end()]));

function hookedPool(t, options) {
  const pool = new pg.Pool();
  t.after(() => pool.end());
  assert.equal(followOwner(pool, options), pool);
  return pool;
}

/** Each returns a function that runs a statement. */
const libraries = {
  pool(t) {
    const pool = hookedPool(t);
    return (text) => pool.query(text);
  },
  async client(t) {
    const client = followOwner(new pg.Client());
    await client.connect();
    t.after(() => client.end());
    return (text) => client.query(text);
  },
  prisma(t) {
    const adapter = new (require('@prisma/adapter-pg').PrismaPg)(hookedPool(t));
    const db = new (require('prisma-notes').PrismaClient)({ adapter }).$extends(prismaExtension);
    return (text) => db.$executeRawUnsafe(text);
  },
  drizzle(t) {
    const db = require('drizzle-orm/node-postgres').drizzle(hookedPool(t));
    return (text) => db.transaction((tx) => tx.execute(text));
  },
  kysely(t) {
    const { Kysely, PostgresDialect, sql } = require('kysely');
    const db = new Kysely({ dialect: new PostgresDialect({ pool: hookedPool(t) }) });
    return (text) => db.transaction().execute((tx) => sql.raw(text).execute(tx));
  },
  knex(t) {
    const db = require('knex')({ client: 'pg', connection: { database },
      pool: { afterCreate: (client, done) => done(null, followOwner(client)) } });
    t.after(() => db.destroy());
    return (text) => db.transaction((tx) => tx.raw(text));
  },
  async typeorm(t) {
    const db = new (require('typeorm').DataSource)({ type: 'postgres', driver: followOwner(pg) });
    await db.initialize();
    t.after(() => db.destroy());
    return (text) => db.transaction((tx) => tx.query(text));
  },
  sequelize(t) {
    const db = new (require('sequelize').Sequelize)({ dialect: 'postgres', host, port, database,
      username: user, logging: false, dialectModule: followOwner(pg) });
    t.after(() => db.close());
    return (text) => db.transaction((transaction) => db.query(text, { transaction }));
  },
  async mikroOrm(t) {
    const db = await require('@mikro-orm/postgresql').MikroORM.init({ host, port, user,
      dbName: database, discovery: { warnWhenNoEntities: false },
      driverOptions: { onPoolCreated: followOwner } });
    t.after(() => db.close());
    return (text) => db.em.fork().transactional((tx) => tx.execute(text));
  },
};

for (const [key, open] of Object.entries(libraries)) {
  test(key, async (t) => {
    const run = await open(t);
    await run(insert('outside'));
    for (const note of ['job', 'skipped']) {
      await session.once('jobs', key, 1, () => run(insert(note)));
    }
    await assert.rejects(session.acquire('app', key, async () => {
      await run(insert('owned'));
      await admin.query("SELECT fence.fence_depose('app', $1)", [key]);
      await unfenced(() => run(insert('unfenced')));
      await run(insert('late'));
    }), Refused);
    assert.deepEqual(await takeNotes(), ['job', 'outside', 'owned', 'unfenced']);
  });
}

test('a pool that requires an owner', async (t) => {
  assert.throws(() => followOwner({}), SetupError);
  const pool = hookedPool(t, { requireOwner: true }), owner = await session.acquire('app', 'used');
  await assert.rejects(pool.query(insert('ownerless')), Refused);
  await owner.use(() => pool.query(insert('owned')));
  await unfenced(() => pool.query(insert('unfenced')));
  assert.deepEqual(await takeNotes(), ['owned', 'unfenced']);

  await (await session.acquire('app', 'unused')).release();
  assert.ok(events.includes('never-current'));
});
