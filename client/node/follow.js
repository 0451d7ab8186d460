'use strict';
// Fences an application's own database calls while an owner is current. index.d.ts documents it.
const check = require('./arguments');
const { hooks } = require('./current');
const { SetupError } = require('./errors');
const { Drain } = require('./fleet/drain');
const { hookClient, hookModule, hookPool } = require('./hook/adapter_pg');
const { currentBlocks } = require('./hook/current_block');

/** @param {any} target @param {unknown} [options] */
function followOwner(target, options) {
  const { requireOwner } = check.options(options, 'requireOwner');
  const hook = target?.Pool && target.Client ? hookModule
    : typeof target?.totalCount === 'number' ? hookPool
      : typeof target?.escapeLiteral === 'function' && hookClient;
  if (!hook) {
    throw new SetupError('followOwner takes a pg.Pool, a pg.Client or the module pg, not'
      + ` ${target?.constructor?.name ?? target};`
      + ' with Knex, hook each client in afterCreate, and with another driver, use owner.assertOn');
  }
  if (hook !== hookModule && !('connect' in target)) {
    throw new SetupError('followOwner cannot change what is behind this proxy; give it the pool or'
      + ' client itself');
  }
  if (Drain.withoutBlock > 0) {
    throw new SetupError("a shard's work or an admission is already running, and would stay"
      + ' unfenced; call followOwner before session.join');
  }
  const hooked = hook(target, { requireOwner });
  hooks.installed = true;
  return hooked;
}

const currentOwner = () => currentBlocks().blocks.at(-1)?.owner;

module.exports = { currentOwner, followOwner };
