// Only compiled: index.d.ts must fit the implementation, and the drivers' own types.
import Database = require('better-sqlite3');
import * as pg from 'pg';
import { Client, Pool } from 'pg';
import {
  AcquireOptions, ClaimOptions, ConnectionOptions, Duration, Fleet, FollowOptions, Handle,
  HoldOptions, JoinOptions, LeadOptions, Leader, Logger, OnceOptions, OpenTransaction, Options,
  Owner, Session, SessionOptions, Shard, Tick, Warning, currentOwner, followOwner, lead, load,
  prismaExtension, shardOf, sqlEdition, unfenced,
} from '../../../client/node';
// Beside index.d.ts, index.js cannot be imported, so these are the modules that it exports from.
import current = require('../../../client/node/current');
import errors = require('../../../client/node/errors');
import extension = require('../../../client/node/extension');
import follow = require('../../../client/node/follow');
import hash = require('../../../client/node/fleet/hash');
import leader = require('../../../client/node/lead');
import owner = require('../../../client/node/owner');
import session = require('../../../client/node/session');
import prisma = require('../../../client/node/hook/adapter_prisma');

export const api: typeof import('../../../client/node') =
  { ...current, ...errors, ...extension, ...follow, ...hash, ...leader, ...owner, ...prisma,
    ...session };

export async function use(): Promise<bigint> {
  load(new Database('app.db'));
  await new Client().query(sqlEdition());
  await Owner.run(() => new Database('app.db'), 'jobs', 7, { lease: 5000 }, (owner) =>
    owner.transaction((db) => db.prepare('SELECT 1').get()));
  // @ts-expect-error: a string is not a connection
  await Owner.acquire(() => 'app.db', 'jobs', 7);
  await using owner = await Owner.acquire(async () => new Client(), 'jobs', 7n);
  // @ts-expect-error: the callback gets a pg.Client
  await owner.transaction((db) => db.prepare('SELECT 1'));
  await owner.put('state', await owner.get('state') ?? `${await owner.trim(7n) + 1}`);
  // @ts-expect-error: the value may be missing
  (await owner.get('state')).toString();
  return owner.transaction(async (db) => owner.append((await db.query('SELECT 1')).command));
}

export async function useSession(pool: Pool): Promise<number | undefined> {
  await using session = new Session(() => pool.connect(),
    { lease: 5000, label: 'web', maxConnections: 9 });
  const owner = await session.claim('jobs', 7, 3n);
  await owner.wrap(pool).query('SELECT 1');
  await session.acquire('jobs', 7, { wait: 0 }, async (owner) => {
    await owner.assertOn(await pool.connect());
    await owner.assertOn((text, values) => pool.query(text, values));
    await pool.query(owner.assertion);
  });
  // @ts-expect-error: a claim does not wait
  await session.claim('jobs', 7, 3, { wait: 0 });
  await lead(() => new Client(), 'jobs', 7, (owner) => owner.waitForLoss());
  await lead(() => new Client(), 'jobs', 7, { handleSignals: false }, (owner: Owner) => owner.key);
  await lead(() => new Client(), 'jobs', 7, { retry: true, logger: console }, () => {});
  await session.once('jobs', 7, { minInterval: 1000, wait: 0 }, (owner) => owner.epoch);
  await session.once('jobs', 7, 1, { onOvertaken: (stored) => stored + 1n }, () => {});
  // @ts-expect-error: a job needs a tick or an interval
  await session.once('jobs', 7, null, { wait: 0 }, () => {});
  return session.once('jobs', 7, new Date(), (owner) => owner.transaction(async (db) => {
    await owner.finish(db);
    return 1;
  }));
}

export async function useFleet(session: Session<Client>): Promise<bigint | string | null> {
  await using fleet = await session.join('workers', 64, { drain: 0 }, async (shard) => {
    shard.stopping.throwIfAborted();
    while (!await shard.waitForStop(1000)) await shard.transaction((db) => db.query('SELECT 1'));
  });
  const router: Fleet = await session.join('routers', 8);
  await router.wait({ handleSignals: false, signal: AbortSignal.abort() });
  // @ts-expect-error: the shard may be elsewhere
  await fleet.admit(7, (shard) => shard.number === shardOf(7, 64));
  return fleet.admit<bigint | string | null>(7n, async (shard) =>
    shard ? (await shard.open('actors', 7n)).append('x') : session.locate('workers', 64, 7n));
}

