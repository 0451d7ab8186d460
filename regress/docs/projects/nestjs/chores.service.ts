import { Injectable } from '@nestjs/common';
import type { Prisma } from './generated/client.js';
import { prices } from './prices.js';
import { PrismaService } from './prisma.service.js';

@Injectable()
export class ChoresService {
  /** Where one run of the job waits for the test. */
  private pause = process.env.PAUSE;

  constructor(private prisma: PrismaService) {}

  onApplicationBootstrap() {
    setInterval(() => this.expireCarts(Date.now() / 1000), 300_000);
    setInterval(() => this.sendOutbox(), 1000);
  }

  async expireCarts(now: number) {
    try {
      if (this.pause === 'between_queries') await this.bill(this.prisma);
      if (this.pause === 'in_transaction') {
        await this.prisma.$transaction((tx) => this.bill(tx), { maxWait: 600_000, timeout: 600_000 });
      }
      await this.prisma.sweep.create({ data: { replica: process.pid, tick: Math.floor(now) } });
    } finally {
      if (!this.pause) console.log('the run has ended');
    }
  }

  async sendReport(date: string) {
    if (process.env.REPORT === 'fails') throw new Error('the report has failed');
    console.log(`sent the report of ${date}`);
  }

  async sendOutbox() {
    if (process.env.OUTBOX === 'hangs') await new Promise(() => console.log('the outbox hangs'));
    await this.prisma.relay.create({ data: { replica: process.pid } });
  }

  private async bill(db: Prisma.TransactionClient) {
    await db.invoice.createMany({ data: { orderId: 1, cents: 0 }, skipDuplicates: true });
    this.pause = undefined;
    await db.invoice.create({ data: { orderId: 2, cents: await prices.quote(2) } });
  }
}
