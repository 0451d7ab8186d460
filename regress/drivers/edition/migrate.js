// See ../test_programs.py.
const { sqlEdition } = require('fencedb');
const { Client } = require('pg');

const { PREPARE, REPORT, CLAIM, APPEND } = process.env;

async function main() {
  const db = new Client();
  await db.connect();
  const report = async () => console.log((await db.query(REPORT)).rows[0].report);
  for (const end of ['ROLLBACK', 'COMMIT']) {
    await db.query('BEGIN');
    await db.query(PREPARE);
    await db.query(sqlEdition());
    await report();
    await db.query(end);
    await report();
  }
  await db.query(CLAIM);
  await db.query(APPEND.replace('?', '$1'), ['late']).catch((error) => console.log(error.code));
  await db.end();
}

main();
