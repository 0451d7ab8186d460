'use strict';
// Creates the checkpointer's tables, and protects each row by its thread.
const { PostgresSaver } = require('@langchain/langgraph-checkpoint-postgres');
const { Pool } = require('pg');

async function main() {
  const pool = new Pool();
  await new PostgresSaver(pool).setup();
  if (process.env.FENCE !== 'off') {
    for (const table of ['checkpoints', 'checkpoint_blobs', 'checkpoint_writes']) {
      await pool.query(`SELECT fence.fence_protect($1, 'threads', '["thread_id"]')`, [table]);
    }
  }
  await pool.end();
}

main();
