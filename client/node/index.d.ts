/// <reference types="node" />
// Fence for Node: the SQLite extension, and ownership of a key through pg or better-sqlite3.

/** A better-sqlite3 `Database`. Only its shape is named, so that neither driver is required. */
export interface SqliteDatabase {
  /**
   * The driver's method, by which the type is recognised.
   * @param path The extension's file.
   */
  loadExtension(path: string): unknown;
}
/** A `pg.Client`, connected or not. */
export interface PgClient {
  /**
   * The driver's method, by which the type is recognised.
   * @param text The text to quote.
   */
  escapeLiteral(text: string): string;
}
/** A connection of either driver. */
export type Connection = SqliteDatabase | PgClient;
/**
 * Returns a new connection each time it is called. Fence closes those connections. `() =>
 * pool.connect()` works too: a session keeps two of the pool's clients, and takes one more for each
 * `transaction`. With `maxConnections`, it keeps up to that many, so the pool must have more.
 */
export type Connect<Db> = () => Db | PromiseLike<Db>;
/**
 * A key is stored as text, so `17` and `'17'` are the same key. A number must be a safe integer.
 */
export type Key = string | number | bigint;
/**
 * Identifies a run of a job. Pass the time for which the run was scheduled, not the current time. A
 * Date counts as whole Unix seconds. Text must be a calendar date such as `'2027-01-31'`, which
 * stands for that date's midnight in UTC. Use that for a daily job.
 */
export type Tick = number | bigint | Date | string;
/**
 * Milliseconds, or text with units from ms to weeks, such as `'1h30m'` or `'5 min'`. Every call
 * accepts both.
 *
 * The types of options hold numbers by default. To declare a variable whose options hold text,
 * write a type such as `SessionOptions<Duration>`.
 */
export type Duration = number | string;
/**
 * A function that runs as the owner of a key. If it returns a generator or an Observable, which
 * would run without that owner, it fails with a `TypeError`.
 */
export type Work<Db, T> = (owner: Owner<Db>) => T | PromiseLike<T>;

/** Runs a statement in an open transaction, and returns its rows as objects, or `{ rows }`. */
export type RunStatement = (text: string, values: string[]) => unknown;
/**
 * An open transaction, in one of these forms:
 *
 * - a `pg` client or a better-sqlite3 `Database` that is in a transaction;
 * - a transaction of Knex, Kysely or Drizzle, on one of those two drivers;
 * - a transaction of postgres.js, or of Drizzle on it;
 * - for any other library, a `RunStatement` function.
 */
export type OpenTransaction =
  Connection | RunStatement | { isTransaction?: boolean } | { rollback(): unknown }
  | { savepoint: Function };

/** What a session passes to its `Logger`, also to `info`. */
export interface Warning {
  /** What happened. Later releases may add events. */
  event: 'acquired' | 'released' | 'lost' | 'waiting' | 'outage' | 'outage-continues'
    | 'outage-ended' | 'not-released' | 'cannot-evict' | 'overtaken' | 'implausible-interval'
    | 'work-failed' | 'drain-expired' | 'waiting-for-connection' | 'left-fleet' | 'still-running'
    | 'stalled' | 'no-progress' | 'stuck' | 'overrun' | 'left-open' | 'never-current'
    | 'skipped' | 'done-despite-failure' | 'not-done' | 'abandoned' | 'calls-queued' | string & {};
  /** One line, with control characters escaped. Its wording may change. */
  message: string;
  /** The same line, under the name that pino reads. It is always set. */
  msg?: string;
  /** The session's label. */
  label: string;
  /** The namespace of the key or the fleet, if the warning is about one. */
  namespace?: string;
  /** The key, if the warning is about one. */
  key?: string;
  /** The key's epoch in decimal, once the key is owned. JSON has no bigint. */
  epoch?: string;
  /** In an outage, the `host:port` that the session connected to last, or an empty text. */
  host?: string;
  /** In an outage, the milliseconds since it began. */
  durationMs?: number;
  /** The code of the error that caused the warning, such as `ZF001`. */
  code?: string;
  /** The stack trace, if the work of a leader or a shard threw. */
  trace?: string;
}

/** Receives a session's events. `console` is one, and so is a logger of pino or winston. */
export interface Logger {
  /**
   * Is called for each warning. If it throws or rejects, the warning becomes a process warning.
   * @param warning What happened, and to which key.
   */
  warn(warning: Warning): unknown;
  /**
   * Is called for `acquired`, `released`, `skipped`, and the `waiting` of a leader's standby. Its
   * errors are ignored. A console's `info` is never called, because it writes to standard output.
   * @param event What happened, and to which key.
   */
  info?(event: any): unknown;
}

