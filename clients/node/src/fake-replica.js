import { once, setMaxListeners } from "node:events";
import timers from "node:timers";
import { Answer } from "./answer.js";
import { now } from "./clock.js";

/** Names the lead for `refuse`, `takeAway` and `grant`. No lock, job or group can have this name. */
export const LEADERSHIP = Symbol("leadership");

const API = "FakeSidecar";
const [THIS_REPLICA, OTHER_REPLICA] = ["this-replica", "another-replica"];
/** The sidecar's default for --answer-validity. */
const ANSWER_VALIDITY = 1000;
/** Node's limit for a timer. A longer wait has no end. */
const TIMER_MAX = 2 ** 31 - 1;
/** They are taken before a test can fake them. */
const { setInterval, clearInterval } = timers;

/** @typedef {string | typeof LEADERSHIP} Name */
/** @typedef {"running" | "succeeded" | "failed" | "lost"} RunState */
/** @typedef {{ status: number, body: Record<string, unknown> }} Reply */

/**
 * One call, which has at most one right.
 * @typedef {object} Caller
 * @property {Seat} [seat] What it has got last.
 * @property {(why: string) => void} [lose]
 * @property {boolean} [knowsConflict] It has heard that its group uses another number of shards.
 */

/**
 * The lead, a place of a lock, all shards of a group, or a run.
 * @typedef {object} Seat
 * @property {string} route
 * @property {Name} name
 * @property {number} index
 * @property {number} of
 * @property {number} term
 * @property {RunState} state It is taken while it is running.
 */

/** @typedef {{ caller: Caller, route: string, name: Name, query: Record<string, unknown> }} Question */

const TAKEN_AWAY = "the test has taken it away";

/** The sidecar's side of the double: it answers the package's requests from memory. */
export class FakeReplica {
  /** @type {Map<Seat, Caller>} */
  #taken = new Map();
  /** @type {Map<string, Seat[]>} */
  #runs = new Map();
  #refusesAll = false;
  /**
   * Whether each of these names is refused. They outrank `#refusesAll`.
   * @type {Map<Name, boolean>}
   */
  #refuses = new Map();
  #lastTerm = 0;
  /**
   * Workers that lead in turn have the same term, until another replica has led.
   * @type {number | undefined}
   */
  #leadersTerm;
  /** Aborts at the next change, and so ends the long polls. */
  #change = new AbortController();

  /** @param {Name | undefined} name */
  refuse(name) {
    this.#setRefused(name, true);
    if (this.#isRefused(LEADERSHIP)) this.#leadersTerm = undefined;
  }

  /** @param {Name | undefined} name */
  takeAway(name) {
    this.refuse(name);
    for (const [seat, caller] of [...this.#taken]) {
      if (name !== undefined && seat.name !== name) continue;
      this.#free(seat, "lost");
      caller.lose?.(TAKEN_AWAY);
    }
  }

  /** @param {Name | undefined} name */
  grant(name) {
    this.#setRefused(name, false);
  }

  /** @param {string} job */
  runs(job) {
    return (this.#runs.get(job) ?? []).map(({ state }) => state);
  }

  /** @returns {import("./connection.js").Transport} */
  connect() {
    /** @type {Caller} */
    const caller = {};
    // A call keeps the process alive, as its socket would.
    const handle = setInterval(() => {}, TIMER_MAX);
    return {
      api: API,
      send: (request, _timeout, signal) => this.#send(caller, request, signal),
      close: () => clearInterval(handle),
      onLoss: (lose) => {
        caller.lose = lose;
        if (caller.seat?.state === "lost") lose(TAKEN_AWAY);
      },
    };
  }

  /**
   * @param {Name | undefined} name
   * @param {boolean} isRefused
   */
  #setRefused(name, isRefused) {
    if (name === undefined) [this.#refusesAll, this.#refuses] = [isRefused, new Map()];
    else this.#refuses.set(name, isRefused);
    this.#changed();
  }

  /** @param {Name} name */
  #isRefused(name) {
    return this.#refuses.get(name) ?? this.#refusesAll;
  }

  #changed() {
    this.#change.abort();
    this.#change = new AbortController();
  }

  /**
   * @param {Seat} seat
   * @param {RunState} state
   */
  #free(seat, state) {
    if (!this.#taken.delete(seat)) return;
    seat.state = state;
    this.#changed();
  }

  /**
   * @param {Caller} caller
   * @param {import("./connection.js").Request} request
   * @param {AbortSignal | undefined} signal
   */
  async #send(caller, { method, path, query, wait = 0 }, signal) {
    const [, route = "", name, end] = path.split("/");
    /** @type {Question} */
    const question = { caller, route, query, name: name ? decodeURIComponent(name) : LEADERSHIP };
    const began = now();
    for (let isOver = wait === 0; ;) {
      signal?.throwIfAborted();
      const { status, body } = method === "DELETE" || end ? this.#giveBack(question) : this.#reply(question);
      const isKnown = status === 409 ? caller.knowsConflict : query.seen !== undefined && body.version === query.seen;
      caller.knowsConflict = route === "shards" && status === 409;
      if (route === "locks" ? isOver || status !== 409 : !isKnown) {
        return new Answer(API, now(), status, JSON.stringify({ ...body, waited_ms: 0 }));
      }
      // Only a lock's wait has a timer, so that fake timers can run out.
      isOver = await this.#staysUnchanged(route === "locks" ? began + wait - now() : Infinity, signal);
    }
  }

