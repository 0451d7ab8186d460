// Uses the types that 0.7.0 added, and compiles on that release. Never adapt it to a later one.
import { Client } from 'pg';
import { Handle, Leader, OpenTransaction, Session, Tick, Warning } from '../../../client/node';

export const events: Warning['event'][] = [
  'skipped', 'done-despite-failure', 'not-done', 'abandoned'];

export const areStuck = (job: Handle, leader: Leader<Client>): boolean[] =>
  [job.isStuck, leader.isStuck];

export function bill(session: Session<Client>, day: string, ofPostgresJs: { savepoint(): void }) {
  const tick: Tick = day, transaction: OpenTransaction = ofPostgresJs;
  return session.once('app', 1, tick, async (owner) => {
    await owner.assertOn(transaction);
    await owner.finish(transaction);
  });
}