/** Options of `Session`, which `lead`, `Owner.acquire` and `Owner.run` accept too. */
export interface SessionOptions<D = number> {
  /**
   * Milliseconds for which each renewal keeps other processes out, 100 to 86,400,000.
   * @defaultValue 30000
   */
  lease?: D;
  /** Names this process to others, in up to 255 bytes. The default is `host:pid`. */
  label?: string;
  /** Gets the session's events. By default its warnings are process warnings, `FenceWarning`. */
  logger?: Logger;
  /**
   * Milliseconds without progress after which a key is no longer renewed; at least `lease`. The key
   * is then lost when a quarter of its lease is left. `Owner.progress` says what counts as
   * progress. By default the key is kept, and a warning is logged if the work of a leader or a
   * shard, or a job without `maxHold`, shows no progress for ten leases.
   * `Infinity` keeps the key without that warning.
   */
  maxStall?: D;
}

/** Options that only `Session` has. */
export interface ConnectionOptions {
  /**
   * The most connections to PostgreSQL, at least 3. One renews, one is kept for calls such as
   * `acquire`, and calls and transactions share the rest in order of arrival. A transaction waits
   * for a connection while its key is owned. Nested transactions, and a fleet's two, may exceed the
   * limit. By default, all calls share one connection, and transactions have no limit. Set it if
   * many callers share the session, as when each request takes a key. SQLite ignores it.
   */
  maxConnections?: number;
}

/** Options of every call that takes a key. */
export interface HoldOptions<D = number> {
  /**
   * Milliseconds after which the lease is no longer renewed, even if the work is healthy; at least
   * 1. The default is no limit.
   */
  maxHold?: D;
  /**
   * Ends the wait for the key, so that the call rejects with the signal's reason. Once the key is
   * acquired, its only effect is that a job no longer repeats its mark after a lost connection. To
   * have a cancelled job repeated, call `signal.throwIfAborted()` in its work.
   */
  signal?: AbortSignal;
}

/** Options of `Session.claim`. */
export interface ClaimOptions<D = number> extends HoldOptions<D> {
  /**
   * The writer of the shard's executor. Pass it only for a namespace that is bound to shards, which
   * accepts no other writer. Then keep one owner for each key, because a second would have the same
   * epoch and writer. By default a new writer is generated.
   */
  writer?: string;
}

/** Options of `Session.acquire`. */
export interface AcquireOptions<D = number> extends HoldOptions<D> {
  /**
   * Milliseconds to wait for the key, and for a database that is unavailable. The default is no
   * limit. Without a limit, a session that has never reached the database fails at once.
   *
   * On PostgreSQL, a positive wait ends at most 2 s late, or 3 s for `Owner.acquire` and
   * `Owner.run`, with `ConnectionLost` if the database has not answered. Only a session's first
   * connection may take longer. 0 makes one attempt, even if other calls wait for the key.
   */
  wait?: D;
}

/** Options of `Session.once`. */
export interface OnceOptions<D = number> extends AcquireOptions<D> {
  /**
   * Skips the job if a successful run began less than this many milliseconds ago. By default there
   * is no interval. A number that looks like seconds or hours logs a warning.
   */
  minInterval?: D;
  /**
   * Is called with the later tick, if the job is skipped because a later tick is done. The default
   * logs a warning.
   */
  onOvertaken?: (storedTick: bigint) => unknown;
}

/** Options of `Owner.acquire` and `Owner.run`. */
export interface Options<D = number> extends SessionOptions<D>, AcquireOptions<D> {}

/** Options of `Fleet.wait`, which `lead` accepts too. */
export interface SignalOptions {
  /** Aborting it stops the leader, or makes the member leave its fleet, as SIGTERM does. */
  signal?: AbortSignal;
  /**
   * False leaves SIGTERM and SIGINT to the application, which should then abort `signal`.
   * @defaultValue true
   */
  handleSignals?: boolean;
}

/** Options of `lead`. */
export interface LeadOptions<D = number> extends SessionOptions<D>, HoldOptions<D>, SignalOptions {
  /**
   * After an error of `work` that would end `lead`, releases the key, logs the error, pauses, and
   * campaigns again. The pause doubles from 2 to 32 times a tenth of the lease, or times 1 s if
   * that is less. It starts again when `work` has run for as long as the longest pause.
   * @defaultValue false
   */
  retry?: boolean;
}

/** Options of `Session.join`. */
export interface JoinOptions<D = number> {
  /**
   * Milliseconds for which a stopping shard waits for its work and admissions to end before it is
   * released, 0 to 86,400,000.
   * @defaultValue 10000
   */
  drain?: D;
  /**
   * Milliseconds for which a new process takes no shard, 0 to 86,400,000. The wait ends early if a
   * member leaves, or if no shard is taken.
   * @defaultValue 10000
   */
  warmup?: D;
}

