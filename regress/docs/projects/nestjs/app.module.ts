import { Module } from '@nestjs/common';
import { ChoresService } from './chores.service.js';
import { HealthController } from './health.controller.js';
import { OrdersController } from './orders.controller.js';
import { PricesService } from './prices.service.js';
import { PrismaService } from './prisma.service.js';
import { ReportService } from './report.service.js';

@Module({ controllers: [HealthController, OrdersController],
  providers: [ChoresService, PricesService, PrismaService, ReportService] })
export class AppModule {}
