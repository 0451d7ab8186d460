import { db } from './database.js';
import { relay, sweep } from './schema.js';

export async function expireCarts(now: number) {
  await db.insert(sweep).values({ replica: process.pid, tick: Math.floor(now) });
}

export async function sendReport(date: string) {
  if (process.env.REPORT === 'fails') throw new Error('the report has failed');
  console.log(`sent the report of ${date}`);
}

export async function sendOutbox() {
  if (process.env.OUTBOX === 'hangs') await new Promise(() => console.log('the outbox hangs'));
  await db.transaction((tx) => tx.insert(relay).values({ replica: process.pid }));
}
