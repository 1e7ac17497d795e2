import timers from "node:timers";
import { inspect } from "node:util";
import { Alarm, now, sleepUntil } from "./clock.js";
import { LostError } from "./errors.js";

/** Limits the rate of renewals when the answers get short, near the end of a lease. */
export const RENEW_MIN = 10;
/** A shorter answer comes near the end of a lease. The work would have to stop at once. */
const START_VALIDITY = 100;
/** The sidecar counts work that has lasted so long as healthy. */
const SHORT_HOLD = 5000;
/** After a pause of the process, the work is told late. It is not to blame if it returns within this time. */
const TIME_TO_REACT = 250;
/** Longer than a usual clean-up, and shorter than the time that a process usually gets to stop. */
const SLOW_CLEAN_UP = 5000;
const IGNORES_THE_STOP =
  `the work has not returned ${SLOW_CLEAN_UP / 1000} s after the call was stopped; ` +
  "hold.valid() stays true until it returns, so a loop must also check hold.signal.aborted";
/** They are taken before a test can fake them, so that a test that runs all timers causes no warning. */
const { setTimeout, clearTimeout } = timers;

/**
 * The right to do the work. Once it has ended, it stays so.
 * @typedef {object} Hold
 * @property {bigint} term Send it with each write, so that the resource can refuse a lower one. For a run of `once`
 *   it is the scheduled time in Unix seconds.
 * @property {bigint} epoch Compare it before the term.
 * @property {number} index Which shard this is, or which of the `of` places of a lock. Otherwise 0.
 * @property {() => boolean} valid Whether the right lasts. It reads the clock, so it is right also after a pause.
 * @property {() => number} remaining For how many milliseconds nobody else can get the right. 0 unless it is valid.
 * @property {AbortSignal} signal Aborts when the hold ends, or when the caller's signal aborts. Then stop the work.
 */

/**
 * What one answer promises. With `stopping`, the work must stop for that reason, and others are only kept out.
 * @typedef {{ from: number, validFor: number, renewAt: number, stopping?: string }} Grant
 */

/**
 * A right that has just been taken.
 * @typedef {object} Right
 * @property {Pick<Hold, "term" | "epoch" | "index">} numbers
 * @property {Grant} grant
 * @property {(stop: AbortSignal) => Promise<Grant | string | undefined>} renew A text is a final refusal.
 * @property {number} retry The pause after a renewal without a result.
 * @property {() => string} [lateWarning] For work that still runs when others are no longer kept out.
 */

/**
 * @template T
 * @typedef {{ end: "returned", value: T }
 *   | { end: "failed" | "cancelled", error: unknown }
 *   | { end: "lost", error: LostError, afterExpiry?: "returned" | "failed", lifetime: Lifetime }} Outcome
 */

/**
 * Three renewals fit into one validity. Its last quarter is the time that the work has to stop.
 * @param {number} validFor
 */
export const quarter = (validFor) => validFor / 4;

/**
 * @param {{ from: number, validFor: number }} validity
 * @returns {Grant}
 */
export function grantOf({ from, validFor }) {
  return { from, validFor, renewAt: from + Math.max(RENEW_MIN, quarter(validFor)) };
}

/**
 * Whether work may start on it.
 * @param {Grant} grant
 */
export const isFresh = (grant) => freshFor(grant) > 0;

/** @param {Grant} grant */
export const freshFor = ({ from, validFor }) => from + validFor - quarter(validFor) - now();

/**
 * For work that starts again by itself.
 * @param {Grant} grant
 */
export const isWorthStarting = (grant) => grant.validFor >= START_VALIDITY && isFresh(grant);

/**
 * Whether a longer validity would have helped. It would not near the end of a lease.
 * @param {Grant} grant
 */
export const isLate = (grant) => grant.validFor >= START_VALIDITY && !isFresh(grant);

/**
 * @param {import("./answer.js").Fence} fence
 * @param {import("./answer.js").Fence | undefined} other
 */
export const isSameTerm = ({ term, epoch }, other) => other?.term === term && other.epoch === epoch;

