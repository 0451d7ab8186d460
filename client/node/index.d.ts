/// <reference types="node" />
// Fence for Node: the SQLite extension, and ownership of a key through pg or better-sqlite3.

/** A better-sqlite3 `Database`. Only its shape is named, so that neither driver is required. */
export interface SqliteDatabase { loadExtension(path: string): unknown }
/** A `pg.Client`, connected or not. */
export interface PgClient { escapeLiteral(text: string): string }
export type Connection = SqliteDatabase | PgClient;
/**
 * Returns a new connection each time it is called, which Fence closes. `() => pool.connect()` works
 * too: a session keeps two of the pool's clients, and takes one more for each `transaction`.
 */
export type Connect<Db> = () => Db | PromiseLike<Db>;
/** A number must be a safe integer. */
export type Key = string | number | bigint;
/** The scheduled time of a job, not the clock's. A Date counts as whole Unix seconds. */
export type Tick = number | bigint | Date;
/**
 * Milliseconds, or text with the units ms, s, m, h and d, such as `'1h30m'`. Every call accepts
 * both. A variable for options that hold text needs a type such as `SessionOptions<Duration>`.
 */
export type Duration = number | string;
export type Work<Db, T> = (owner: Owner<Db>) => T | PromiseLike<T>;

/** Runs a statement in an open transaction, and returns its rows as objects, or `{ rows }`. */
export type RunStatement = (text: string, values: string[]) => unknown;
/**
 * An open transaction: a `pg` client or a better-sqlite3 `Database` that is in one, a transaction
 * of Knex, Kysely or Drizzle (on those two drivers), or a function for any other library.
 */
export type OpenTransaction =
  Connection | RunStatement | { isTransaction?: boolean } | { rollback(): unknown };

export interface Warning {
  /** Later releases may add events. */
  event: 'lost' | 'outage' | 'waiting' | 'not-released' | 'cannot-evict' | 'overtaken'
    | 'implausible-interval' | 'work-failed' | 'drain-expired' | 'waiting-for-connection'
    | 'left-fleet' | 'still-running' | 'stalled' | 'no-progress' | 'stuck' | string & {};
  /** One line, with control characters escaped. Its wording may change. */
  message: string;
  /** The session's. */
  label: string;
  namespace?: string;
  key?: string;
  /** That of the error behind it, such as `ZF001`. */
  code?: string;
  /** Where a shard's work threw. */
  trace?: string;
}

/** Such as `console`. If `warn` throws or rejects, the warning becomes a process warning. */
export interface Logger { warn(warning: Warning): unknown }

export interface SessionOptions<D = number> {
  /** The length of each lease, 100 to 86,400,000 ms. The default is 30,000. */
  lease?: D;
  /** Names this process to others, in up to 255 bytes. The default is `host:pid`. */
  label?: string;
  /** Gets the session's warnings. By default they are process warnings named `FenceWarning`. */
  logger?: Logger;
  /**
   * The renewals of a key end for good once its work has made no progress for this long, and the
   * key is lost with a quarter of its lease left. `Owner.progress` says what counts. It must be at
   * least `lease`. By default the key is kept, with a warning if the work of a leader or a shard
   * shows no progress for ten leases. `Infinity` turns that warning off too.
   */
  maxStall?: D;
}

export interface HoldOptions<D = number> {
  /** Renewals stop after this long, so that stuck work loses its key. */
  maxHold?: D;
  /** Ends the wait with the signal's reason. It has no effect once the key is acquired. */
  signal?: AbortSignal;
}

export interface ClaimOptions<D = number> extends HoldOptions<D> {
  /** Only for a namespace that is bound to shards, which accepts no other than the executor's. */
  writer?: string;
}

export interface AcquireOptions<D = number> extends HoldOptions<D> {
  /**
   * How long to wait for the key, and for a database that is unavailable. The default is no
   * limit, but then a session that has never reached the database fails at once.
   */
  wait?: D;
}

