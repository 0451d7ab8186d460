'use strict';
// A leader and a periodic job in the background of a web server. index.d.ts documents the members.
const check = require('./arguments');
const { now, pause, unlessAborted } = require('./clock');
const { SQL } = require('./connection/statements');
const { mayBeTransient } = require('./connection/transient_errors');
const { outside } = require('./current');
const { Contended, Refused } = require('./errors');
const { STOP_TIMEOUT, awaitStopped, serve } = require('./lead');
const { take } = require('./lease/campaign');
const { WorkPauses, logFailedWork } = require('./lease/failed_work');
const { Job, describeTick } = require('./lease/job');
const { scopes } = require('./lease/scope');
const { Lease } = require('./lease/states');
const { staysStuck } = require('./lease/stuck_work');
const { Owner } = require('./owner');
const { TERM_INTERVAL, fleetInterval, runPause } = require('./timing');
/** @import { Duration } from './index' */
/** @import { SessionState } from './lease/session_state' */

const MOST_ABANDONED = 3;  // runs of one periodic job that may be stuck at once

/** Timers stand still while the machine sleeps. @param {number} end @param {AbortSignal} signal */
async function pauseUntil(end, signal) {
  while (now() < end && !signal.aborted) await pause(Math.min(end - now(), 1000), signal);
}

/** What runs behind a handle, from its start to its stop. */
class Background {
  #stopping = new AbortController();
  stopping = this.#stopping.signal;
  pauses = new WorkPauses();
  #isStuck = false;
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
        this.#isStuck = false;
        await pauseUntil(Math.max(began + TERM_INTERVAL, next), this.stopping);
      }
    });
  }

  get isStuck() { return this.#isStuck && !this.stopping.aborted; }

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

  /** The handle cannot campaign until the present turn has ended. */
  noteStuck() { this.#isStuck = true; }

  /** @param {Duration} timeout */
  async stop(timeout = STOP_TIMEOUT) {
    const { lease, session } = this, limit = check.timeout(timeout);
    this.#stopping.abort();
    if (lease.resumes) lease.drop();  // that tells a leader's work
    // Work cannot wait for itself.
    const isInside = scopes().some((scope) => scope.lease === lease);
    if (isInside && !lease.resumes) return;
    if (!isInside) await awaitStopped(lease, this.#ended, limit);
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

  get isStuck() { return this.#background.isStuck; }

  /** @param {Duration} [timeout] */
  stop(timeout) { return this.#background.stop(timeout); }
  [Symbol.asyncDispose]() { return this.stop(); }
}

/**
 * Runs a leader's work to its end, however long it is stuck, because two terms must not overlap.
 * @param {Lease} lease @param {Owner<unknown>} owner @param {Background} background
 * @param {() => unknown} work
 */
async function serveTerm(lease, owner, background, work) {
  const { pauses, stopping } = background;
  const term = serve(lease, owner, { work, retry: true, pauses, stopping });
  while (await staysStuck(lease, term, stopping)) {
    background.noteStuck();
    lease.session.logger.warn('stuck', `has lost ${lease}, but its work has not ended since; it`
      + ' campaigns again when that ends', { subject: lease });
  }
  await term;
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
      await serveTerm(lease, owner, background, async () => {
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

/** @typedef {{period: number, maxHold?: number, work: Function}} Schedule in milliseconds */

class PeriodicJob {
  #schedule;
  /** The tick that failed last, and how many of its runs have failed in this process. */
  #failed = { tick: NaN, runs: 0 };
  /** The abandoned runs whose work has not ended. @type {Set<Promise<unknown>>} */
  #abandoned = new Set();

  /** @param {Schedule} schedule */
  constructor(schedule) { this.#schedule = schedule; }

  /**
   * Runs the present tick if it is due, and returns when to try again.
   * @param {Lease} lease @param {Background} background
   */
  async takeTurn(lease, background) {
    const { session } = lease, { stopping } = background;
    const { period, maxHold, work } = this.#schedule;
    const clock = Number((await session.call(SQL.clock, [])).rows[0][0]);
    const tick = (clock - clock % period) / 1000, end = now() + period - clock % period;
    const job = new Job(lease, BigInt(tick), {});
    const goal = { job, maxHold, wait: end - now(), signal: stopping, standsBy: true };
    const owner = await take(lease, goal, () => new Owner(lease, job)).catch((error) => {
      if (!(error instanceof Contended)) throw error;
      job.logSkip(`its period ended during the wait (${error.message})`);
    });
    background.pauses.reset(lease);
    if (!owner) return job.skip().then(() => end);
    if (now() >= end) {
      job.logSkip('its period has ended');
      return session.releases.release(lease).then(() => end);
    }

    warnOfOverrun(job, end, period);
    const what = `${describeTick(tick)} of`;
    const runs = tick === this.#failed.tick ? this.#failed.runs + 1 : 1;
    const retryAt = () => Math.min(now() + runPause(session.lease, runs), end);
    const run = serve(lease, owner,
      { work: () => work(owner, tick), retry: true, what, stopping, retryAt })
      .catch((error) => logFailedWork(lease, what, error, retryAt()));
    if (await staysStuck(lease, run, stopping)) await this.#abandon(job, run, background);
    else if (await run) return end;
    this.#failed = { tick, runs };
    return retryAt();
  }

  /**
   * Stops waiting for a run. If too many are stuck, it returns only when one of them has ended.
   * @param {Job} job @param {Promise<unknown>} run @param {Background} background
   */
  async #abandon(job, run, background) {
    const abandoned = this.#abandoned.add(run), isFull = abandoned.size >= MOST_ABANDONED;
    run.then(() => abandoned.delete(run));
    const next = isFull ? `with ${abandoned.size} such runs, it campaigns again only when one ends`
      : 'later runs go on';
    job.lease.session.logger.warn('abandoned', `abandoned ${job}, whose work has not ended within`
      + ` a lease of the key's loss; ${next}`, { subject: job.lease });
    if (!isFull) return;
    background.noteStuck();
    await unlessAborted(Promise.race(abandoned), background.stopping);
  }
}

/** @param {SessionState} session @param {[string, string]} names @param {Schedule} schedule */
function every(session, names, schedule) {
  const job = new PeriodicJob(schedule);
  return new Handle(new Background(session, names, job.takeTurn.bind(job)));
}

/**
 * Warns at the end of each period that a run outlasts, while it has its key.
 * @param {Job} job @param {number} end of its period @param {number} period
 */
async function warnOfOverrun(job, end, period) {
  const { lease } = job;
  for (const began = now(); ; end += period * Math.floor(1 + (now() - end) / period)) {
    await pauseUntil(end, lease.signal);
    if (lease.signal.aborted) return;
    lease.session.logger.warn('overrun', `still runs ${job}, which began`
      + ` ${((now() - began) / 1000).toFixed(1)} s ago and has outlasted its period; the next tick`
      + ' waits for it, unless maxHold ends it', { subject: lease });
  }
}

module.exports = { Leader, every };
