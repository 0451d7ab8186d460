'use strict';
// A user's tests under Jest. Each runs the same job, so it needs a database without that key.
/* global afterAll, expect, test */
const { Session, followOwner } = require('fencedb');
const pg = require('pg');

const connectionString = process.env.DATABASE_URL;
const pool = followOwner(new pg.Pool({ connectionString }));
const keys = new Session(() => new pg.Client({ connectionString }));

afterAll(() => keys.close().then(() => pool.end()));

test.each([1, 2])('the report is due in test %i', async () => {
  const result = await keys.once('shop', 'report', 1, () => pool.query('SELECT 1 AS n'));
  expect(result?.rows).toEqual([{ n: 1 }]);
});
