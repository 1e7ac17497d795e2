import { setTimeout } from "node:timers/promises";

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
  if (left > 0) await setTimeout(left, undefined, { signal }).catch(() => {});
  signal?.throwIfAborted();
}
