// Only compiled, beside the installed packages: the ways to assert a key with postgres.js.
import type { Owner } from 'fencedb/index.js';
import type { Sql } from 'postgres';

export const use = (owner: Owner, sql: Sql) => sql.begin(async (tx) => {
  await tx.unsafe(owner.assertion.text, owner.assertion.values);
  await tx(owner.assertion.strings, ...owner.assertion.values);
  await owner.assertOn(tx);
  await owner.assertOn((text, values) => tx.unsafe(text, values));
});
