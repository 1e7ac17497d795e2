import { clientOf, clients, moduleClient } from "./client.js";
import { lead } from "./leadership.js";
import { withLock } from "./lock.js";
import { defineJob } from "./once.js";
import { ownShards } from "./shards.js";

export { BellwetherError, BusyError, LostError, SettingError, UnavailableError } from "./errors.js";
export { shardOf } from "./shards.js";

/** @typedef {import("./hold.js").Hold} Hold */
/** @typedef {import("./leadership.js").LeadershipOptions} LeadershipOptions */
/** @typedef {import("./lock.js").LockOptions} LockOptions */
/** @typedef {import("./once.js").OnceOptions} OnceOptions */
/** @typedef {import("./shards.js").ShardsOptions} ShardsOptions */
/** @typedef {import("./client.js").SidecarOptions} SidecarOptions */
/**
 * @template T
 * @typedef {import("./once.js").Job<T>} Job
 */

/** The calls, with settings of your own. It keeps nothing open between calls. */
export class Sidecar {
  /** @type {import("./call.js").Client} */
  #client;

  /** @param {SidecarOptions} [options] */
  constructor(options = {}) {
    this.#client = clientOf(options);
    clients.set(this, this.#client);
  }

  /**
   * See {@link leadership}.
   * @template T
   * @param {(hold: Hold) => T} work
   * @param {LeadershipOptions} [options]
   */
  leadership(work, options) {
    return lead(this.#client, work, options);
  }

  /**
   * See {@link lock}.
   * @template T
   * @param {string} name
   * @param {(hold: Hold) => T} work
   * @param {LockOptions} [options]
   */
  lock(name, work, options) {
    return withLock(this.#client, name, work, options);
  }

  /**
   * See {@link once}.
   * @template T
   * @param {string} name
   * @param {OnceOptions} options
   * @param {(hold: Hold) => T} work
   */
  once(name, options, work) {
    return defineJob(() => this.#client, name, options, work);
  }

  /**
   * See {@link shards}.
   * @param {string} group
   * @param {ShardsOptions} options
   * @param {(hold: Hold) => unknown} work
   */
  shards(group, options, work) {
    return ownShards(this.#client, group, options, work);
  }
}

/**
 * Runs the work whenever this process leads: one process of all workers of all replicas. When `hold.signal` aborts,
 * the work must stop, and it runs again in the next hold. The call ends when the work returns or throws while the hold
 * lasts. After an error or an abort, another replica takes over unless this one has another worker. All calls share one
 * leadership.
 * @template T
 * @param {(hold: Hold) => T} work
 * @param {LeadershipOptions} [options]
 */
export function leadership(work, options) {
  return lead(moduleClient(), work, options);
}

/**
 * Takes the lock, keeps it while the work runs, and releases it. Rejects with a BusyError after `wait`, and with a
 * LostError if the hold ended before the work returned. The lock is not re-entrant.
 * @template T
 * @param {string} name
 * @param {(hold: Hold) => T} work
 * @param {LockOptions} [options]
 */
export function lock(name, work, options) {
  return withLock(moduleClient(), name, work, options);
}

/**
 * Makes a function for the scheduler of every process. For each scheduled time, one of them runs the work and reports
 * how it ended. The others get `undefined`. The function rejects with a LostError if the hold ended too early.
 * @template T
 * @param {string} name
 * @param {OnceOptions} options
 * @param {(hold: Hold) => T} work
 */
export function once(name, options, work) {
  return defineJob(moduleClient, name, options, work);
}

/**
 * Runs the work for each shard that this process owns, up to `maxConcurrent` at a time. `hold.index` is the shard. When
 * `hold.signal` aborts, the work must stop. Work that returns or throws is called again after a pause. The call never
 * resolves: it rejects when `options.signal` aborts or a setting is wrong, after all work has returned.
 * @param {string} group
 * @param {ShardsOptions} options
 * @param {(hold: Hold) => unknown} work
 */
export function shards(group, options, work) {
  return ownShards(moduleClient(), group, options, work);
}
