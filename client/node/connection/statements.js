'use strict';
// The client's statements, for each engine.

/**
 * `secret` is the index of the value that holds a writer.
 * @typedef {{sqlite: string, pg: string, secret?: number}} Sql
 */
/**
 * Runs a statement whose parameters are question marks, and gives its first row as an array, or a
 * promise of that.
 * @typedef {(sql: string, values: unknown[]) => any} Query
 */

/** A call as an owner begins with the namespace, the key, the epoch and the writer. */
const WRITER = 3;

/** @type {(text: string) => string} */
function numbered(text) {
  let count = 0;
  return text.replaceAll('?', () => `$${++count}`);
}

/** @type {(pg: string, sqlite?: string, secret?: number) => Sql} */
const each = (pg, sqlite = pg, secret) => ({ pg: numbered(pg), sqlite, secret });
/** @type {(name: string, count: number) => string} */
const call = (name, count) => `${name}(${Array(count).fill('?')})`;
/** @type {(name: string, count: number, secret?: number) => Sql} */
const action = (name, count, secret = WRITER) =>
  each(`SELECT fence.${call(name, count)}`, `SELECT ${call(name, count)}`, secret);
/**
 * Citus forwards a call to the key's node only if it is in no cast or subquery.
 * @type {(name: string, count: number, secret?: number) => Sql}
 */
const answer = (name, count, secret = WRITER) =>
  each(`SELECT answer::text FROM fence.${call(name, count)} answer`,
    `SELECT CAST(${call(name, count)} AS TEXT)`, secret);
/**
 * For a query that calls no volatile function of Fence, so pgpool-II would send it to a standby. A
 * router must give a locking clause to the primary. This one does not reach into the WITH query, so
 * it locks nothing, needs no privilege, and runs in a read-only transaction.
 * @type {(query: string) => string}
 */
const onPrimary = (query) => `WITH on_primary AS (${query}) SELECT * FROM on_primary FOR SHARE`;
/** @type {(pg: string, sqlite?: string) => Sql} */
const read = (pg, sqlite = pg.replaceAll('fence.', '')) => each(onPrimary(pg), sqlite);

// A page of a replay has up to 1,000 entries, and ends with the one that reaches this size.
const PAGE_BYTES = 4 << 20;
const XID = 'pg_catalog.pg_current_xact_id()::text AS xid';
const OF_KEY = 'WHERE namespace = ? AND key = ?';
/** @type {(name: string) => string} */
const has = (name) => `EXISTS (SELECT FROM pg_catalog.pg_proc WHERE proname = '${name}'`
  + " AND pronamespace = pg_catalog.to_regnamespace('fence'))";
// Looking the view up by its name would need a privilege on its schema.
const DISTRIBUTED = "EXISTS (SELECT FROM pg_catalog.pg_class WHERE relname = 'distributed'"
  + " AND relnamespace = pg_catalog.to_regnamespace('fence_internal'))::text";
const EXTENSION = "EXISTS (SELECT FROM pg_catalog.pg_extension WHERE extname = 'fence')::text";
const OWNERS = 'FROM fence.fence_candidates WHERE namespace = ? AND position = 0';
/** @type {(text: unknown) => boolean} */
const isTrue = (text) => text === 'true' || `${text}` === '1';

