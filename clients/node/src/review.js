/** One or two failures are usual: a deadlock, or a restart of the database. */
const FAILURES_MIN = 3;
/** Work that has run so long without an error is healthy, and a shard that has waited so long for a turn is not. */
const MINUTE = 60_000;
/** Work that stops when it is told needs less. */
const BLOCKED_TIME = 5000;

/** @typedef {import("./worker-pool.js").Shard} Shard */
/** @typedef {import("./worker-pool.js").Turn} Turn */

/** One look at the work of all shards: which are failing, and what a person must be told. */
export class Review {
  /** @type {Set<number>} */
  failing = new Set();
  /**
   * The lowest shard of each warning, because one line says enough.
   * @type {Map<string, number>}
   */
  warnings = new Map();
  /** From this time on, another look can find something else. */
  until = Infinity;
  #time;

  /** @param {number} time */
  constructor(time) {
    this.#time = time;
  }

  /**
   * @param {Shard} shard It is listed.
   * @param {Turn | undefined} turn The call with its index.
   */
  listed(shard, turn) {
    const { index } = shard.numbers;
    if (turn?.lifetime.ended) {
      shard.blockedAt = Math.min(shard.blockedAt, this.#time);
      const hasLasted = this.#hasPassed(shard.blockedAt + BLOCKED_TIME);
      if (hasLasted || turn.shard !== shard) this.failing.add(index);
      if (hasLasted) this.#warn(shard, index, "cannot start, because its last call has not returned; make it stop");
    } else if (turn && shard.failures > 0 && this.#hasPassed(turn.began + MINUTE)) {
      shard.failures = 0;
    }
    if (shard.failures >= FAILURES_MIN) this.failing.add(index);
  }

  /** @param {Turn} turn Its term is left out. */
  leftOut(turn) {
    if (!this.#hasPassed(turn.deadline)) return;
    const text =
      "has not returned in time, and another owner may have started; make it stop sooner, or raise stopWithin";
    this.#warn(turn, turn.shard.numbers.index, text);
  }

  /**
   * @param {Shard} shard It is due, and all turns are taken.
   * @param {import("./worker-pool.js").Stall} stall
   */
  waiting({ numbers: { index }, dueAt }, stall) {
    if (!this.#hasPassed(Math.max(dueAt, stall.since) + MINUTE)) return;
    this.failing.add(index);
    const text = "waits, and no call has returned for a minute; return after each round, or raise maxConcurrent";
    this.#warn(stall, index, text);
  }

  /**
   * @param {Turn} turn The call ends, and waits for it.
   * @param {number} stopBy
   */
  leaving(turn, stopBy) {
    if (!this.#hasPassed(stopBy)) return;
    const { index } = turn.shard.numbers;
    this.failing.add(index);
    this.#warn(turn, index, "has not returned within stopWithin, so the call cannot end; make it stop sooner");
  }

  /** @param {number} time */
  #hasPassed(time) {
    if (time > this.#time) this.until = Math.min(this.until, time);
    return time <= this.#time;
  }

  /**
   * @param {{ said?: string[] }} subject Each text is said once of it.
   * @param {number} index
   * @param {string} text
   */
  #warn(subject, index, text) {
    subject.said ??= [];
    if (subject.said.includes(text)) return;
    subject.said.push(text);
    this.warnings.set(text, Math.min(index, this.warnings.get(text) ?? index));
  }
}
