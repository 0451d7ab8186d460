'use strict';
// bill.js CUSTOMER: recomputes an invoice. Runs take turns, and a late one stores nothing.
const { eq, sum } = require('drizzle-orm');
const { drizzle } = require('drizzle-orm/node-postgres');
const { integer, pgTable } = require('drizzle-orm/pg-core');
const { Session, followOwner } = require('fencedb');
const { Client, Pool } = require('pg');

const purchase = pgTable('purchase', { customer: integer(), cents: integer() });
const invoice = pgTable('invoice', { customer: integer().primaryKey(), cents: integer() });

const pool = new Pool().on('error', console.error);
if (process.env.FENCE !== 'off') followOwner(pool);
const db = drizzle(pool);
const session = new Session(() => new Client());

function bill(customer) {
  return session.acquire('invoices', customer, async () => {
    const [{ cents }] = await db.select({ cents: sum(purchase.cents).mapWith(Number) })
      .from(purchase).where(eq(purchase.customer, customer));
    await db.insert(invoice).values({ customer, cents })
      .onConflictDoUpdate({ target: invoice.customer, set: { cents } });
    return cents;
  });
}

bill(Number(process.argv[2]))
  .then((cents) => console.log('billed', cents))
  .catch((error) => {
    // Drizzle wraps the driver's errors, such as a refusal.
    console.error('failed:', error.code ?? error.cause?.code ?? error.message);
    process.exitCode = 1;
  })
  .finally(() => Promise.all([session.close(), pool.end()]));