/** The SQL and the parameters that assert a key, from `Owner.assertion`. */
export interface Assertion {
  /** The SQL with the driver's placeholders: `$1` on PostgreSQL, and `?` on SQLite. */
  text: string;
  /** The SQL with `?` as placeholders, for Knex: `trx.raw(sql, values)`. */
  sql: string;
  /** The SQL in parts, for a template tag: `sql(strings, ...values)`. */
  strings: TemplateStringsArray;
  /** The parameters. They include the writer, which is a secret, so do not log them. */
  values: string[];
}

/** One entry of a key's log. */
export interface Entry {
  /** The entry's position in the log. */
  idx: bigint;
  /** The epoch at which it was written, or null if it was written without one. */
  epoch: bigint | null;
  /** The entry's content. */
  payload: Buffer;
}

/**
 * Returns the one SQL statement that installs the SQL edition in a PostgreSQL database. Execute it
 * without parameters.
 * @throws {SetupError} if the package has none, or is in a bundle.
 */
export function sqlEdition(): string;

/**
 * Returns the path of the SQLite extension.
 * @throws {SetupError} if the package has none, or is in a bundle.
 */
export function loadablePath(): string;

/**
 * Loads Fence into a SQLite connection that does not have it.
 * @param db A connection of your own. Fence loads itself into those that `connect` returns.
 * @throws {SetupError} if that is impossible, or if the connection has a Fence older than 0.4.0.
 */
export function load(db: SqliteDatabase): void;

/**
 * Returns the key's shard, counted from 0, as the SQL function `fence_shard` does. It sends
 * nothing.
 * @param key 1 to 1,024 bytes.
 * @param shards The number of shards, 1 to 2^31 - 1.
 * @throws {RangeError} if an argument is out of range.
 */
export function shardOf(key: Key, shards: number): number;

/** Options of `followOwner`. */
export interface FollowOptions {
  /**
   * Makes a statement throw `Refused` if no owner is current, except in `unfenced`. Use it in a
   * worker process, to find the calls that have lost their context. A later call cannot turn it off.
   * @defaultValue false
   */
  requireOwner?: boolean;
}

/**
 * Hooks node-postgres, so that each transaction asserts the keys of the current owners. Call it once
 * at start-up. It changes a pool or a client in place, and returns it. Of the module it returns a
 * copy, whose new pools and clients are hooked.
 *
 * An owner is current in the work of `acquire`, `once`, `claim`, `admit` and `use`, and in that of
 * a leader, a shard or a periodic job. A statement has the owners that were current at its call, at
 * its client's checkout, and at its BEGIN. Without any, nothing changes.
 *
 * It needs pg 8.11 or later. It throws `SetupError` for another driver, a proxy that only forwards
 * reads, or a client of a pool that is not hooked. The first call does so too while a shard's work
 * or an admission runs.
 * @param target A `pg.Pool`, a `pg.Client`, or the module `pg`.
 * @param options Whether a statement needs an owner.
 */
export function followOwner<Target extends object>(target: Target, options?: FollowOptions): Target;
// A callback whose result is ignored, such as MikroORM's onPoolCreated, may have this type.
export function followOwner(target: object): void;

/**
 * Keeps Prisma from running one owner's calls in another's context. Pass it to `$extends` of a
 * client whose adapter has a hooked pool, and use only the client that results. The first call in a
 * block throws `SetupError` if the pool is not hooked.
 * @param client The client, which Prisma passes.
 */
export function prismaExtension<Client>(client: Client): Client;

/**
 * Returns the owner of the innermost enclosing block, if there is one. A shard's work and an
 * admission count only after `followOwner`.
 */
export function currentOwner(): Owner | undefined;

/**
 * Calls `work` without a current owner, and returns its result. Use it for VACUUM, and to start a
 * timer or a worker that should outlive its block. A transaction that has already asserted a key
 * still needs that key to commit.
 * @param work Its statements are not fenced, nor are those of the tasks that it starts.
 */
export function unfenced<T>(work: () => T | PromiseLike<T>): Promise<T>;

/**
 * Work in the background, from `Session.every` or `Session.leader`. It logs each error, pauses, and
 * tries again. It handles no signal, and keeps the process alive until it is stopped or its session
 * closes.
 */
