'use strict';
// The Node client's actor for the scenes: see ../scenes/README.md.
const { existsSync } = require('node:fs');
const { createInterface } = require('node:readline');
const { setTimeout: sleep } = require('node:timers/promises');
const { Owner, Session, lead, load, shardOf } = require('fencedb');

// A session connects at its first call, so `late` changes nothing.
const [url, lease, label] = process.argv.slice(2);
const file = url.startsWith('sqlite:') && url.slice('sqlite:'.length);
// pg does not take the database from the query string, where libpq does.
const database = new URLSearchParams(url.split('?')[1]).get('dbname');
const timeout = Number(process.env.BUSY_MS ?? 20_000);
const library = process.env.ACTOR_SQLITE_LIBRARY;  // in place of the package's own
const loaded = (db) => library ? db.loadExtension(library) : db;

function connect() {
  if (process.env.CONNECT_FAILS && existsSync(process.env.CONNECT_FAILS)) throw new Error('thrown');
  return file ? loaded(new (require('better-sqlite3'))(file, { timeout }))
    : new (require('pg').Client)(database ? url.replace('://?', `:///${database}?`) : url);
}

const printer = (level) => ({ durationMs, ...fields }) =>
  console.log('event', JSON.stringify({ ...fields, duration_ms: durationMs, level }));
const logger = process.env.EVENTS && { info: printer('info'), warn: printer('warning') };

const stall = process.env.MAX_STALL_MS;
const maxStall = stall ? Number(stall.replace('inf', 'Infinity')) : undefined;
const options = { lease: Number(lease), label, maxStall, ...logger && { logger } };
const maxConnections = Number(process.env.MAX_CONNECTIONS);
const session = new Session(connect, { ...options, ...maxConnections && { maxConnections } });
const owners = new Map(), cancels = new Map(), paused = new Map(), hangs = new Map();
const KINDS = { Refused: 'refused', Contended: 'contended', Conflict: 'conflict',
  SetupError: 'setup', ConnectionLost: 'connection_lost', UnknownOutcome: 'unknown_outcome',
  AbortError: 'cancelled' };

const kindOf = (error) => KINDS[error.name] ?? 'other';
const limit = (word = '-') => word === '-' ? undefined : Number(word);

function keep(owner) {
  if (owners.get(owner.key) === owner) return owner.epoch;
  owners.set(owner.key, owner);
  owner.signal.addEventListener('abort', () => {
    const { message, code } = owner.loss;
    if (message !== 'the key was released') console.log('lost', owner.key, code ?? '-');
  });
  return owner.epoch;
}

const execute = (db, sql, values = []) => file ? db.prepare(sql.replace(/\$\d/g, '?')).run(values)
  : db.query(sql, values);

async function insert(db, owner, note) {
  const query = 'INSERT INTO work(key, epoch, note) VALUES ($1, $2, $3)';
  try {
    await execute(db, query, [owner.key, owner.epoch, note]);
  } catch (cause) {
    if (!owner.key.startsWith('wrapped')) throw cause;
    throw Object.assign(new Error(`Failed query: ${cause.message}`, { cause }), { query });
  }
}

function pauseOf(id) {
  console.log(id, 'paused');
  return new Promise((resolve) => paused.set(id, resolve));
}

async function restart(db) {
  await execute(db, 'ROLLBACK');
  await execute(db, 'BEGIN');
}

const write = (id, owner, note, then, finish) => owner.transaction(async (db) => {
  await insert(db, owner, note);
  if (finish) await owner.finish(db);
  if (then) await (then === 'restart' ? restart(db) : pauseOf(id));
});

const SLOW = !file ? 'SELECT pg_sleep(600)'
  : 'WITH RECURSIVE n(i) AS (VALUES (1) UNION ALL SELECT i FROM n) SELECT max(i) FROM n';

function slow(id, db) {
  console.log(id, 'paused');
  return execute(db, SLOW);
}

const hangInside = (owner, how) => owner.transaction(async (db) => {
  await insert(db, owner, 'hung');
  await how(db);
});

const HANGS = {
  'until-loss'(id, owner) {
    console.log(id, 'paused');
    return owner.waitForStop?.() ?? owner.waitForLoss();
  },
  stuck: pauseOf,
  deaf: pauseOf,
  inside: (id, owner) => hangInside(owner, () => pauseOf(id)),
  statement: (id, owner) => hangInside(owner, (db) => slow(id, db)),
};

/** One turn of a leader's or a shard's work. */
async function turn(owner) {
  const { id, how } = hangs.get(owner.key) ?? {};
  if (hangs.delete(owner.key)) await HANGS[how](id, owner).finally(() => console.log(id, 'woke'));
  await write(null, owner, label);
}

