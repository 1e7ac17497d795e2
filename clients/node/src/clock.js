import { setTimeout as sleep } from "node:timers/promises";

/** The sidecar's limit for a lease, and so for every validity. It also keeps timers below Node's limit of 2^31 ms. */
export const HOUR = 3_600_000;

/** Milliseconds on the monotonic clock. */
export const now = () => performance.now();

/**
 * Rejects with the signal's own reason, which Node's timer would wrap.
 * @param {number} time
 * @param {AbortSignal | undefined} signal
 */
export async function sleepUntil(time, signal) {
  const left = Math.ceil(time - now());
  if (left > 0) await sleep(left, undefined, { signal }).catch(() => {});
  signal?.throwIfAborted();
}

/** One timer for any number of deadlines. It checks again when it fires, because that can be early. */
export class Alarm {
  #check;
  /** @type {NodeJS.Timeout | undefined} */
  #timer;

  /** @param {() => number} check Does what is due, and returns the time until the next deadline, or Infinity. */
  constructor(check) {
    this.#check = check;
  }

  set() {
    clearTimeout(this.#timer);
    const left = this.#check();
    if (left < Infinity) this.#timer = setTimeout(() => this.set(), Math.max(1, left));
  }

  clear() {
    clearTimeout(this.#timer);
  }
}
