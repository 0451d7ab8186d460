'use strict';
// The server has a synchronous standby, whose WAL receiver is the process RECEIVER.
const assert = require('node:assert/strict');
const { execFileSync } = require('node:child_process');
const { once } = require('node:events');
const { test } = require('node:test');
const { followOwner } = require('fencedb');
const pg = require('pg');
const { ask, newKey, session } = require('../place');

const WAITING = "SELECT 1 FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND query = 'COMMIT'";
const LEASE = 3000;
const receiver = Number(process.env.RECEIVER);

/** Stops this process until the COMMIT waits and the lease is over, so that no reply is read. */
function pause() {
  execFileSync(process.execPath, ['-e', `const { ask, until } = require('../place');
    until(async () => (await ask("${WAITING}")).length === 1);
    setTimeout(() => {}, ${LEASE});`], { cwd: __dirname });
}

test('a statement whose COMMIT waits for the standby outlasts a loss', async (t) => {
  const client = await followOwner(new pg.Client()).connect();
  t.after(() => client.end());
  const owner = await session(t, { lease: LEASE, logger: { warn() {} } }).acquire('app', newKey());
  const lost = once(owner.signal, 'abort');
  await owner.use(async () => {
    process.kill(receiver, 'SIGSTOP');
    const sent = client.query('INSERT INTO note VALUES (1)').catch((error) => error);
    try {
      while (client.readyForQuery && !owner.signal.aborted) await null;
      pause();
      await lost;
      assert.equal((await ask(WAITING)).length, 1);
    } finally {
      process.kill(receiver, 'SIGCONT');
    }
    assert.equal((await sent).rowCount, 1);
  });
  assert.deepEqual(await ask('SELECT n FROM note'), ['1']);
});