export interface Handle {
  /**
   * Whether stuck work keeps this handle from campaigning. That is a leader's work which still runs
   * one lease after its loss, or three abandoned runs of a job. Let your liveness check fail then.
   */
  readonly isStuck: boolean;
  /**
   * Waits for the work to end, and then releases the key. A leader's `signal` is aborted at once,
   * its writes are refused, and its lease is no longer renewed. A job's run goes on as the owner.
   * It does not wait for abandoned runs, nor for the work that calls it.
   * @param timeout Milliseconds for which it waits, 10,000 by default.
   */
  stop(timeout?: Duration): Promise<void>;
  /** Stops it at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void>;
}

/** A leader that shares a session, from `Session.leader`. */
export interface Leader<Db = any> extends Handle {
  /** Whether this process believes that it leads. It fences nothing, so write inside `use`. */
  readonly isLeader: boolean;
  /** The epoch of the present term, or null unless this process leads. */
  readonly epoch: bigint | null;
  /**
   * `Owner.use` for the leader's owner. It throws `Refused` unless this process leads.
   * @param work Runs with that owner current.
   */
  use<T>(work: Work<Db, T>): Promise<T>;
}

/**
 * Owns any number of keys. It opens two connections at its first call, or one on SQLite, and one
 * for each open `transaction`. With `maxConnections`, calls that overlap open further ones too.
 * It keeps the process alive until it is closed. Losses and long waits go to its `logger`.
 */
export class Session<Db extends Connection = Connection> {
  /**
   * Creates a session, without connecting yet.
   * @param connect Opens a connection. It is called again for renewals and to reconnect.
   * @param options May be left out.
   */
  constructor(connect: Connect<Db>, options?: SessionOptions<Duration> & ConnectionOptions);

  /**
   * Waits in line for a key. With `work`, it calls `work`, releases the key however `work` ends,
   * and returns its result. Without `work`, it returns the owner, which the caller must release.
   * @param namespace The group of keys, 1 to 255 bytes. It need not be created first.
   * @param key The key to own, 1 to 1,024 bytes.
   * @param options May be left out.
   * @param work Runs as the key's owner.
   * @throws {Contended} if the wait runs out. A wait without a limit also throws it instead of
   *   waiting for itself: if the call is inside `work` for the same key, or if this process
   *   released the key in a transaction that stays open for another second.
   * @throws {SetupError} if Fence is missing or too old.
   * @throws {ConnectionLost} if the first login is refused, or the wait ends during an outage.
   * @throws {Refused} instead of the error of `work`, if the key is lost and `work` has used
   *   `assertOn` or `assertion`. So you see a refusal even if an ORM has wrapped it.
   */
  acquire<T>(namespace: string, key: Key, work: Work<Db, T>): Promise<T>;
  acquire<T>(namespace: string, key: Key, options: AcquireOptions<Duration>,
    work: Work<Db, T>): Promise<T>;
  acquire(namespace: string, key: Key, options?: AcquireOptions<Duration>): Promise<Owner<Db>>;

  /**
   * Like `Session.acquire`, but takes the key without waiting, at an epoch that a queue or a shard
   * assigned.
   * @param namespace The group of keys, 1 to 255 bytes. It need not be created first.
   * @param key The key to own, 1 to 1,024 bytes.
   * @param epoch The assigned epoch.
   * @param options May be left out.
   * @param work Runs as the key's owner.
   * @throws {Refused} if the key has had this epoch or a higher one.
   */
  claim<T>(namespace: string, key: Key, epoch: number | bigint, work: Work<Db, T>): Promise<T>;
  claim<T>(namespace: string, key: Key, epoch: number | bigint, options: ClaimOptions<Duration>,
    work: Work<Db, T>): Promise<T>;
  claim(namespace: string, key: Key, epoch: number | bigint,
    options?: ClaimOptions<Duration>): Promise<Owner<Db>>;

  /**
   * Runs `work` as a scheduled job. It waits for the key as `Session.acquire` does, and skips the
   * job if this tick or a later one is done, or becomes done during the wait.
   *
   * The tick is done when the transaction given to `Owner.finish` commits. Without that call, it is
   * done when `work` returns, whatever errors `work` has caught. To have a run repeated, let its
   * error leave `work`. A skip is logged.
   * @param namespace The group of keys, 1 to 255 bytes. It need not be created first.
   * @param key The job's name, 1 to 1,024 bytes.
   * @param tick Identifies this run. With the option `minInterval`, it may be null or left out.
   * @param options May be left out.
   * @param work The job, which runs as the key's owner.
   * @returns the result of `work`, or undefined if the job was skipped
   * @throws {FenceError} if `work` returns but the job stays due, as when `finish` has not committed
   *   or `work` has left a transaction open. See "When a job is done" in docs/reference/clients.md.
   * @throws {TypeError} if the tick is text, but no date of the calendar.
   * @throws {SetupError} if the stored tick is days ahead of the clock, and this tick is not.
   * @throws any error of `work`, and what `Session.acquire` throws.
   */
  once<T>(namespace: string, key: Key, tick: Tick, work: Work<Db, T>): Promise<T | undefined>;
  once<T>(namespace: string, key: Key, tick: Tick, options: OnceOptions<Duration>,
    work: Work<Db, T>): Promise<T | undefined>;
  once<T>(namespace: string, key: Key, tick: Tick | null | undefined,
    options: OnceOptions<Duration> & { minInterval: Duration },
    work: Work<Db, T>): Promise<T | undefined>;
  once<T>(namespace: string, key: Key,
    options: OnceOptions<Duration> & { minInterval: Duration },
    work: Work<Db, T>): Promise<T | undefined>;