export interface OnceOptions<D = number> extends AcquireOptions<D> {
  /**
   * Skips the job if a run that succeeded began less than this long ago. It needs Fence 0.4 in the
   * database. A number that looks like seconds or hours logs a warning.
   */
  minInterval?: D;
  /** Called if the job is skipped because a later tick is done. The default logs a warning. */
  onOvertaken?: (storedTick: bigint) => unknown;
}

export interface Options<D = number> extends SessionOptions<D>, AcquireOptions<D> {}

export interface SignalOptions {
  /** Stops leading, or leaves the fleet, as SIGTERM does. */
  signal?: AbortSignal;
  /** False leaves SIGTERM and SIGINT to the application, which then aborts `signal`. */
  handleSignals?: boolean;
}

export interface LeadOptions<D = number> extends SessionOptions<D>, HoldOptions<D>, SignalOptions {}

export interface JoinOptions<D = number> {
  /**
   * How long a stopping shard waits for its work and admissions before it is released, 0 to
   * 86,400,000 ms. The default is 10,000.
   */
  drain?: D;
  /**
   * How long a new process waits before it is a member, 0 to 86,400,000 ms. The default is 10,000.
   * The wait ends early if a member leaves, or if no shard is taken.
   */
  warmup?: D;
}

/** The statement that asserts a key. Its values include the writer, which is a secret. */
export interface Assertion {
  /** With the driver's placeholders: `$1` on PostgreSQL, and `?` on SQLite. */
  text: string;
  /** With `?`, for Knex: `trx.raw(sql, values)`. */
  sql: string;
  /** For a template tag: `sql(strings, ...values)`. */
  strings: TemplateStringsArray;
  values: string[];
}

export interface Entry {
  idx: bigint;
  /** Null if the entry was written without an epoch. */
  epoch: bigint | null;
  payload: Buffer;
}

/**
 * Returns the one SQL statement that installs the SQL edition in a PostgreSQL database. Execute it
 * without parameters.
 * @throws {SetupError} if the package has none.
 */
export function sqlEdition(): string;

/**
 * Returns the path of the SQLite extension.
 * @throws {SetupError} if the package has none.
 */
export function loadablePath(): string;

/**
 * Loads Fence into a SQLite connection that does not have it.
 * @throws {SetupError} if that is impossible, or if the connection has an older Fence.
 */
export function load(db: SqliteDatabase): void;

/**
 * Returns the key's shard, counted from 0, as `fence_shard` does. It sends nothing.
 * @throws {RangeError} if the key is not 1 to 1,024 bytes, or `shards` is not 1 to 2^31 - 1.
 */
export function shardOf(key: Key, shards: number): number;

/**
 * Owns any number of keys on two connections, or one on SQLite. It connects at its first call, and
 * keeps the process alive until it is closed. Losses and long waits go to its `logger`.
 */
export class Session<Db extends Connection = Connection> {
  constructor(connect: Connect<Db>, options?: SessionOptions<Duration>);

  /**
   * Waits in line for a key. With `work`, it calls that, releases the key however it ends, and
   * returns its result. Without, it returns the owner, which the caller must release.
   * @param namespace the group of keys, which need not be created first
   * @throws {Contended} if the wait runs out. Without a limit, also if the call is inside `work`
   *   for the same key, or if this process released the key in a transaction that stays open for
   *   another second.
   * @throws {SetupError} if Fence is missing or too old.
   * @throws {ConnectionLost} if the login is refused, or the wait ends during an outage.
   * @throws {Refused} if `work` has used `assertOn` or `assertion`, throws, and has lost the key.
   *   That uncovers a refusal which an ORM has wrapped.
   */
  acquire<T>(namespace: string, key: Key, work: Work<Db, T>): Promise<T>;
  acquire<T>(namespace: string, key: Key, options: AcquireOptions<Duration>,
    work: Work<Db, T>): Promise<T>;
  acquire(namespace: string, key: Key, options?: AcquireOptions<Duration>): Promise<Owner<Db>>;

