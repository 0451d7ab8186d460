'use strict';
// What the owners of one session share: its connections, its renewals, and its end.
const { setMaxListeners } = require('node:events');
const { hostname } = require('node:os');
const { setImmediate: nextTurn, setTimeout: sleep } = require('node:timers/promises');
const { Connection } = require('../connection/connection');
const { Dialer } = require('../connection/dial');
const { ConnectionLost, FenceError, Unconfirmed, isMisconfigured, mayPass } = require('../errors');
const { endFailoverWait } = require('./failover_claim');
const { Keeper } = require('./renewal');
const { Log } = require('../logger');
const { Queue } = require('../connection/queue');
const { transacting } = require('./scope');
const { SQL } = require('../connection/statements');
const { now, unlessAborted } = require('../clock');

/** @import { Limits } from '../connection/connection' */
/** @import { Lease } from './states' */
/** @import { Sql } from '../connection/statements' */

const GRACE = 5000;  // how long `close` lets transactions go on
const MOST_IDLE = 2;  // further connections that stay open after a burst of transactions
const RELEASE = { deadline: 2000 };

/** Whether to try again to give a lease up. @type {(lease: Lease, error: unknown) => boolean} */
const mayRetry = (lease, error) => mayPass(error) || lease.epoch > 0n && isMisconfigured(error);

class Link {
  /** A campaign or claim has been answered, so the address is right and failures may pass. */
  proven = false;
  /** For each campaign and owner, what ends it. @type {Map<Lease, () => Promise<unknown>>} */
  members = new Map();
  /** For each fleet, what settles when it has left. @type {Set<Promise<void>>} */
  fleets = new Set();
  /** An outage has been logged, and no poll or renewal has succeeded since. */
  failing = false;
  /** The end of the wait after a failover, if that was logged. */
  failoverToldUntil = -Infinity;
  /** The cancellations of statements that are under way. @type {Set<unknown>} */
  cancels = new Set();
  #connect; #renewals;
  #dialer = new Dialer();
  #closing = new AbortController();
  /** @type {Promise<void> | undefined} */
  #closed;
  /** Connections for transactions, all and idle. @type {Connection[]} */
  #further = [];
  /** @type {Connection[]} */
  #idle = [];
  #sqliteWriters = new Queue();
  /** Leases that could not be given up yet. @type {Lease[]} */
  #abandoned = [];
  /** The signals of a closing or leaving in which a release has failed. */
  #unreachable = new WeakSet();
  /** `connect` gave a single owner no second connection, so it renews between its calls. */
  #sharing = false;

  /**
   * @param {() => unknown} connect @param {import('../index').SessionOptions} options
   * @param {boolean} [alone] it serves one owner, whose transactions need no further connection
   */
  constructor(connect, { lease = 30_000, label = `${hostname()}:${process.pid}`, logger, maxStall },
    alone = false) {
    if (maxStall !== undefined && maxStall < lease) {
      throw new RangeError(`maxStall must be at least the lease of ${lease} ms, not ${maxStall} ms,`
        + ' because a short outage would otherwise count as a stall');
    }
    this.lease = Math.round(lease);
    this.maxStall = maxStall;
    this.label = label;
    this.log = new Log(label, logger);
    this.alone = alone;
    this.deadline = Math.min(Math.max(lease / 3, 5000), 30_000);
    this.#connect = connect;
    this.calls = this.#connection();
    this.#renewals = this.#connection();
    this.keeper = new Keeper(this);
    setMaxListeners(0, this.closing);
  }

