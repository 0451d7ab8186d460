'use strict';
// The same as watched.py, for programs that use better-sqlite3: node -r watched.js PROGRAM
// ARGUMENT..., and WATCH in the environment. BEGIN IMMEDIATE is where such a transaction function
// is called.

const Database = require('better-sqlite3');

const { stop: [when, number, text] = [], skip = [], swallow = [], plain = false } =
  JSON.parse(process.env.WATCH);
let seen = 0;

const contains = (sql, texts) => texts.some((one) => sql.includes(one));
const freeze = () => process.kill(process.pid, 'SIGSTOP');

function careless(sql, call) {
  if (contains(sql, skip)) return [];
  try {
    return call();
  } catch (error) {
    if (!contains(sql, swallow)) throw error;
    console.log('swallowed', error.message.slice(0, 5));
    return [];
  }
}

function watch(sql, call) {
  const meant = text !== undefined && sql.includes(text);
  if (meant) seen += 1;
  const here = meant && seen === number;
  if (here && when === 'before') freeze();
  const result = careless(sql, call);
  if (here && when === 'after') freeze();
  return result;
}

const { prepare, transaction } = Database.prototype;

Database.prototype.prepare = function watchedPrepare(sql) {
  const statement = prepare.call(this, sql);
  for (const name of ['run', 'get', 'all']) {
    const original = statement[name];
    statement[name] = (...values) => watch(sql, () => original.apply(statement, values));
  }
  return statement;
};

Database.prototype.transaction = function watchedTransaction(work) {
  const { deferred, immediate } = transaction.call(this, work);
  const run = plain ? deferred : immediate;
  return { immediate: (...values) => watch('BEGIN IMMEDIATE', () => run(...values)) };
};
