'use strict';
// Several copies of fencedb and of pg in one process, from minified bundles and from a reload.
const assert = require('node:assert/strict');
const { spawnSync } = require('node:child_process');
const { once } = require('node:events');
const { readFileSync, writeFileSync } = require('node:fs');
const { dirname, join } = require('node:path');
const { beforeEach, test } = require('node:test');
const { buildSync } = require('esbuild');
const pg = require('pg');

/** Returns the path of a bundle that exports each of the packages under its name. */
function bundle(file, packages, options) {
  const folder = dirname(process.env.NODE_PATH), outfile = join(folder, file);
  const contents = packages.map((name) => `export * as '${name}' from '${name}';`).join('');
  buildSync({ stdin: { contents, resolveDir: folder }, outfile, bundle: true, minify: true,
    platform: 'node', ...options });
  return outfile;
}

// This copy of fencedb must load before the installed one.
const bundled = require(bundle('first.cjs', ['fencedb', 'pg', 'kysely', '@prisma/adapter-pg']));
const installed = require('fencedb');
const { ask, newKey, takeOver } = require('../place');

const insert = (n) => `INSERT INTO note VALUES (${n})`;
const stored = async (...numbers) =>
  assert.deepEqual((await ask('SELECT n FROM note ORDER BY n')).map(Number), numbers);
const own = ({ Owner }, work) =>
  Owner.run(() => new pg.Client(), 'app', newKey(), { lease: '60s', logger: { warn() {} } }, work);

function bundledPool(t) {
  const pool = new bundled.pg.Pool();
  t.after(() => pool.end());
  return pool;
}

beforeEach(() => ask('DELETE FROM note'));

const LATER_COPIES = {
  'the installed copy': () => installed,
  'a bundled ES module': async () => (await import(bundle('later.mjs', ['fencedb'], {
    format: 'esm',
    banner: { js: "const require = (await import('node:module')).createRequire(import.meta.url);" },
  }))).fencedb,
  'a reloaded copy'() {
    const folder = dirname(require.resolve('fencedb'));
    for (const path in require.cache) if (path.startsWith(folder)) delete require.cache[path];
    return require('fencedb');
  },
};

for (const [name, load] of Object.entries(LATER_COPIES)) {
  test(`a bundle and ${name} refuse each other's deposed owners`, async (t) => {
    const copies = [bundled.fencedb, await load()];
    for (const [n, hooking] of copies.entries()) {
      const pool = hooking.followOwner(bundledPool(t));
      await assert.rejects(own(copies[1 - n], async (owner) => {
        await pool.query(insert(n));
        await takeOver(owner);
        await pool.query(insert(9));
      }), hooking.Refused);
    }
    await stored(0, 1);
  });
}

test('the installed copy finds its files, although a bundle came first', () => {
  assert.match(installed.sqlEdition(), /fence_acquire/);
  assert.equal(dirname(installed.loadablePath()), dirname(require.resolve('fencedb')));
});

test('a bundle alone says why it lacks its files', () => {
  const path = bundle('alone.cjs', ['fencedb']);
  for (const call of ['sqlEdition', 'loadablePath']) {
    const { stderr } = spawnSync(process.execPath, ['-e',
      `try { require('${path}').fencedb.${call}(); } catch (e) { console.error(String(e)); }`]);
    assert.match(`${stderr}`, /^SetupError: .* keep the package out of the bundle/);
  }
});

test('only a copy of another version warns', (t) => {
  const { mock } = t.mock.method(process, 'emitWarning', () => {});
  const same = bundle('same.cjs', ['fencedb']), text = readFileSync(same, 'utf8');
  const others = ['0.2.0', '99.0.0'].map((version) => {
    const path = join(dirname(same), `${version}.cjs`);
    writeFileSync(path, text.replaceAll(/"\d+\.\d+\.\d+"/g, `"${version}"`));
    return path;
  });
  for (const path of [same, ...others]) {
    assert.equal(require(path).fencedb.Session, installed.Session);
  }
  assert.deepEqual(mock.calls.map(({ arguments: [warning] }) =>
    /^fencedb (\S+) acts as .* install only one version/.exec(warning)?.[1]), ['0.2.0', '99.0.0']);
});

test('errors keep their names', () => {
  for (const [name, Kind] of Object.entries(bundled.fencedb)) {
    if (Kind.prototype instanceof Error) assert.ok(new Kind('x').stack.startsWith(`${name}: x`));
  }
  assert.equal(new class Mine extends bundled.fencedb.Refused {}('x').name, 'Mine');
});

test('a Query of another copy of pg writes, and is fenced', async (t) => {
  const client = await installed.followOwner(new pg.Client()).connect();
  const write = (n) => once(client.query(new bundled.pg.Query(insert(n))), 'end');
  t.after(() => client.end());
  await assert.rejects(own(installed, async (owner) => {
    await write(1);
    await takeOver(owner);
    await write(2);
  }), installed.Refused);
  await stored(1);
});

test("a minified Kysely's log shows no writer", async (t) => {
  const { Kysely, PostgresDialect } = bundled.kysely, logged = [];
  const db = new Kysely({ dialect: new PostgresDialect({ pool: bundledPool(t) }),
    log: ({ query }) => logged.push(...query.parameters.map(String)) });
  await own(installed, async (owner) => {
    await db.transaction().execute((trx) => owner.assertOn(trx));
    assert.ok(logged.includes(owner.key) && !logged.includes(owner.writer));
  });
});

test('a minified Prisma needs the extension, and a listener of the same name does not',
  async (t) => {
    const { fencedb } = bundled, pool = fencedb.followOwner(bundledPool(t));
    const adapter = new bundled['@prisma/adapter-pg'].PrismaPg(pool);
    const plain = new (require('prisma-notes').PrismaClient)({ adapter,
      transactionOptions: { maxWait: 60_000, timeout: 60_000 } });
    const batch = (db, n) => own(fencedb, () => db.$transaction([db.note.create({ data: { n } })]));
    await assert.rejects(batch(plain, 9), { name: 'SetupError', message: /would mix/ });

    const other = fencedb.followOwner(bundledPool(t)).on('error', function onIdleClientError() {});
    await own(fencedb, () => other.query(insert(1)));
    await batch(plain.$extends(installed.prismaExtension), 2);
    await stored(1, 2);
  });