  /**
   * Makes this process a member of a fleet: the processes that divide a namespace's shards among
   * themselves. It returns after one read, and balances in the background, also through outages.
   *
   * If the database is unreachable, it returns a fleet without shards that keeps trying. If an
   * error below then occurs later, `Fleet.wait` throws it.
   * @param namespace The fleet's name, 1 to 255 bytes. Use this namespace for nothing else.
   * @param shards The number of shards, 1 to 4,096. All members must use the same number.
   * @param options May be left out.
   * @param work Is called with each shard that the member gains, and must end when `shard.stopping`
   *   aborts. If it returns earlier, the shard is kept. If it throws, the error is logged, and the
   *   shard stops and is taken again after a pause. The pause doubles with each failure in a row,
   *   from 2 to 32 polls. A member polls every second, or ten times per lease if that is more
   *   often.
   * @throws {TypeError} if `work` is a generator function.
   * @throws {SetupError} if the oldest member has another number of shards, Fence is missing or
   *   too old, or Citus distributes the database.
   * @throws {ConnectionLost} if the first login is refused.
   */
  join(namespace: string, shards: number, work?: (shard: Shard<Db>) => unknown): Promise<Fleet<Db>>;
  join(namespace: string, shards: number, options: JoinOptions<Duration>,
    work?: (shard: Shard<Db>) => unknown): Promise<Fleet<Db>>;

  /**
   * Asks which member of a fleet owns the key's shard. The caller need not be a member.
   * @param namespace The fleet's name.
   * @param shards The fleet's number of shards.
   * @param key The key to look for.
   * @returns that member's label, or null if the shard has no owner
   * @throws {SetupError} if the oldest member has another number of shards, or Fence is too old.
   */
  locate(namespace: string, shards: number, key: Key): Promise<string | null>;

  /**
   * Starts to campaign for a key in the background, and again after each loss.
   * @param namespace The group of keys, 1 to 255 bytes.
   * @param key The key to own, 1 to 1,024 bytes.
   * @param work Is called at the start of each term. If it returns, the term goes on, and so do the
   *   tasks that it has started. If it throws, the key is released. It must end when the key is lost.
   *   After an error, the handle pauses as `lead` does with `retry`.
   */
  leader(namespace: string, key: Key, work?: Work<Db, unknown>): Leader<Db>;

  /**
   * Starts to run a job once in each period, in one of the processes that have called this.
   *
   * Only the present period's job runs, also at the start. A failed run is retried until the period
   * ends, which repeats what it had committed, unless it has called `Owner.finish`. The first
   * pause is a fifth of the lease, or 2 s if that is less. Each failed run of a tick doubles it,
   * up to an hour.
   *
   * A run that still goes on one lease after it has lost its key is abandoned, and later runs
   * start. Its writes stay refused, but it keeps any client that it has taken from your pool.
   * @param namespace The group of keys, 1 to 255 bytes.
   * @param key The job's name, 1 to 1,024 bytes.
   * @param period Whole seconds, as milliseconds or as text. Periods count from 1970 by the
   *   database's clock, so those of `'1d'` begin at midnight UTC.
   * @param options `maxHold` limits the time for which a run's lease is renewed.
   * @param work Is called with the owner and the tick: the period's start in Unix seconds.
   */
  every(namespace: string, key: Key, period: Duration,
    work: (owner: Owner<Db>, tick: number) => unknown): Handle;
  every(namespace: string, key: Key, period: Duration, options: { maxHold?: Duration },
    work: (owner: Owner<Db>, tick: number) => unknown): Handle;