  /**
   * Like `acquire`, but takes the key without waiting, at an epoch that a queue or a shard assigned.
   * @throws {Refused} if the key has had this epoch or a higher one.
   */
  claim<T>(namespace: string, key: Key, epoch: number | bigint, work: Work<Db, T>): Promise<T>;
  claim<T>(namespace: string, key: Key, epoch: number | bigint, options: ClaimOptions<Duration>,
    work: Work<Db, T>): Promise<T>;
  claim(namespace: string, key: Key, epoch: number | bigint,
    options?: ClaimOptions<Duration>): Promise<Owner<Db>>;

  /**
   * Like `acquire`, unless this tick or a later one is done, also during the wait. The tick is done
   * when `owner.finish` commits or, without that call, when `work` returns.
   * @returns the result of `work`, or undefined if it was not called
   * @throws {FenceError} if `work` returns but the tick cannot count as done: its last transaction
   *   was rolled back, it used `owner.assertion` without `owner.finish`, or it left a transaction
   *   of `wrap` open, or one of `transaction` for over a second.
   * @throws {SetupError} also if the stored tick is days ahead of the clock and this one is not.
   */
  once<T>(namespace: string, key: Key, tick: Tick, work: Work<Db, T>): Promise<T | undefined>;
  once<T>(namespace: string, key: Key, tick: Tick, options: OnceOptions<Duration>,
    work: Work<Db, T>): Promise<T | undefined>;
  /** With `minInterval`, the tick may be null or left out. */
  once<T>(namespace: string, key: Key, tick: Tick | null | undefined,
    options: OnceOptions<Duration> & { minInterval: Duration },
    work: Work<Db, T>): Promise<T | undefined>;
  once<T>(namespace: string, key: Key,
    options: OnceOptions<Duration> & { minInterval: Duration },
    work: Work<Db, T>): Promise<T | undefined>;

  /**
   * Joins the processes that divide the namespace's shards among themselves. It returns after one
   * read, and balances in the background, also through outages. If that read meets one, the fleet
   * has no shards and keeps trying, and `wait` throws any final error that comes later.
   * @param namespace 1 to 255 bytes, for this fleet only
   * @param shards 1 to 4,096, and the same in every member
   * @param work is called for each gained shard, and must end when `shard.stopping` aborts. If it
   *   returns earlier, the shard is kept. If it throws, the error is logged, and the shard stops
   *   and is taken again after a pause, which doubles from 2 to 32 polls while it keeps failing.
   * @throws {TypeError} if `work` is a generator function.
   * @throws {SetupError} if the oldest member has another number of shards, Fence is missing or
   *   older than 0.3, or Citus distributes the database.
   * @throws {ConnectionLost} if the login is refused.
   */
  join(namespace: string, shards: number, work?: (shard: Shard<Db>) => unknown): Promise<Fleet<Db>>;
  join(namespace: string, shards: number, options: JoinOptions<Duration>,
    work?: (shard: Shard<Db>) => unknown): Promise<Fleet<Db>>;

  /**
   * Asks which member of a fleet owns the key's shard. The caller need not be a member.
   * @returns that member's label, or null if the shard has no owner
   * @throws {SetupError} if the oldest member has another number of shards, or Fence is too old.
   */
  locate(namespace: string, shards: number, key: Key): Promise<string | null>;

  /**
   * Ends all waits, leaves all fleets, releases all keys, and closes the connections. A fleet gets
   * its whole `drain`. Any other transaction that is still open after five seconds is rolled back.
   */
  close(): Promise<void>;
  /** The same as `close`, for `await using`. */
  [Symbol.asyncDispose](): Promise<void>;
}

