// Uses the types that 0.5.0 added, and compiles on that release. Never adapt it to a later one.
import { Client } from 'pg';
import {
  AcquireOptions, ClaimOptions, Duration, HoldOptions, JoinOptions, LeadOptions, Logger,
  OnceOptions, Options, Owner, Session, SessionOptions, Shard, Warning, lead,
} from '../../../client/node';

const events: Warning['event'][] = [
  'lost', 'outage', 'waiting', 'not-released', 'cannot-evict', 'overtaken', 'implausible-interval',
  'work-failed', 'drain-expired', 'waiting-for-connection', 'left-fleet', 'still-running',
  'stalled', 'no-progress', 'stuck', 'one of a later release'];

const logger: Logger = {
  warn({ event, message, label, namespace, key, code, trace }: Warning) {
    const always: string[] = [event, message, label];
    const sometimes: (string | undefined)[] = [namespace, key, code, trace];
    return events.includes(event) ? always : sometimes;
  },
};

async function work(owner: Owner<Client>): Promise<number> {
  owner.progress();
  await owner.put('state', await owner.get('state') ?? 'new');
  await owner.waitForLoss('1s');
  return await owner.trim(1) + await owner.trim(2n);
}

export async function use(time: Duration, numbers: SessionOptions) {
  const ofSession: SessionOptions<Duration> = { lease: time, maxStall: time, logger };
  const hold: HoldOptions<Duration> = { maxHold: time };
  const claim: ClaimOptions<Duration> = hold;
  const acquire: AcquireOptions<Duration> = { ...hold, wait: time };
  const once: OnceOptions<Duration> = { ...acquire, minInterval: time };
  const join: JoinOptions<Duration> = { drain: time, warmup: time };
  const ofOwner: Options<Duration> = { ...ofSession, ...acquire };
  const ofLeader: LeadOptions<Duration> = { ...ofSession, ...hold, logger: console };

  const connect = () => new Client(), session = new Session(connect, ofSession);
  await session.acquire('app', 1, acquire, work);
  await session.claim('app', 1, 7, claim, work);
  await session.once('app', 1, 7, once, work);
  await session.once('app', 1, { minInterval: time }, work);
  await session.join('fleet', 1, join, (shard: Shard<Client>) => shard.waitForStop(time));
  await Owner.run(connect, 'app', 1, ofOwner, work);
  await lead(connect, 'app', 1, ofLeader, work);
  return (numbers.maxStall ?? 0) / 2;
}
