'use strict';
// The Node client's actor for the scenes: see ../scenes/README.md.
const { createInterface } = require('node:readline');
const { setTimeout: sleep } = require('node:timers/promises');
const { Session, lead } = require('fencedb');

const [url, lease, label] = process.argv.slice(2);
const file = url.startsWith('sqlite:') && url.slice('sqlite:'.length);
// pg does not take the database from the query string, where libpq does.
const database = new URLSearchParams(url.split('?')[1]).get('dbname');
const connect = () => file ? new (require('better-sqlite3'))(file)
  : new (require('pg').Client)(database ? url.replace('://?', `:///${database}?`) : url);

const options = { lease: Number(lease), label };
const session = new Session(connect, options);
const owners = new Map(), cancels = new Map(), paused = new Map();
const KINDS = { Refused: 'refused', Contended: 'contended', Conflict: 'conflict',
  SetupError: 'setup', ConnectionLost: 'connection_lost', UnknownOutcome: 'unknown_outcome',
  AbortError: 'cancelled' };

const limit = (word = '-') => word === '-' ? undefined : Number(word);

function keep(owner) {
  owners.set(owner.key, owner);
  owner.signal.addEventListener('abort', () => {
    const { message, code } = owner.loss;
    if (message !== 'the key was released') console.log('lost', owner.key, code ?? '-');
  });
  return owner.epoch;
}

const write = (id, owner, note, pause, finish) => owner.transaction(async (db) => {
  const row = [owner.key, owner.epoch, note], insert = 'INSERT INTO work(key, epoch, note) VALUES';
  if (file) db.prepare(`${insert} (?, ?, ?)`).run(row);
  else await db.query(`${insert} ($1, $2, $3)`, row);
  if (finish) await owner.finish(db);
  if (!pause) return;
  console.log(id, 'paused');
  await new Promise((resolve) => paused.set(id, resolve));
});

const verbs = {
  async acquire(id, key, wait, maxHold) {
    cancels.set(id, new AbortController());
    const { signal } = cancels.get(id);
    return keep(await session.acquire('scene', key,
      { wait: limit(wait), maxHold: limit(maxHold), signal }).finally(() => cancels.delete(id)));
  },
  claim: async (id, key, epoch) => keep(await session.claim('scene', key, BigInt(epoch))),
  async hold(id, prefix, count) {
    for (let i = 0; i < count; i++) keep(await session.acquire('scene', prefix + i));
  },
  nested: (id, key) => session.acquire('scene', key, () => session.acquire('scene', key, () => {})),
  cancel: (id, other) => cancels.get(other)?.abort(),
  append: (id, key, text) => owners.get(key).append(text),
  write: (id, key, note, pause) => write(id, owners.get(key), note, pause),
  once: async (id, key, tick, wait, pause) =>
    await session.once('scene', key, BigInt(tick), { wait: limit(wait) },
      (owner) => write(id, owner, tick, pause, true).then(() => 'ran')) ?? 'skipped',
  go: (id, other) => paused.get(other)(),
  release: (id, key) => owners.get(key).release(),
  async lead(id, key) {
    await lead(connect, 'scene', key, options, async (owner) => {
      console.log('leading', key, String(owner.epoch));
      for (;;) {
        await write(id, owner, label);
        await sleep(50, undefined, { signal: owner.signal });
      }
    });
  },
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
    console.log(id, 'error', KINDS[error.name] ?? 'other', code, error.message.replace(/\n/g, ' '));
  }
}).on('close', () => session.close());
console.log('ready');
