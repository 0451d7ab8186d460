'use strict';
// Runs calls in order, by default one at a time.

class Queue {
  #free;
  /** @type {((value?: unknown) => void)[]} */
  #waiting = [];

  constructor(turns = 1) { this.#free = turns; }

  /** A call would not have to wait. */
  get idle() { return this.#free > 0; }

  /** Takes the next turn, which the caller must end with `leave`. */
  enter() {
    if (!this.idle) return new Promise((resolve) => { this.#waiting.push(resolve); });
    this.#free -= 1;
  }

  leave() {
    const next = this.#waiting.shift();
    if (next) next();
    else this.#free += 1;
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