  /**
   * @param {number} time
   * @param {AbortSignal | undefined} signal
   */
  async #staysUnchanged(time, signal) {
    // AbortSignal.any would leave a trace of each poll on the caller's signal.
    const [change, woken] = [this.#change.signal, new AbortController()];
    setMaxListeners(0, change);
    for (const cause of [change, signal])
      cause?.addEventListener("abort", () => woken.abort(), { signal: woken.signal });
    const timer = time > TIMER_MAX ? undefined : setTimeout(() => woken.abort(), Math.max(1, time));
    await once(woken.signal, "abort");
    clearTimeout(timer);
    return !change.aborted;
  }

  /**
   * @param {Question} question
   * @returns {Reply}
   */
  #giveBack({ caller: { seat }, query: { exit_code: code } }) {
    if (seat) this.#free(seat, code === undefined ? "lost" : code === 0 ? "succeeded" : "failed");
    return { status: 200, body: {} };
  }

  /**
   * @param {Question} question
   * @returns {Reply}
   */
  #reply(question) {
    const { route, query } = question;
    if (route === "once") return this.#run(question);
    const validFor = route === "leader" ? ANSWER_VALIDITY : Number.parseInt(`${query.valid_for}`, 10);
    const other = this.#seatsOf(question).find(({ of }) => route === "shards" && of !== query.of);
    if (other) return { status: 409, body: { error: `another member uses of=${other.of}` } };
    const seat = this.#seat(question, route === "locks" ? Number(query.of) : 1);
    const term = seat?.term ?? 0;
    const body = { term, epoch: 0, valid_for_ms: validFor, version: `${term}` };
    if (route === "leader") return { status: seat ? 200 : 503, body: { ...body, leading: !!seat, owner: query.owner } };
    if (route === "shards") {
      const shards = Array.from({ length: seat?.of ?? 0 }, (_, index) => ({ index, term }));
      return { status: 200, body: { ...body, shards, stopping: [] } };
    }
    if (seat) return { status: 200, body: { ...body, index: seat.index } };
    return { status: query.term === undefined ? 409 : 412, body: { holder: this.#holder(question) } };
  }

  /**
   * @param {Question} question
   * @returns {Reply}
   */
  #run(question) {
    const seat = this.#seat(question, 1);
    if (!seat) {
      const by = this.#holder(question);
      return { status: 409, body: { yours: false, by, error: `${by} has this run` } };
    }
    const job = String(question.name);
    const runs = this.#runs.get(job) ?? [];
    if (runs.at(-1) !== seat) {
      // The term of a run is its scheduled time.
      seat.term = Math.max(Math.floor(Date.now() / 1000), (runs.at(-1)?.term ?? 0) + 1);
      this.#runs.set(job, runs);
      runs.push(seat);
    }
    return { status: 200, body: { yours: true, by: THIS_REPLICA, slot: new Date(seat.term * 1000).toISOString() } };
  }

  /** @param {Question} question */
  #holder({ name }) {
    return this.#isRefused(name) ? OTHER_REPLICA : THIS_REPLICA;
  }

  /** @param {Question} question */
  #seatsOf({ route, name }) {
    return [...this.#taken.keys()].filter((seat) => seat.route === route && seat.name === name);
  }

  /**
   * The seat that the caller has, or else a free one.
   * @param {Question} question
   * @param {number} places
   */
  #seat(question, places) {
    const { caller, route, name, query } = question;
    if (caller.seat?.state === "running") return caller.seat;
    // A member of a group stays one after a loss. Other calls get no second right once their work has begun.
    if (this.#isRefused(name) || (caller.lose && route !== "shards")) return undefined;
    const used = new Set(this.#seatsOf(question).map(({ index }) => index));
    let index = 0;
    while (used.has(index)) index++;
    if (index >= places) return undefined;
    if (name === LEADERSHIP) this.#leadersTerm ??= ++this.#lastTerm;
    const term = (name === LEADERSHIP && this.#leadersTerm) || ++this.#lastTerm;
    caller.seat = { route, name, index, of: Number(query.of), term, state: "running" };
    this.#taken.set(caller.seat, caller);
    return caller.seat;
  }
}
