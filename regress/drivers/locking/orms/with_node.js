'use strict';
const { createInterface } = require('node:readline');

const LOCK = "SELECT fence.fence_lock('wallets', 7)", id = 7;
const columns = { id: { type: 'integer', primary: true }, cents: { type: 'integer' } };

const orms = {
  async MikroORM() {
    const { EntitySchema, MikroORM } = require('@mikro-orm/postgresql');
    const Wallet = new EntitySchema({ name: 'Wallet', properties: columns });
    const { PGHOST: host, PGPORT: port, PGUSER: user, PGDATABASE: dbName } = process.env;
    const orm = await MikroORM.init({ host, port: Number(port), user, dbName, entities: [Wallet] });
    return {
      transaction: (work) => orm.em.fork().transactional(work),
      find: (em) => em.findOne(Wallet, id),
      lock: (em) => em.execute(LOCK),
      clear: (em) => em.clear(),
      save: (em, wallet, cents) => em.assign(wallet, { cents }),
    };
  },

  Prisma() {
    const { PrismaPg } = require('@prisma/adapter-pg');
    const prisma = new (require('prisma-wallets').PrismaClient)({ adapter: new PrismaPg({}) });
    return {
      transaction: (work) => prisma.$transaction(work, { maxWait: 60_000, timeout: 120_000 }),
      find: (tx) => tx.wallet.findUnique({ where: { id } }),
      lock: (tx) => tx.$executeRawUnsafe(LOCK),
      save: (tx, _, cents) => tx.wallet.update({ where: { id }, data: { cents } }),
    };
  },

  Drizzle() {
    const { eq } = require('drizzle-orm');
    const { integer, pgTable } = require('drizzle-orm/pg-core');
    const db = require('drizzle-orm/node-postgres').drizzle(new (require('pg').Pool)());
    const wallets = pgTable('wallet', { id: integer(), cents: integer() });
    return {
      transaction: (work) => db.transaction(work),
      find: async (tx) => (await tx.select().from(wallets).where(eq(wallets.id, id)))[0],
      lock: (tx) => tx.execute(LOCK),
      save: (tx, _, cents) => tx.update(wallets).set({ cents }).where(eq(wallets.id, id)),
    };
  },

  async TypeORM() {
    const { DataSource, EntitySchema } = require('typeorm');
    const Wallet = new EntitySchema({ name: 'wallet', columns });
    const source = await new DataSource({ type: 'postgres', entities: [Wallet] }).initialize();
    return {
      transaction: (work) => source.transaction(work),
      find: (manager) => manager.findOneBy(Wallet, { id }),
      lock: (manager) => manager.query(LOCK),
      save: (manager, wallet, cents) => manager.save(Wallet, { ...wallet, cents }),
    };
  },

  Sequelize() {
    const { INTEGER, Sequelize } = require('sequelize');
    const { PGHOST: host, PGPORT: port } = process.env;
    const sequelize = new Sequelize({ dialect: 'postgres', host, port, logging: false });
    const Wallet = sequelize.define('wallet', { cents: INTEGER },
      { freezeTableName: true, timestamps: false });
    return {
      transaction: (work) => sequelize.transaction(work),
      find: (transaction) => Wallet.findByPk(id, { transaction }),
      lock: (transaction) => sequelize.query(LOCK, { transaction }),
      save: (transaction, wallet, cents) => wallet.update({ cents }, { transaction }),
    };
  },
};

(async () => {
  const orm = await orms[process.argv[2]]();
  const lines = createInterface({ input: process.stdin })[Symbol.asyncIterator]();
  for await (const order of lines) {
    await orm.transaction(async (tx) => {
      await orm.find(tx);
      console.log('read');
      await lines.next();
      await orm.lock(tx);
      if (order === 'clear') orm.clear(tx);
      const wallet = await orm.find(tx);
      await orm.save(tx, wallet, wallet.cents + 1);
    });
    console.log('committed');
  }
})();
