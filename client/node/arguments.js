'use strict';
// Checks of the public calls' arguments.
const { inspect } = require('node:util');
/** @import { FollowOptions, JoinOptions, LeadOptions, OnceOptions } from './index' */

const DAY = 86_400_000;
// The other clients read the same texts: see regress/conformance/vectors/durations.json.
const UNITS = new Map(Object.entries({
  'ms msec msecs millisecond milliseconds': 1, 's sec secs second seconds': 1000,
  'm min mins minute minutes': 60_000, 'h hr hrs hour hours': 3_600_000, 'd day days': DAY,
  'w week weeks': 7 * DAY,
}).flatMap(([spellings, ms]) => spellings.split(' ').map((unit) => [unit, ms])));
const PART = /(\d+(?:\.\d*)?) *([A-Za-z]+) */g;
const DURATION = new RegExp(`^(0| *(${PART.source})+)$`);
const FORMS = "as a number or as text such as '30s' or '1h30m'";

/** @type {(name: string, value: unknown) => string} */
function text(name, value) {
  if (typeof value !== 'string') throw new TypeError(`${name} must be a string`);
  // The drivers would replace half a surrogate pair, and so merge different keys.
  if (/[\0\p{Surrogate}]/u.test(value)) {
    throw new TypeError(`${name} must be valid Unicode without NUL`);
  }
  return value;
}

/** @type {(value: unknown) => string} */
function key(value) {
  if (typeof value !== 'string' && typeof value !== 'bigint' && !Number.isSafeInteger(value)) {
    throw new TypeError('key must be a string, a bigint or a safe integer');
  }
  return text('key', String(value));
}

/** @type {(namespace: unknown, value: unknown) => [string, string]} */
const names = (namespace, value) => [text('namespace', namespace), key(value)];

/**
 * A view would not refuse another length for a fleet's namespace, or for the name of a value.
 * @type {(name: string, value: unknown, most?: number) => string}
 */
function shortText(name, value, most = 255) {
  const given = text(name, value), length = Buffer.byteLength(given);
  if (length < 1 || length > most) throw new RangeError(`${name} must have 1 to ${most} bytes`);
  return given;
}

/** Names a result whose code runs only when somebody consumes it. @param {any} result */
function lazyKind(result) {
  if (['Generator', 'AsyncGenerator'].includes(result?.[Symbol.toStringTag])) return 'a generator';
  return typeof result?.subscribe === 'function' && typeof result.pipe === 'function'
    ? 'an Observable' : null;
}

/**
 * Wraps work, so that it throws if it has left its code to run after its block.
 * @type {(work: any) => any}
 */
function eager(work) {
  if (typeof work !== 'function') return work;
  if (/GeneratorFunction$/.test(work[Symbol.toStringTag])) {
    throw new TypeError('work must be a plain or async function, not a generator');
  }
  return async (/** @type {unknown[]} */ ...words) => {
    const result = await work(...words), kind = lazyKind(result);
    if (!kind) return result;
    throw new TypeError(`work has returned ${kind}, which would run without its owner; consume it`
      + ' in the work, as with Array.fromAsync or lastValueFrom');
  };
}

/** @type {(value: any, most?: number) => number} */
function shards(value, most = 4096) {
  if (Number.isInteger(value) && value >= 1 && value <= most) return value;
  throw new RangeError(`shards must be an integer from 1 to ${most}, not ${inspect(value)}`);
}

/** @type {(name: string, value: any, forms?: string) => bigint} */
function integer(name, value, forms = 'an integer') {
  if (Number.isSafeInteger(value)) return BigInt(value);
  if (typeof value === 'bigint' && BigInt.asIntN(64, value) === value) return value;
  throw new TypeError(`${name} must be ${forms}, not ${inspect(value)}`);
}

/** The other clients read the same dates: see regress/conformance/vectors/ticks.json. */
function tick(/** @type {unknown} */ value) {
  const isDay = typeof value === 'string' && /^\d{4}-\d\d-\d\d$/.test(value);
  const time = isDay ? new Date(`${value}T00:00:00Z`) : value;
  // JavaScript reads February 30 as a day of March.
  const isValid = time instanceof Date && !Number.isNaN(time.getTime())
    && (!isDay || time.toISOString().startsWith(value));
  return isValid ? BigInt(Math.floor(time.getTime() / 1000))
    : integer('tick', value, "an integer or a valid Date, or a date such as '2027-01-31'");
}

