import { randomUUID } from "node:crypto";
import { noSidecar } from "./answer.js";
import { now, sleepUntil } from "./clock.js";
import { LostError, SettingError, UnavailableError } from "./errors.js";

/** A sidecar that has no answer after this time, not counting `wait`, has none at all. */
const TIMEOUT = 5000;
/** The caller waits for it, and the right ends by itself anyway. */
const GIVE_BACK_TIMEOUT = 1000;
/** A shorter failure is normal when a sidecar restarts. */
const WARN_AFTER = 1000;
/** A long outage must not flood the log. */
export const WARN_EVERY = 60_000;
/** The longest request to take. After it, a sidecar that hangs is noticed. */
export const LONG_POLL = 30_000;
/** Several retries fit into an answer of one second, and cost the sidecar nothing. */
export const RETRY = 100;

/**
 * What all calls of one Sidecar object share.
 * @typedef {object} Client
 * @property {() => import("./connection.js").Transport} connect
 * @property {number} startTimeout
 * @property {(message: string) => void} onWarning
 * @property {number} leaders How many calls lead or wait to.
 * @property {string} [answered] The address that has answered last.
 */

/**
 * @param {Client} client
 * @param {string} subject
 * @param {string} text
 */
function warn(client, subject, text) {
  const message = `bellwether: ${subject}: ${text}`;
  // A logger that fails must not stop the renewals.
  (async () => client.onWarning(message))().catch((error) => console.warn(message, error));
}

/**
 * Logs why a call ends, because its caller may have dropped the promise.
 * @param {Client} client
 * @param {string} subject
 * @param {unknown} error
 */
function warnOfGivingUp(client, subject, error) {
  if (!(error instanceof SettingError || error instanceof UnavailableError || error instanceof LostError)) return;
  warn(client, subject, `the call gives up: ${error.message.replace(`${subject}: `, "")}`);
}

/**
 * Runs a part of a call in which no work runs, so that each error is the call's own.
 * @template T
 * @param {Client} client
 * @param {string} subject
 * @param {() => T} part
 */
export function prepare(client, subject, part) {
  try {
    return part();
  } catch (error) {
    warnOfGivingUp(client, subject, error);
    throw error;
  }
}

/** The requests for one hold or one member of a group, and what has gone wrong with them. */
export class Call {
  /** The owner or the run. */
  id = randomUUID();
  began = now();
  #client;
  #transport;
  #cause = "";
  #warnAt = Infinity;

  /**
   * @param {Client} client
   * @param {string} subject Begins each message.
   * @param {AbortSignal | undefined} signal The caller's.
   */
  constructor(client, subject, signal) {
    signal?.throwIfAborted();
    this.#client = client;
    this.#transport = prepare(client, subject, client.connect);
    this.onLoss = this.#transport.onLoss;
    /** The double needs no renewals and no pauses. Their timers would keep a test with fake timers from ending. */
    this.isDouble = this.onLoss !== undefined;
    this.subject = subject;
    this.signal = signal;
  }

  /** The address of the sidecar. */
  get api() {
    return this.#transport.api;
  }

  /** Whether the address is known to be right. */
  get isAnswered() {
    return this.#client.answered === this.#transport.api;
  }

  /**
   * @param {import("./connection.js").Request} request
   * @param {number[]} statuses What the caller expects.
   * @param {AbortSignal | undefined} signal
   * @returns {Promise<import("./answer.js").Answer | undefined>} Nothing if there was no answer.
   */
  async ask(request, statuses, signal) {
    const wait = request.wait ?? 0;
    const due = now() + wait;
    const answer = await this.#transport.send(request, wait + TIMEOUT, signal).catch((error) => {
      signal?.throwIfAborted();
      if (error instanceof SettingError) throw error;
      // If a name has several addresses, the error has only a code.
      this.failed(error.message || error.code, Math.min(due, now()));
    });
    if (!answer) return undefined;
    const { status, body } = answer;
    if (status === 404 && body.error) throw answer.tooOld();
    if (status === 400 || status === 403) throw new SettingError(`${this.subject}: ${answer.text("error")}`);
    if (!statuses.includes(status)) throw noSidecar(answer.address, `it answers with the status ${status}`);
    const { etcd, store } = body;
    if (status === 503 && body.leading === undefined) this.failed(answer.text("error"));
    else if (status === 503 && (etcd ?? store) === "unreachable") this.failed("its store does not answer");
    else this.#warnAt = Infinity;
    this.#client.answered = answer.address;
    return answer;
  }

  /**
   * Warns if the failures last.
   * @param {string} cause
   */
  failed(cause, since = now()) {
    this.#cause = cause;
    if (this.#warnAt === Infinity) this.#warnAt = since + WARN_AFTER;
    if (now() < this.#warnAt) return;
    this.#warnAt = now() + WARN_EVERY;
    this.warn(`${this.trouble}; trying again`);
  }

  /**
   * Limits the rate of requests.
   * @param {number} time
   */
  pauseUntil(time, signal = this.signal) {
    return sleepUntil(this.isDouble ? 0 : time, signal);
  }

  /** Why there is no 200. */
  get trouble() {
    const cause = this.#warnAt === Infinity ? "its answer did not come in time" : this.#cause;
    const advice = this.isAnswered ? "" : "; start the sidecar, or set BELLWETHER_API to its address";
    return `the sidecar at ${this.#transport.api}: ${cause}${advice}`;
  }

  /**
   * When to stop asking. An address that has never answered is probably wrong.
   * @param {number} patience
   */
  giveUpAt(patience) {
    return this.began + (this.isAnswered ? patience : this.#client.startTimeout);
  }

  unavailable(why = this.trouble) {
    return new UnavailableError(`${this.subject}: ${why}`);
  }

  /** @param {string} text */
  warn(text) {
    warn(this.#client, this.subject, text);
  }

  /** @param {unknown} error Why the call ends. Only an error of this package is logged, and no BusyError. */
  givesUp(error) {
    // A caller's reason can be the LostError of an outer hold.
    if (error !== this.signal?.reason) warnOfGivingUp(this.#client, this.subject, error);
  }

  /**
   * Tries twice, because the sidecar may just have closed the kept connection.
   * @param {import("./connection.js").Request} request
   * @returns {Promise<boolean>} Whether the sidecar has taken note.
   */
  async giveBack(request) {
    const send = () => this.#transport.send(request, GIVE_BACK_TIMEOUT);
    const answer = await send()
      .catch(send)
      .catch(() => undefined);
    return answer !== undefined && answer.status !== 503;
  }

  close() {
    this.#transport.close();
  }
}
