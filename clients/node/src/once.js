import { createHash } from "node:crypto";
import { Call } from "./call.js";
import { HOUR, now, sleepUntil } from "./clock.js";
import { duration } from "./connection.js";
import { BusyError, LostError, SettingError } from "./errors.js";
import { grantOf, isFresh, resultOf, runWork, warnOfTrouble } from "./hold.js";
import { check, checkDuration, checkOptions, checkWork } from "./settings.js";

/** The sidecar's own limits. */
const [NAME, TTL_MIN, EVERY_MIN, EVERY_MAX] = [/^[a-z\d]([a-z\d_-]{0,61}[a-z\d])?$/, 2000, 10_000, 366 * 24 * HOUR];
const SCHEDULE_NAME = /^@(hourly|daily|midnight|weekly|monthly|yearly|annually)$/i;
/** What an error calls each field of a crontab, and the pattern of its values. */
const FIELDS = [
  ["minute (0-59)", "[1-5]?\\d"],
  ["hour (0-23)", "1?\\d|2[0-3]"],
  ["day of month (1-31)", "[1-9]|[12]\\d|3[01]"],
  ["month (1-12 or jan-dec)", "[1-9]|1[0-2]|jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec"],
  ["weekday (0-7 or sun-sat, but 7 for sun at the end of a range)", "[0-7]|sun|mon|tue|wed|thu|fri|sat"],
];
/** A run outlasts the election of a new leader in the store. */
const TTL = 30_000;
/** Each request is a write to the store. */
const RETRY = 500;
/** As long as `bellwether once` tries to start. */
const PATIENCE = 60_000;
/** How each release of the sidecar begins its refusal while the run of an earlier scheduled time lasts. */
const STILL_RUNNING = "the last run is still running";

/**
 * Give either `schedule` with `timezone`, or `every`.
 * @typedef {object} OnceOptions
 * @property {string} [schedule] The five fields of a crontab, or a name such as `@daily`.
 * @property {string} [timezone] The zone in which the scheduler reads `schedule`, such as `UTC` or `Europe/Berlin`.
 * @property {number} [every] The milliseconds from one run to the next, at least 10000.
 * @property {number} [ttl] After how many milliseconds without a renewal the run is lost. By default 30000.
 * @property {boolean} [retryFailed] Whether a call may repeat a run that has failed, for a scheduler that retries.
 *   The call then rejects with a LostError if the run is lost, and with a BusyError if the previous one still runs.
 * @property {AbortSignal} [signal] Ends the wait, or tells the work to stop. The call rejects with its reason.
 */

/**
 * A call runs the work, unless another process has this run. `again` repeats the last run, however it has ended, and
 * rejects with a BusyError if the sidecar refuses that.
 * @template T
 * @typedef {(() => Promise<T | undefined>) & { again: () => Promise<T> }} Job
 */

/**
 * Which runs a start may repeat.
 * @typedef {"none" | "failed" | "any"} Repeats
 */

/**
 * @template T
 * @param {() => import("./call.js").Client} client It is asked at each call, because a test may install the double.
 * @param {string} name
 * @param {OnceOptions} options
 * @param {(hold: import("./hold.js").Hold) => T} work
 * @returns {Job<Awaited<T>>}
 */
export function defineJob(client, name, options, work) {
  const wanted = 'up to 63 lower-case letters, digits, "-" and "_", with a letter or digit at both ends';
  check(typeof name === "string" && NAME.test(name), "the job's name", name, wanted);
  checkOptions(options, ["schedule", "timezone", "every", "ttl", "retryFailed", "signal"]);
  const { ttl = TTL, retryFailed = false, signal } = options;
  checkWork(work, signal);
  checkDuration("ttl", ttl, TTL_MIN, HOUR);
  check(typeof retryFailed === "boolean", "retryFailed", retryFailed, "true or false");
  const times = readTimes(options);
  // It lets the sidecar warn if two functions share the job's name. A bound function has a name, but no source.
  const commandHash = createHash("sha256").update(`${work.name} ${work}`).digest("hex").slice(0, 2);

  /**
   * @param {Repeats} repeats
   * @returns {Promise<Awaited<T> | undefined>}
   */
  async function start(repeats) {
    const run = new Run(new Call(client(), `job ${name}`, signal), name, times, ttl, repeats, commandHash);
    try {
      const right = await run.take().catch(async (error) => {
        run.call.givesUp(error);
        // A request without an answer may have got the run.
        const isRefused = [SettingError, BusyError, LostError].some((kind) => error instanceof kind);
        if (!isRefused || error === signal?.reason) await run.call.giveBack(run.ending(undefined));
        throw error;
      });
      if (!right) return undefined;
      const outcome = warnOfTrouble(run.call, await runWork(run.call, right, work));
      await run.end({ returned: 0, failed: 1, cancelled: undefined, lost: undefined }[outcome.end]);
      return resultOf(outcome);
    } finally {
      run.call.close();
    }
  }
  const again = () => /** @type {Promise<Awaited<T>>} */ (start("any"));
  return Object.assign(() => start(retryFailed ? "failed" : "none"), { again });
}

