'use strict';
// A leader and a periodic job in the background of a web server. index.d.ts documents the members.
const check = require('./arguments');
const { now, pause } = require('./clock');
const { SQL } = require('./connection/statements');
const { mayBeTransient } = require('./connection/transient_errors');
const { outside } = require('./current');
const { Contended, Refused } = require('./errors');
const { serve } = require('./lead');
const { take } = require('./lease/campaign');
const { WorkPauses } = require('./lease/failed_work');
const { Job } = require('./lease/job');
const { scopes } = require('./lease/scope');
const { Lease } = require('./lease/states');
const { Owner } = require('./owner');
const { TERM_INTERVAL, fleetInterval } = require('./timing');
/** @import { Duration } from './index' */
/** @import { SessionState } from './lease/session_state' */

const STOP_TIMEOUT = 10_000;

/** Timers stand still while the machine sleeps. @param {number} end @param {AbortSignal} signal */
async function pauseUntil(end, signal) {
  while (now() < end && !signal.aborted) await pause(Math.min(end - now(), 1000), signal);
}

/** What runs behind a handle, from its start to its stop. */
class Background {
  #stopping = new AbortController();
  stopping = this.#stopping.signal;
  pauses = new WorkPauses();
  #ended;

  /**
   * @param {SessionState} session @param {[string, string]} names
   * @param {(lease: Lease, background: Background) => Promise<number>} takeTurn makes one campaign,
   *   runs the work if that wins, and returns when the next is due
   */
  constructor(session, names, takeTurn) {
    session.closing.throwIfAborted();
    session.handles.add(this);
    this.session = session;
    this.lease = new Lease(session, ...names);
    this.#ended = outside(async () => {
      while (!this.stopping.aborted && !session.closing.aborted) {
        const began = now(), lease = this.lease = new Lease(session, ...names);
        const next = await takeTurn(lease, this).catch((error) => this.#report(error, began));
        await pauseUntil(Math.max(began + TERM_INTERVAL, next), this.stopping);
      }
    });
  }

  /** Returns when to try again. @param {any} error of a campaign @param {number} began */
  #report(error, began) {
    const { lease, pauses, session } = this;
    if (this.stopping.aborted) return 0;
    if (mayBeTransient(error)) {
      session.outage.failed(lease, error);
      session.outage.forget(lease);  // the next campaign's answer ends the outage
      return now() + fleetInterval(session.lease);
    }
    session.logger.warn('work-failed', `will campaign again for ${lease}, after an error: ${error}`,
      { subject: lease, error });
    pauses.failed(lease, began, true);
    return pauses.until(lease.key);
  }

  /**
   * Returns whether the work has succeeded.
   * @param {Owner<unknown>} owner @param {string} what it does @param {() => unknown} work
   */
  async serve(owner, what, work) {
    const { lease, pauses, session, stopping } = this;
    let wasLost = false;
    const timer = setInterval(() => {
      if (wasLost && lease.stallWatch.working) {
        session.logger.warn('stuck', `has lost ${lease}, but its work has not ended since; it`
          + ' campaigns again when that ends', { subject: lease });
      }
      wasLost = lease.state === 'lost';
    }, session.lease).unref();
    return serve(lease, owner, { work, retry: true, pauses, what, stopping })
      .finally(() => clearInterval(timer));
  }

  /** @param {Duration} timeout */
  async stop(timeout = STOP_TIMEOUT) {
    const { lease, session } = this, limit = check.timeout(timeout), ended = new AbortController();
    this.#stopping.abort();
    if (lease.resumes) lease.drop();  // that tells a leader's work
    // A job cannot wait for itself.
    if (!lease.resumes && scopes().some((scope) => scope.lease === lease)) return;
    this.#ended.then(() => ended.abort());
    if (!scopes().some((scope) => scope.lease === lease)) {
      await pause(limit, ended.signal);
      if (lease.stallWatch.working) {
        session.logger.warn('stuck', `gives up ${lease}, whose work has not ended within ${limit}`
          + ' ms of its stop', { subject: lease });
      }
    }
    session.handles.delete(this);
    if (lease.granted) lease.drop();
    await Promise.allSettled([session.leases.get(lease)?.()]);
    await new Promise(process.nextTick);  // the caller may exit, and a process warning takes a tick
  }
}

