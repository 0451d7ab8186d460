'use strict';
// Runs calls in order, by default one at a time.

class Queue {
  #turns; #taken = 0;
  /** @type {Set<(value?: unknown) => void>} */
  #waiting = new Set();

  /** @param {() => number} turns how many calls may run at once */
  constructor(turns = () => 1) { this.#turns = turns; }

  /** A call would not have to wait. */
  get idle() { return this.#taken < this.#turns(); }

  /** Takes the next turn, which the caller must end with `leave`. */
  enter() {
    if (!this.idle) return new Promise((resolve) => { this.#waiting.add(resolve); });
    this.#taken += 1;
  }

  /** Like `enter`, but calls `admit`, perhaps at once. @param {() => void} admit */
  ask(admit) {
    if (!this.idle) return void this.#waiting.add(admit);
    this.#taken += 1;
    admit();
  }

  /** @param {() => void} admit */
  withdraw(admit) { this.#waiting.delete(admit); }

  leave() {
    const [next] = this.#waiting;
    if (this.#waiting.delete(next)) next();
    else this.#taken -= 1;
  }

  /** @type {<T>(work: () => T | Promise<T>) => Promise<T>} */
  async run(work) {
    const turn = this.enter();
    if (turn) await turn;
    try {
      return await work();
    } finally {
      this.leave();
    }
  }
}

module.exports = { Queue };
