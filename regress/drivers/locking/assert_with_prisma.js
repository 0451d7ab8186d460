// Each line of the input names the method that is to send fence_assert.
'use strict';
const { createInterface } = require('node:readline');
const { PrismaPg } = require('@prisma/adapter-pg');
const { PrismaClient } = require('prisma-wallets');

const prisma = new PrismaClient({ adapter: new PrismaPg({}) });

(async () => {
  for await (const method of createInterface({ input: process.stdin })) {
    const [{ owner }] = await prisma.$queryRaw`SELECT fence.fence_acquire('wallets', 7, 0) AS owner`;
    await prisma.$transaction(async (tx) => {
      await tx[method]`SELECT fence.fence_assert('wallets', 7, ${owner.epoch}, ${owner.writer})`;
      await tx.$executeRaw`UPDATE wallet SET cents = cents + 1`;
    }, { maxWait: 60_000, timeout: 120_000 }).then(() => console.log('committed'),
      (error) => console.log('failed:', JSON.stringify(error.message)));
  }
})();
