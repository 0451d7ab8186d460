'use strict';
// The transactions of one owner's work. They decide where the key is released, and where a run of a
// scheduled job is marked.
const {
  ConnectionLost, FenceError, Refused, SetupError, driverError, hide, inDoubt, isBreak, refusalIn,
} = require('../errors');
const { foreign, mayWrap } = require('./application');
const { SQL, asQuery, numbered, portable } = require('../connection/statements');
const { after, now } = require('../clock');

/** @import { Lease } from '../lease/states' */
/** @import { Run } from '../lease/job' */
/** @import { Query } from '../connection/statements' */
/** @import { Transaction } from './own' */
/** @typedef {{query: Query, xid?: string}} Asserted `xid` is undefined on SQLite */

const REMEMBERED = 16;  // of the application's transactions

/**
 * The keys that this process has lately released in a transaction of the application's.
 * @type {Map<string, {lease: Lease, xid?: string, at: number}>}
 */
const handed = new Map();

/** @type {(reason: string) => FenceError} */
const notDone = (reason) => new FenceError(`the tick is not done, because ${reason}`);

class Job {
  /** The open transactions that the client has begun. @type {Set<Transaction>} */
  own = new Set();
  /** The application's. @type {Asserted[]} */
  #asserted = [];
  /** The application has asserted the key itself, or has taken the assertion to do so. */
  #exposed = false;

  /** @param {Lease} lease @param {Run} [run] */
  constructor(lease, run) {
    this.lease = lease;
    this.run = run;
  }

  get assertion() {
    const { lease } = this, [sql, values] = portable(lease, 'fence_assert');
    lease.limits.guard();
    lease.progress.note();  // the client does not see it run
    this.#exposed = true;
    if (this.run) this.run.explicit = true;  // no step tells whether that transaction commits
    const text = lease.link.sqlite ? sql : numbered(sql), strings = sql.split('?');
    const toJSON = () => ({ text });  // hides the writer
    return { text, sql, strings: Object.assign(strings, { raw: strings }), values,
      toJSON, [Symbol.for('nodejs.util.inspect.custom')]: toJSON };
  }

  /** Asserts the key, and gives the transaction's ID. @param {Query} query */
  assert(query) {
    return after(this.run ? this.run.step(query) : query(...portable(this.lease, 'fence_assert')),
      ([, xid]) => xid);
  }

  /** @param {unknown} db */
  assertOn(db) {
    const { lease } = this;
    this.run?.attempt();
    const query = foreign(lease, db);
    /** @param {string | undefined} xid */
    const remember = (xid) => {
      lease.progress.note();
      if ([...this.own].some((own) => own.xid === xid)) return;
      const others = this.#asserted.filter((other) => other.xid !== xid);
      this.#asserted = [...others.slice(1 - REMEMBERED), { query, xid }];
      this.#exposed = true;
    };
    if (lease.link.sqlite) {
      lease.limits.guard();
      return after(this.assert(query), remember);
    }
    return (async () => {
      lease.limits.guard();
      // Only the extension refuses an assertion outside a transaction block.
      if (lease.link.calls.extension && !mayWrap(db)) return remember(await this.assert(query));
      const [xid] = await query(SQL.xid.pg, []);
      if (await this.assert(query) === xid) return remember(xid);
      this.run?.attempt();
      throw new SetupError('ZF012 configuration: an assertion needs an open transaction',
        { code: 'ZF012' });
    })();
  }

  /** @param {unknown} db */
  finish(db) {
    const { run } = this;
    if (!run) throw new TypeError('only an owner from once can finish a tick');
    // Even if this fails, the end of the block must not mark the tick apart from the job.
    run.explicit = true;
    return after(after(this.assertOn(db), () => run.finish(foreign(this.lease, db))), () => {});
  }

  /** The application's transactions that are still open. */
  async #open() {
    const { lease } = this, open = [];
    for (const { query, xid } of this.#asserted) {
      // SQLite refuses an assertion outside a transaction.
      const isOpen = xid ? (await lease.link.call(SQL.status, [xid])).rows[0][0] === 'in progress'
        : !lease.loss && await (async () => query(...portable(lease, 'fence_assert')))()
          .catch(() => false);
      if (isOpen) open.push({ query, xid });
    }
    return open;
  }

  /**
   * What to throw for an error that ended the work. An ORM wraps a refusal in its own way, and
   * after an eviction it may report only its failed ROLLBACK, so the database is asked.
   * @param {any} thrown
   */
  async explain(thrown) {
    const { lease } = this;
    hide(thrown, lease.writer);
    if (thrown instanceof FenceError || !this.#exposed) return thrown;
    const error = driverError(thrown), refusal = refusalIn(error);
    if (refusal instanceof Refused) return lease.noteIfMine(refusal);
    if (isBreak(error)) return lease.explain(thrown);
    // The work may have released the key, or have thrown because it knows of the loss.
    if (lease.loss && (!lease.reported || thrown?.cause === lease.loss)) return thrown;
    const reason = await lease.explain(thrown);
    return reason === thrown ? thrown : new Refused(reason.message, { ...reason, cause: thrown });
  }

  /** Whether a release would wait for the write lock of the application's own transaction. */
  async blocksRelease() { return this.lease.link.sqlite && (await this.#open()).length > 0; }

  /**
   * Marks the run, if there is one, once the work has ended normally. If a transaction of the
   * application's is still open, the mark and the release go into it, and the result is true.
   */
  async settle() {
    const { lease, run } = this;
    const open = lease.loss ? [] : await this.#open().catch((error) => {
      if (run) throw error;
      return [];
    });
    const last = open.length === 1 && !lease.loss ? open[0] : undefined;
    if (run) await this.#end(run, last?.query);
    if (!last) return false;
    lease.limits.guard();
    lease.releaseSent = true;
    await last.query(...portable(lease, 'fence_release'));
    for (const [name, earlier] of handed) {
      if (earlier.at > now() - earlier.lease.link.lease) break;
      handed.delete(name);
    }
    handed.delete(`${lease}`);
    handed.set(`${lease}`, { lease, xid: last.xid, at: now() });
    return true;
  }

  /** Throws unless the run is done. @param {Run} run @param {Query} [inside] */
  async #end(run, inside) {
    const { lease } = this;
    if (!run.explicit) lease.limits.guard();
    const alone = asQuery((sql, values) => lease.link.call(sql, values).catch((error) => {
      throw error instanceof ConnectionLost && !run.explicit ? inDoubt(error) : lease.note(error);
    }));
    if (await run.end(inside ?? alone)) return;
    throw lease.loss ?? notDone(run.explicit
      ? 'the transaction given to finish was rolled back, or there was none; after a rollback, and'
        + " after using owner.assertion, call owner.finish(transaction) in the job's last one"
      : 'a transaction of the job was rolled back or is still open, or the server has crashed');
  }
}

module.exports = { Job, handed, notDone };
