import { Injectable } from '@nestjs/common';
import { PrismaPg } from '@prisma/adapter-pg';
import { PrismaClient } from './generated/client.js';

const connectionString = process.env.DATABASE_URL;

@Injectable()
export class PrismaService extends PrismaClient {

  constructor() {
    const adapter = new PrismaPg({ connectionString });
    super({ adapter });
  }

  async onModuleInit() { await this.$connect(); }

  addInBatch(orderId: number) {
    return this.$transaction([this.invoice.create({ data: { orderId, cents: 0 } })]);
  }
}