/** @param {OnceOptions} options */
function readTimes({ schedule, timezone, every }) {
  if (every !== undefined) {
    check(schedule === undefined, "schedule", schedule, "either schedule or every, not both");
    check(timezone === undefined, "timezone", timezone, "it only with schedule, not with every");
    checkDuration("every", every, EVERY_MIN, EVERY_MAX);
    return { every: duration(every) };
  }
  const text = readSchedule(schedule);
  // The zone database of this Node.js may lack names that the sidecar knows, so only the form is checked.
  const isZone = typeof timezone === "string" && /^[a-z][\w+/-]*$/i.test(timezone);
  check(isZone, "timezone", timezone, `the name of the scheduler's zone, such as "Europe/Berlin"`);
  return { schedule: text, timezone };
}

/**
 * The sidecar sees a schedule only when the job is due, which can be weeks after a deployment.
 * @param {unknown} schedule
 */
function readSchedule(schedule) {
  // Schedulers for Node.js allow the seconds in front. Second 0 means the same as five fields.
  const text = typeof schedule === "string" ? schedule.trim().replace(/^0\s+(?=\S+(\s+\S+){4}$)/, "") : "";
  if (SCHEDULE_NAME.test(text)) return text;
  const fields = text.toLowerCase().split(/\s+/);
  const wanted = 'five fields such as "0 2 * * *", or @hourly, @daily, @weekly, @monthly or @yearly, or every';
  check(fields.length === FIELDS.length, "schedule", schedule, wanted);
  for (const [at, [name, values]] of FIELDS.entries()) {
    const value = `0*(${values})`;
    const form = new RegExp(`^(${value}|(\\*|${value}-${value})(/0*[1-9]\\d*)?)$`);
    const field = fields[at] ?? "";
    const isRight = !field.includes("-sun") && field.split(",").every((item) => form.test(item));
    check(isRight, "schedule", schedule, `a valid ${name} in the forms 1,3 or 1-5/2 or */2, without L, W, # and ?`);
  }
  return text;
}

/** One start of a job. */
class Run {
  #name;
  #path;
  #query;
  #ttl;
  #repeats;
  #commandHash;
  /** @type {string | undefined} */
  #by;
  /** @type {Record<string, unknown>} */
  #told = {};

  /**
   * @param {Call} call
   * @param {string} name
   * @param {ReturnType<typeof readTimes>} times
   * @param {number} ttl
   * @param {Repeats} repeats
   * @param {string} commandHash
   */
  constructor(call, name, times, ttl, repeats, commandHash) {
    this.call = call;
    this.#name = name;
    this.#path = `/once/${name}`;
    // Without `slot`, a retry could get the next scheduled time. All packages give it in whole seconds.
    const slot = new Date(Math.floor(Date.now() / 1000) * 1000).toISOString();
    // Half an interval after the last run, the present time would be that of the next one.
    const isLastRun = repeats === "any" && "every" in times;
    this.#query = { ...times, run: call.id, ttl: duration(ttl), slot: isLastRun ? undefined : slot };
    this.#ttl = ttl;
    this.#repeats = repeats;
    this.#commandHash = commandHash;
  }

