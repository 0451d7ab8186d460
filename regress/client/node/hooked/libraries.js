'use strict';
// An application on each library, hooked by the manual's line. `db` is its shared client, and each
// function takes that or a transaction. `write` uses the library's own way to insert a row.
const { followOwner, prismaExtension } = require('fencedb');
const pg = require('pg');

let savepoints = 0;

/** Beneath a wrapper of `query`, the hook gives each of its statements a round trip. */
class WrappedClient extends pg.Client {
  query(...words) { return super.query(...words); }
}

function onPool(options, { Pool } = pg) {
  const pool = followOwner(new Pool(options));
  return {
    db: pool,
    rows: async (db, text) => (await db.query(text)).rows,
    write: (db, n) => db.query('INSERT INTO note VALUES ($1)', [n]),
    async transaction(db, work) {
      const client = db === pool ? await pool.connect() : db, name = `inner_${++savepoints}`;
      const [begin, commit, rollback] = db === pool ? ['BEGIN', 'COMMIT', 'ROLLBACK']
        : [`SAVEPOINT ${name}`, `RELEASE ${name}`, `ROLLBACK TO ${name}`];
      try {
        await client.query(begin);
        await work(client);
        await client.query(commit);
      } catch (error) {
        await client.query(rollback);
        throw error;
      } finally {
        if (db === pool) client.release();
      }
    },
    close: () => pool.end(),
  };
}

function plainPrisma(pool) {
  const { PrismaPg } = require('@prisma/adapter-pg');
  return new (require('prisma-notes').PrismaClient)({ adapter: new PrismaPg(pool),
    transactionOptions: { maxWait: 60_000, timeout: 60_000 } });
}

const libraries = {
  pg: onPool,
  pg_oldest: (where) => onPool(where, require('pg-oldest')),
  pg_pipeline: (where) => onPool({ ...where, pipeline: true }),
  pg_wrapped: (where) => onPool({ ...where, Client: WrappedClient }),
  typeorm_wrapped: (where) => libraries.typeorm({ ...where, extra: { Client: WrappedClient } }),

  prisma(where) {
    const pool = followOwner(new pg.Pool(where));
    return {
      db: plainPrisma(pool).$extends(prismaExtension),
      rows: (db, text) => db.$queryRawUnsafe(text),
      write: (db, n) => db.note.create({ data: { n } }),
      transaction: (db, work) => db.$transaction(work),
      close: () => pool.end(),
    };
  },

  drizzle(where) {
    const { integer, pgTable } = require('drizzle-orm/pg-core');
    const pool = followOwner(new pg.Pool(where)), note = pgTable('note', { n: integer() });
    return {
      db: require('drizzle-orm/node-postgres').drizzle(pool),
      rows: async (db, text) => (await db.execute(text)).rows,
      write: (db, n) => db.insert(note).values({ n }),
      transaction: (db, work) => db.transaction(work),
      close: () => pool.end(),
    };
  },

  kysely(where) {
    const { Kysely, PostgresDialect, sql } = require('kysely');
    const pool = followOwner(new pg.Pool(where));
    return {
      db: new Kysely({ dialect: new PostgresDialect({ pool }) }),
      rows: async (db, text) => (await sql.raw(text).execute(db)).rows,
      write: (db, n) => db.insertInto('note').values({ n }).execute(),
      async transaction(db, work) {
        if (!db.isTransaction) return db.transaction().execute(work);
        const name = sql.id(`inner_${++savepoints}`);
        await sql`SAVEPOINT ${name}`.execute(db);  // only its manual transactions have a method
        await work(db).catch(async (error) => {
          await sql`ROLLBACK TO ${name}`.execute(db);
          throw error;
        });
      },
      close: () => pool.end(),
    };
  },

  knex(connection) {
    const knex = require('knex')({ client: 'pg', connection, log: { warn() {} },
      pool: { afterCreate: (client, done) => done(null, followOwner(client)) } });
    return {
      db: knex,
      rows: async (db, text) => (await db.raw(text)).rows,
      write: (db, n) => db('note').insert({ n }),
      transaction: (db, work) => db.transaction(work),
      close: () => knex.destroy(),
    };
  },

  async typeorm({ user, ...where }) {
    const { DataSource, EntitySchema } = require('typeorm');
    const note = new EntitySchema({ name: 'note', columns: { n: { type: 'int', primary: true } } });
    const source = await new DataSource({ type: 'postgres', ...where, username: user,
      entities: [note], driver: followOwner(pg) }).initialize();
    return {
      db: source.manager,
      rows: (db, text) => db.query(text),
      write: (db, n) => db.insert(note, { n }),
      transaction: (db, work) => db.transaction(work),
      close: () => source.destroy(),
    };
  },

  sequelize({ user, ...where }) {
    const { INTEGER, Sequelize } = require('sequelize');
    const sequelize = new Sequelize({ dialect: 'postgres', ...where, username: user, logging: false,
      dialectModule: followOwner(pg) });
    const Note = sequelize.define('note', { n: { type: INTEGER, primaryKey: true } },
      { freezeTableName: true, timestamps: false });
    return {
      db: undefined,
      rows: async (transaction, text) => (await sequelize.query(text, { transaction }))[0],
      write: (transaction, n) => Note.create({ n }, { transaction }),
      // Sequelize would give a savepoint inside a savepoint the name of the outer one.
      transaction: (outer, work) =>
        sequelize.transaction({ transaction: outer?.parent ?? outer }, work),
      close: () => sequelize.close(),
    };
  },

  async mikro_orm({ database, ...where }) {
    const { EntitySchema, MikroORM } = require('@mikro-orm/postgresql');
    const note = new EntitySchema({ name: 'Note',
      properties: { n: { type: 'integer', primary: true, autoincrement: false } } });
    const orm = await MikroORM.init({ ...where, dbName: database, entities: [note],
      driverOptions: { onPoolCreated: followOwner } });
    return {
      db: orm.em.fork(),
      rows: (db, text) => db.execute(text),
      write: (db, n) => db.insert(note, { n }),
      transaction: (db, work) => db.transactional(work),
      close: () => orm.close(),
    };
  },
};

/** The error, and those that libraries have put inside it. */
const chainOf = (error) => !error ? []
  : [error, ...chainOf(error.cause ?? error.driverError ?? error.original
    ?? error.meta?.driverAdapterError)];

module.exports = { chainOf, libraries, plainPrisma };
