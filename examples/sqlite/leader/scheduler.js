'use strict';
// Runs the tasks of table schedule as soon as they are due, if it leads.
//
//     scheduler.js [--lease SECONDS] NAME FILE
//
// The same as scheduler.py, for better-sqlite3. Both may run on one file, any number of each.

const { setTimeout: pause } = require('node:timers/promises');
const { parseArgs } = require('node:util');
const Database = require('better-sqlite3');

const { values: options, positionals: [name, file] } =
  parseArgs({ allowPositionals: true, options: { lease: { type: 'string', default: '10' } } });
const leaseMs = Math.round(options.lease * 1000);

const db = new Database(file, { timeout: leaseMs });
db.loadExtension(process.env.FENCE_EXTENSION || 'fence');

// Does not wait, because a statement blocks the event loop.
const acquire = db.prepare("SELECT try_fence_acquire('services', 'scheduler', ?)").pluck();
const renew = db.prepare('SELECT fence_renew(?, ?, ?, ?, ?)');
const assert = db.prepare('SELECT fence_assert(?, ?, ?, ?)');
const takeDue = db.prepare(`
  UPDATE schedule SET due = julianday('now') + every / 86400.0
  WHERE due < julianday('now') RETURNING task`).pluck();
const note = db.prepare('INSERT INTO run(task, term) VALUES (?, ?)');

// Another process leads, or the file is an older copy (ZF007). Other refusals are bugs.
const LOST = ['ZF001', 'ZF002', 'ZF003', 'ZF004', 'ZF007', 'ZF009'];

const write = db.transaction((me, term) => {
  assert.get(me);
  for (const task of takeDue.all()) note.run(task, term);
});

async function lead({ epoch: term, writer }) {
  const me = ['services', 'scheduler', BigInt(term), writer];
  console.log(`${name} leads, term ${term}`);
  try {
    for (;; await pause(100)) {
      renew.get(me, leaseMs);
      write.immediate(me, term);
    }
  } catch (error) {
    if (!LOST.includes(error.message.slice(0, 5))) throw error;
    console.log(`${name}: term ${term} is over: ${error.message.split(';')[0]}`);
  }
}

async function serve() {
  for (;; await pause(100)) {
    try {
      const got = JSON.parse(acquire.get(leaseMs));
      if (got.owned) await lead(got);
    } catch (error) {
      if (!String(error.code).startsWith('SQLITE_BUSY')) throw error;
      console.log('the file is busy'); // for a whole lease, so any term is over
    }
  }
}

serve();