/**
 * Waits for a key and calls `work`, and does so again whenever the key is lost or `work` throws an
 * error that passes, as docs/guide/drivers.md lists them. It also waits for a database that has not
 * started. SIGTERM and SIGINT release the key and abort `owner.signal`. `work` must then return or
 * throw, as it must after a loss. They do not end the process: if that still runs five seconds
 * later, a warning says so. Once it has led, it also outlasts ZF012 in its campaign.
 * @returns the result of `work` if that returns while it owns the key, or undefined after a signal
 * @throws {FenceError} the loss, if `maxStall` is set and `work` still runs a lease after a stall,
 *   or `maxStall` and a lease after any other loss. On PostgreSQL, that time does not begin in an
 *   outage. Nothing can end such work, so exit the process.
 * @throws any other error of `work`, and what `Session.acquire` throws.
 */
export function lead<Db extends Connection, T>(connect: Connect<Db>, namespace: string, key: Key,
  work: Work<Db, T>): Promise<T | undefined>;
export function lead<Db extends Connection, T>(connect: Connect<Db>, namespace: string, key: Key,
  options: LeadOptions<Duration>, work: Work<Db, T>): Promise<T | undefined>;

/**
 * Owns one key, and renews its lease in the background. Calls run one at a time, in order. After
 * the key is lost, every call rejects with `loss` and sends nothing. Write `Owner<pg.Client>` to
 * have the `db` of `transaction` checked: no other default than `any` fits every driver.
 */
export class Owner<Db = any> {
  private constructor(...internal: never[]);

  /**
   * Acquires a key in a session of its own, which keeps the process alive until the release.
   * @param connect opens a connection; it is called again for renewals and to reconnect
   * @param namespace the group of keys, which need not be created first
   * @param key the key to own
   * @throws {Contended} if the wait runs out.
   * @throws {SetupError} if Fence is missing or too old.
   * @throws {ConnectionLost} as `Session.acquire` does.
   */
  static acquire<Db extends Connection>(
    connect: Connect<Db>, namespace: string, key: Key,
    options?: Options<Duration>): Promise<Owner<Db>>;

  /**
   * Acquires a key as `acquire` does, calls `work`, and releases the key however `work` ends.
   * @returns the result of `work`
   */
  static run<Db extends Connection, T>(connect: Connect<Db>, namespace: string, key: Key,
    work: Work<Db, T>): Promise<T>;
  static run<Db extends Connection, T>(connect: Connect<Db>, namespace: string, key: Key,
    options: Options<Duration>, work: Work<Db, T>): Promise<T>;

  readonly namespace: string;
  readonly key: string;
  readonly epoch: bigint;
  /** A secret: pass it only as a parameter of a statement. */
  readonly writer: string;
  /**
   * Why the key is no longer owned, or null. It sends nothing. Besides a refusal or a release, the
   * reason can be that renewals have failed, or were ended by `maxStall` or `maxHold`, until only a
   * quarter of the lease is left.
   */
  readonly loss: FenceError | null;
  /** Aborted when the key is lost or released, with `loss` as its reason. */
  readonly signal: AbortSignal;

  /**
   * Waits for the key to be lost, and returns `loss`.
   * @param timeout the default is no limit. Only a wait with a limit counts as progress.
   */
  waitForLoss(timeout?: Duration): Promise<FenceError | null>;

  /**
   * Tells `maxStall` that the work goes on. It sends nothing, and does not undo a stall. An
   * assertion (also by `wrap`, `finish` or reading `assertion`), an append, and the start and the
   * commit of `transaction` count too, but no other statement. An opened key's progress is that of
   * its shard.
   */
  progress(): void;

  /**
   * Asks the database whether the key is still owned.
   * @throws {Refused} if it is not.
   */
  check(): Promise<void>;

