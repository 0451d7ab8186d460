const { Client } = require('pg');

async function main(key, text) {
  const db = new Client();
  db.on('error', console.error);  // without a listener, an eviction would end the process
  await db.connect();
  await db.query('BEGIN');
  const { lease } = (await db.query("SELECT fence.fence_acquire('app', $1) AS lease", [key])).rows[0];
  const owner = [key, lease.epoch, lease.writer];
  await db.query('UPDATE accounts SET balance = balance + 1 WHERE id = $1', [key]);
  await db.query("SELECT fence.fenced_append_text('app', $1, $2, $3, $4, $5)", [...owner, 1, text]);
  await db.query('COMMIT');
  await db.query("SELECT fence.fence_renew('app', $1, $2, $3, $4)", [...owner, 60000]);
  const { payload } = (await db.query("SELECT payload FROM fence.oplog_read('app', $1)", [key])).rows[0];
  await db.query("SELECT fence.fence_release('app', $1, $2, $3)", owner);
  await db.query("SELECT fence.fence_check('app', $1, $2, $3)", owner)
    .catch((error) => console.log(error.code, error.detail));
  for (const holder of process.argv.slice(3)) {
    await db.query("SELECT fence.delegation_grant('app', $1, $2, 300000, 0)", [key, holder]);
  }
  await db.end();
  process.stdout.write(payload);
}

main(42, process.argv[2]);
