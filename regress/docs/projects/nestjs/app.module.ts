import { Module } from '@nestjs/common';
import { ChoresService } from './chores.service.js';
import { OrdersController } from './orders.controller.js';
import { PricesService } from './prices.service.js';
import { PrismaService } from './prisma.service.js';

@Module({ controllers: [OrdersController], providers: [ChoresService, PricesService, PrismaService] })
export class AppModule {}