/** In milliseconds, or NaN if it is no duration. @param {unknown} value */
function duration(value) {
  if (typeof value === 'number') return value;
  if (typeof value !== 'string' || !DURATION.test(value)) return NaN;
  let sum = 0;
  for (const [, count, unit] of value.matchAll(PART)) {
    const ms = UNITS.get(unit.toLowerCase());
    if (!ms || unit === 'M') return NaN;  // M could be a minute or a month
    sum += Number(count) * ms;
  }
  return sum && Math.max(Math.round(sum), 1);
}

/** One that was computed from a deadline may be negative. @param {unknown} value */
function timeout(value) {
  const ms = duration(value);
  if (!Number.isNaN(ms)) return ms;
  throw new TypeError(`timeout must be milliseconds, ${FORMS}, not ${inspect(value)}`);
}

/** @param {unknown} value */
function period(value) {
  const ms = duration(value);
  if (ms >= 1000 && ms % 1000 === 0) return ms;
  throw new RangeError(`period must be whole seconds, such as '30s' or 30000, not`
    + ` ${inspect(value)}`);
}

/** @type {(low: number, high?: number) => (name: string, value: unknown) => number} */
const milliseconds = (low, high = Infinity) => (name, value) => {
  const ms = duration(value);
  if (ms >= low && ms <= high) return ms;
  const range = high === Infinity ? `at least ${low}` : `${low} to ${high}`;
  throw new RangeError(`${name} must be ${range} ms, ${FORMS}, not ${inspect(value)}`);
};

/** @type {(type: string) => (name: string, value: unknown) => void} */
const ofType = (type) => (name, value) => {
  if (typeof value !== type) throw new TypeError(`${name} must be a ${type}`);
};

/**
 * Each may return the value in another form.
 * @type {Record<string, (name: string, value: any) => unknown>}
 */
const OPTIONS = {
  lease: milliseconds(100, DAY),
  wait: milliseconds(0),
  maxHold: milliseconds(1),
  maxStall: milliseconds(1),
  minInterval: milliseconds(1, Number.MAX_SAFE_INTEGER),
  drain: milliseconds(0, DAY),
  warmup: milliseconds(0, DAY),
  onOvertaken: ofType('function'),
  handleSignals: ofType('boolean'),
  retry: ofType('boolean'),
  requireOwner: ofType('boolean'),
  maxConnections(name, value) {
    if (Number.isSafeInteger(value) && value >= 3) return;
    throw new RangeError(`${name} must be an integer of at least 3, not ${inspect(value)}:`
      + ' renewals, calls and transactions each need a connection');
  },
  label(name, value) {
    if (Buffer.byteLength(text(name, value)) > 255) throw new RangeError('label is over 255 bytes');
  },
  logger(name, value) {
    if (typeof value?.warn !== 'function') {
      throw new TypeError('logger must be an object with a method warn, such as console');
    }
  },
  writer: text,
  signal(name, value) {
    if (value && !value.throwIfAborted) throw new TypeError('signal must be an AbortSignal');
  },
};

/** The options of a session, which every call that makes one accepts. */
const SESSION = ['lease', 'label', 'logger', 'maxStall'];

/** @typedef {OnceOptions & LeadOptions & JoinOptions & FollowOptions} AllOptions */

/** @type {(given: any, ...allowed: string[]) => AllOptions} */
function options(given = {}, ...allowed) {
  if (!given || typeof given !== 'object') throw new TypeError('options must be an object');
  for (const name of Object.keys(given).filter((name) => !allowed.includes(name))) {
    throw new TypeError(`there is no option ${name}; use ${allowed.join(', ')}`);
  }
  return Object.fromEntries(allowed.filter((name) => given[name] !== undefined)
    .map((name) => [name, OPTIONS[name](name, given[name]) ?? given[name]]));
}

/**
 * Splits the last arguments of a call, `[options], [work]`.
 * @type {(rest: any[], needsWork?: boolean) => [unknown, (owner: any) => any]}
 */
function optionsAndWork([first, second], needsWork = false) {
  const [given, work] = typeof first === 'function' && second === undefined
    ? [undefined, first] : [first, second];
  if (typeof work !== 'function' && (needsWork || work !== undefined)) {
    throw new TypeError('the last argument must be a function');
  }
  return [given, eager(work)];
}

module.exports = {
  SESSION, eager, integer, key, names, options, optionsAndWork, period, shards, shortText, tick,
  timeout,
};