  /**
   * Ends all waits, leaves all fleets, releases all keys, and closes the connections. A fleet gets
   * its whole `drain`. Any other transaction that is still open after five seconds is rolled back.
   * A handle's work gets ten seconds to end, but that of `once` or `acquire` is not awaited.
   */
  close(): Promise<void>;
  /** The same as `close`, for `await using`. */
  [Symbol.asyncDispose](): Promise<void>;
}

/**
 * Waits for the database and the key, and calls `work` as the key's owner. It campaigns again
 * whenever the key is lost or cannot be checked, or `work` throws a transient error or finds the
 * disk full (see docs/reference/errors.md). Once a campaign has been answered, no error of the
 * database ends it, except logins that are refused for ten leases without a break.
 *
 * SIGTERM and SIGINT abort `owner.signal`. `work` must then return or throw, as it must after a
 * loss. The key is released when it has, or else after ten seconds. Meanwhile the owner's writes are
 * refused, and its lease is not renewed. The first signal does not end the process. If the process
 * still runs five seconds after the release, a warning says so.
 * @param connect Opens a connection. It is called again for renewals and to reconnect.
 * @param namespace The group of keys, 1 to 255 bytes. It need not be created first.
 * @param key The key to own, 1 to 1,024 bytes.
 * @param options May be left out.
 * @param work Is called each time that this process becomes the leader.
 * @returns the result of `work`, if `work` returns while it owns the key; undefined after a signal
 * @throws {FenceError} if `maxStall` is set and `work` is stuck; the error is the owner's `loss`.
 *   Work is stuck if it still runs one lease after a loss by a stall, or `maxStall` plus one lease
 *   after any other loss. On PostgreSQL, that time does not begin during an outage. Nothing can end
 *   stuck work, so exit the process.
 * @throws any other error of `work` unless `retry` is set, and what `Session.acquire` throws.
 */
export function lead<Db extends Connection, T>(connect: Connect<Db>, namespace: string, key: Key,
  work: Work<Db, T>): Promise<T | undefined>;
export function lead<Db extends Connection, T>(connect: Connect<Db>, namespace: string, key: Key,
  options: LeadOptions<Duration>, work: Work<Db, T>): Promise<T | undefined>;

/**
 * Owns one key, and renews its lease in the background. Calls run one at a time, in order. After
 * the key is lost, every call rejects with `loss` and sends nothing.
 *
 * Where you name this type, write `Owner<pg.Client>`. With a plain `Owner`, the `db` of
 * `transaction` is `any`.
 */
export class Owner<Db = any> {
  private constructor(...internal: never[]);

  /**
   * Acquires a key in a new session, which keeps the process alive until you release the key.
   * @param connect Opens a connection. It is called again for renewals and to reconnect.
   * @param namespace The group of keys, 1 to 255 bytes. It need not be created first.
   * @param key The key to own, 1 to 1,024 bytes.
   * @param options May be left out.
   * @throws {Contended} if the wait runs out.
   * @throws {SetupError} if Fence is missing or too old.
   * @throws {ConnectionLost} if the first login is refused, or the wait ends during an outage.
   */
  static acquire<Db extends Connection>(connect: Connect<Db>, namespace: string, key: Key,
    options?: Options<Duration>): Promise<Owner<Db>>;

  /**
   * Acquires a key as `Owner.acquire` does, calls `work`, and releases the key however `work` ends.
   * @param connect Opens a connection. It is called again for renewals and to reconnect.
   * @param namespace The group of keys, 1 to 255 bytes. It need not be created first.
   * @param key The key to own, 1 to 1,024 bytes.
   * @param options May be left out.
   * @param work Runs as the key's owner.
   * @returns the result of `work`
   */
  static run<Db extends Connection, T>(connect: Connect<Db>, namespace: string, key: Key,
    work: Work<Db, T>): Promise<T>;
  static run<Db extends Connection, T>(connect: Connect<Db>, namespace: string, key: Key,
    options: Options<Duration>, work: Work<Db, T>): Promise<T>;

  /** The key's namespace. */
  readonly namespace: string;
  /** The key, as text. */
  readonly key: string;
  /** The number that rises with each new owner of the key. */
  readonly epoch: bigint;
  /** The secret that identifies this owner in SQL. Pass it only as a parameter. */
  readonly writer: string;
  /**
   * Why the key is no longer owned, or null. It sends nothing. The reason can be a refusal, a
   * release, or that only a quarter of the lease is left. That last case follows when renewals keep
   * failing, or when `maxStall` or `maxHold` has ended them.
   */
  readonly loss: FenceError | null;
  /** Aborted when the key is lost or released, with `loss` as its reason. */
  readonly signal: AbortSignal;

  /**
   * Waits for the key to be lost, and returns `loss`, which is null after a timeout.
   * @param timeout In milliseconds. The default is no limit. Only a wait with a limit counts as
   *   progress.
   */
  waitForLoss(timeout?: Duration): Promise<FenceError | null>;

  /**
   * Tells `maxStall` that the work goes on. It sends nothing, and does not undo a stall.
   *
   * These count as progress too: an assertion (also by `wrap`, by `finish` or by reading
   * `assertion`), an append, the start and the commit of `transaction`, each statement that
   * succeeds on a hooked client, and the time in `waitForLoss` or `waitForStop` with a timeout. No
   * other statement counts, nor does a read from a cursor. Progress on a key from `Shard.open`
   * counts for its shard.
   */
  progress(): void;

  /**
   * Asks the database whether the key is still owned.
   * @throws {Refused} if it is not.
   */
  check(): Promise<void>;