/** When a hold ends. It has no timer: an Alarm must call `endsIn`. */
export class Lifetime {
  #call;
  #warn;
  #deadline = 0;
  #margin = 0;
  /** When work that still runs is late. Unlike the deadline, it still grows after the hold has ended. */
  #lateAt = 0;
  /** The clock. For a hold of the double it stands still. */
  #now = now;
  #began = now();
  hasExpired = false;
  /** @type {LostError | undefined} */
  ended;
  told = new AbortController();

  /**
   * @param {import("./call.js").Call} call
   * @param {Grant} grant
   * @param {(text: string) => void} warn
   */
  constructor(call, grant, warn) {
    this.#call = call;
    this.#warn = warn;
    this.#add(grant);
    if (call.isDouble) this.#now = () => this.#deadline - grant.validFor;
  }

  /** @param {Grant} grant */
  #add({ from, validFor }) {
    this.#deadline = Math.max(this.#deadline, from + validFor);
    this.#margin = Math.max(this.#margin, quarter(validFor));
  }

  /** Whether it has expired soon after it began. */
  isShort() {
    return this.hasExpired && this.#left(this.#began) < SHORT_HOLD;
  }

  /**
   * Whether it has expired, and the grant is only what is left of its validity. A sidecar that cannot renew with its
   * store goes on granting that. Comparing the two deadlines would mistake a faster request for a renewal, so a new
   * hold must outlast the old deadline.
   * @param {Grant} grant
   */
  isRemainder({ from, validFor }) {
    return this.hasExpired && from + validFor - quarter(validFor) <= this.#deadline;
  }

  /** Infinity once it has ended. */
  endsIn() {
    return this.remaining() ? this.#left(this.#now()) : Infinity;
  }

  /** @param {number} time */
  #left(time) {
    return this.#deadline - this.#margin - time;
  }

  /** @param {Grant} grant */
  extend(grant) {
    if (this.remaining() && grant.stopping) this.end(grant.stopping);
    if (this.ended) this.#lateAt = Math.max(this.#lateAt, grant.from + grant.validFor);
    else this.#add(grant);
  }

  /** Call it after the end. */
  lateIn() {
    return this.#lateAt - this.#now();
  }

  remaining() {
    const time = this.#now();
    if (!this.ended && this.#left(time) <= 0) {
      const why = `it was not renewed in time; either this process was blocked, or ${this.#call.trouble}`;
      this.hasExpired = true;
      this.end(why);
      this.#warn(`the hold has ended: ${why}`);
    }
    return this.ended ? 0 : this.#deadline - time;
  }

  /** @param {string} why */
  end(why) {
    if (!this.ended) this.#lateAt = Math.max(this.#deadline, this.#now() + TIME_TO_REACT);
    this.ended ??= new LostError(`${this.#call.subject}: the hold has ended: ${why}`);
    this.told.abort(this.ended);
  }

  /**
   * @param {Right["numbers"]} numbers
   * @returns {Hold}
   */
  hold(numbers) {
    const { signal } = this.told;
    const valid = () => this.remaining() > 0;
    return Object.freeze({
      ...numbers,
      valid,
      remaining: () => this.remaining(),
      get signal() {
        // After a blocked event loop, the timer has not fired yet.
        valid();
        return signal;
      },
    });
  }
}

/**
 * Ends the hold on time, and then warns once if the work is late.
 * @param {import("./call.js").Call} call
 * @param {Right} right
 * @param {Lifetime} lifetime
 */
function alarmFor(call, { lateWarning }, lifetime) {
  let hasWarned = false;
  return new Alarm(() => {
    const endsIn = lifetime.endsIn();
    if (!lifetime.ended || !lateWarning || hasWarned) return endsIn;
    if (lifetime.lateIn() > 0) return lifetime.lateIn();
    hasWarned = true;
    call.warn(lateWarning());
    return Infinity;
  });
}

/**
 * Goes on after the hold has ended, so that work which stops slowly still keeps others out.
 * @param {import("./call.js").Call} call
 * @param {Right} right
 * @param {Lifetime} lifetime
 * @param {AbortSignal} stop
 */
