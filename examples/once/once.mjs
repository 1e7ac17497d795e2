// A scheduler inside the application. Each scheduled run starts on one replica, and the sidecar says on which.
import { randomUUID } from "node:crypto";
import { existsSync, realpathSync } from "node:fs";
import { request } from "node:http";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";

const SIDECAR = process.env.SIDECAR ?? "http://localhost:4040";

async function post(url) {
  // Unlike fetch, a request without the global agent never uses the proxy in $http_proxy.
  const options = { method: "POST", agent: false, signal: AbortSignal.timeout(5000) };
  const answer = await new Promise((resolve, reject) => request(url, options, resolve).on("error", reject).end());
  return { status: answer.statusCode, reason: `${answer.statusCode} ${await text(answer)}` };
}

/** Whether to start this run here. False: another replica has it. Throws if that is not known. */
export async function isMine(job, schedule, timezone, giveUpAfterMs = 60 * 1000) {
  const url = `${SIDECAR}/once/${job}?${new URLSearchParams({ schedule, timezone, run: randomUUID() })}`;
  const deadline = performance.now() + giveUpAfterMs;
  for (;;) {
    const { status, reason } = await post(url).catch((error) => ({ reason: `no answer: ${error.code ?? error}` }));
    if (status === 200 || status === 409) return status === 200;
    if ((status && status !== 503) || performance.now() >= deadline) {
      throw new Error(`${job} was not started: ${SIDECAR}: ${reason}`);
    }
    await sleep(1000); // A retry with the same id is safe.
  }
}

// Only if this file is the program, not if it is imported.
const program = process.argv[1] ?? "";
if (existsSync(program) && realpathSync(program) === fileURLToPath(import.meta.url)) {
  // In place of your scheduler: every day at 02:00 UTC, on every replica.
  if (await isMine("nightly-report", "0 2 * * *", "UTC")) console.log("the report runs here");
}
