import { Worker } from "node:worker_threads";
import { readAddress } from "./settings.js";

/** A sidecar that hangs must not delay the exit for longer. */
const REQUEST_TIMEOUT = 2000;
/** This includes the start of the thread, which takes seconds on a busy machine or under a low CPU limit. */
const THREAD_TIMEOUT = 20_000;
/** The thread stores an HTTP status or one of these. */
const [WAITING, NO_RESPONSE, NO_SIDECAR] = [0, 1, 2];
const BAD_REQUEST = 400;
/** It is a text, because a bundler would leave a file of its own behind. */
const THREAD = `
const { request, status } = require("node:worker_threads").workerData;
const end = (code) => { Atomics.compareExchange(status, 0, ${WAITING}, code); Atomics.notify(status, 0); };
const options = { ...request, agent: false, timeout: ${REQUEST_TIMEOUT} };
new (require("node:http").ClientRequest)(options, (it) => end(it.statusCode))
  .on("timeout", () => setImmediate(end, ${NO_RESPONSE}))
  .on("error", () => end(${NO_SIDECAR}))
  .end();
`;

/**
 * For each address, the last call whose leader's work has returned.
 * @type {Map<string, import("./call.js").Call>}
 */
const returned = new Map();

/**
 * The sidecar keeps the lead after work has returned, because a loop may begin it again. So it must learn when that
 * can no longer happen.
 * @param {import("./call.js").Call} call
 */
export function reportExitOf(call) {
  if (call.isDouble) return;
  if (returned.size === 0) process.once("exit", () => returned.forEach(report));
  returned.set(call.api, call);
}

/**
 * The event loop has ended by now, so a thread sends the request while this one waits.
 * @param {import("./call.js").Call} call
 */
function report(call) {
  const request = { ...readAddress(call.api).target, method: "DELETE", path: `/leader?owner=${call.id}&exited=true` };
  const status = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));
  const effect = "no other replica takes over now that this process exits";
  try {
    // The application's preloaded modules and options are not for this thread.
    new Worker(THREAD, { eval: true, workerData: { request, status }, execArgv: [], env: {} }).unref();
  } catch (error) {
    return call.warn(`no thread can tell the sidecar of the exit (${error}), so ${effect}; run bellwether resign`);
  }
  Atomics.wait(status, 0, WAITING, THREAD_TIMEOUT);
  if (status[0] === WAITING || status[0] === NO_RESPONSE) {
    call.warn(`the report of the exit to ${call.api} has timed out, so ${effect}; run bellwether resign`);
  }
  if (status[0] === BAD_REQUEST) call.warn(`the sidecar at ${call.api} refuses the report, so ${effect}`);
}