  /**
   * Appends an entry to the key's log. Inside `transaction` it commits with the transaction.
   * @param payload bytes, or a string, which is stored as UTF-8
   * @returns the entry's idx
   * @throws {Refused} if the key is lost.
   * @throws {UnknownOutcome} if the reply is lost and two resends fail too.
   */
  append(payload: string | Uint8Array): Promise<bigint>;

  /**
   * Yields the log's entries, fetching about 4 MiB at a time.
   * @param fromIdx the lowest idx to yield; the default is 0
   */
  read(fromIdx?: bigint | number): AsyncGenerator<Entry, void, undefined>;

  /**
   * Stores a named value of the key, which its next owner gets too, and replaces any earlier one.
   * Inside `transaction` it commits with the transaction. It is safe to call again after an error.
   * @param name 1 to 255 bytes
   * @param value bytes, or a string, which is stored as UTF-8
   * @throws {Refused} if the key is lost.
   * @throws {ConnectionLost} if nothing was stored.
   * @throws {UnknownOutcome} if the reply is lost and a resend fails too.
   */
  put(name: string, value: string | Uint8Array): Promise<void>;

  /**
   * Reads a named value from the primary, or inside `transaction` in the transaction.
   * @returns its bytes, which may be empty, or null if there is no value of that name
   * @throws {Refused} if the key is no longer owned.
   */
  get(name: string): Promise<Entry['payload'] | null>;

  /**
   * Removes the start of the key's log for good. The next append continues after the last idx, even
   * if no entry is left. It commits and throws as `put` does.
   * @param throughIdx the highest idx to remove, at least 0
   * @returns the number of entries removed
   */
  trim(throughIdx: bigint | number): Promise<number>;

  /**
   * Runs `work` in a transaction that has asserted the key. It rolls back if `work` throws or the
   * key is lost, and commits otherwise.
   * @param work gets the driver's connection, which it must not keep, commit or close
   * @returns the result of `work`, once it is committed
   * @throws {Refused} if the key is lost.
   * @throws {ConnectionLost} if the connection broke and nothing was stored.
   * @throws {UnknownOutcome} if the commit got no reply.
   * @throws {FenceError} if `work` ignored an error, or ended the transaction as an ORM's would.
   */
  transaction<T>(work: (db: Db) => T | PromiseLike<T>): Promise<T>;

  /**
   * Asserts the key in the application's open transaction. If that is still open when the key is
   * released, the release and a tick commit with it; after a rollback, the lease expires.
   * With better-sqlite3, also under Drizzle, the call is synchronous, and `db` needs `load`.
   * @throws {Refused} if the key is lost.
   * @throws {SetupError} outside a transaction.
   */
  assertOn(db: OpenTransaction): Promise<void> | void;

  /**
   * Asserts the key as `assertOn` does, and marks the tick of `once` as done in that transaction,
   * which should be the job's last. The `db` of `transaction` is accepted too.
   */
  finish(db: OpenTransaction): Promise<void> | void;

  /**
   * The statement that asserts the key, for the application to run. The client cannot see that
   * transaction, so it must commit before the release. Prefer `assertOn`.
   * @throws {Refused} if the key is lost.
   */
  readonly assertion: Assertion;

  /**
   * Returns a view of a `pg.Pool` in which every transaction asserts the key. A statement outside a
   * transaction gets one, so run migrations on the pool itself. Statements throw as `transaction`
   * does, and cursors are refused. `end()` ends the pool itself.
   */
  wrap<Pool extends { totalCount: number }>(pool: Pool): Pool;

  /**
   * Gives the key up after the calls already made. An owner from `Owner.acquire` also closes its
   * connections. If the database cannot be reached, this logs a warning, and tries again
   * in the background.
   */
  release(): Promise<void>;
  /** The same as `release`, for `await using`. */
  [Symbol.asyncDispose](): Promise<void>;
  /** Omits the writer. */
  toJSON(): { namespace: string; key: string; epoch: string };
}

/** One member of a fleet. */
export interface Fleet<Db = any> {
  /** The sorted numbers of the shards that it holds and is not stopping. */
  readonly shards: number[];