async function keep(call, right, lifetime, stop) {
  const alarm = alarmFor(call, right, lifetime);
  stop.addEventListener("abort", () => alarm.clear());
  let next = right.grant.renewAt;
  while (!stop.aborted) {
    alarm.set();
    const result = await sleepUntil(next, stop)
      .then(() => right.renew(stop))
      // An answer that makes no sense takes nothing back from the earlier ones.
      .catch((error) => void (stop.aborted || call.failed(error.message)));
    if (typeof result === "string") {
      lifetime.end(result);
      break;
    }
    if (result) lifetime.extend(result);
    next = result?.renewAt ?? now() + right.retry;
  }
}

/**
 * Whether the work has only obeyed its signal. Node's own functions throw an AbortError, and axios a CanceledError.
 * @param {any} error
 * @param {AbortSignal} signal
 */
export function isCancellation(error, { aborted, reason }) {
  const names = ["AbortError", "CanceledError"];
  return aborted && (error === reason || error?.cause === reason || names.includes(error?.name));
}

/**
 * Runs the work, and renews the right until the work has returned. No request is open afterwards.
 * @template T
 * @param {import("./call.js").Call} call
 * @param {Right} right
 * @param {(hold: Hold) => T} work
 * @returns {Promise<Outcome<Awaited<T>>>}
 */
export async function runWork(call, right, work) {
  const { signal } = call;
  const lifetime = new Lifetime(call, right.grant, (text) => call.warn(text));
  const hold = lifetime.hold(right.numbers);
  /** @type {NodeJS.Timeout | undefined} */
  let reminder;
  const cancel = () => {
    reminder = setTimeout(() => hold.valid() && call.warn(IGNORES_THE_STOP), SLOW_CLEAN_UP);
    lifetime.told.abort(signal?.reason);
  };
  signal?.addEventListener("abort", cancel);
  const stop = new AbortController();
  const kept = call.isDouble ? undefined : keep(call, right, lifetime, stop.signal);
  call.onLoss?.((why) => lifetime.end(why));
  try {
    return await judge(call, lifetime, hold, work);
  } finally {
    signal?.removeEventListener("abort", cancel);
    clearTimeout(reminder);
    lifetime.end("the work has returned");
    stop.abort();
    await kept;
  }
}

/**
 * Calls the work, and says how it has ended. A stop or a loss outranks an error, because work that is stopped can fail
 * in any way.
 * @template T
 * @param {import("./call.js").Call} call
 * @param {Lifetime} lifetime
 * @param {Hold} hold
 * @param {(hold: Hold) => T} work
 * @returns {Promise<Outcome<Awaited<T>>>}
 */
async function judge(call, lifetime, hold, work) {
  /** @type {"returned" | "failed" | undefined} */
  let afterExpiry;
  try {
    if (!hold.signal.aborted) {
      const value = await work(hold);
      if (!hold.signal.aborted) return { end: "returned", value };
      if (lifetime.hasExpired) afterExpiry = "returned";
    }
  } catch (error) {
    if (!isCancellation(error, hold.signal)) {
      if (call.signal?.aborted) {
        call.warn(`the work has failed after it was stopped: ${inspect(error)}`);
        return { end: "cancelled", error: call.signal.reason };
      }
      if (!lifetime.ended) return { end: "failed", error };
      call.warn(`the work has failed after its hold had ended: ${inspect(error)}`);
      const lost = new LostError(lifetime.ended.message, { cause: error });
      if (lifetime.hasExpired) afterExpiry = "failed";
      return { end: "lost", error: lost, afterExpiry, lifetime };
    }
  }
  if (call.signal?.aborted || !lifetime.ended) return { end: "cancelled", error: call.signal?.reason };
  return { end: "lost", error: lifetime.ended, afterExpiry, lifetime };
}

/**
 * Logs a bad end of a lock or a job, because the caller may have dropped the promise.
 * @template T
 * @param {import("./call.js").Call} call
 * @param {Outcome<T>} outcome
 */
export function warnOfTrouble(call, outcome) {
  if (outcome.end === "failed") call.warn(`the work has failed: ${inspect(outcome.error)}`);
  if (outcome.end === "lost") call.givesUp(outcome.error);
  return outcome;
}

/**
 * @template T
 * @param {Outcome<T>} outcome
 */
export function resultOf(outcome) {
  if (outcome.end === "returned") return outcome.value;
  throw outcome.error;
}
