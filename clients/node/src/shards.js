import { randomUUID } from "node:crypto";
import { crc32 } from "node:zlib";
import { Call, LONG_POLL, prepare, RETRY, WARN_EVERY } from "./call.js";
import { HOUR, now } from "./clock.js";
import { duration } from "./connection.js";
import { grantOf, isLate, RENEW_MIN } from "./hold.js";
import {
  check,
  checkDuration,
  checkName,
  checkOf,
  checkOptions,
  checkWork,
  STOP_WITHIN,
  VALID_FOR,
} from "./settings.js";
import { WorkerPool } from "./worker-pool.js";

/** The sidecar's own limits. */
const [OF_MAX, VALID_FOR_MIN] = [10_240, 1000];
/** Most work stops within this time. One request then reports all of it, and no long poll is cut. */
const PATIENCE = 10;
/** A conflict lasts as long as a rollout, and each try is a write to the store. */
const CONFLICT_PAUSE = 1000;

/**
 * @typedef {object} ShardsOptions
 * @property {number} of How many shards the group has. All members must give the same number.
 * @property {number} [validFor] For how many milliseconds the shards stay taken if this process dies. By default 5000.
 *   The holds end if the event loop is blocked for about half as long.
 * @property {number} [stopWithin] For how many milliseconds a shard that must move waits for its work to return. By
 *   default 30000, and at most an hour.
 * @property {number} [maxConcurrent] How many calls of the work may run at a time. By default there is no limit. The
 *   shards take turns, so the work must return after each round.
 * @property {AbortSignal} [signal] Ends all holds. The call rejects with its reason.
 */

/**
 * The index of the shard that `key` belongs to. It is the same in each language.
 * @param {string} key
 * @param {number} of
 */
export function shardOf(key, of) {
  // Lone surrogates have no UTF-8.
  check(typeof key === "string" && !/\p{Cs}/u.test(key), "key", key, "text, such as String(number)");
  checkOf(of, OF_MAX);
  return crc32(key) % of;
}

/**
 * @param {import("./call.js").Client} client
 * @param {string} group
 * @param {ShardsOptions} options
 * @param {(hold: import("./hold.js").Hold) => unknown} work
 * @returns {Promise<never>}
 */
export async function ownShards(client, group, options, work) {
  const subject = `shards ${JSON.stringify(String(group))}`;
  const { signal, ...settings } = prepare(client, subject, () => readOptions(group, options, work));
  const call = new Call(client, subject, signal);
  const pool = new WorkerPool(call, work, settings);
  const member = new Member(call, pool, `/shards/${encodeURIComponent(group)}`, settings);
  const cancel = () => pool.leave(signal?.reason);
  signal?.addEventListener("abort", cancel);
  call.onLoss?.(() => pool.dropAll());
  // It goes on while the call ends, so that work which stops slowly still keeps others out.
  while (!pool.finished.aborted) await member.ask().catch((error) => pool.leave(error));
  signal?.removeEventListener("abort", cancel);
  call.givesUp(pool.finished.reason);
  await member.giveBack();
  call.close();
  throw pool.finished.reason;
}

/**
 * @param {string} group
 * @param {ShardsOptions} options
 * @param {unknown} work
 */
function readOptions(group, options, work) {
  checkName("the group's name", group);
  checkOptions(options, ["of", "validFor", "stopWithin", "maxConcurrent", "signal"]);
  const { of, validFor = VALID_FOR, stopWithin = STOP_WITHIN, maxConcurrent = Infinity, signal } = options;
  checkWork(work, signal);
  checkOf(of, OF_MAX);
  checkDuration("validFor", validFor, VALID_FOR_MIN, HOUR);
  checkDuration("stopWithin", stopWithin, 0, HOUR);
  const isLimit = maxConcurrent === Infinity || (Number.isInteger(maxConcurrent) && maxConcurrent >= 1);
  check(isLimit, "maxConcurrent", maxConcurrent, "a whole number from 1, or leave it out for no limit");
  return { of, validFor, stopWithin, maxConcurrent, signal };
}

