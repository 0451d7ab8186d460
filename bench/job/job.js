'use strict';
// Node's application for the part `job`:  job.js pg|prisma plain|hooked URL
const { createInterface } = require('node:readline');
const { Session, followOwner, prismaExtension } = require('fencedb');
const { Client, Pool } = require('pg');

const [library, mode, connectionString] = process.argv.slice(2);
const hooked = mode === 'hooked';
const pool = new Pool({ connectionString, max: 1, idleTimeoutMillis: 0 });
if (hooked) followOwner(pool);

const applications = {
  pg: () => ({
    shared: pool,
    read: (db, id) => db.query('SELECT id, n FROM item WHERE id = $1', [id]),
    write: (db, id) => db.query('UPDATE item SET n = $1 WHERE id = $2', [id, id]),
    call: (db, text) => db.query(text),
    async transaction(_, work) {
      const db = await pool.connect();
      await db.query('BEGIN');
      await work(db);
      await db.query('COMMIT');
      db.release();
    },
  }),
  prisma() {
    const { PrismaPg } = require('@prisma/adapter-pg');
    const prisma = new (require('prisma-items').PrismaClient)({ adapter: new PrismaPg(pool),
      transactionOptions: { maxWait: 60_000, timeout: 60_000 } });
    return {
      shared: hooked ? prisma.$extends(prismaExtension) : prisma,
      read: (db, id) => db.item.findUnique({ where: { id } }),
      write: (db, id) => db.item.update({ where: { id }, data: { n: id } }),
      call: (db, text) => db.$executeRawUnsafe(text),
      transaction: (db, work) => db.$transaction(work),
    };
  },
};
const { shared, read, write, call, transaction } = applications[library]();

async function send(db, steps) {
  for (const step of steps) {
    if (step.startsWith('SELECT')) await call(db, step);
    else await (step[0] === 'r' ? read : write)(db, Number(step.slice(1)));
  }
}

async function perform(units) {
  for (const steps of units) {
    await (steps.length > 1 ? transaction(shared, (db) => send(db, steps)) : send(shared, steps));
  }
}

async function main() {
  const session = new Session(() => new Client({ connectionString }), { lease: 3_600_000 });
  let tick = 0;
  for await (const line of createInterface({ input: process.stdin })) {
    const [guard, ...texts] = line.split(';');
    const units = texts.map((text) => text.split(','));
    const work = () => perform(units);
    const began = process.cpuUsage();
    await (guard === 'once' ? session.once('bench', process.pid, tick++, work) : work());
    const { user, system } = process.cpuUsage(began);
    console.log((user + system) / 1000);
  }
  await Promise.all([session.close(), pool.end()]);
}

main();
