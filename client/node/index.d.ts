/// <reference types="node" />
// Fence for Node: the SQLite extension, and ownership of a key through pg or better-sqlite3.

/** A better-sqlite3 `Database`. Only its shape is named, so that neither driver is required. */
export interface SqliteDatabase { loadExtension(path: string): unknown }
/** A `pg.Client`, connected or not. */
export interface PgClient { escapeLiteral(text: string): string }
export type Connection = SqliteDatabase | PgClient;
/** Returns a new connection each time it is called. The owner closes it. */
export type Connect<Db> = () => Db | PromiseLike<Db>;
/** A number must be a safe integer. */
export type Key = string | number | bigint;

export interface Options {
  /** The length of the lease, 100 to 86,400,000 ms. The default is 30,000. */
  lease?: number;
  /** How many milliseconds to wait for the key. The default is no limit. */
  wait?: number;
  /** Ends the wait with the signal's reason. It has no effect once the key is acquired. */
  signal?: AbortSignal;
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
 * Owns one key, and renews its lease in the background. Calls run one at a time, in order. After
 * the key is lost, every call rejects with `loss` and sends nothing.
 */
export class Owner<Db> {
  private constructor(...internal: never[]);

  /**
   * Acquires a key. The owner keeps the process alive until it is released.
   * @param connect opens a connection; it is called again for renewals and to reconnect
   * @param namespace the group of keys, which need not be created first
   * @param key the key to own
   * @throws {Contended} if the wait runs out.
   * @throws {SetupError} if Fence is missing or too old.
   * @throws {ConnectionLost} if the first connection fails.
   */
  static acquire<Db extends Connection>(
    connect: Connect<Db>, namespace: string, key: Key, options?: Options): Promise<Owner<Db>>;

  /**
   * Acquires a key as `acquire` does, calls `work`, and releases the key however `work` ends.
   * @returns the result of `work`
   */
  static run<Db extends Connection, T>(connect: Connect<Db>, namespace: string, key: Key,
    work: (owner: Owner<Db>) => T | PromiseLike<T>): Promise<T>;
  static run<Db extends Connection, T>(connect: Connect<Db>, namespace: string, key: Key,
    options: Options, work: (owner: Owner<Db>) => T | PromiseLike<T>): Promise<T>;

  readonly namespace: string;
  readonly key: string;
  readonly epoch: bigint;
  /** A secret: pass it only as a parameter of a statement. */
  readonly writer: string;
  /**
   * Why the key is no longer owned, or null. It sends nothing. Besides a refusal or a release, the
   * reason can be that renewals have failed until only a quarter of the lease is left.
   */
  readonly loss: FenceError | null;
  /** Aborted when the key is lost or released, with `loss` as its reason. */
  readonly signal: AbortSignal;

  /**
   * Waits for the key to be lost, and returns `loss`.
   * @param timeout in milliseconds; the default is no limit
   */
  waitForLoss(timeout?: number): Promise<FenceError | null>;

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
   * Runs `work` in a transaction that has asserted the key. It rolls back if `work` throws or the
   * key is lost, and commits otherwise.
   * @param work gets the driver's connection, which it must not keep, commit or close
   * @returns the result of `work`, once it is committed
   * @throws {Refused} if the key is lost.
   * @throws {ConnectionLost} if the connection broke and nothing was stored.
   * @throws {UnknownOutcome} if the commit got no reply.
   */
  transaction<T>(work: (db: Db) => T | PromiseLike<T>): Promise<T>;

  /**
   * Gives the key up after the calls already made, and closes the connections. If the database
   * cannot be reached, this emits a process warning, and the lease expires.
   */
  release(): Promise<void>;
  /** The same as `release`, for `await using`. */
  [Symbol.asyncDispose](): Promise<void>;
  /** Omits the writer. */
  toJSON(): { namespace: string; key: string; epoch: string };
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