const SQL = {
  // The first column says whether Fence is too old. Every release has fence_version, and those from
  // 0.4.0 on have fence_once. A SQLite file may be older than the library.
  probe: read(`SELECT (${has('fence_version')} AND NOT ${has('fence_once')})::text,`
    + ` pg_catalog.current_setting('transaction_isolation'), ${DISTRIBUTED}, ${EXTENSION},`
    + ' current_user::text',
  "SELECT json_extract(fence_capabilities(), '$.format') + 0 < 7"),
  ping: read('SELECT 1'),
  once: answer('fence_once', 8, 2),
  campaign: answer('fence_campaign', 5, 2),
  acquire: answer('fence_acquire', 3),
  claim: answer('oplog_metadata_upsert', 4),
  resign: action('fence_resign', 3, 2),
  renew: action('fence_renew', 5),
  renewMany: answer('fence_renew_many', 2, 0),
  release: action('fence_release', 4),
  check: action('fence_check', 4),
  append: action('fenced_append', 6),
  put: action('fenced_put', 6),
  trim: action('fenced_drop_prefix', 5),
  // A standby raises 25006 for the second column. The check that follows cannot do that for it,
  // because a pooler may send the two statements to different servers.
  get: read(`SELECT (SELECT pg_catalog.encode(value, 'base64') FROM fence.fenced_values ${OF_KEY}`
    + ' AND name = ?), CASE WHEN pg_catalog.pg_is_in_recovery() THEN pg_catalog.txid_current() END',
  `SELECT (SELECT value FROM fenced_values ${OF_KEY} AND name = ?)`),
  last: read(`SELECT CAST(last_idx AS text) FROM fence.oplog_status ${OF_KEY}`),
  // Gives a row if the log has reached an idx, and has been trimmed through it.
  trimmed: read(`SELECT key FROM fence.oplog_status ${OF_KEY} AND last_idx >= ?`
    + ' AND coalesce(first_idx > ?, true)'),
  // Servers before 0.11.0 lack the function. Calling it there would abort a transaction.
  reportsTrims: read(`SELECT ${has('oplog_trimmed')}::text`,
    "SELECT count(*) > 0 FROM pragma_function_list WHERE name = 'oplog_trimmed'"),
  trimmedThrough: read('SELECT CAST(fence.oplog_trimmed(?, ?) AS text)'),
  // The server measures a large payload without fetching it. Beyond the page it is null.
  read: read('SELECT idx::text, epoch::text, CASE WHEN pg_catalog.sum(pg_catalog.length(payload))'
    + ` OVER (ROWS UNBOUNDED PRECEDING) - pg_catalog.length(payload) < ${PAGE_BYTES}`
    + " THEN pg_catalog.encode(payload, 'base64') END FROM fence.oplog_read(?, ?, ?, NULL, 1000)",
  'SELECT idx, epoch, payload FROM oplog_read(?, ?, ?, NULL, 1000)'),
  members: read(`SELECT key, CAST(epoch AS text) ${OWNERS} AND key >= 'member'`
    + ' ORDER BY since, key'),
  takenShards: read(`SELECT key ${OWNERS} AND key < 'member'`),
  // With OR in place of the union, it would read every shard.
  locate: read(`SELECT key, label, since ${OWNERS} AND key >= 'member'`
    + ` UNION ALL SELECT key, label, since ${OWNERS} AND key = ? ORDER BY since, key`),
  // What the owner's open transaction waits for. After SET ROLE, only its locks may be visible.
  waitsFor: read("SELECT 'process ' || pid || CASE WHEN cardinality(blockers) > 0"
    + " THEN ' waits for a lock of process ' || array_to_string(blockers, ' or ')"
    + " WHEN idle_since IS NOT NULL THEN ' waits for the application' ELSE ' waits for no lock' END"
    + ` FROM fence.fence_holders, pg_blocking_pids(pid) AS blockers ${OF_KEY} AND state = 'current'`
    + ' ORDER BY cardinality(blockers) DESC, since LIMIT 1'),
  xid: read(`SELECT ${XID}`),
  // Fails with 22P02 in any other transaction than the given one. Plain SQL has no RAISE.
  requireXid: read("SELECT CASE WHEN pg_catalog.pg_current_xact_id()::text = ? THEN '0'"
    + " ELSE 'the transaction of fencedb has ended early' END::integer"),
  status: read('SELECT pg_catalog.pg_xact_status(?::xid8)'),
  // Fails with 25P02 in an aborted transaction. Unlike a SELECT, it takes no snapshot.
  requireSound: each('SHOW transaction_read_only'),
  // A read-only transaction gets no row. Only the server knows which those are. Fence is called
  // first, because the SQL edition has a shorter way for a transaction that has no ID yet.
  assertIfWritable: each(`SELECT fence.${call('fence_assert', 4)}::text, ${XID},`
    + ' pg_catalog.pg_backend_pid()::text'
    + " WHERE pg_catalog.current_setting('transaction_read_only') = 'off'", '', WRITER),
  // Whether a backend's transaction has written, apart from its assertions. Each of those takes a
  // transaction ID, so only the locks tell. A table that it has created or dropped may have no row.
  hasWritten: read('SELECT EXISTS (SELECT FROM pg_catalog.pg_locks AS l'
    + ' LEFT JOIN pg_catalog.pg_class AS c ON c.oid = l.relation'
    + " WHERE l.pid = ? AND l.locktype IN ('relation', 'object')"
    + " AND l.mode NOT IN ('AccessShareLock', 'RowShareLock', 'SIReadLock')"
    + " AND (c.relkind IN ('i', 'S', 't') OR c.relname = 'assertion'"
    + " AND c.relnamespace = pg_catalog.to_regnamespace('fence_internal')) IS NOT TRUE)::text"),
  // The label and epoch of the first known owner after an epoch, whether or not it still is one.
  successor: read(`SELECT next_label, next_epoch FROM fence.fence_history ${OF_KEY}`
    + ` AND next_epoch > ? UNION ALL SELECT label, epoch ${OWNERS} AND key = ? AND epoch > ?`
    + ' ORDER BY 2 LIMIT 1'),
  // In Unix milliseconds.
  clock: read('SELECT floor(extract(epoch FROM pg_catalog.clock_timestamp()) * 1000)::text',
    "SELECT CAST((julianday('now') - 2440587.5) * 86400000 AS INTEGER)"),
  beginReadOnly: each('BEGIN READ ONLY'),
  begin: each('BEGIN', 'BEGIN IMMEDIATE'),
  beginReadCommitted: each('BEGIN ISOLATION LEVEL READ COMMITTED', 'BEGIN IMMEDIATE'),
  savepoint: each('SAVEPOINT fence_owner'),
  lend: each("SELECT fence_config('lent', 1)"),
  releaseSavepoint: each('RELEASE fence_owner'),
  commit: each('COMMIT'),
  rollback: each('ROLLBACK'),
};

