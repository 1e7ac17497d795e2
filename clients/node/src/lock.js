import { basename } from "node:path";
import { Call, LONG_POLL, prepare, RETRY } from "./call.js";
import { HOUR, now, sleepUntil } from "./clock.js";
import { duration } from "./connection.js";
import { BusyError, SettingError } from "./errors.js";
import { grantOf, isFresh, resultOf, runWork, warnOfTrouble } from "./hold.js";
import { checkDuration, checkName, checkOf, checkOptions, checkWork, VALID_FOR } from "./settings.js";

/** The sidecar's own limits. */
const [OF_MAX, VALID_FOR_MIN] = [1024, 10];
/** How often an unknown result may prolong the wait. A dead holder and a failover of the store can follow each other. */
const EXTENSIONS_MAX = 2;
/** When the result is known, the sidecar still has to write to the store. */
const AFTER_KNOWN = 3000;
/** The sidecar keeps no more of a program's name. */
const PROGRAM_MAX = 64;

/**
 * @typedef {object} LockOptions
 * @property {number} [wait] For how many milliseconds to wait while others hold the lock. By default without a limit.
 * @property {number} [of] How many may hold the lock at a time. By default 1.
 * @property {number} [validFor] For how many milliseconds the lock stays taken if this process dies. By default 5000.
 *   The hold ends if the event loop is blocked for about half as long.
 * @property {AbortSignal} [signal] Ends the wait, or tells the work to stop. The call rejects with its reason.
 */

/**
 * @template T
 * @param {import("./call.js").Client} client
 * @param {string} name
 * @param {(hold: import("./hold.js").Hold) => T} work
 * @param {LockOptions} options
 * @returns {Promise<Awaited<T>>}
 */
export async function withLock(client, name, work, options = {}) {
  const subject = `lock ${JSON.stringify(String(name))}`;
  const { wait, of, validFor, signal } = prepare(client, subject, () => readOptions(name, work, options));
  const call = new Call(client, subject, signal);
  const path = `/locks/${encodeURIComponent(name)}`;
  const query = { owner: call.id, of, valid_for: duration(validFor) };
  let mayHold = true;
  try {
    const right = await take(call, { method: "POST", path, query }, wait, client.startTimeout).catch((error) => {
      mayHold = !(error instanceof SettingError || error instanceof BusyError);
      call.givesUp(error);
      throw error;
    });
    return resultOf(warnOfTrouble(call, await runWork(call, right, work)));
  } finally {
    if (mayHold) await call.giveBack({ method: "DELETE", path, query: { owner: call.id } });
    call.close();
  }
}

/**
 * @param {string} name
 * @param {unknown} work
 * @param {LockOptions} options
 */
function readOptions(name, work, options) {
  checkName("the lock's name", name);
  checkOptions(options, ["wait", "of", "validFor", "signal"]);
  const { wait = Infinity, of = 1, validFor = VALID_FOR, signal } = options;
  checkWork(work, signal);
  checkDuration("wait", wait, 0, Infinity);
  checkDuration("validFor", validFor, VALID_FOR_MIN, HOUR);
  checkOf(of, OF_MAX);
  return { wait, of, validFor, signal };
}

/** For `bellwether status`. After `--eval`, the place of the script has an argument, which may be secret. */
function programName() {
  const [, script] = process.argv;
  const evaluates = process.execArgv.some((flag) => /^(-e|-p|-pe|--eval|--print)(=|$)/.test(flag));
  return basename(!script || script === "-" || evaluates ? process.execPath : script).slice(0, PROGRAM_MAX);
}

/**
 * @param {Call} call
 * @param {import("./connection.js").Request} request
 * @param {number} limit The option `wait`.
 * @param {number} startTimeout
 */
async function take(call, request, limit, startTimeout) {
  const left = () => Math.max(0, call.began + limit - now());
  let patience = Math.max(limit, startTimeout);
  let [extensions, lateAnswers] = [0, 0];
  const query = { ...request.query, pid: process.pid, program: programName() };
  for (;;) {
    // A long first request would hide a wrong address that never answers.
    const poll = call.isAnswered ? Math.min(left(), LONG_POLL) : 0;
    // The double waits in one piece, because fake timers may not move the clock.
    const wait = call.isDouble ? limit : poll;
    const answer = await call.ask({ ...request, query, wait }, [200, 409, 412, 503], call.signal);
    if (answer?.status === 409) {
      const holder = answer.text("holder");
      if (!left() || call.isDouble) {
        throw new BusyError(`${call.subject}: ${holder} holds it; try later, or raise wait`, holder);
      }
      await sleepUntil(answer.sent + Math.min(wait, RETRY), call.signal);
      continue;
    }
    if (answer?.status === 200) {
      const grant = grantOf(answer.validity());
      if (isFresh(grant)) return rightOf(call, request, answer, grant);
      // This process may have been paused for longer than its patience.
      if (lateAnswers++ === 0) continue;
      if (lateAnswers === 2) call.warn(`answers come too late for a validity of ${grant.validFor} ms; raise validFor`);
    }
    if (now() >= call.giveUpAt(patience)) {
      if (answer?.body.known_in_ms === undefined || extensions++ === EXTENSIONS_MAX) throw call.unavailable();
      patience = now() - call.began + answer.number("known_in_ms") + AFTER_KNOWN;
    }
    await call.pauseUntil(now() + RETRY);
  }
}

/**
 * @param {Call} call
 * @param {import("./connection.js").Request} request
 * @param {import("./answer.js").Answer} first
 * @param {import("./hold.js").Grant} grant
 * @returns {import("./hold.js").Right}
 */
function rightOf(call, request, first, grant) {
  const numbers = { ...first.fence(), index: first.number("index") };
  const renewal = { ...request, query: { ...request.query, term: numbers.term } };
  return {
    numbers,
    grant,
    retry: RETRY,
    async renew(stop) {
      const answer = await call.ask(renewal, [200, 412, 503], stop);
      if (answer?.status === 412) return "the sidecar no longer has the lock in this term";
      return answer?.status === 200 ? grantOf(answer.validity()) : undefined;
    },
  };
}
