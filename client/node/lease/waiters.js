'use strict';
// The calls of one session that wait for keys: their order, and when each may poll. Only the first
// waiter for a key polls, so the session has one place in the key's line.
const { randomUUID } = require('node:crypto');
const { LONGEST, now } = require('../clock');
const { Queue } = require('../connection/queue');
const { Contended } = require('../errors');
const { EAGER_POLL_PAUSE, EAGER_WAIT, LONGEST_POLL_PAUSE } = require('../timing');
/** @import { Lease } from './states' */

/** The outcome of a poll that lost. Each waiter makes its own error of it. */
class Busy {
  /** @param {{label?: string, remaining_ms?: number, failover?: boolean}} answer */
  constructor(answer) { this.answer = answer; }
}

/** A place in a key's line. A waiter that gives up leaves it to the next one. */
class Place {
  writer = randomUUID();
  /** The database may know the writer. */
  sent = false;
  /** When a poll last lost its connection. That poll may still win. */
  brokeAt = -Infinity;
  position = 0;
  movedAt = now();
}

/** What the waiters for one key share. */
class KeyQueue {
  /** In order of arrival. @type {Set<Waiter>} */
  waiters = new Set();
  place = new Place();
  /** A poll has been answered. */
  answered = false;
  /** That of the last poll: a `Busy`, or an error. @type {unknown} */
  outcome;
  polledAt = 0;
  /** The session has given the key up since the last poll began. */
  freed = false;
  /** It is not a waiter's, or a key with short waits would never reach its turn to poll. */
  hasTurn = false;

  get first() { return this.waiters.values().next().value; }

  /** Ends a poll. @param {unknown} [outcome] none makes the next waiter poll at once */
  report(outcome) {
    // Those behind the first may be waiting for any outcome, and an error may end their calls.
    const news = outcome && (!this.outcome || !(outcome instanceof Busy));
    [this.outcome, this.polledAt] = [outcome, now()];
    if (news) for (const waiter of this.waiters) waiter.wake();
  }

  takeTurn = () => {
    this.hasTurn = true;
    this.first?.wake();
  };
}

class Waiters {
  /** For each key, the queue of each kind of call. @type {Map<string, Map<string, KeyQueue>>} */
  queues = new Map();
  /** The keys that the session itself holds. @type {Map<string, Lease>} */
  held = new Map();

  /** @param {number} polls how many repeated polls may be under way at once */
  constructor(polls) { this.turns = new Queue(() => polls); }

  /** The key is released or lost, so its next waiter polls at once. @param {Lease} lease */
  free(lease) {
    if (!lease.epoch) return;
    const name = `${lease}`;
    if (this.held.get(name) === lease) this.held.delete(name);
    for (const queue of this.queues.get(name)?.values() ?? []) {
      [queue.freed, queue.place.movedAt] = [true, now()];
      queue.first?.wake();
    }
  }
}

/** One call. It has a queue of its own until it joins the session's. */
class Waiter {
  queue = new KeyQueue();
  began = now();
  /** Makes it look again at what it waits for. */
  wake = () => {};
  #session; #name;
  /** @type {string | undefined} */
  #kind;
  #firstSince = this.began;

  /** @param {Lease} lease @param {number} wait */
  constructor(lease, wait) {
    this.#session = lease.session;
    this.#name = `${lease}`;
    this.endsAt = this.began + wait;
    this.queue.waiters.add(this);
  }

  /** @param {string} kind is equal for calls that can take each other's answers */
  join(kind) {
    const { queues } = this.#session.waiters, kinds = queues.get(this.#name) ?? new Map();
    this.#kind = kind;
    this.queue = kinds.get(kind) ?? new KeyQueue();
    this.queue.waiters.add(this);
    queues.set(this.#name, kinds.set(kind, this.queue));
  }

  /** Returns whether it was the last, whose place nobody inherits. */
  leave() {
    const { queue } = this, wasFirst = queue.first === this;
    queue.waiters.delete(this);
    const next = queue.first;
    if (next && wasFirst) {
      next.#firstSince = now();
      next.wake();
    }
    if (next) return false;
    this.endTurn();
    const { queues } = this.#session.waiters, kinds = queues.get(this.#name);
    if (this.#kind !== undefined) kinds?.delete(this.#kind);
    if (kinds?.size === 0) queues.delete(this.#name);
    return true;
  }

  /**
   * Returns true when it is to poll, after which it must call `endTurn`. Returns false if its wait
   * ends first, but only once the queue has an outcome.
   * @param {(news: unknown) => void} guard gets the outcome if that is new, and may throw
   */
  async awaitTurn(guard) {
    const { queue } = this;
    for (let known = queue.outcome; ;) {
      guard(queue.outcome !== known && queue.outcome);
      known = queue.outcome;
      const left = this.endsAt - now(), ms = queue.first === this ? this.#delay(left) : Infinity;
      if (ms === 0) break;
      if (left <= 0 && known) return false;
      await this.#sleep(left > 0 ? Math.min(ms, left) : ms);
    }
    queue.freed = false;
    return true;
  }

  endTurn() {
    const { queue } = this, { turns } = this.#session.waiters;
    turns.withdraw(queue.takeTurn);
    if (queue.hasTurn) turns.leave();
    queue.hasTurn = false;
  }

  /** The time until the first waiter's next poll. @param {number} left of its wait */
  #delay(left) {
    const { queue } = this;
    if (!queue.outcome || queue.freed) return 0;  // a key that may be free needs no turn
    if (this.#firstSince >= this.endsAt) return Infinity;
    if (queue.hasTurn) return 0;
    const ms = Math.min(queue.polledAt + this.#pause - now(), left);
    if (ms > 0) return ms;
    this.#session.waiters.turns.ask(queue.takeTurn);
    return queue.hasTurn ? 0 : Infinity;
  }

  /** From one poll to the next. It is short while the line moves. */
  get #pause() {
    const { sqlite, waiters: { held, queues } } = this.#session;
    const { outcome, polledAt, place: { position, movedAt } } = this.queue;
    const failed = !(outcome instanceof Busy || outcome instanceof Contended);
    // Its release will wake this waiter, which polls only to notice a depose.
    if (!failed && held.has(this.#name)) return LONGEST_POLL_PAUSE;
    const eager = !failed && !sqlite && position === 1 && polledAt < this.began + EAGER_WAIT;
    return Math.min(Math.max((polledAt - movedAt) / 10, failed ? 50 : 2 * position, 1),
      LONGEST_POLL_PAUSE, eager ? EAGER_POLL_PAUSE * Math.max(queues.size, 1) : Infinity);
  }

  /** @param {number} ms */
  #sleep(ms) {
    return new Promise((resolve) => {
      // On SQLite, calls that hand a key to each other would otherwise block the event loop.
      this.wake = () => {
        this.wake = () => {};
        clearTimeout(timer);
        setImmediate(resolve, undefined);
      };
      const timer = setTimeout(this.wake, Math.min(Math.ceil(ms), LONGEST));
    });
  }
}

module.exports = { Busy, Place, Waiter, Waiters };
