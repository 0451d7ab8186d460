'use strict';
// Makes all copies of the package in a process act as one. A bundler or a reload makes several, and
// one copy's hook would not see the owners of another.

const version = '0.11.0';

/**
 * Other versions read this too, so its members must keep their meaning.
 * @typedef {object} Shared
 * @property {string} version of the first copy @property {object} [exports] of the first copy
 * @property {Map<string, {script: string, prebuilt: string}>} files for each copy's folder
 */
/** @type {Shared} */
const shared = /** @type {any} */ (globalThis)[Symbol.for('fencedb.copies')] ??=
  { version, files: new Map() };

/** Replaces a later copy's exports with those of the first. @param {object} exported */
function actAsFirst(exported) {
  Object.assign(exported, shared.exports ??= { ...exported });
  if (shared.version === version) return;
  process.emitWarning(`fencedb ${version} acts as ${shared.version}, which this process loaded`
    + ' first; install only one version', { type: 'FenceWarning' });
}

module.exports = { actAsFirst, files: shared.files };
