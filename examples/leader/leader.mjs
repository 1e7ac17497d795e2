// Work that only the leader does. The sidecar says whether this replica leads.
import { existsSync, realpathSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";

const SIDECAR = process.env.SIDECAR ?? "http://localhost:4040";
const LONGEST_PIECE_MS = 50;
// The request needs time too. A resignation waits this long.
const VALID_FOR_MS = LONGEST_PIECE_MS + 50;
const ANSWER_VALIDITY_MS = 1000; // The sidecar's --answer-validity.
if (VALID_FOR_MS > ANSWER_VALIDITY_MS) {
  throw new Error("a piece of work is too long for an answer: split it, or see docs/application.md#long-work");
}

/** Whether this replica leads, and the sidecar's answer. Without an answer it does not lead. */
async function ask(query, timeoutMs) {
  try {
    const response = await fetch(`${SIDECAR}/leader${query}`, { signal: AbortSignal.timeout(timeoutMs) });
    return { answer: await response.json(), leads: response.status === 200 };
  } catch {
    return { answer: {}, leads: false };
  }
}

/** How many milliseconds are left in which this replica surely leads. */
export async function leadsForMs() {
  const sent = performance.now();
  const { answer, leads } = await ask(`?valid_for=${VALID_FOR_MS}ms`, 1000);
  if (!leads) return 0;
  if (answer.valid_for_ms <= LONGEST_PIECE_MS) {
    // Normal just before a lease ends. If it lasts, the sidecar's --answer-validity is too short.
    console.error(`no work: the answer is valid for only ${answer.valid_for_ms} ms`);
  }
  return sent + answer.valid_for_ms - performance.now();
}

/** Asks before each piece of work. */
export async function work(stop) {
  console.log("the work starts");
  while (!stop.aborted) {
    if ((await leadsForMs()) > LONGEST_PIECE_MS) console.log("one piece of work");
    await sleep(100);
  }
  console.log("the work stops");
}

/** Starts the work when this replica becomes the leader, and stops it when it no longer leads. */
export async function follow() {
  let seen = "", term = 0, stop, worker;
  for (;;) {
    // This answer permits no work, so it needs no validity.
    const { answer, leads } = await ask(`?valid_for=0s&wait=30s&seen=${seen}`, 35_000);
    seen = answer.version ?? ""; // Empty after an error, so that the next answer comes at once.
    const newTerm = leads ? answer.term : 0;
    if (newTerm !== term) { // Between two terms of this replica, another one may have led.
      stop?.abort();
      await worker;
      stop = new AbortController();
      worker = leads ? work(stop.signal) : undefined;
      term = newTerm;
    }
    await sleep(100); // Limits the rate of retries.
  }
}

// Only if this file is the program, not if it is imported.
const program = process.argv[1] ?? "";
if (existsSync(program) && realpathSync(program) === fileURLToPath(import.meta.url)) await follow();