  /**
   * Calls `work` with the key's shard, or with null if that is elsewhere or stopping. It sends
   * nothing. A drain waits for `work`.
   * @returns the result of `work`
   */
  admit<T>(key: Key, work: (shard: Shard<Db> | null) => T | PromiseLike<T>): Promise<T>;

  /**
   * Waits until the member has left. Meanwhile SIGTERM and SIGINT make it leave. As with `lead`,
   * only a second signal ends the process, and a warning tells of one that goes on running.
   * @throws the error that made it leave: one that does not pass, as docs/guide/drivers.md lists
   *   them, or a SetupError if the oldest member has another number of shards. ZF012 is
   *   transient once it has been a member.
   * @throws {Refused} if a shard stalls while its earlier work still runs. Nothing can end such
   *   work, so exit the process.
   */
  wait(options?: SignalOptions): Promise<void>;

  /**
   * Stops every shard, and returns when they are drained and released. It never throws. Inside a
   * shard's work or an admission, do not await it, because the drain waits for those.
   */
  leave(): Promise<void>;
  /** The same as `leave`, for `await using`. */
  [Symbol.asyncDispose](): Promise<void>;
}

/**
 * Owns one shard of a fleet. Its key is its number. The `transaction` calls of a member's shards
 * and opened keys share two connections, and a nested one gets another. For more, use `assertOn` or
 * `wrap` with a pool. When the shard is released or lost, their running statements are cancelled.
 */
export interface Shard<Db = any> extends Owner<Db> {
  readonly number: number;
  /**
   * Aborted when the shard is to move or is lost. Unless it is lost, it can still write until its
   * work and admissions have ended, or for `drain`. Then `signal` aborts too.
   */
  readonly stopping: AbortSignal;

  /**
   * Waits for `stopping`, and returns whether it is aborted.
   * @param timeout the default is no limit. Only a wait with a limit counts as progress.
   */
  waitForStop(timeout?: Duration): Promise<boolean>;

  /**
   * Takes a key of this shard, and returns its owner: the same one until that is released or
   * refused. It has no lease, and ends with the shard. On SQLite, call it outside `transaction`.
   * @param namespace any but the fleet's own
   * @throws {RangeError} if the key belongs to another shard, or the namespace is the fleet's.
   * @throws {Refused} if the shard is lost.
   * @throws {SetupError} if the role may not write the namespace.
   * @throws {Contended} if the key stays leased for a third of a lease, within 5 to 30 seconds.
   */
  open(namespace: string, key: Key): Promise<Owner<Db>>;

  /**
   * Gives the shard up without a drain, which rolls its open transaction back. A later poll takes
   * it again.
   */
  release(): Promise<void>;
}

/** No member of these errors contains a writer. Errors that do not concern Fence are the driver's. */
export class FenceError extends Error {
  constructor(message: string,
    options?: { code?: string | null; detail?: Record<string, unknown>; cause?: unknown });
  /** Fence's error code, such as `ZF001`, or null if the client found the fault. */
  readonly code: string | null;
  /** The JSON detail of that code. */
  readonly detail: Record<string, unknown>;
}

/** This process no longer owns the key. Stop its work: retrying never helps. */
export class Refused extends FenceError {
  /** True if the reply to this call's commit was lost, so that it may have been stored in time. */
  readonly inDoubt: boolean;
}
/** Another owner's lease was still running when the wait ended. */
export class Contended extends FenceError {}
/** The log already has another entry at this idx. */
export class Conflict extends FenceError {}
/** Fence is missing, too old or misconfigured. The message says what to do. */
export class SetupError extends FenceError {}
/** The connection broke and nothing was stored. The next call reconnects. */
export class ConnectionLost extends FenceError {}
/** The connection broke during a commit, which may or may not have happened. */
export class UnknownOutcome extends FenceError {}