  /**
   * Appends an entry to the key's log. Inside `transaction` it commits with the transaction.
   * @param payload Bytes, or a string, which is stored as UTF-8.
   * @returns the entry's idx
   * @throws {Refused} if the key is lost.
   * @throws {UnknownOutcome} if the reply is lost and two resends fail too.
   */
  append(payload: string | Uint8Array): Promise<bigint>;

  /**
   * Yields the log's entries, fetching about 4 MiB at a time.
   * @param fromIdx The lowest idx to yield. Without it, or with 0, the read begins at the first
   *   entry that remains.
   * @throws {FenceError} if `fromIdx` was trimmed, or a trim overtakes the read. The key is kept.
   */
  read(fromIdx?: bigint | number): AsyncGenerator<Entry, void, undefined>;

  /**
   * Stores a named value of the key, which its next owner gets too, and replaces any earlier one.
   * Inside `transaction` it commits with the transaction. It is safe to call again after an error.
   * @param name 1 to 255 bytes.
   * @param value Bytes, or a string, which is stored as UTF-8.
   * @throws {Refused} if the key is lost.
   * @throws {ConnectionLost} if nothing was stored.
   * @throws {UnknownOutcome} if the reply is lost and a resend fails too.
   */
  put(name: string, value: string | Uint8Array): Promise<void>;

  /**
   * Reads a named value from the primary, or inside `transaction` in the transaction.
   * @param name The name that was given to `Owner.put`.
   * @returns its bytes, which may be empty, or null if there is no value of that name
   * @throws {Refused} if the key is no longer owned.
   */
  get(name: string): Promise<Entry['payload'] | null>;

  /**
   * Removes the start of the key's log for good. The next append continues after the last idx, even
   * if no entry is left. It commits and throws as `put` does.
   * @param throughIdx The highest idx to remove, at least 0.
   * @returns the number of entries removed
   */
  trim(throughIdx: bigint | number): Promise<number>;

  /**
   * Runs `work` in a transaction that has asserted the key. It rolls back if `work` throws or the
   * key is lost, and commits otherwise.
   * @param work Gets the driver's connection, which it must not keep, commit or close.
   * @returns the result of `work`, once it is committed
   * @throws {Refused} if the key is lost.
   * @throws {ConnectionLost} if the connection broke and nothing was stored.
   * @throws {UnknownOutcome} if the commit got no reply.
   * @throws {FenceError} if `work` ignored an error, or ended the transaction itself. An ORM does
   *   that if it runs its own transaction on `db`. After a COMMIT by `work`, this is the error even
   *   if the connection then breaks.
   */
  transaction<T>(work: (db: Db) => T | PromiseLike<T>): Promise<T>;

  /**
   * Asserts the key in your own open transaction.
   *
   * Your transaction may end after the work. The key then stays yours until that transaction
   * commits, and the same commit marks the tick of `once` as done. If the transaction rolls back
   * instead, the key stays taken until its lease expires.
   *
   * With better-sqlite3, also under Drizzle, the call is synchronous, and you must first call
   * `load` on the connection.
   * @param db The open transaction.
   * @throws {Refused} if the key is lost.
   * @throws {SetupError} outside a transaction.
   */
  assertOn(db: OpenTransaction): Promise<void> | void;

  /**
   * Asserts the key as `Owner.assertOn` does, and marks the tick of `Session.once` as done if this
   * transaction commits. Call it first in the transaction, and let that transaction's error leave
   * the job.
   * @param db The job's main transaction. The `db` of `Owner.transaction` is accepted too.
   */
  finish(db: OpenTransaction): Promise<void> | void;

  /**
   * The SQL and the parameters that assert the key, for libraries that `Owner.assertOn` does not
   * accept. The client cannot see the transaction in which you run it, so commit before the
   * release, and before the work of a job returns. Reading this property throws `Refused` if the key
   * is lost.
   */
  readonly assertion: Assertion;

  /**
   * Returns a view of a pool in which every transaction asserts the key. A statement outside a
   * transaction runs in a new one, so run migrations on the pool itself. Statements throw as
   * `Owner.transaction` does, and cursors are refused. The view's `end()` ends the pool itself.
   * @param pool A `pg.Pool`.
   */
  wrap<Pool extends { totalCount: number }>(pool: Pool): Pool;

  /**
   * Makes this owner current for `followOwner`, and returns the result of `work`. It does not
   * release the key. It throws the loss if the key is known to be lost.
   * @param work Runs with this owner current.
   */
  use<T>(work: Work<Db, T>): Promise<T>;

