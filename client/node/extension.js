'use strict';
// What ships in the package: the SQLite extension, and the SQL edition for PostgreSQL.
const { existsSync, readFileSync } = require('node:fs');
const { join } = require('node:path');
const { files } = require('./copies');
const { SetupError, TOO_OLD } = require('./errors');

const SUFFIX = { darwin: '.dylib', win32: '.dll' }[String(process.platform)] ?? '.so';

// The first copy acts for all, but has no files if it is bundled. An ES module has no __dirname.
if (typeof __dirname === 'string') {
  files.set(__dirname,
    { script: join(__dirname, '../../fence.sql'), prebuilt: join(__dirname, 'prebuilt') });
}

/** Explains why a file of the package was not found. @param {string} what @param {string} remedy */
function missing(what, remedy) {
  const isInstalled = [...files.keys()].some((folder) => existsSync(join(folder, 'copies.js')));
  return new SetupError(isInstalled ? `fencedb was installed without ${what}; ${remedy}`
    : `fencedb is in a bundle, which lacks ${what}; keep the package out of the bundle, in Next.js`
      + " with serverExternalPackages: ['fencedb']");
}

function sqlEdition() {
  const path = [...files.values()].find(({ script }) => existsSync(script))?.script;
  if (!path) throw missing('the SQL edition', 'reinstall fencedb');
  return readFileSync(path, 'utf8');
}

// The name of this platform's folder in prebuilt/. A machine may have both C libraries, so what
// counts is the one in this process.
function platform() {
  const maps = '/proc/self/maps';
  const musl = existsSync(maps) && readFileSync(maps, 'latin1').includes('/ld-musl-');
  return `${process.platform}-${process.arch}${musl ? '-musl' : ''}`;
}

/** @type {string | undefined} */
let library;

// An installation from source compiles the library into this folder.
function loadablePath() {
  library ??= [...files].flatMap(([folder, { prebuilt }]) => [folder, join(prebuilt, platform())])
    .map((folder) => join(folder, `fence${SUFFIX}`)).find((path) => existsSync(path));
  if (!library) {
    throw missing(`its SQLite extension for ${platform()}`, 'install a C++ compiler, make and'
      + " SQLite's headers, then reinstall fencedb from source with its install script");
  }
  return library;
}

/** @param {any} db @returns {string | null} */
function loadedVersion(db) {
  try {
    return db.prepare('SELECT fence_version() AS version').get().version;
  } catch (error) {
    if (/no such function/.test(String(error))) return null;
    throw error;
  }
}

/** @param {import('./index').SqliteDatabase} db */
function load(db) {
  if (typeof db?.loadExtension !== 'function') {
    throw new TypeError('load needs a Database of better-sqlite3');
  }
  const version = loadedVersion(db);
  if (version) {
    const [major, minor] = version.split('.').map(Number);
    if (major === 0 && minor < 4) throw new SetupError(TOO_OLD);
    return;
  }
  const path = loadablePath();
  try {
    db.loadExtension(path);
  } catch (cause) {
    if (/extension loading is not allowed/.test(String(cause))) {
      throw new SetupError('this connection may not load extensions; with node:sqlite, open it with'
        + ' { allowExtension: true }', { cause });
    }
    throw new SetupError(`could not load the SQLite extension ${path}; reinstall fencedb on this`
      + ` machine (${cause})`, { cause });
  }
}

module.exports = { load, loadablePath, sqlEdition };
