// Uses the types that 0.6.0 added, and compiles on that release. Never adapt it to a later one.
import * as pg from 'pg';
import {
  ConnectionOptions, FollowOptions, Handle, LeadOptions, Leader, Logger, Owner, Session, Warning,
  currentOwner, followOwner, lead, prismaExtension, unfenced,
} from '../../../client/node';

const events: Warning['event'][] = ['acquired', 'released', 'outage-continues', 'outage-ended',
  'overrun', 'left-open', 'never-current'];

const logger: Logger = {
  warn({ msg, epoch, host, durationMs }: Warning): [(string | undefined)[], number | undefined] {
    return [[msg, epoch, host], durationMs];
  },
  info: ({ event }: Warning) => events.includes(event),
};

const strict: FollowOptions = { requireOwner: true };
export const pool: pg.Pool = followOwner(new pg.Pool(), strict);
export const client: pg.Client = followOwner(new pg.Client());
export const driver: typeof pg = followOwner(pg);
export const onPoolCreated: (created: pg.Pool) => void | Promise<void> = followOwner;
export const extended: { note: string } = prismaExtension({ note: 'a model' });

async function work(owner: Owner<pg.Client>): Promise<bigint> {
  const current: Owner | undefined = await unfenced(currentOwner);
  return current?.epoch ?? owner.use((same: Owner<pg.Client>) => unfenced(async () => same.epoch));
}

export async function use(): Promise<bigint | null> {
  const limit: ConnectionOptions = { maxConnections: 3 }, again: LeadOptions = { retry: true };
  const connect = () => new pg.Client();
  const session = new Session(connect, { maxConnections: limit.maxConnections, logger });
  const handles: Handle[] = [
    session.leader('app', 1),
    session.every('app', 2, 60_000, work),
    session.every('app', 3, '1w', { maxHold: '1min' }, (owner, tick) => owner.key + tick.toFixed()),
  ];
  await Promise.all([handles[0].stop(), handles[1].stop(1), handles[2].stop('30 s')]);
  await lead(connect, 'app', 4, again, work);

  const leader: Leader<pg.Client> = session.leader('app', 5, work);
  const leads: boolean = leader.isLeader;
  await leader[Symbol.asyncDispose]();
  return leads ? leader.use(work) : leader.epoch;
}
