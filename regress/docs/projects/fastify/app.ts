import Fastify from 'fastify';
import { expireCarts, sendOutbox } from './chores.js';
import { db } from './database.js';  // drizzle(process.env.DATABASE_URL!)

export const app = Fastify({ logger: true });
app.addHook('onClose', () => db.$client.end());

app.addHook('onListen', async () => {
  setInterval(() => expireCarts(Date.now() / 1000), 300_000).unref();
  setInterval(sendOutbox, 1000).unref();
});
