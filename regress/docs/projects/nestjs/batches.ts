// A caller without an owner, and then a former owner, call a method of the service in one tick.
import { unfenced } from 'fencedb';
import { PrismaService } from './prisma.service.js';

const prisma = new PrismaService();
await prisma.keys.acquire('orders', 2, async (owner) => {
  await prisma.invoice.count();
  await owner.release();
  await Promise.allSettled([unfenced(() => prisma.addInBatch(1)), prisma.addInBatch(2)]);
}).catch(console.log);
await prisma.keys.close();
