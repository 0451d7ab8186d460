'use strict';
// The transactions of one owner's work. They decide where the key is released, and whether a tick
// is done.
const { isBreak } = require('./connection');
const { ConnectionLost, FenceError, Refused, SetupError, driverError, inDoubt, refusalIn } =
  require('./errors');
const { foreign, unwrap } = require('./foreign');
const { SQL, XID, numbered, portable } = require('./sql');
const { now } = require('./time');

/** @import { Run } from './foreign' */
/** @import { Lease } from './lease' */
/** @import { Link } from './link' */
/** @typedef {{run: Run, xid?: string, mark?: string}} Asserted */

const TICK = 'fence.tick';
// SQLite does not say how a transaction ended, so the transactions of a tick store this value.
const MARK = 'fence.transaction';
const REMEMBERED = 16;  // of the application's transactions

/**
 * The keys that this process has lately released in a transaction of the application's.
 * @type {Map<string, {lease: Lease, xid?: string, at: number}>}
 */
const handed = new Map();

/** Like `then`, but synchronous for a value. @type {(value: any, next: Function) => any} */
const after = (value, next) => value?.then ? value.then(next) : next(value);

/** @type {(link: Link, names: string[], name: string) => Promise<string | undefined>} */
const valueOf = async (link, names, name) =>
  (await link.call(SQL.value, [...names, name])).rows[0]?.[0];

/** @type {(link: Link, names: string[], tick: bigint) => Promise<boolean>} */
async function isDone(link, names, tick) {
  const done = await valueOf(link, names, TICK);
  if (done === undefined) return false;
  if (/^-?\d+$/.test(done)) return BigInt(done) >= tick;
  throw new FenceError(`the key's value ${TICK} is not a decimal integer`);
}

/** @type {(reason: string) => Error} */
const notDone = (reason) => new FenceError(`the tick is not done, because ${reason}`);
const noRows = () => new TypeError("the function must return the statement's rows, as objects");

class Job {
  /** How many transactions of the client's own are open. */
  open = 0;
  /** The latest transaction, or how it ended. @type {Asserted | 'committed' | 'aborted'} */
  last = 'committed';
  /** The connection of `owner.transaction`, while it runs. @type {unknown} */
  db;
  /** @type {Asserted[]} */
  #asserted = [];
  #marks = 0;
  #finished = false;
  /** The application has taken the assertion, for a transaction that the client cannot see. */
  #unseen = false;

  /** @param {Lease} lease @param {bigint} [tick] */
  constructor(lease, tick) {
    this.lease = lease;
    this.tick = tick;
  }

