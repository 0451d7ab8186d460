// Only compiled: index.d.ts must fit the implementation, and the drivers' own types.
import Database = require('better-sqlite3');
import { Client } from 'pg';
import { Owner, load, sqlEdition } from '../../../client/node';
// Beside index.d.ts, index.js cannot be imported, so these are the modules that it exports from.
import errors = require('../../../client/node/errors');
import extension = require('../../../client/node/extension');
import owner = require('../../../client/node/owner');

export const api: typeof import('../../../client/node') = { ...errors, ...extension, ...owner };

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
  return owner.transaction(async (db) => owner.append((await db.query('SELECT 1')).command));
}
