'use strict';
// A pg-boss worker whose timed-out delivery cannot overwrite the invoice of the next one.
const { Session, followOwner } = require('fencedb');
const { Client, Pool } = require('pg');
const { PgBoss } = require('pg-boss');

const pool = new Pool().on('error', console.error);
if (process.env.FENCE !== 'off') followOwner(pool);
const session = new Session(() => new Client());  // two connections for all jobs

async function bill(job) {
  const { rows: [{ cents }] } = await pool.query(
    'SELECT sum(cents) AS cents FROM purchase WHERE customer = $1', [job.data.customer]);
  await pool.query(`INSERT INTO invoice VALUES ($1, $2)
                    ON CONFLICT (job_id) DO UPDATE SET cents = excluded.cents`, [job.id, cents]);
  console.log('billed', cents);
}

async function handle([job]) {
  // A stuck delivery stops renewing when pg-boss gives up on it. The next outwaits its 30 s lease.
  const limits = { maxHold: job.expireInSeconds * 1000, wait: 60_000 };
  try {
    await session.acquire('invoices', job.id, limits, () => bill(job));
  } catch (error) {
    console.log('failed:', error.code ?? error.message);
    throw error;  // after a refusal too: returning would complete a job that has stored nothing
  }
}

const boss = new PgBoss({ superviseIntervalSeconds: 1, monitorIntervalSeconds: 1 })
  .on('error', console.error);
boss.start().then(() => boss.work('invoices', { pollingIntervalSeconds: 0.5 }, handle));
