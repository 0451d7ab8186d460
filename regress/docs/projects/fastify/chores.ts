import { db } from './database.js';
import { relay, sweep } from './schema.js';

export async function expireCarts(now: number) {
  await db.insert(sweep).values({ replica: process.pid, tick: Math.floor(now) });
}

export async function sendOutbox() {
  await db.transaction((tx) => tx.insert(relay).values({ replica: process.pid }));
}
