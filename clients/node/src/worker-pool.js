import { inspect } from "node:util";
import { Alarm, now } from "./clock.js";
import { freshFor, isCancellation, isSameTerm, isWorthStarting, Lifetime } from "./hold.js";
import { Review } from "./review.js";

/** Work that returns at once must not cause a busy loop. */
const REST = 1000;
/** Work that keeps failing fills no log, and is soon tried again after a repair. */
const REST_MAX = 30_000;
/** Even with a `stopWithin` of 0, work that stops when it is told causes no warning. */
const STOP_MIN = 1000;
/** The sidecar's limit for `busy` and for `failing`. */
const INDEXES_MAX = 256;

/**
 * One term of a shard, for as long as the answers list it.
 * @typedef {object} Shard
 * @property {import("./hold.js").Right["numbers"]} numbers
 * @property {number} failures In a row.
 * @property {number} dueAt When it last began to wait for a turn.
 * @property {number} blockedAt Since when it waits for a call whose hold has ended, or Infinity.
 * @property {NodeJS.Timeout} [rest]
 * @property {string[]} [said]
 */

/**
 * One call of the work that has not returned.
 * @typedef {object} Turn
 * @property {Shard} shard
 * @property {Lifetime} lifetime
 * @property {number} began
 * @property {number} deadline After it, another owner may have the shard.
 * @property {string[]} [said]
 */

/**
 * The time in which no call has returned.
 * @typedef {{ since: number, said?: string[] }} Stall
 */

/**
 * What the sidecar must be told.
 * @typedef {object} Report
 * @property {boolean} isLeaving
 * @property {number[] | undefined} busy It is missing if more shards are busy than one request can name.
 * @property {number[]} failing
 * @property {number} until From this time on, another report can differ.
 * @property {AbortSignal} outdated Aborts when the sidecar could hand over more.
 */

/** Decides when the work of each shard starts and must stop. */
export class WorkerPool {
  #call;
  #work;
  #limits;
  /** @type {import("./hold.js").Grant} */
  #grant = { from: 0, validFor: 0, renewAt: 0 };
  /** @type {Map<number, Shard>} */
  #shards = new Map();
  /**
   * The shards that wait for a turn, in the order of their arrival.
   * @type {Set<Shard>}
   */
  #due = new Set();
  /** @type {Map<number, Turn>} */
  #turns = new Map();
  /**
   * The indexes of the turns whose term is left out, while the sidecar may keep that index for this owner.
   * @type {Set<number>}
   */
  #busy = new Set();
  /**
   * The last turn whose hold has expired. All shards share one validity, so it speaks for all of them.
   * @type {Turn | undefined}
   */
  #expired;
  /** @type {Stall} */
  #stall = { since: now() };
  #stopBy = Infinity;
  #onStopped = () => {};
  #outdated = new AbortController();
  #alarm = new Alarm(() => this.#nextEnd());
  /** @type {NodeJS.Immediate | undefined} */
  #nextStart;
  #hasWarned = false;
  #leaving = new AbortController();
  #finished = new AbortController();

  /**
   * @param {import("./call.js").Call} call
   * @param {(hold: import("./hold.js").Hold) => unknown} work
   * @param {{ stopWithin: number, maxConcurrent: number }} limits
   */
  constructor(call, work, limits) {
    this.#call = call;
    this.#work = work;
    this.#limits = limits;
  }

  /** @returns {AbortSignal} Aborts with the reason of `leave`, when all work has returned. */
  get finished() {
    return this.#finished.signal;
  }

