// The Node.js package as a program that the table of scenarios drives: actor.mjs KIND JSON.
import { createInterface } from "node:readline";
import { BusyError, LostError, SettingError, Sidecar, UnavailableError } from "../../../clients/node/src/index.js";
import { FakeSidecar } from "../../../clients/node/src/testing.js";

/** Often enough that the table sees an overlap of two holders. */
const VALID_EVERY = 20;
const ERRORS = { setting: SettingError, unavailable: UnavailableError, busy: BusyError, lost: LostError };

const [kind, json = "{}"] = process.argv.slice(2);
const given = Object.fromEntries(Object.entries(JSON.parse(json)).filter(([, value]) => value !== null));
const say = (event, time = Date.now()) => console.log(`${time * 1000} ${event}`);

/** `end` and `fail`, until a work obeys them. */
const commands = [];
let ignoresLoss = false;
let stays = false;
/** So many calls of the work must heed the signal that they have ignored. */
let mustHeed = 0;
const caller = new AbortController();
/** One for each work that waits. */
const sleepers = [];
function wake() {
  for (const resolve of sleepers.splice(0)) resolve();
}

const fake = new FakeSidecar();
if (given.double === "refuses") fake.refuse();

process.on("SIGTERM", () => process.exit(0));
const input = createInterface({ input: process.stdin });
input.on("close", () => process.exit(0));
input.on("line", (line) => {
  if (line === "ignore" || line === "heed") ignoresLoss = line === "ignore";
  else if (line === "heed_once") mustHeed++;
  else if (line === "stay") stays = true;
  else if (line === "cancel") caller.abort();
  else if (line === "refuse") fake.refuse();
  else if (line === "take_away") fake.takeAway();
  else if (line === "grant") fake.grant();
  else commands.push(line);
  wake();
});

async function work(hold) {
  say(`start ${hold.term} ${hold.index}`);
  const report = () => {
    const time = Date.now();
    // After a cancellation only the hold of a shard ends. The others last until the work has returned.
    if (hold.valid() && (kind === "shards" || !caller.signal.aborted)) say(`valid ${hold.index}`, time);
  };
  let isTold = false;
  const told = () => {
    say(`told ${hold.index}`);
    isTold = true;
    wake();
  };
  const { signal } = hold;
  if (signal.aborted) told();
  signal.addEventListener("abort", told);
  const timer = setInterval(report, VALID_EVERY);
  report();
  while (commands.length === 0 && (!isTold || ignoresLoss)) {
    if (isTold && mustHeed > 0) {
      mustHeed--;
      break;
    }
    await new Promise((resolve) => sleepers.push(resolve));
  }
  clearInterval(timer);
  signal.removeEventListener("abort", told);
  if (commands.shift() === "fail") throw new Error("the work failed");
  return "returned";
}

function call() {
  const sidecar = given.double ? fake : new Sidecar({ startTimeout: given.start_timeout_ms });
  const { name, of, schedule, timezone, valid_for_ms: validFor, retry_failed: retryFailed } = given;
  const { stop_within_ms: stopWithin, max_concurrent: maxConcurrent } = given;
  const { signal } = caller;
  if (kind === "leadership") return sidecar.leadership(work, { stopWithin, signal });
  if (kind === "lock") return sidecar.lock(name, work, { wait: given.wait_ms, of, validFor, signal });
  if (kind === "shards") return sidecar.shards(name, { of, validFor, stopWithin, maxConcurrent, signal }, work);
  const options = { schedule, timezone, every: given.every_ms, ttl: given.ttl_ms, retryFailed, signal };
  const job = sidecar.once(name, options, work);
  return given.again ? job.again() : job();
}

say("asking");
try {
  say((await call()) ?? "skipped");
} catch (error) {
  const name = Object.keys(ERRORS).find((name) => error instanceof ERRORS[name]) ?? "work";
  say(error === caller.signal.reason ? "cancelled" : `error ${name} ${error.message}`);
}
if (given.double && kind === "once") say(`runs ${fake.runs(given.name).join(" ")}`);
// No call of process.exit, so that a timer or socket that the package leaves behind shows.
if (!stays) {
  input.removeAllListeners("close").close();
  process.stdin.destroy();
}