  /** @param {AbortSignal | undefined} signal */
  async #ask(signal) {
    const repeats = { none: {}, failed: { retry_failed: "true" }, any: { again: "true" } }[this.#repeats];
    const start = { ...repeats, command_hash: this.#commandHash };
    const query = { ...this.#query, ...(this.#by === undefined ? start : { by: this.#by }) };
    const answer = await this.call.ask({ method: "POST", path: this.#path, query }, [200, 409, 503], signal);
    if (!answer) return {};
    const { status, body } = answer;
    if (status !== 503 && body.yours !== (status === 200)) throw answer.wrong("yours");
    for (const field of ["report", "warning"]) {
      if (!body[field] || body[field] === this.#told[field]) continue;
      this.#told[field] = body[field];
      this.call.warn(answer.text(field));
    }
    if (status !== 200) return { answer };
    this.#by ??= answer.text("by");
    this.#query.slot ??= answer.text("slot");
    return { answer, grant: grantOf({ from: answer.sent, validFor: this.#ttl }) };
  }

  /** @returns {Promise<import("./hold.js").Right | undefined>} Nothing if another start has the run. */
  async take() {
    const { call } = this;
    for (;;) {
      const isFirstGrant = this.#by === undefined;
      const { answer, grant } = await this.#ask(call.signal);
      if (answer?.status === 409 && this.#isSkipped(answer)) {
        const { trouble, error } = answer.body;
        if (trouble === "failed" || trouble === "lost") {
          call.warn(`the call is skipped, but the run has not succeeded: ${error}; see retryFailed and again()`);
        }
        return undefined;
      }
      if (grant && isFresh(grant)) {
        const slot = Date.parse(answer.text("slot"));
        if (Number.isNaN(slot)) throw answer.wrong("slot");
        const numbers = { term: BigInt(Math.floor(slot / 1000)), epoch: 0n, index: 0 };
        return { numbers, grant, retry: RETRY, renew: (stop) => this.#renew(stop) };
      }
      // This process may have been paused for longer than its patience.
      if (grant && isFirstGrant) continue;
      // It takes one `ttl` to find out that the last run is dead.
      const giveUpAt = call.giveUpAt(Math.max(PATIENCE, 2 * this.#ttl));
      if (now() >= giveUpAt) throw call.unavailable(answer?.status === 409 ? answer.text("error") : undefined);
      const pause = Math.max(RETRY, answer?.number("ask_again_in_ms", 0) ?? 0);
      await sleepUntil(Math.min(now() + pause, giveUpAt), call.signal);
    }
  }

  /**
   * False if the refusal is not final. It throws if a skip would hide that the work is not done.
   * @param {import("./answer.js").Answer} refusal
   */
  #isSkipped(refusal) {
    if (this.#repeats === "none") return true;
    const why = `${this.call.subject}: ${refusal.text("error")}`;
    if (this.#repeats === "any") throw new BusyError(why, `${refusal.body.by ?? ""}`);
    if (refusal.body.ask_again_in_ms !== undefined) return false;
    if (refusal.text("error").startsWith(STILL_RUNNING)) throw new BusyError(why, `${refusal.body.by ?? ""}`);
    if (refusal.body.state !== "lost") return true;
    throw new LostError(
      `${why}; retryFailed repeats no lost run, so check what it has done, and call again(); if its process was ` +
        `killed, make sure that it is dead, and first run bellwether once ${this.#name} --forget`,
    );
  }

  /** @param {AbortSignal} stop */
  async #renew(stop) {
    const { answer, grant } = await this.#ask(stop);
    return answer?.status === 409 ? `${answer.body.error}` : grant;
  }

  /**
   * @param {number | undefined} exitCode Without one, the run counts as stopped.
   * @returns {import("./connection.js").Request}
   */
  ending(exitCode) {
    return {
      method: "POST",
      path: `${this.#path}/end`,
      query: { run: this.call.id, by: this.#by, exit_code: exitCode },
    };
  }

  /**
   * Only warns of a failure, because the caller must get the result of the work.
   * @param {number | undefined} exitCode
   */
  async end(exitCode) {
    const { call } = this;
    const request = this.ending(exitCode);
    const giveUpAt = now() + this.#ttl;
    try {
      for (;;) {
        const answer = await call.ask(request, [200, 409, 503], call.signal);
        // After a 409 the end is already stored, or the run is over.
        if (answer && answer.status !== 503) return;
        if (now() >= giveUpAt) break;
        await sleepUntil(now() + RETRY, call.signal);
      }
    } catch (error) {
      if (error instanceof SettingError) call.failed(error.message);
      else if (await call.giveBack(request)) return;
    }
    call.warn(`the end of the run was not stored, so it will show as lost: ${call.trouble}`);
  }
}
