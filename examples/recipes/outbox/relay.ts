// Publishes the events of the table `outbox`, and adds them up in `balance`. Run several copies.
import { Session, type Shard } from 'fencedb';
import pg from 'pg';

const SHARDS = 16;

/** node-postgres returns bigint as a string. */
interface OutboxEvent { id: string; account: string; cents: number }

// FOR SHARE locks nothing here. It keeps pgpool-II from reading handled events on a standby.
const NEXT_EVENTS = `
  WITH on_primary AS (SELECT id, account, cents FROM outbox WHERE shard = $1 ORDER BY id LIMIT 100)
  SELECT * FROM on_primary ORDER BY id FOR SHARE`;
const APPLY = `
  INSERT INTO balance(account, shard, cents) VALUES ($1, $2, $3)
  ON CONFLICT (account) DO UPDATE SET cents = balance.cents + excluded.cents`;
// It names each ID, because an event with a lower one may have committed since the read.
const DELETE = `
  WITH deleted AS (
    DELETE FROM outbox WHERE shard = $1 AND id = ANY ($2) RETURNING id, account, cents)
  SELECT * FROM deleted ORDER BY id`;

// For polling: an idle shard then uses no transaction ID, as shard.transaction() would.
const pool = new pg.Pool({ max: 2 }).on('error', console.error);

/** Stands for your broker. It must resolve only when the broker has stored the event. */
function publish({ id, account, cents }: OutboxEvent): Promise<void> {
  return new Promise((resolve, reject) => {
    process.stdout.write(`event ${id}: ${account} ${cents}\n`,
      (error) => error ? reject(error) : resolve());
  });
}

async function relay(shard: Shard<pg.Client>): Promise<void> {
  while (!shard.stopping.aborted) {
    const { rows: events } = await pool.query<OutboxEvent>(NEXT_EVENTS, [shard.number]);
    if (events.length === 0) {
      await shard.waitForStop('500ms');
      continue;
    }
    // At least once. No transaction is open, so a slow broker does not hold back VACUUM.
    for (const event of events) {
      shard.signal.throwIfAborted();
      await publish(event);
      shard.progress();
    }
    // Exactly once: the sums commit with the delete, and only while the shard is owned.
    await shard.transaction(async (db) => {
      // Only deleted rows count, because a read from a standby can repeat an event.
      const ids = events.map(({ id }) => id);
      const deleted = await db.query<OutboxEvent>(DELETE, [shard.number, ids]);
      for (const { account, cents } of deleted.rows) {
        await db.query(APPLY, [account, shard.number, cents]);
      }
    });
  }
}

async function main(): Promise<void> {
  const session = new Session(() => new pg.Client(), { lease: '10s', maxStall: '1m' });
  const fleet = await session.join('relay', SHARDS, relay);
  await fleet.wait();  // until SIGTERM
  await session.close();
  await pool.end();
}

main().catch((error: unknown) => {
  console.error(error);
  process.exit(1);  // also ends work that hangs, so that a supervisor can restart the relay
});