/** The requests of one member of a group. */
class Member {
  #call;
  #pool;
  #path;
  #settings;
  /** @type {string | undefined} */
  #version;
  #renewAt = 0;
  #notBefore = 0;
  #warnAt = 0;

  /**
   * @param {Call} call
   * @param {WorkerPool} pool
   * @param {string} path
   * @param {{ of: number, validFor: number, stopWithin: number }} settings
   */
  constructor(call, pool, path, settings) {
    this.#call = call;
    this.#pool = pool;
    this.#path = path;
    this.#settings = settings;
  }

  /** Sends one request when it is due, and passes its list on. */
  async ask() {
    const [call, pool] = [this.#call, this.#pool];
    await call.pauseUntil(this.#notBefore, pool.finished);
    await pool.awaitStops(PATIENCE);
    pool.finished.throwIfAborted();
    const [seen, report] = [this.#version, pool.report()];
    const untilNews = call.isDouble ? Infinity : Math.max(Math.min(this.#renewAt, report.until) - now(), 0);
    const wait = seen ? Math.min(untilNews, LONG_POLL) : 0;
    const query = { ...this.#query(report), seen: wait ? seen : undefined };
    // After a failure there is no time left to wait. Nor does a request wait after one that was cut: the sidecar takes
    // many in a row that meet a waiting one for two processes with one id.
    this.#renewAt = 0;
    const signal = wait ? report.outdated : pool.finished;
    let answer;
    try {
      answer = await call.ask({ method: "POST", path: this.#path, query, wait }, [200, 409, 412, 503], signal);
    } catch (error) {
      if (error === signal.reason) return;
      this.#notBefore = now() + RETRY;
      throw error;
    }
    this.#notBefore = now() + RETRY;
    if (answer?.status === 200) {
      const { of } = this.#settings;
      const [fences, stopping, grant] = [answer.shards(of), answer.stopping(of), grantOf(answer.validity())];
      this.#version = answer.text("version");
      this.#renewAt = grant.renewAt;
      // A sidecar with too many waiting requests answers at once, with the same version.
      this.#notBefore = this.#version === seen ? answer.sent + Math.min(Math.max(wait, RENEW_MIN), RETRY) : 0;
      if (fences.size > 0 && isLate(grant)) {
        this.#warn("an answer has ended before work could start on it; if this repeats, raise validFor");
      }
      pool.accept(fences, grant, stopping);
    } else if (answer?.status === 409) {
      this.#warn(`${answer.text("error")}; this process gets no shard until all members use the same of`);
      this.#notBefore = now() + CONFLICT_PAUSE * (0.5 + Math.random());
    } else if (answer?.status === 412) {
      // Somebody has sent DELETE with this id, so its shards are released already.
      [call.id, this.#version] = [randomUUID(), undefined];
      pool.dropAll();
    } else if (now() >= call.giveUpAt(Infinity)) {
      throw call.unavailable();
    }
  }

  /** @param {import("./worker-pool.js").Report} report */
  #query({ isLeaving, busy, failing }) {
    const { of, validFor, stopWithin } = this.#settings;
    // Also if nothing seems to be left out: an answer that never arrived may have listed more.
    const stopped = busy && this.#version;
    return {
      owner: this.#call.id,
      of,
      valid_for: duration(validFor),
      // A call that ends keeps each shard until its work has returned.
      stop_within: duration(isLeaving ? HOUR : stopWithin),
      leaving: isLeaving ? "true" : undefined,
      stopped,
      busy: (stopped && busy.join()) || undefined,
      failing: failing.join() || undefined,
    };
  }

  async giveBack() {
    // A call that has failed before its first list is no member.
    if (!this.#version && !this.#call.signal?.aborted) return;
    await this.#call.giveBack({ method: "DELETE", path: this.#path, query: { owner: this.#call.id } });
  }

  /** @param {string} text */
  #warn(text) {
    if (now() < this.#warnAt) return;
    this.#warnAt = now() + WARN_EVERY;
    this.#call.warn(text);
  }
}
