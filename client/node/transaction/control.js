'use strict';
// Recognizes transaction control in the application's SQL. Assertions never depend on the verb.
// Python reads the same texts: see regress/conformance/vectors/control.json.

/**
 * `begin` includes SET TRANSACTION. Like `setting` and `lock`, it must be able to precede the
 * snapshot that an assertion takes. After `role`, the privilege to assert may be gone.
 * @typedef {'statement' | 'begin' | 'setting' | 'lock' | 'role' | 'savepoint' | 'release'
 *   | 'rollback_to' | 'commit' | 'rollback' | 'mixed'} Kind
 * @typedef {{kind: Kind, savepoint?: string}} Control
 */

const NAME = /\s*(?<name>"(?:[^"]|"")*"|[\w$\u0080-\uffff]+)/.source;
/** @type {[Kind, RegExp][]} */
const PATTERNS = [
  ['statement', /^set\s+constraints\b/i],  // it runs triggers
  ['lock', /^(lock|(commit|rollback)\s+prepared)\b/i],  // the latter run in no transaction
  ['begin', /^(begin|start|set\s+transaction)\b/i],
  ['role', /^set\s+((local|session)\s+)?(role|session\s+authorization)\b/i],
  ['setting', /^(set|reset|show)\b/i],
  ['savepoint', new RegExp(/^savepoint\b/.source + NAME, 'i')],
  ['release', new RegExp(/^release\b(\s+savepoint\b)?/.source + NAME, 'i')],
  ['rollback_to', new RegExp(/^rollback\s+(\w+\s+)?to\b(\s+savepoint\b)?/.source + NAME, 'i')],
  ['commit', /^(commit|end)\b/i],
  ['rollback', /^(rollback|abort)\b/i],
];
/** Of several, the first in this list stands for the text. @type {Kind[]} */
const MAY_BE_MIXED = ['statement', 'role', 'lock', 'setting'];
const ORDINARY = /^\s*(select|insert|update|delete|with)\b/i;
const TOKEN = new RegExp([/--[^\r\n]*|\/\*|;|"[^"]*"|'[^']*'/,
  /(?<![\w$])[Ee]'[^'\\]*(?:(?:\\[^]|'')[^'\\]*)*'/,
  /(?<![\w$])(\$[\w\u0080-\uffff]*\$)[^]*?\1/].map(({ source }) => source).join('|'), 'g');
const COMMENT_MARK = /\/\*|\*\//g;
const FUNCTION_BODY = /^create\b[^]*\bbegin\s+atomic\b(?!\s+end\b)/i;

/** Without their comments and literals. @param {string} text */
function statementsIn(text) {
  const statements = [];
  let at = 0, statement = '';
  /** @param {RegExp} pattern */
  function next(pattern) {
    pattern.lastIndex = at;
    const found = pattern.exec(text);
    if (found) at = pattern.lastIndex;
    return found;
  }
  for (let from = 0, token; (token = next(TOKEN)); from = at) {
    statement += text.slice(from, token.index) + (token[0][0] === '"' ? token[0] : ' ');
    // Comments nest.
    for (let depth = +(token[0] === '/*'), mark; depth > 0 && (mark = next(COMMENT_MARK));) {
      depth += mark[0] === '/*' ? 1 : -1;
    }
    if (token[0] !== ';') continue;
    statements.push(statement);
    statement = '';
  }
  return [...statements, statement + text.slice(at)].map((one) => one.trim()).filter(Boolean);
}

/** @type {(statement: string) => Control} */
function controlOf(statement) {
  for (const [kind, pattern] of PATTERNS) {
    const found = pattern.exec(statement), name = found?.groups?.name;
    if (name) return { kind, savepoint: name[0] === '"' ? name.slice(1, -1) : name.toLowerCase() };
    if (found) return { kind };
  }
  return { kind: 'statement' };
}

/**
 * Whether the text is certain to be a single SELECT, INSERT, UPDATE, DELETE or WITH.
 * @type {(text: unknown) => boolean}
 */
const isOrdinary = (text) =>
  typeof text === 'string' && ORDINARY.test(text) && !/;\s*\S/.test(text);

/** One for each statement of the text. @type {(text: string) => Control[]} */
function controlsIn(text) {
  if (isOrdinary(text)) return [{ kind: 'statement' }];
  const controls = [];
  let inBody = false;
  for (const statement of statementsIn(text)) {
    if (!inBody) controls.push(controlOf(statement));
    inBody = inBody ? !/^end$/i.test(statement) : FUNCTION_BODY.test(statement);
  }
  return controls;
}

/** @type {(text: unknown) => Control} */
function classify(text) {
  if (typeof text !== 'string') return { kind: 'statement' };
  const controls = controlsIn(text), kinds = controls.map(({ kind }) => kind);
  if (controls.length === 1) return controls[0];
  if (!kinds.every((kind) => MAY_BE_MIXED.includes(kind))) return { kind: 'mixed' };
  return { kind: MAY_BE_MIXED.find((kind) => kinds.includes(kind)) ?? 'statement' };
}

module.exports = { classify, controlsIn, isOrdinary };
