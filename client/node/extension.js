'use strict';
// What ships in the package: the SQLite extension, and the SQL edition for PostgreSQL.
const { existsSync, readFileSync } = require('node:fs');
const { join } = require('node:path');
const { SetupError } = require('./errors');

const SUFFIX = { darwin: '.dylib', win32: '.dll' }[String(process.platform)] ?? '.so';

function sqlEdition() {
  const path = join(__dirname, 'fence.sql');
  if (!existsSync(path)) {
    throw new SetupError('fencedb was installed without the SQL edition; reinstall fencedb with'
      + ' its install script where sh and awk are available');
  }
  return readFileSync(path, 'utf8');
}

function loadablePath() {
  const path = join(__dirname, `fence${SUFFIX}`);
  if (!existsSync(path)) {
    throw new SetupError('fencedb was installed without its SQLite extension; install a C++'
      + " compiler, make and SQLite's headers, then reinstall fencedb with its install script");
  }
  return path;
}

/**
 * @param {any} db
 * @returns {string | null}
 */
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
  if (version?.startsWith('0.1.')) {
    throw new SetupError(`the connection has Fence ${version} loaded, but fencedb needs 0.2;`
      + ' do not load that library, or upgrade it');
  }
  if (version) return;
  const path = loadablePath();
  try {
    db.loadExtension(path);
  } catch (cause) {
    throw new SetupError(`could not load the SQLite extension ${path}; reinstall fencedb on this`
      + ` machine (${cause})`, { cause });
  }
}

module.exports = { load, loadablePath, sqlEdition };
