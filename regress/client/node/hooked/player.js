'use strict';
// Plays the cases of ../../current_owner/cases.txt. It reads each as a line of JSON, and writes a
// line with "> " for each step that the test must do, and one for its result.
const assert = require('node:assert/strict');
const inspector = require('node:inspector/promises');
const { createInterface } = require('node:readline');
const { setTimeout: sleep } = require('node:timers/promises');
const { inspect } = require('node:util');
const { Refused, Session, currentOwner, unfenced } = require('fencedb');
const pg = require('pg');
const { chainOf, libraries } = require('./libraries');

const lines = createInterface({ input: process.stdin })[Symbol.asyncIterator]();
const hear = async () => JSON.parse((await lines.next()).value ?? 'null');

function ask(...words) {
  console.log(`> ${JSON.stringify(words)}`);
  return hear();
}

const wordsFor = (error) => ['error', error.code, error.originalCode,
  error instanceof Refused && 'refused', error.message === 'failed' && 'failed',
  /is not done/.test(error.message) && 'not_done',
  /was rolled back after/.test(error.message) && 'rolled_back'];

/** Counts the calls of the client's functions. */
async function callsIn(work) {
  const profiler = new inspector.Session();
  profiler.connect();
  await profiler.post('Profiler.enable');
  await profiler.post('Profiler.startPreciseCoverage', { callCount: true });
  await work();
  const { result } = await profiler.post('Profiler.takePreciseCoverage');
  profiler.disconnect();
  return result.filter(({ url }) => url.includes('/fencedb/'))
    .flatMap((file) => file.functions).reduce((sum, { ranges }) => sum + ranges[0].count, 0);
}

async function playCase({ library, where, port, steps, shortLease }) {
  const app = await libraries[library]({ ...where, port }), sessions = {}, owners = {};
  const faults = [];  // a block would replace a failed assertion by its refusal
  const warnings = [], logger = { warn: ({ message }) => warnings.push(message) };
  let resume, task, lastTrips;

  const session = (limit) => sessions[limit] ??= new Session(() => new pg.Client(where), {
    lease: limit ? shortLease : '5m', logger,
    maxStall: limit === 'max_stall' ? shortLease : undefined });

  const block = (call, ...tick) => (text, inner) => {
    const [key, limit] = text.split(' '), maxHold = limit === 'max_hold' ? shortLease : undefined;
    return session(limit)[call]('app', key, ...tick, { wait: 0, maxHold }, async (owner) => {
      assert.equal(currentOwner(), owners[key] = owner);
      await inner();
      return true;
    }).then(assert.ok);
  };

  const verbs = {
    own: block('acquire'),
    job: block('once', 1),
    skipped: (key) => session().once('app', key, 1, { wait: 0 }, () => assert.fail('it ran')),
    take: async (key) => { owners[key] = await session().acquire('app', key); },
    use: (key, inner) => owners[key].use(() => inner()),
    unfenced: (_, inner) => unfenced(inner),
    transaction: (_, inner, db) => app.transaction(db, inner),
    sql: (text, _, db) => app.rows(db, text),
    write: (n, _, db) => app.write(db, Number(n)),
    read: (_, __, db) => app.rows(db, 'SELECT count(*) FROM note'),
    async value(text, _, db) {
      const [, wanted, query] = /(\S+) (.*)/.exec(text);
      assert.deepEqual(Object.values((await app.rows(db, query))[0]), [wanted]);
    },
    fail() { throw new Error('failed'); },
    later(_, inner) { task = new Promise((resolve) => { resume = resolve; }).then(inner); },
    resume: () => resume() ?? task,
    notice: (key) => assert.rejects(owners[key].check(), Refused),
    warnings(text) {
      const [, count, words] = /(\d+) (.*)/.exec(text);
      assert.equal(warnings.filter((one) => one.includes(words)).length, +count, `${warnings}`);
    },
    async trips(text, inner) {
      await inner();  // a library may set its connection up at the first use
      const before = await ask('proxy', 'trips');
      await inner();
      const most = Number(text) + (text[0] === '+' ? lastTrips : 0);
      lastTrips = await ask('proxy', 'trips') - before;
      assert.ok(Math.sign(most) <= lastTrips && lastTrips <= most, `${lastTrips} round trips`);
    },
    async for_leases(count, inner) {
      for (const end = Date.now() + count * shortLease; Date.now() < end; await sleep(50)) {
        await inner();
      }
    },
    async level(count, inner) {
      const repeat = async (parts) => {
        for (let left = parts * count / 20; left > 0; left -= 1) await inner();
      };
      const first = await callsIn(() => repeat(1));
      await repeat(18);
      const last = await callsIn(() => repeat(1));
      assert.ok(last > 0 && last <= first * 1.05, `${first} calls, and then ${last}`);
    },
  };

  async function play(list, db) {
    for (const [verb, text, wanted, inner] of list) {
      try {
        await (verbs[verb] ? verbs[verb](text, (to = db) => play(inner, to), db) : ask(verb, text));
        if (wanted) faults.push(`${verb} ${text} raised nothing`);
      } catch (error) {
        const seen = /^(own|job|use)$/.test(verb) ? [error] : chainOf(error);
        const isWrong = wanted ? !seen.flatMap(wordsFor).includes(wanted)
          : error instanceof assert.AssertionError;
        if (isWrong) faults.push(`${verb} ${text} raised ${inspect(error)}`);
        if (!wanted) throw error;
      }
    }
  }

  await app.rows(app.db, 'SELECT 1');  // Sequelize and MikroORM set themselves up at the first use
  await play(steps, app.db).catch((error) => faults.push(inspect(error)));
  await Promise.all(Object.values(sessions).map((one) => one.close()));
  await ask('assert_no_open_transaction');
  await app.close();
  // A pool ends before its sockets do, and would throw if the database were dropped meanwhile.
  await ask('assert_no_connection');
  return faults.join('\n');
}

(async () => {
  for (let order = await hear(); order;) order = await ask('ended', await playCase(order));
})();