/**
 * Each poll in a form for PostgreSQL that resigns if it loses. A volatile function in FROM runs
 * once, and only CASE fixes the order of evaluation.
 * @type {Map<Sql, Sql>}
 */
const TRIES = new Map([SQL.campaign, SQL.once].map((poll) => [poll, { ...poll,
  pg: `${poll.pg} WHERE CASE WHEN answer->'position' IS NULL THEN true`
    + ' ELSE fence.fence_resign($1, $2, $3) IS NOT NULL END' }]));

/**
 * A call as an owner that any library can run: its parameters and its result are all text. On
 * PostgreSQL, an assertion also gives the transaction's ID.
 * @type {(lease: {session: {sqlite: boolean}, me: unknown[]}, name: string, ...rest: string[]) =>
 *   [string, string[]]}
 */
function portable({ session, me }, name, ...rest) {
  const more = ', ?'.repeat(rest.length), call = `fence.${name}(?, ?, ?::text::bigint, ?${more})`;
  const sql = session.sqlite ? `SELECT ${name}(?, ?, CAST(? AS INTEGER), ?${more})`
    : name === 'fence_assert' ? `SELECT ${call}::text, ${XID}`
      : `SELECT answer::text FROM ${call} answer`;
  return [sql, [...me.map(String), ...rest]];
}

/**
 * The same statements on a connection of the client's. pg needs no cast, and Citus forwards none.
 * @type {(call: (sql: Sql, values: unknown[]) => Promise<{rows: any[][]}>) => Query}
 */
const asQuery = (call) => async (sql, values) =>
  (await call(each(sql.replace('::text::bigint', ''), sql, WRITER), values)).rows[0];

module.exports = { PAGE_BYTES, SQL, TRIES, WRITER, asQuery, isTrue, numbered, portable };