const STATEMENTS = { begin: file ? 'BEGIN IMMEDIATE' : 'BEGIN', commit: 'COMMIT',
  rollback: 'ROLLBACK', savepoint: 'SAVEPOINT s', undo: 'ROLLBACK TO s', spoil: 'SELECT no_such' };

async function job(id, key, tick, interval, wait, ...steps) {
  const dbs = {};
  let owner, answer = 'skipped', rollBack = () => {};
  for (const name of ['a', 'b'].filter((one) => steps.some((step) => step.endsWith(`:${one}`)))) {
    dbs[name] = connect();
    await (file ? load(dbs[name]) : dbs[name].connect());
  }

  async function take(step) {
    const [verb, name] = step.split(':'), db = dbs[name];
    if (verb === 'own[') {
      const inner = steps.splice(0, steps.indexOf(']') + 1).slice(0, -1);
      return owner.transaction(async (own) => {
        dbs.o = own;
        for (const one of inner) {
          if (one === 'fail') throw new Error('failed');
          await take(one).catch(() => {});
        }
      });
    }
    if (verb === 'own-open') {
      return new Promise((begun, failed) => {
        const ended = owner.transaction(async (own) => {
          await insert(own, owner, tick);
          await new Promise((_, reject) => {
            rollBack = () => { reject(new Error('failed')); return ended; };
            begun();
          });
        }).catch(failed);
      });
    }
    if (verb === 'pause') return pauseOf(id);
    if (verb === 'restart') return restart(db);
    if (verb === 'slow') return slow(id, db);
    if (verb === 'assert') return owner.assertOn(db);
    if (verb === 'finish') return owner.finish(db);
    return verb === 'insert' ? insert(db, owner, tick) : execute(db, STATEMENTS[verb]);
  }

  cancels.set(id, new AbortController());
  const given = { wait: limit(wait), minInterval: limit(interval), signal: cancels.get(id).signal,
    onOvertaken: (stored) => { answer = `overtaken:${stored}`; } };
  try {
    await session.once('scene', key, tick === '-' ? null : BigInt(tick), given, async (mine) => {
      [owner, answer] = [mine, 'ran'];
      for (let step; (step = steps.shift()) && step !== 'end';) {
        if (step === 'throw') throw new Error('thrown');
        await take(step).catch(() => {});
      }
    });
    return answer;
  } finally {
    cancels.delete(id);
    await rollBack();
    while (owner && steps.length > 0) await take(steps.shift()).catch(() => {});
    for (const db of [dbs.a, dbs.b]) await (file ? db?.close() : db?.end());
  }
}

let fleet, failed = false;

const WORKS = {
  return() {},
  async idle(shard) {
    await shard.waitForStop();
    console.log('stopping', shard.number);
  },
  async write(shard) {
    do await turn(shard); while (!await shard.waitForStop(200));
    console.log('stopping', shard.number);
    await write(null, shard, 'drained');
    console.log('drained', shard.number);
  },
  async stuck(shard) {
    const go = shard.number === 0 && new Promise((resolve) => paused.set('stuck', resolve));
    await WORKS.idle(shard);
    if (!go) return;
    await go;
    console.log('late', await write(null, shard, 'late').then(() => 'ok', kindOf));
  },
  fail(shard) {
    if (shard.number !== 0 || failed) return WORKS.idle(shard);
    failed = true;
    throw new Error('thrown');
  },
  broken() { throw new Error('thrown'); },
};

