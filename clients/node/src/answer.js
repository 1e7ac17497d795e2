import { HOUR, now } from "./clock.js";
import { SettingError } from "./errors.js";

/**
 * @param {string} address
 * @param {string} why
 */
export function noSidecar(address, why) {
  return new SettingError(`${address} is no Bellwether sidecar: ${why}; set BELLWETHER_API to the sidecar's --http`);
}

/** @typedef {{ term: bigint, epoch: bigint }} Fence */

/** What the sidecar has answered. To read a field that it lacks is a SettingError. */
export class Answer {
  /**
   * @param {string} address
   * @param {number} sent The clock before the request was sent.
   * @param {number} status
   * @param {string} text
   */
  constructor(address, sent, status, text) {
    this.address = address;
    this.sent = sent;
    this.status = status;
    /** @type {Record<string, unknown>} */
    this.body = {};
    if (status === 204) return;
    try {
      // These two can exceed 2^53, and JSON.parse would round them.
      this.body = { ...JSON.parse(text.replace(/"(term|epoch)":\s*(\d+)/g, '"$1":"$2"')) };
    } catch {
      throw noSidecar(address, `its answer with the status ${status} is not JSON`);
    }
  }

  /** @param {string} field */
  wrong(field) {
    return noSidecar(this.address, `its answer with the status ${this.status} has no valid ${field}`);
  }

  tooOld() {
    return new SettingError(
      `${this.address} does not know this request, which needs Bellwether 0.6.0 or newer; ` +
        "update the sidecar, or set BELLWETHER_API to its --http",
    );
  }

  /** @param {string} field */
  text(field) {
    const value = this.body[field];
    if (typeof value !== "string") throw this.wrong(field);
    return value;
  }

  /**
   * @param {string} field
   * @param {number} [ifMissing]
   */
  number(field, ifMissing, object = this.body) {
    const value = object[field] ?? ifMissing;
    if (typeof value !== "number" || value < 0) throw this.wrong(field);
    return Math.min(value, HOUR);
  }

  /** @param {string} field */
  #bigint(field, object = this.body) {
    const value = object[field];
    if (typeof value !== "string" || !/^\d+$/.test(value)) throw this.wrong(field);
    return BigInt(value);
  }

  /** The term and the epoch. */
  fence(object = this.body) {
    return { term: this.#bigint("term", object), epoch: this.#bigint("epoch") };
  }

  /**
   * The term and the epoch of each listed shard, by its index.
   * @param {number} of
   */
  shards(of) {
    return this.#list("shards", of, (entry) => this.fence(entry));
  }

  /**
   * The same for the shards that must move, each with its own validity.
   * @param {number} of
   */
  stopping(of) {
    return this.#list("stopping", of, (entry) => ({
      ...this.fence(entry),
      validFor: this.number("valid_for_ms", undefined, entry),
    }));
  }

  /**
   * @template T
   * @param {string} field
   * @param {number} of
   * @param {(entry: Record<string, unknown>) => T} read
   */
  #list(field, of, read) {
    const entries = this.body[field];
    if (!Array.isArray(entries)) throw this.wrong(field);
    /** @type {Map<number, T>} */
    const list = new Map();
    for (const entry of entries) {
      if (!Number.isInteger(entry?.index) || entry.index < 0 || entry.index >= of) throw this.wrong("index");
      list.set(entry.index, read(entry));
    }
    return list;
  }

  /** From when and for how long a 200 of /leader, /locks or /shards is valid, or the promise in another field. */
  validity(field = "valid_for_ms") {
    // The sidecar's clock may run faster than this one.
    return { from: Math.min(this.sent + this.number("waited_ms"), now()), validFor: this.number(field) };
  }
}
