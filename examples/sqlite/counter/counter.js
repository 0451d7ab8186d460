'use strict';
// The same as counter.py, for better-sqlite3. Both may run on one file, any number of each.
//
//     counter.js TIMES FILE

const { randomUUID } = require('node:crypto');
const { setTimeout: pause } = require('node:timers/promises');
const Database = require('better-sqlite3');

const [times, file] = process.argv.slice(2);
const db = new Database(file, { timeout: 30000 });
db.loadExtension(process.env.FENCE_EXTENSION || 'fence');

const KEY = ['counters', 'hits'];
const LOCK = [...KEY, randomUUID()]; // this process as a holder

const grant = db.prepare('SELECT delegation_grant(?, ?, ?, 30000, 0)').pluck();
const recall = db.prepare('SELECT delegation_recall(?, ?)');
const assert = db.prepare('SELECT delegation_assert(?, ?, ?, ?)');
const release = db.prepare('SELECT delegation_release(?, ?, ?, ?)');
const read = db.prepare("SELECT n FROM counter WHERE name = 'hits'").pluck();
const update = db.prepare("UPDATE counter SET n = ? WHERE name = 'hits'");

// A grant that waits would stop all of this process: so it recalls the holder, and asks again.
async function lock() {
  for (;;) {
    try {
      return JSON.parse(grant.get(LOCK)).token;
    } catch (error) {
      if (!error.message.startsWith('ZF016')) throw error;
      recall.get(KEY);
      await pause(10);
    }
  }
}

const write = db.transaction((token, n) => {
  assert.get(LOCK, token); // refused if anybody else had the key since the grant
  update.run(n);
  release.get(LOCK, token); // with the commit
});

async function count() {
  for (let done = 0; done < Number(times); ) {
    try {
      const token = await lock();
      write.immediate(token, read.get() + 1);
      done += 1;
    } catch (error) {
      if (!error.message.startsWith('ZF008')) throw error;
      console.log('lost the lock: nothing was stored');
    }
  }
  console.log(`counted ${times}`);
}

count();
