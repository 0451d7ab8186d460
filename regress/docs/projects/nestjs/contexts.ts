import { tryEscapes } from './escapes.js';
import { PrismaService } from './prisma.service.js';

const prisma = new PrismaService();
await tryEscapes((orderId) => prisma.invoice.create({ data: { orderId, cents: 0 } }));
