'use strict';
// What the application's own transactions tell a leader about the claim that ends a failover wait.
// A declared restore is a failover to Fence, so these tests need a database of their own.
const assert = require('node:assert/strict');
const { once } = require('node:events');
const { test } = require('node:test');
const { Contended, lead } = require('fencedb');
const { ask, connect, newKey, open, session } = require('./place');

const options = { lease: '1h', handleSignals: false };  // no renewal is due
const restore = () => ask('SELECT fence.fence_declare_restore()');
const epochOf = (key) => ask(`SELECT epoch FROM fence.oplog_status WHERE key = '${key}'`);

test('no claim after a release in its transaction, or after a late refusal', async (t) => {
  const db = await open(t), handed = newKey(), deposed = newKey();
  await lead(connect, 'app', deposed, options, async (leader) => {
    await lead(connect, 'app', handed, options, async (other) => {
      await db.query('BEGIN');
      await other.assertOn(db);
    });
    await db.query('ROLLBACK');

    // The rollback loses this depose, as a failover can.
    await db.query('BEGIN');
    await db.query(`SELECT fence.fence_depose('app', '${deposed}')`);
    // The leader hears of the refusal only after it has ended its ownership.
    const late = async (refusal) => {
      await db.query('ROLLBACK');
      await restore();
      leader.release();
      await once(leader.signal, 'abort');
      throw refusal;
    };
    await assert.rejects(leader.assertOn((text, values) => db.query(text, values).catch(late)),
      { code: 'ZF003' });
  });
  // This repeats the release that was rolled back.
  await assert.rejects(session(t).acquire('app', handed, { wait: 0 }), Contended);

  assert.deepEqual([await epochOf(handed), await epochOf(deposed)], [['1'], ['1']]);
});