  /**
   * Ends all holds, and starts no more work. The first reason stays.
   * @param {unknown} reason
   */
  leave(reason) {
    this.#leaving.abort(reason);
    this.#stopBy = Math.min(this.#stopBy, now() + Math.max(this.#limits.stopWithin, STOP_MIN));
    this.#outdated.abort();
    this.#due.clear();
    for (const { rest } of this.#shards.values()) clearTimeout(rest);
    for (const { lifetime } of this.#turns.values()) {
      lifetime.told.abort(this.#leaving.signal.reason);
      lifetime.end("the call ends");
    }
    this.#finishIfIdle();
  }

  /**
   * Waits until all work has returned that must stop.
   * @param {number} patience
   */
  async awaitStops(patience) {
    const mustStop = this.#leaving.signal.aborted ? this.#turns : this.#busy;
    if (mustStop.size === 0 || this.#call.isDouble) return;
    const { promise, resolve } = Promise.withResolvers();
    this.#onStopped = () => mustStop.size === 0 && resolve(undefined);
    const timer = setTimeout(resolve, patience);
    await promise;
    clearTimeout(timer);
  }

  /**
   * It also gives the warnings that are due.
   * @returns {Report}
   */
  report() {
    const [review, isLeaving] = [new Review(now()), this.#leaving.signal.aborted];
    this.#outdated = new AbortController();
    for (const turn of this.#turns.values()) {
      this.#checkMove(review, turn);
      if (isLeaving) review.leaving(turn, this.#stopBy);
    }
    // In an outage no shard could start anyway.
    const turns = this.#mayStart() ? this.#turns : undefined;
    if (!isLeaving) for (const [index, shard] of this.#shards) review.listed(shard, turns?.get(index));
    if (this.#isFull()) for (const shard of this.#due) review.waiting(shard, this.#stall);
    const report = {
      isLeaving,
      busy: this.#busy.size > INDEXES_MAX ? undefined : lowest(this.#busy),
      failing: lowest(review.failing),
      until: review.until,
      outdated: this.#outdated.signal,
    };
    this.#warnOf(review);
    return report;
  }

  /**
   * @param {Review} review
   * @param {Turn} turn
   */
  #checkMove(review, turn) {
    if (this.#isLeftOut(turn) && !this.#call.isDouble) review.leftOut(turn);
  }

  /** @param {Turn} turn */
  #isLeftOut({ shard }) {
    return shard !== this.#shards.get(shard.numbers.index);
  }

  /** @param {Review} review */
  #warnOf(review) {
    for (const [text, index] of review.warnings) this.#call.warn(`the work for shard ${index} ${text}`);
  }

  /**
   * @param {Map<number, import("./answer.js").Fence>} fences All that an answer lists under `shards`.
   * @param {import("./hold.js").Grant} grant
   * @param {Map<number, import("./answer.js").Fence & { validFor: number }>} stopping
   */
  accept(fences, grant, stopping) {
    this.#grant = grant;
    for (const [index, shard] of this.#shards) {
      if (isSameTerm(shard.numbers, fences.get(index))) continue;
      clearTimeout(shard.rest);
      this.#shards.delete(index);
      this.#due.delete(shard);
    }
    this.#busy.clear();
    for (const [index, turn] of this.#turns) {
      if (turn.shard === this.#shards.get(index)) {
        turn.lifetime.extend(grant);
        turn.deadline = Math.max(turn.deadline, grant.from + grant.validFor);
        continue;
      }
      turn.lifetime.end("the shard moves to another owner");
      const kept = stopping.get(index);
      if (kept && isSameTerm(kept, turn.shard.numbers)) {
        turn.deadline = Math.max(turn.deadline, grant.from + kept.validFor);
      }
      // Calls that hang for shards that are gone must not fill the list.
      if (kept || now() < turn.deadline) this.#busy.add(index);
    }
    if (isWorthStarting(grant)) this.#hasWarned = false;
    for (const [index, fence] of fences) {
      if (this.#shards.has(index)) continue;
      this.#shards.set(index, { numbers: { ...fence, index }, failures: 0, dueAt: 0, blockedAt: Infinity });
      this.#queue(index);
    }
    this.#startDue();
    if (!this.#call.isDouble) this.#alarm.set();
  }

  dropAll() {
    this.accept(new Map(), { from: 0, validFor: 0, renewAt: 0 }, new Map());
  }

  /** Work that starts before the next answer ends with the last grant. */
  #nextEnd() {
    const fresh = freshFor(this.#grant);
    let next = fresh > 0 ? fresh : Infinity;
    for (const { lifetime } of this.#turns.values()) next = Math.min(next, lifetime.endsIn());
    return this.finished.aborted ? Infinity : next;
  }

  #mayStart() {
    const last = this.#expired;
    if (last && !this.#isLeftOut(last) && last.lifetime.isRemainder(this.#grant)) return false;
    return this.#call.isDouble || isWorthStarting(this.#grant);
  }

  #isFull() {
    return this.#turns.size >= this.#limits.maxConcurrent;
  }

  /** @param {number} index */
  #queue(index) {
    const shard = this.#shards.get(index);
    if (!shard || shard.rest || this.#turns.has(index) || this.#leaving.signal.aborted) return;
    shard.dueAt = now();
    shard.blockedAt = Infinity;
    this.#due.add(shard);
  }

  #startDue() {
    for (const shard of this.#due) {
      if (this.#isFull() || !this.#mayStart()) return;
      this.#due.delete(shard);
      void this.#run(shard);
    }
  }

  /** Rounds that only compute would follow each other without a turn of the event loop, and so without a renewal. */
  #startDueSoon() {
    if (this.#call.isDouble) return this.#startDue();
    this.#nextStart ??= setImmediate(() => {
      this.#nextStart = undefined;
      this.#startDue();
    });
  }

  /** @param {Shard} shard */
  async #run(shard) {
    const { index } = shard.numbers;
    const lifetime = new Lifetime(this.#call, this.#grant, this.#warnOfExpiry);
    const hold = lifetime.hold(shard.numbers);
    const turn = { shard, lifetime, began: now(), deadline: this.#grant.from + this.#grant.validFor };
    this.#turns.set(index, turn);
    try {
      // Work that throws at once must also keep its turn until the caller's loop is over.
      await (async () => this.#work.call(undefined, hold))();
      shard.failures = 0;
    } catch (error) {
      if (!isCancellation(error, hold.signal)) {
        this.#call.warn(`the work for shard ${index} has failed: ${inspect(error)}`);
        shard.failures++;
      }
    }
    // No report sees the time run out while a request hangs, or while the work blocks the event loop.
    const review = new Review(now());
    this.#checkMove(review, turn);
    this.#warnOf(review);
    const mustRest = !hold.signal.aborted;
    lifetime.end("the work has returned");
    if (lifetime.hasExpired) this.#expired = turn;
    this.#turns.delete(index);
    this.#stall = { since: now() };
    if (this.#busy.delete(index) && this.#busy.size <= INDEXES_MAX) this.#outdated.abort();
    this.#onStopped();
    if (mustRest && !this.#leaving.signal.aborted) this.#rest(shard);
    this.#queue(index);
    this.#startDueSoon();
    this.#finishIfIdle();
  }

  /** @param {Shard} shard */
  #rest(shard) {
    const time = Math.min(REST * 2 ** Math.max(shard.failures - 1, 0), REST_MAX);
    shard.rest = setTimeout(() => {
      shard.rest = undefined;
      this.#queue(shard.numbers.index);
      this.#startDueSoon();
    }, time);
  }

  /** All holds expire together, and one warning says enough. */
  #warnOfExpiry = (/** @type {string} */ text) => {
    if (this.#hasWarned) return;
    this.#hasWarned = true;
    this.#call.warn(text);
  };

  #finishIfIdle() {
    const { aborted, reason } = this.#leaving.signal;
    if (!aborted || this.#turns.size > 0) return;
    this.#alarm.clear();
    clearImmediate(this.#nextStart);
    this.#finished.abort(reason);
    this.#outdated.abort();
  }
}

/** @param {Set<number>} indexes */
const lowest = (indexes) => [...indexes].sort((a, b) => a - b).slice(0, INDEXES_MAX);