export async function useOptions(session: Session<Client>, numbers: SessionOptions) {
  const texts: SessionOptions<Duration> = { lease: '30s', maxStall: '5m', logger: console };
  await lead(() => new Client(), 'jobs', 7, { maxStall: Infinity }, (owner) => owner.progress());
  await Owner.run(() => new Client(), 'jobs', 7, texts, (owner) => owner.waitForLoss('1s'));
  await session.once('jobs', 7, { minInterval: '22h', wait: 0, maxHold: '1h' }, () => {});
  await session.join('workers', 8, { drain: '1s', warmup: '0' }, (shard) => shard.waitForStop('1s'));
  new Session(() => new Client(), { logger: { warn: ({ event, key }) => event === 'lost' && key } });
  return (numbers.lease ?? 30_000) / 3;  // By default, a duration is a number.
}

export async function useNamedOptions(time: Duration, tick: Tick, open: OpenTransaction) {
  const logger: Logger = {
    warn: ({ event, message, label }: Warning): string[] => [event, message, label],
    info: ({ msg, namespace, key, epoch, code, trace, host, durationMs }: Warning):
      [(string | undefined)[], number | undefined] =>
      [[msg, namespace, key, epoch, code, trace, host], durationMs],
  };
  const limit: ConnectionOptions = { maxConnections: 3 };
  const ofSession: SessionOptions<Duration> = { lease: time, maxStall: time, logger };
  const hold: HoldOptions<Duration> = { maxHold: time }, claim: ClaimOptions<Duration> = hold;
  const acquire: AcquireOptions<Duration> = { ...hold, wait: time };
  const once: OnceOptions<Duration> = { ...acquire, minInterval: time };
  const join: JoinOptions<Duration> = { drain: time, warmup: time };
  const ofOwner: Options<Duration> = { ...ofSession, ...acquire };
  const ofLeader: LeadOptions<Duration> = { ...ofSession, ...hold, retry: true };
  const connect = () => new Client(), session = new Session(connect, { ...ofSession, ...limit });
  await session.claim('jobs', 7, 3, claim, (owner) => owner.assertOn(open));
  await session.once('jobs', 7, tick, once, (owner) => owner.finish(open));
  await session.once('jobs', 7, '2027-01-31', () => {});
  await session.join('workers', 8, join);
  await Owner.run(connect, 'jobs', 7, ofOwner, () => {});
  await lead(connect, 'jobs', 7, ofLeader, () => {});
}

export async function useHandles(session: Session<Client>): Promise<bigint | null> {
  const job: Handle =
    session.every('jobs', 7, '1w', { maxHold: '1min' }, (owner, tick) => owner.key + tick.toFixed());
  if (job.isStuck) await Promise.all([job.stop(), job.stop(1), job.stop('30 s')]);
  await using leader: Leader<Client> = session.leader('jobs', 8);
  return leader.isLeader ? leader.use(async (owner: Owner<Client>) => owner.epoch) : leader.epoch;
}

export async function useHook(owner: Owner<Client>, options: FollowOptions): Promise<bigint> {
  const hooked: [Pool, Client, typeof pg] =
    [followOwner(new Pool(), options), followOwner(new Client()), followOwner(pg)];
  const onPoolCreated: (created: Pool) => void | Promise<void> = followOwner;
  const extended: { note: string } = prismaExtension({ note: 'a model' });
  await Promise.all([onPoolCreated(hooked[0]), owner.append(extended.note)]);
  const found: Owner | undefined = await unfenced(currentOwner);
  return found?.epoch ?? owner.use((same: Owner<Client>) => unfenced(async () => same.epoch));
}

// With a plain Owner or Shard, `db` is `any`.
export async function usePlainly(typed: Owner<Client>, shard: Shard) {
  const plain: Owner = typed;
  await plain.transaction((db: Client & { tenant(): string }) => db.tenant());
  await shard.transaction((db: Database.Database) => db.prepare('SELECT 1'));
  // @ts-expect-error: with the driver's type, a misspelt method is found
  await typed.transaction((db) => db.qurey('SELECT 1'));
}
