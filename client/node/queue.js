'use strict';

/** Runs calls one at a time, in order. */
class Queue {
  idle = true;
  /** @type {((value?: unknown) => void)[]} */
  #waiting = [];

  /** Takes the next turn, which the caller must end with `leave`. */
  enter() {
    if (!this.idle) return new Promise((resolve) => { this.#waiting.push(resolve); });
    this.idle = false;
  }

  leave() {
    const next = this.#waiting.shift();
    if (next) next();
    else this.idle = true;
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
