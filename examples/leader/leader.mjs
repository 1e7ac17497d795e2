// Work that only the leader does. The sidecar says whether this replica leads.
import { setTimeout as sleep } from "node:timers/promises";

const SIDECAR = process.env.SIDECAR ?? "http://localhost:4040";
const LONGEST_PIECE_MS = 50;
// The request needs time too. A resignation waits this long. At most the sidecar's --answer-validity, which is 1 s.
const VALID_FOR_MS = LONGEST_PIECE_MS + 50;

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
async function leadsForMs() {
  const sent = performance.now();
  const { answer, leads } = await ask(`?valid_for=${VALID_FOR_MS}ms`, 1000);
  return leads ? sent + answer.valid_for_ms - performance.now() : 0;
}

/** Asks before each piece of work. */
async function work(stop) {
  console.log("the work starts");
  while (!stop.aborted) {
    if ((await leadsForMs()) > LONGEST_PIECE_MS) console.log("one piece of work");
    await sleep(100);
  }
  console.log("the work stops");
}

/** Starts the work when this replica becomes the leader, and stops it when it no longer leads. */
async function follow() {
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

await follow();
