// The manual's leader and fleet. KIND is leader, quiet or fleet; turns.py has the protocol.
'use strict';
const readline = require('node:readline');
const { Session, lead } = require('fencedb');
const { Client } = require('pg');

const [name, kind, label, seconds, shards] = process.argv.slice(2);
const lease = 1000 * seconds;
const options = { lease, label, maxStall: lease };
const pauses = [];
let go;

async function takeTurn(owner, shard, term) {
  const place = pauses.pop();
  const pause = (here) => here === place && new Promise((resolve) => {
    go = resolve;
    console.log('paused', shard);
  });
  try {
    await pause('between');
    await owner.transaction(async (db) => {
      await db.query(`SELECT ${name}($1, $2, $3)`, [shard, term, label]);
      await pause('inside');
    });
  } finally {
    if (place) console.log('resumed');
  }
}

async function leading(leader) {
  const term = Date.now() / 1000;
  await takeTurn(leader, 0, term);
  while (!await leader.waitForLoss(1000)) {
    if (kind !== 'quiet') await takeTurn(leader, 0, term);
  }
}

async function work(shard) {
  const term = Date.now() / 1000;
  do await takeTurn(shard, shard.number, term); while (!await shard.waitForStop(1000));
}

async function main() {
  if (kind !== 'fleet') return lead(() => new Client(), name, '0', options, leading);
  const session = new Session(() => new Client(), options);
  const fleet = await session.join(name, Number(shards), { warmup: lease / 3 }, work);
  await fleet.wait();
  return session.close();
}

readline.createInterface({ input: process.stdin })
  .on('line', (line) => (line === 'go' ? go() : pauses.push(line)))
  .on('close', () => process.exit());
console.log('ready');
main().then(() => process.exit());