const verbs = {
  async acquire(id, key, wait, maxHold) {
    cancels.set(id, new AbortController());
    const { signal } = cancels.get(id);
    return keep(await session.acquire('scene', key,
      { wait: limit(wait), maxHold: limit(maxHold), signal }).finally(() => cancels.delete(id)));
  },
  alone: async (id, key, wait) =>
    keep(await Owner.acquire(connect, 'scene', key, { ...options, wait: limit(wait) })),
  claim: async (id, key, epoch) => keep(await session.claim('scene', key, BigInt(epoch))),
  async hold(id, prefix, count) {
    for (let i = 0; i < count; i++) keep(await session.acquire('scene', prefix + i));
  },
  nested: (id, key) => session.acquire('scene', key, () => session.acquire('scene', key, () => {})),
  async call(id, key, wait, call, inner) {
    const given = inner ? {} : { wait: limit(wait) };
    const work = (owner) => inner ? verbs.call(id, key, wait, inner) : owner.epoch;
    if (call === 'acquire') return session.acquire('scene', key, given, work);
    if (call === 'once') return await session.once('scene', key, 1, given, work) ?? 'skipped';
    return new Promise((ran) => session.every('scene', key, '1h', (owner) => ran(owner.epoch)));
  },
  number: (id, key, wait) => session.acquire('scene', key, { wait: Number(wait) }, () => {}),
  term(id, key, call, end) {
    async function work(owner) {
      console.log('leading', key, String(owner.epoch));
      if (owner.epoch > 1n || end === 'stay') await owner.waitForLoss();
      else if (end === 'throw') throw new Error('thrown');
    }
    if (call === 'leader') return new Promise(() => session.leader('scene', key, work));
    return lead(connect, 'scene', key, { ...options, retry: call === 'retry' }, work);
  },
  cancel: (id, other) => cancels.get(other)?.abort(),
  append: (id, key, text) => owners.get(key).append(text),
  async read(id, key, from, pause) {
    const payloads = [];
    for await (const { payload } of owners.get(key).read(from === '-' ? undefined : BigInt(from))) {
      if (payloads.push(payload) === 1 && pause) await pauseOf(id);
    }
    return payloads.join() || '-';
  },
  put: (id, key, name, text) => owners.get(key).put(name, text.replaceAll("'", '')),
  async get(id, key, name) {
    const value = await owners.get(key).get(name);
    return value === null ? '-' : `${value}` || "''";
  },
  trim: (id, key, through) => owners.get(key).trim(BigInt(through)),
  snapshot: (id, key, text, through, end) => owners.get(key).transaction(async () => {
    await verbs.put(id, key, 'snapshot', text);
    const answer = [await verbs.trim(id, key, through), await verbs.get(id, key, 'snapshot')];
    if (end === 'fail') throw new Error('thrown');
    if (end === 'pause') await pauseOf(id);
    return answer.join();
  }),
  write: (id, key, note, then) => write(id, owners.get(key), note, then),
  script: (id, key, ...words) => owners.get(key).transaction(async (db) => {
    for (const text of words.join(' ').split(';').map((one) => one.trim())) {
      await (text === 'pause' ? pauseOf(id) : Promise.try(() => db.exec(text)).catch(() => {}));
    }
  }),
  within: (id, key, other, note) => owners.get(key).transaction(() => verbs.write(id, other, note)),
  once: async (id, key, tick, wait, pause) =>
    await session.once('scene', key, BigInt(tick), { wait: limit(wait) },
      (owner) => write(id, owner, tick, pause, true).then(() => 'ran')) ?? 'skipped',
  job,
  go: (id, other) => paused.get(other)(),
  release: (id, key) => owners.get(key).release(),
  progress: (id, key) => owners.get(key).progress(),
  rest: async (id, key, ms) => await owners.get(key).waitForLoss(limit(ms)) ? 'lost' : '-',
  hang: (id, key, how) => void hangs.set(key, { id, how }),
  async lead(id, key, how) {
    const given = { ...options, ...how === 'retry' && { retry: true } };
    await lead(connect, 'scene', key, given, async (owner) => {
      console.log('leading', key, String(keep(owner)));
      while (how === 'quiet') if (await owner.waitForLoss(50)) return;
      for (;;) {
        await turn(owner);
        await sleep(50, undefined, { signal: owner.signal });
      }
    });
  },
  async join(id, shards, drain, warmup, kind) {
    const work = (shard) => {
      console.log('gained', shard.number, String(keep(shard)));
      return WORKS[kind](shard);
    };
    fleet = await session.join('scene', Number(shards),
      { drain: Number(drain), warmup: Number(warmup) }, kind === 'none' ? undefined : work);
  },
  wait(id) {
    const left = fleet.wait();
    console.log(id, 'waiting');
    return left;
  },
  leave: () => fleet.leave(),
  shards: () => fleet.shards.join() || '-',
  shard_of: (id, key, shards) => shardOf(key, Number(shards)),
  locate: async (id, shards, key) => await session.locate('scene', Number(shards), key) ?? '-',
  admit: (id, key, pause) => fleet.admit(key, async (shard) => {
    if (!shard) return '-';
    if (pause) await pauseOf(id);
    await write(id, shard, key);
    return shard.number;
  }),
  open: async (id, number, key) => keep(await owners.get(number).open('actors', key)),
  memory() {
    globalThis.gc();
    return process.memoryUsage().heapUsed;
  },
};

createInterface({ input: process.stdin }).on('line', async (line) => {
  const [id, verb, ...words] = line.split(' ');
  try {
    const value = await verbs[verb](id, ...words);
    console.log(value === undefined ? `${id} ok` : `${id} ok ${value}`);
  } catch (error) {
    const code = /^ZF/.test(error.code) ? error.code : '-';
    console.log(id, 'error', kindOf(error), code, error.message.replace(/\n/g, ' '));
  }
}).on('close', () => session.close());
console.log('ready');