  get sqlite() { return this.calls.sqlite; }
  get closing() { return this.#closing.signal; }
  /** On SQLite, a second connection would only wait for the first one's lock. */
  get renewals() {
    return this.sqlite || this.#sharing && this.calls.queue.idle ? this.calls : this.#renewals;
  }

  #connection(limit = this.deadline) {
    return new Connection(this.#connect, limit, this.log, this.#dialer);
  }

  /** Logs the first failure of an outage. @param {string} problem */
  complain(problem) {
    if (!this.failing) this.log.warn('outage', `${this.label} ${problem}`);
    this.failing = true;
  }

  /** After one connection has failed, each idle one might cost another deadline. */
  closeIdle() {
    for (const connection of this.#idle) connection.close();
    if (this.calls.queue.idle) this.calls.close();
  }

  /** Opens both connections, so that an owner never lacks one to renew on. */
  async open() {
    const { calls } = this, renewals = this.#renewals;
    if (!calls.db || !this.proven) await calls.queue.run(() => calls.prepare());
    if (this.sqlite || this.#sharing || renewals.db) return;
    // Single owners that each took one client of a full pool would wait for each other.
    const pooled = this.alone && Boolean(calls.db?.release);
    await renewals.queue.run(() => renewals.prepare(pooled ? { deadline: 1000 } : {}))
      .catch((error) => {
        this.#sharing = pooled || this.alone && error instanceof TypeError;
        if (!this.#sharing) throw error;
      });
  }

  /**
   * Makes a short call that may be repeated.
   * @param {Sql} sql @param {unknown[]} values @param {Limits} [limits]
   */
  call(sql, values, limits) {
    return this.#inTurn(() => this.calls.call(sql, values, limits), limits);
  }

  /**
   * An idle connection may have been closed unnoticed, so a new one gets a chance.
   * @type {<T>(send: () => Promise<T>, limits?: Limits) => Promise<T>}
   */
  #inTurn(send, limits) {
    if (this.sqlite) this.keeper.catchUp();
    return this.calls.queue.run(async () => {
      const attempt = () => {
        limits?.guard?.();
        return send();
      };
      try {
        return await attempt();
      } catch (error) {
        if (!(error instanceof ConnectionLost) || error instanceof Unconfirmed) throw error;
        return attempt();
      }
    });
  }

  /** A connection for a transaction, and the function that returns it. @param {Lease} lease */
  async borrow(lease) {
    const { group, signal } = lease;
    // A fleet's nested transaction takes no turn, because it could wait for its caller's.
    const shared = transacting().some((outer) => outer.group === group) ? undefined : group?.turns;
    const turns = this.alone ? this.calls.queue : this.sqlite ? this.#sqliteWriters : shared;
    if (this.sqlite) this.keeper.catchUp();
    const turn = turns?.enter();
    const wait = turn && unlessAborted(turn, signal).catch((error) => {
      turn.then(() => turns?.leave());
      throw error;
    });
    if (wait) group?.watch(wait);
    await (wait && group ? lease.progress.during(wait) : wait);
    if (this.alone) return { connection: this.calls, giveBack: () => turns?.leave() };
    // Busy shards would never leave the event loop to a poll, nor the file's lock to a release.
    if (this.sqlite && group) await nextTurn().then(() => this.calls.queue.run(() => {}));
    if (this.sqlite) await this.keeper.catchUp();
    const connection = this.#idle.pop() ?? this.#connection();
    if (!this.#further.includes(connection)) this.#further.push(connection);
    if (turns) group?.holders.add(lease);
    const giveBack = () => {
      group?.holders.delete(lease);
      connection.giveBack();
      if (this.#idle.length < MOST_IDLE) this.#idle.push(connection);
      else this.#further.splice(this.#further.indexOf(connection), 1)[0].close();
      turns?.leave();
    };
    return { connection, giveBack };
  }

  /** Ends a transaction, and cancels its statement. @param {Connection} connection */
  interrupt(connection) {
    const cancel = connection.interrupt();
    if (!cancel) return;
    this.cancels.add(cancel);
    cancel.then(() => this.cancels.delete(cancel));
  }

  /** Releases the key or leaves the line. @param {Lease} lease @returns {[Sql, unknown[]]} */
  static farewell(lease) {
    return lease.epoch ? [SQL.release, lease.me]
      : [SQL.resign, [lease.namespace, lease.key, lease.writer]];
  }

  /** One attempt. @param {Lease} lease @param {Connection} connection @param {Limits} limits */
  async #sendFarewell(lease, connection, limits) {
    await endFailoverWait(lease, connection, limits);
    lease.releaseSent = true;
    await connection.call(...Link.farewell(lease), limits);
  }

  /** Gives a lease up, now or else in the background. Never throws. @param {Lease} lease */
  async giveUp(lease) {
    // With many keys, `close` and `leave` must not wait for a dead server once for each.
    const ending = lease.group?.leaving ?? this.closing, failed = this.#unreachable;
    const guard = () => { if (failed.has(ending)) throw new ConnectionLost('no connection'); };
    const limits = { ...RELEASE, guard };
    try {
      await this.#inTurn(() => this.#sendFarewell(lease, this.calls, limits), limits);
    } catch (error) {
      if (lease.epoch && !failed.has(ending) && !lease.reported) {
        this.log.warn('not-released', `${this.label} could not release ${lease}: ${error}`,
          { subject: lease, error });
      }
      if (ending.aborted && mayPass(error)) failed.add(ending);
      if (mayRetry(lease, error)) return this.giveUpLater(lease);
    }
    lease.released = true;
  }

  /** Ends an ownership at once, whatever its transactions are doing. @param {Lease} lease */
  async release(lease) {
    lease.drop();
    await this.giveUp(lease);
    this.members.delete(lease);
  }

  /** @param {Lease} lease */
  giveUpLater(lease) {
    if (this.#abandoned.push(lease) === 1) this.#retry();
  }

  /** Goes on while the session is open, and then for a lease, but keeps no process alive. */
  async #retry() {
    const spare = this.#connection(RELEASE.deadline);
    for (let end = now() + this.lease; this.#abandoned.length > 0 && now() < end;) {
      await sleep(200, undefined, { ref: false });
      if (!this.closing.aborted) end = now() + this.lease + this.deadline;
      const connection = this.closing.aborted ? spare : this.calls;
      while (this.#abandoned.length > 0) {
        const [lease] = this.#abandoned;
        const error = await connection.queue
          .run(() => this.#sendFarewell(lease, connection, RELEASE)).catch((thrown) => thrown);
        if (mayRetry(lease, error)) {
          // The refusal may concern only this key, which must not hold up the others.
          if (isMisconfigured(error)) this.#abandoned.push(...this.#abandoned.splice(0, 1));
          break;
        }
        lease.released = true;
        if (this.#abandoned.shift() && this.#abandoned.length === 0) return spare.close();
      }
      spare.close();
    }
  }

  close() { return this.#closed ??= this.#close(); }

  async #close() {
    this.#closing.abort(new FenceError('the session is closed'));
    const timer = setTimeout(() => {
      // A fleet's drain has its own limit.
      for (const lease of this.members.keys()) if (!lease.group) lease.drop();
    }, GRACE);
    await Promise.allSettled([...[...this.members.values()].map((end) => end()), ...this.fleets]);
    clearTimeout(timer);
    await Promise.all(this.cancels);  // the process may exit next
    for (const connection of [this.calls, this.#renewals, ...this.#further]) connection.end();
  }
}

module.exports = { Link };