  /**
   * Gives the key up after the calls already made. An owner from `Owner.acquire` also closes its
   * connections. If the database cannot be reached, this logs a warning, and tries again
   * in the background.
   */
  release(): Promise<void>;
  /**
   * The same as `release`, for `await using`. That does not make the owner current, so `followOwner`
   * does not fence the queries that follow. Run them in `Owner.use`, or pass the work to `acquire`.
   */
  [Symbol.asyncDispose](): Promise<void>;
  /** Gives `JSON.stringify` the owner without its writer, which is a secret. */
  toJSON(): { namespace: string; key: string; epoch: string };
}

/** This process as one member of a fleet, from `Session.join`. */
export interface Fleet<Db = any> {
  /** The sorted numbers of the shards that this member holds and is not stopping. */
  readonly shards: number[];

  /**
   * Admits a request for a key, and calls `work`. It sends nothing. The shard's drain waits for
   * `work`.
   * @param key The key that the request is for.
   * @param work Gets the key's shard, or null if this member does not hold that shard or is
   *   stopping it.
   * @returns the result of `work`
   */
  admit<T>(key: Key, work: (shard: Shard<Db> | null) => T | PromiseLike<T>): Promise<T>;

  /**
   * Waits until the member has left. Meanwhile SIGTERM and SIGINT make it leave. As with `lead`,
   * only a second signal ends the process, and a warning is logged if the process goes on running.
   * @param options May be left out.
   * @throws the error that made the member leave, which is never a transient one (see
   *   docs/reference/errors.md). Once a campaign has been answered, no error of the database does
   *   so, except logins that are refused for ten leases without a break.
   * @throws {SetupError} if the oldest member has another number of shards.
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
 * Owns one shard of a fleet. Its key is the shard's number.
 *
 * The `transaction` calls of all of a member's shards and opened keys share two connections, and a
 * nested call gets another. For more connections, use `assertOn` or `wrap` with your own pool. When
 * the shard is released or lost, the statements that run in its `transaction` calls, and in those
 * of its opened keys, are cancelled.
 */
export interface Shard<Db = any> extends Owner<Db> {
  /** The shard's number, counted from 0. */
  readonly number: number;
  /**
   * Aborted when the shard is to move or is lost. A shard that is to move can still write until its
   * work and admissions have ended, or until `drain` has passed. Then `signal` aborts too.
   */
  readonly stopping: AbortSignal;

  /**
   * Waits for `stopping`, and returns whether it is aborted.
   * @param timeout In milliseconds. The default is no limit. Only a wait with a limit counts as
   *   progress.
   */
  waitForStop(timeout?: Duration): Promise<boolean>;

  /**
   * Takes a key of this shard, such as an actor's, and returns its owner. Further calls return the
   * same owner, until the key is released or refused. The key has no lease, and its ownership ends
   * with the shard's. On SQLite, call this outside `transaction`.
   * @param namespace Any namespace but the fleet's own.
   * @param key A key that `shardOf` maps to this shard.
   * @throws {RangeError} if the key belongs to another shard, or the namespace is the fleet's.
   * @throws {Refused} if the shard is lost.
   * @throws {SetupError} if the role may not write the namespace.
   * @throws {Contended} if the key is still leased after a wait of two fifths of a lease. That wait
   *   is at least 5 and at most 30 seconds.
   */
  open(namespace: string, key: Key): Promise<Owner<Db>>;

  /**
   * Gives the shard up without a drain, which rolls its open transaction back. A later poll takes
   * it again.
   */
  release(): Promise<void>;
}

/**
 * The base class of Fence's errors. None of their properties contains a writer. Errors that do not
 * concern Fence are the driver's.
 */
export class FenceError extends Error {
  /**
   * Creates an error, as a test of your own error handling may need to.
   * @param message The error's text.
   * @param options Its `code`, `detail` and `cause`.
   */
  constructor(message: string,
    options?: { code?: string | null; detail?: Record<string, unknown>; cause?: unknown });
  /** Fence's error code, such as `ZF001`, or null if the client found the fault. */
  readonly code: string | null;
  /** The JSON detail of that code. */
  readonly detail: Record<string, unknown>;
}

/** This process no longer owns the key. Stop its work: retrying never helps. */
export class Refused extends FenceError {
  /**
   * True if the reply to this call's commit was lost, so that the write may have been stored before
   * the key was lost.
   */
  readonly inDoubt: boolean;
}
/** Another owner's lease was still running when the wait ended. */
export class Contended extends FenceError {}
/** The log already has another entry at this idx, or a transaction has called `finish` again. */
export class Conflict extends FenceError {}
/** Fence is missing, too old or misconfigured. The message says what to do. */
export class SetupError extends FenceError {}
/** The connection broke and nothing was stored. The next call reconnects. */
export class ConnectionLost extends FenceError {}
/** The connection broke during a commit, which may or may not have happened. */
export class UnknownOutcome extends FenceError {}
