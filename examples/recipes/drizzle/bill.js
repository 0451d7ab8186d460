'use strict';
// bill.js CUSTOMER: recomputes an invoice. Runs take turns, and a late one stores nothing.
const { eq, sum } = require('drizzle-orm');
const { drizzle } = require('drizzle-orm/node-postgres');
const { integer, pgTable } = require('drizzle-orm/pg-core');
const { Session } = require('fencedb');
const { Client, Pool } = require('pg');

const purchase = pgTable('purchase', { customer: integer(), cents: integer() });
const invoice = pgTable('invoice', { customer: integer().primaryKey(), cents: integer() });

// Without a listener on each client, an eviction inside a transaction would end the process.
const pool = new Pool().on('connect', (client) => client.on('error', () => {}))
  .on('error', console.error);
const db = drizzle(pool);
const session = new Session(() => new Client());

function bill(customer) {
  return session.acquire('invoices', customer, async (owner) => {
    const [{ cents }] = await db.select({ cents: sum(purchase.cents).mapWith(Number) })
      .from(purchase).where(eq(purchase.customer, customer));
    await db.transaction(async (tx) => {
      if (process.env.FENCE !== 'off') await owner.assertOn(tx);
      await tx.insert(invoice).values({ customer, cents })
        .onConflictDoUpdate({ target: invoice.customer, set: { cents } });
    });
    return cents;
  });
}

bill(Number(process.argv[2]))
  .then((cents) => console.log('billed', cents))
  .catch((error) => {
    // Drizzle wraps the driver's errors, such as a refused COMMIT.
    console.error('failed:', error.code ?? error.cause?.code ?? error.message);
    process.exitCode = 1;
  })
  .finally(() => Promise.all([session.close(), pool.end()]));
