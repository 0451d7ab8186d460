'use strict';
// Relies on when a hooked job is done in 0.7.0, and on the events that say so. It passes on that
// release. Never adapt it to a later one. pg-oldest is pg 8.11, which that release began to hook.
const assert = require('node:assert/strict');
const { test } = require('node:test');
const { Session, followOwner } = require('fencedb');

for (const driver of ['pg', 'pg-oldest']) {
  test(driver, async (t) => {
    const pg = require(driver), pool = followOwner(new pg.Pool()), events = [];
    const session = new Session(() => new pg.Client(),
      { lease: '1min', logger: { warn: ({ event }) => events.push(event) } });
    t.after(() => Promise.all([session.close(), pool.end()]));
    const table = `"of 0.7.0 on ${driver}"`, insert = (n) => `INSERT INTO ${table} VALUES (${n})`;
    await pool.query(`CREATE TABLE ${table}(n int)`);

    const catchAFailure = () => session.once(driver, 'caught', 1, async () => {
      await pool.query(insert(1));
      return pool.query(insert('1 / 0')).catch(({ code }) => code);
    });
    assert.deepEqual([await catchAFailure(), await catchAFailure()], ['22012', undefined]);

    const outer = await pool.connect();
    try {
      await outer.query('BEGIN');
      await session.once(driver, 'outlasted', 1, () => outer.query(insert(2)));
      await outer.query('ROLLBACK');
    } finally {
      outer.release();
    }
    assert.equal(await session.once(driver, 'outlasted', 1, () => 'ran'), 'ran');
    assert.deepEqual(events.filter((event) => event.includes('done')),
      ['done-despite-failure', 'not-done']);
    assert.deepEqual((await pool.query(`TABLE ${table}`)).rows, [{ n: 1 }]);
  });
}
