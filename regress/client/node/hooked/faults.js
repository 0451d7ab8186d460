'use strict';
// Writers under random cancellations, cut connections and deposes. FENCE_FAULT_SEEDS=100-199 runs
// other seeds. A seed fixes the choices, but not the order in which the processes get their turns.
const assert = require('node:assert/strict');
const { test } = require('node:test');
const { setTimeout: sleep } = require('node:timers/promises');
const { Refused, followOwner } = require('fencedb');
const pg = require('pg');
const { ask, column, newKey, open, session, takeOver, until } = require('../place');

const [first, last = first] = (process.env.FENCE_FAULT_SEEDS ?? '1-4').split('-').map(Number);
const WRITERS = "pg_stat_activity WHERE application_name = 'writer'";
const INSERT = 'INSERT INTO note SELECT $1 FROM pg_sleep($2)';
const ignore = () => {};

/** Like a tracer, it sends a statement of its own first, and passes on a copy of the query. */
class Tracing extends pg.Client {
  query(config, ...rest) {
    super.query('SELECT 1', ignore);
    return super.query(typeof config === 'string' ? config : { ...config }, ...rest);
  }
}

/** Gives a function that draws a whole number below its argument. */
const randomOf = (state) => (below) => {
  state = (Math.imul(state, 1664525) + 1013904223) >>> 0;
  return Math.floor(state / 2 ** 32 * below);
};

async function inTransaction(pool, values) {
  const client = await pool.connect();
  try {
    await client.query('BEGIN');
    await client.query(INSERT, values);
    await client.query('COMMIT');
  } finally {
    client.release();
  }
}

async function round(t, seed, Client) {
  const random = randomOf(seed), admin = await open(t), clients = [];
  const pool = followOwner(new pg.Pool({ Client, application_name: 'writer' })).on('error', ignore)
    .on('connect', (client) => clients.push(client.on('error', ignore)));
  const stored = () => column(admin, 'SELECT n FROM note ORDER BY n');
  const signal = (how) => column(admin, `SELECT pg_${how}_backend(pid) FROM ${WRITERS}`);
  const faults = [() => signal('cancel'), () => signal('terminate'),
    () => clients.at(-1 - random(3))?.connection.stream.destroy()];
  const owner = await session(t, { lease: '5m', logger: { warn() {} } }).acquire('app', newKey());
  const succeeded = [], refused = [];
  let count = 0;

  async function write(draw) {
    while (!owner.signal.aborted) {
      const n = ++count, values = [n, draw(4) / 1000];
      await (draw(3) ? pool.query(INSERT, values) : inTransaction(pool, values)).then(
        () => succeeded.push(`${n}`),
        (error) => error instanceof Refused && !error.inDoubt && refused.push(`${n}`));
    }
  }

  await ask('DELETE FROM note');
  const ended = assert.rejects(
    owner.use(() => Promise.all([1, 2, 3].map(() => write(randomOf(random(2 ** 32)))))), Refused);
  for (let left = 4 + random(4); left > 0; left -= 1) {
    const before = succeeded.length;
    await until(() => succeeded.length > before);
    await sleep(random(5)).then(faults[random(faults.length)]);
  }
  await column(admin, `SELECT fence.fence_depose('app', '${owner.key}')`);
  // With an even seed, the loss cuts the running statements. Otherwise the server refuses them.
  if (seed % 2 === 0) await owner.check().catch(ignore);
  await until(() => takeOver(owner).catch(ignore));
  const atTakeover = await stored();
  await until(() => owner.signal.aborted).finally(() => owner.check().catch(ignore));
  await ended.finally(() => pool.end());
  await until(async () => (await column(admin, `SELECT 1 FROM ${WRITERS}`)).length === 0);

  assert.deepEqual(await stored(), atTakeover);
  assert.deepEqual(succeeded.filter((n) => !atTakeover.includes(n)), []);
  assert.deepEqual(refused.filter((n) => atTakeover.includes(n)), []);
}

for (let seed = first; seed <= last; seed += 1) {
  for (const Client of [pg.Client, Tracing]) {
    test(`no stale write is stored, and each success is: seed ${seed}, ${Client.name}`,
      (t) => round(t, seed, Client));
  }
}
