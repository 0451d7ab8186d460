'use strict';
// The CPU time of fleet.admit, without and with followOwner:  node_admit.js [OTHER_CLIENT_FOLDER]
// The variants take turns in separate processes, because an AsyncLocalStorage slows all promises.
const { fork } = require('node:child_process');
const { once } = require('node:events');
const { resolve } = require('node:path');
const pg = require('pg');

const ROUNDS = 41, CALLS = 3000;
const median = (numbers) => [...numbers].sort((a, b) => a - b)[numbers.length >> 1];

async function member(client, hooked) {
  const { Session, followOwner } = require(client);
  if (hooked) followOwner(new pg.Pool());
  const session = new Session(() => new pg.Client(), { lease: '1h' });
  const fleet = await session.join(`admit${process.pid}`, 1, () => process.send('ready'));
  process.once('disconnect', () => session.close());
  process.on('message', async () => {
    const before = process.cpuUsage();
    for (let key = 0; key < CALLS; key++) await fleet.admit(key, async (shard) => shard.number);
    const { user, system } = process.cpuUsage(before);
    process.send((user + system) / CALLS);
  });
}

async function compare(other) {
  const client = resolve(__dirname, '../client/node'), members = [];
  const variants = { ...other && { 'the other client': [resolve(other)] },
    'without followOwner': [client], 'with followOwner': [client, 'hooked'] };
  for (const [name, words] of Object.entries(variants)) {
    const child = fork(process.argv[1], words);
    child.on('exit', (status) => status === 0 || process.exit(1));
    await once(child, 'message');
    members.push({ name, child, times: [] });
  }
  for (let round = 0; round < ROUNDS; round++) {
    for (const { child, times } of members) {
      child.send('go');
      times.push((await once(child, 'message'))[0]);
    }
  }
  for (const { name, child, times } of members) {
    const ratio = median(times.map((time, round) => time / members[0].times[round]));
    console.log(`${name}: ${median(times).toFixed(2)} µs, ratio ${ratio.toFixed(2)}`);
    child.disconnect();
  }
}

(process.send ? member : compare)(...process.argv.slice(2));
