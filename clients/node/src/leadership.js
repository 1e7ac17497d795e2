import { inspect } from "node:util";
import { Call, LONG_POLL, prepare, RETRY } from "./call.js";
import { HOUR, now } from "./clock.js";
import { duration } from "./connection.js";
import { SettingError } from "./errors.js";
import { reportExitOf } from "./exit.js";
import { isSameTerm, isWorthStarting, quarter, RENEW_MIN, resultOf, runWork } from "./hold.js";
import { checkDuration, checkOptions, checkWork, STOP_WITHIN } from "./settings.js";

/** After so many such answers in a row, neither the end of a lease nor one pause explains them. */
const SHORT_ANSWERS = 5;
const SUBJECT = "leadership";
const RETURNED_LATE =
  "the work has returned after its hold had expired, so it does not count as done and will run again; " +
  "if it blocks the event loop, move that part to a worker thread, or raise --answer-validity";
const SECOND_CALL =
  "this process has another call of it, and only one can lead; " +
  "start all work in one call, or give each work a lock of its own";
const NOT_LEADING = "this process no longer leads";
/** What helps if the work returns too late. */
const AFTER_A_LOSS = "the sidecar could not wait for it, so make it stop sooner, or fence its writes";
const AFTER_A_PLANNED_STOP =
  "make it stop sooner, or raise the shorter of stopWithin and the sidecar's --drain-timeout";

/**
 * @typedef {object} LeadershipOptions
 * @property {number} [stopWithin] For how many milliseconds a sidecar that resigns or shuts down waits for the work to
 *   return. By default 30000. The sidecar's --drain-timeout also limits the wait.
 * @property {AbortSignal} [signal] Ends the wait, or tells the work to stop. The call rejects with its reason.
 */

/** @typedef {import("./answer.js").Fence & { lifetime: import("./hold.js").Lifetime }} LostHold */

/**
 * @template T
 * @param {import("./call.js").Client} client
 * @param {(hold: import("./hold.js").Hold) => T} work
 * @param {LeadershipOptions} options
 * @returns {Promise<Awaited<T>>}
 */
export async function lead(client, work, options = {}) {
  const stopWithin = prepare(client, SUBJECT, () => {
    checkOptions(options, ["stopWithin", "signal"]);
    const { stopWithin = STOP_WITHIN, signal } = options;
    checkWork(work, signal);
    checkDuration("stopWithin", stopWithin, 0, HOUR);
    return stopWithin;
  });
  /** @type {LostHold | undefined} */
  let last;
  for (;;) {
    const call = new Call(client, SUBJECT, options.signal);
    let mayHold = true;
    /** @type {"failed" | undefined} */
    let failure;
    try {
      if (client.leaders++ > 0) call.warn(SECOND_CALL);
      const right = await take(call, stopWithin, last).catch((error) => {
        mayHold = !(error instanceof SettingError);
        call.givesUp(error);
        throw error;
      });
      const outcome = await runWork(call, right, work);
      if (outcome.end === "failed") call.warn(`the work has failed, so the call ends: ${inspect(outcome.error)}`);
      if (outcome.end === "returned") reportExitOf(call);
      if (outcome.end !== "lost") return resultOf(outcome);
      const { afterExpiry, lifetime } = outcome;
      if (afterExpiry === "returned") call.warn(RETURNED_LATE);
      // One short hold is no failure, because the sidecar may have been away.
      if (afterExpiry === "failed" || (lifetime.isShort() && last?.lifetime.isShort())) failure = "failed";
      last = { ...right.numbers, lifetime };
    } catch (error) {
      failure = "failed";
      throw error;
    } finally {
      client.leaders--;
      // Without an outcome, the sidecar takes it that no work is left, and keeps the lead.
      const outcome = call.signal?.aborted ? "cancelled" : failure;
      if (mayHold) await call.giveBack({ method: "DELETE", path: "/leader", query: { owner: call.id, outcome } });
      call.close();
    }
  }
}

/**
 * @param {Call} call
 * @param {string | undefined} seen Without it, the answer comes at once.
 * @param {number} wait
 * @param {AbortSignal | undefined} signal
 * @param {string} [stopWithin] Only while the work runs.
 */
async function poll(call, seen, wait, signal, stopWithin) {
  const query = { owner: call.id, seen, stop_within: stopWithin };
  const answer = await call.ask({ method: "GET", path: "/leader", query, wait: seen ? wait : 0 }, [200, 503], signal);
  if (!answer) return undefined;
  if (answer.body.leading !== (answer.status === 200)) throw answer.wrong("leading");
  if (answer.body.owner !== call.id) throw answer.tooOld();
  const version = answer.text("version");
  // A sidecar with too many waiting requests answers at once, with the same version.
  const next = answer.sent + (version === seen ? Math.min(wait, RETRY) : RENEW_MIN);
  const grant = answer.status === 200 ? { ...answer.validity(), renewAt: next } : undefined;
  const stopping = answer.body.stopping_for_ms
    ? { ...answer.validity("stopping_for_ms"), renewAt: next, stopping: NOT_LEADING }
    : undefined;
  return { version, next, grant, stopping, fence: answer.fence() };
}

/**
 * @param {Call} call
 * @param {number} stopWithin
 * @param {LostHold | undefined} last
 * @returns {Promise<import("./hold.js").Right>}
 */
async function take(call, stopWithin, last) {
  /** @type {string | undefined} */
  let seen;
  let shortAnswers = 0;
  for (;;) {
    const state = await poll(call, seen, LONG_POLL, call.signal);
    const isRemainder = state?.grant && last && isSameTerm(last, state.fence) && last.lifetime.isRemainder(state.grant);
    if (state?.grant && !isRemainder && isWorthStarting(state.grant)) {
      return rightOf(call, state.grant, state.fence, state.version, stopWithin);
    }
    shortAnswers = state?.grant && !isRemainder ? shortAnswers + 1 : 0;
    if (shortAnswers === SHORT_ANSWERS) {
      call.warn("the answers end before the work can start; raise --answer-validity, or block the event loop less");
    }
    if (now() >= call.giveUpAt(Infinity)) throw call.unavailable();
    // A longer validity does not change the version, so only a 503 is worth a long poll.
    const isStandby = state && !state.grant;
    seen = isStandby ? state.version : undefined;
    await call.pauseUntil(isStandby ? state.next : now() + RETRY);
  }
}

/**
 * One long poll both renews the right and hears at once of a stand-down.
 * @param {Call} call
 * @param {import("./hold.js").Grant} grant
 * @param {{ term: bigint, epoch: bigint }} fence
 * @param {string | undefined} version
 * @param {number} stopWithin
 * @returns {import("./hold.js").Right}
 */
function rightOf(call, grant, fence, version, stopWithin) {
  let { validFor } = grant;
  let advice = AFTER_A_LOSS;
  return {
    numbers: { ...fence, index: 0 },
    grant,
    retry: RETRY,
    lateWarning: () => `the work has not returned in time, and another process may lead; ${advice}`,
    async renew(stop) {
      const seen = version;
      // After a failure there is no time left to wait.
      version = undefined;
      const state = await poll(call, seen, Math.max(RENEW_MIN, quarter(validFor)), stop, duration(stopWithin));
      if (!state) return undefined;
      if (state.stopping || (!state.grant && stopWithin === 0)) advice = AFTER_A_PLANNED_STOP;
      const next = state.grant ?? state.stopping;
      if (!next) return NOT_LEADING;
      if (state.grant && !isSameTerm(fence, state.fence)) return "a new term has begun";
      version = state.version;
      validFor = next.validFor;
      return next;
    },
  };
}
