'use strict';
const { createInterface } = require('node:readline');
const { PrismaPg } = require('@prisma/adapter-pg');
const { PrismaClient } = require('prisma-wallets');

const prisma = new PrismaClient({ adapter: new PrismaPg({}) });
const lines = createInterface({ input: process.stdin })[Symbol.asyncIterator]();

(async () => {
  console.log('ready');
  for await (const lease of lines) {
    // Prisma's timeout includes the wait for the key, and is only 5 s by default.
    await prisma.$transaction(async (tx) => {
      await tx.$queryRaw`SELECT fence.fence_lock('wallets', ${7}, ${Number(lease)})`;
      const [{ cents }] = await tx.$queryRaw`SELECT cents FROM wallet`;
      console.log('holds');
      await lines.next();
      await tx.$executeRaw`UPDATE wallet SET cents = ${cents + 1}`;
    }, { maxWait: 60_000, timeout: 120_000 }).then(() => console.log('committed'),
      (error) => console.log('failed:', JSON.stringify(error.message)));
  }
})();