  /** @param {Run} run @param {string} name @param {string[]} rest */
  #call(run, name, ...rest) {
    const { lease } = this;
    return run(portable(lease.link.sqlite, name, rest.length), [...lease.me.map(String), ...rest]);
  }

  get assertion() {
    const { link, me, limits } = this.lease, sql = portable(link.sqlite, 'fence_assert');
    limits.guard();
    this.#unseen = true;
    const text = link.sqlite ? sql : numbered(sql), strings = sql.split('?');
    const toJSON = () => ({ text });  // hides the writer
    return { text, sql, strings: Object.assign(strings, { raw: strings }), values: me.map(String),
      toJSON, [Symbol.for('nodejs.util.inspect.custom')]: toJSON };
  }

  /** @param {unknown} db */
  assertOn(db) {
    const { lease } = this, run = foreign(lease, db);
    /** @param {Asserted} transaction */
    const remember = (transaction) => {
      const others = this.#asserted.filter(({ xid }) => xid !== transaction.xid);
      this.#asserted = [...others.slice(1 - REMEMBERED), this.last = transaction];
    };
    if (lease.link.sqlite) {
      lease.limits.guard();
      return after(this.#call(run, 'fence_assert'), (/** @type {unknown} */ row) => {
        if (!row) throw noRows();
        if (unwrap(db) === this.db) return;
        if (this.tick === undefined) return remember({ run });
        const mark = `${lease.epoch}.${++this.#marks}`;
        return after(this.#call(run, 'fenced_put_text', MARK, mark), () => remember({ run, mark }));
      });
    }
    return (async () => {
      lease.limits.guard();
      // Only the extension refuses an assertion outside a transaction block.
      const xid = (await run(`SELECT ${XID}`, []))?.xid;
      if (!xid) throw noRows();
      if ((await this.#call(run, 'fence_assert')).xid !== xid) {
        throw new SetupError('ZF012 configuration: an assertion needs an open transaction',
          { code: 'ZF012' });
      }
      if (unwrap(db) !== this.db) remember({ run, xid });
    })();
  }

  /** @param {unknown} db */
  finish(db) {
    if (this.tick === undefined) throw new TypeError('only an owner from once can finish a tick');
    const asserted = this.assertOn(db);
    // Even if this fails, the end of the block must not mark the tick apart from the job.
    this.#finished = true;
    const put = () => this.#call(foreign(this.lease, db), 'fenced_put_text', TICK, `${this.tick}`);
    return after(after(asserted, put), () => {});
  }

  /** @param {Asserted} transaction @returns {Promise<string | null>} */
  async #status({ run, xid, mark }) {
    const { link, namespace, key } = this.lease;
    if (xid) return (await link.call(SQL.status, [xid])).rows[0][0];
    try {
      if (this.lease.loss) return null;
      await this.#call(run, 'fence_assert');
      // The connection may be in another transaction by now.
      if (!mark || (await run(SQL.value.sqlite, [namespace, key, MARK]))?.value === mark) {
        return 'in progress';
      }
    } catch {
      // The transaction is over.
    }
    return !mark || await valueOf(link, [namespace, key], MARK) === mark ? 'committed' : 'aborted';
  }

  /** The application's transactions that are still open, and how the latest one stands. */
  async #survey() {
    const open = [];
    /** @type {unknown} */
    let last = this.last;
    for (const transaction of this.#asserted) {
      const status = await this.#status(transaction);
      if (status === 'in progress') open.push(transaction);
      if (transaction === this.last) last = status;
    }
    return { open, rolledBack: last !== 'committed' && last !== 'in progress' };
  }

  /**
   * Returns the refusal behind an error that ended an asserted transaction, or else that error. An
   * ORM wraps the driver's error, and after an eviction it may report only its failed ROLLBACK.
   * @param {unknown} thrown
   */
  async explain(thrown) {
    if (thrown instanceof FenceError || this.#asserted.length === 0 && !this.#unseen) return thrown;
    const error = driverError(thrown), refusal = refusalIn(error);
    if (refusal instanceof Refused) return this.lease.noteIfMine(refusal);
    return isBreak(error) ? this.lease.explain(thrown) : thrown;
  }

  /** Whether a release would wait for the write lock of the application's own transaction. */
  async blocksRelease() {
    return this.lease.link.sqlite && (await this.#survey().catch(() => null))?.open.length;
  }

  /**
   * Marks the tick, if `marks`, once the work has ended normally. If a transaction of the
   * application's is still open, the tick and the release go into it, and the result is true.
   * @param {boolean} marks
   */
  async settle(marks) {
    const { lease } = this;
    if (!marks && lease.loss) return false;
    const { open, rolledBack } = await this.#survey().catch((error) => {
      if (marks) throw error;
      return { open: [], rolledBack: false };
    });
    if (marks) await this.#mark(open, rolledBack);
    if (open.length !== 1) return false;
    const [{ run, xid }] = open;
    lease.limits.guard();
    await this.#call(run, 'fence_release');
    for (const [name, earlier] of handed) {
      if (earlier.at > now() - earlier.lease.link.lease) break;
      handed.delete(name);
    }
    handed.delete(`${lease}`);
    handed.set(`${lease}`, { lease, xid, at: now() });
    return true;
  }

  /** @param {Asserted[]} open @param {boolean} rolledBack */
  async #mark(open, rolledBack) {
    const { lease } = this, tick = /** @type {bigint} */ (this.tick);
    if (this.#finished && await isDone(lease.link, [lease.namespace, lease.key], tick)) return;
    lease.limits.guard();
    if (this.open > 0 || open.length > 1) throw notDone('a transaction of the job is still open');
    if (this.#finished && open.length === 1) return;
    if (this.#finished) {
      throw notDone('the transaction given to finish was rolled back; a retry must call it again');
    }
    if (rolledBack) throw notDone("the job's last transaction was rolled back");
    if (this.#unseen) {
      throw notDone('the client cannot see whether a transaction with owner.assertion commits;'
        + " call owner.finish(transaction) in the job's last one");
    }
    if (open.length === 1) return this.#call(open[0].run, 'fenced_put_text', TICK, `${tick}`);
    await lease.call(SQL.put, [...lease.me, TICK, `${tick}`]).catch((error) => {
      throw error instanceof ConnectionLost ? inDoubt(error) : error;
    });
  }
}

module.exports = { Job, handed, isDone };
