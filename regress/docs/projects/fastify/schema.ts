import { bigint, integer, pgTable } from 'drizzle-orm/pg-core';

export const invoice = pgTable('invoice', { orderId: integer('order_id').primaryKey(), cents: integer() });
export const sweep = pgTable('sweep', { replica: integer(), tick: bigint({ mode: 'number' }) });
export const relay = pgTable('relay', { replica: integer() });