class Handle {
  #background;

  /** @param {Background} background */
  constructor(background) { this.#background = background; }

  /** @param {Duration} [timeout] */
  stop(timeout) { return this.#background.stop(timeout); }
  [Symbol.asyncDispose]() { return this.stop(); }
}

class Leader extends Handle {
  #term; #name;

  /** @param {SessionState} session @param {[string, string]} names @param {Function} [work] */
  constructor(session, names, work) {
    /** @type {{owner?: Owner<unknown> | null}} */
    const term = {};
    super(new Background(session, names, async (lease, background) => {
      const goal = { awaitsDatabase: true, resumes: true, signal: background.stopping };
      const owner = term.owner = await take(lease, goal, () => new Owner(lease));
      if (!owner || lease.ended) return 0;
      lease.announce();
      await background.serve(owner, 'leading', async () => {
        await work?.(owner);
        await lease.stallWatch.during(lease.wait(Infinity));
      });
      return background.pauses.until(lease.key);
    }));
    this.#term = term;
    this.#name = `${new Lease(session, ...names)}`;
  }

  get #owner() { return this.#term.owner?.loss ? null : this.#term.owner; }
  get isLeader() { return Boolean(this.#owner); }
  get epoch() { return this.#owner?.epoch ?? null; }

  /** @type {(work: (owner: any) => unknown) => Promise<any>} */
  async use(work) {
    const owner = this.#owner;
    if (!owner) throw new Refused(`this process is not the leader of ${this.#name}`);
    return owner.use(work);
  }
}

/**
 * @param {SessionState} session @param {[string, string]} names
 * @param {{period: number, maxHold?: number, work: Function}} job its period is in milliseconds
 */
const every = (session, names, { period, maxHold, work }) =>
  new Handle(new Background(session, names, async (lease, background) => {
    const clock = Number((await session.call(SQL.clock, [])).rows[0][0]);
    const tick = (clock - clock % period) / 1000, end = now() + period - clock % period;
    const job = new Job(lease, BigInt(tick), {});
    const goal = { job, maxHold, wait: end - now(), signal: background.stopping, standsBy: true };
    const owner = await take(lease, goal, () => new Owner(lease, job)).catch((error) => {
      if (!(error instanceof Contended)) throw error;
    });
    if (!owner || now() >= end) {
      background.pauses.reset(lease);
      if (owner) await session.releases.release(lease);
      else if (now() < end) await job.skip();
      return end;
    }
    const ended = new AbortController();
    warnOfOverrun(lease, tick, end, period, ended.signal);
    lease.signal.addEventListener('abort', () => ended.abort());
    const isDone = await background.serve(owner, `tick ${tick} of`, () => work(owner, tick));
    return isDone ? end : Math.min(background.pauses.until(lease.key), end);
  }));

/**
 * @param {Lease} lease @param {number} tick @param {number} end of its period
 * @param {number} period @param {AbortSignal} ended
 */
async function warnOfOverrun(lease, tick, end, period, ended) {
  for (const began = now(); ; end += period * Math.floor(1 + (now() - end) / period)) {
    await pauseUntil(end, ended);
    if (ended.aborted) return;
    lease.session.logger.warn('overrun', `still runs tick ${tick} of ${lease}, which began`
      + ` ${((now() - began) / 1000).toFixed(1)} s ago and has outlasted its period; the next tick`
      + ' waits for it, unless maxHold ends it', { subject: lease });
  }
}

module.exports = { Leader, every };
