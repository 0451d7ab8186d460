'use strict';
// Creates the tables and the queue, and sends one job.
const { PgBoss } = require('pg-boss');

async function main() {
  const boss = await new PgBoss({}).start();
  const sql = (text) => boss.getDb().executeSql(text);
  await sql('CREATE TABLE purchase(customer bigint, cents bigint)');
  await sql('CREATE TABLE invoice(job_id uuid PRIMARY KEY, cents bigint)');
  if (process.env.FENCE !== 'off') {
    await sql(`SELECT fence.fence_protect('invoice', 'invoices', '["job_id"]')`);
  }
  await sql('INSERT INTO purchase VALUES (7, 100)');
  await boss.createQueue('invoices');
  await boss.send('invoices', { customer: 7 });
  await boss.stop({ graceful: false });
}

main();
