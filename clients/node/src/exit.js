import { Worker } from "node:worker_threads";
import { readAddress } from "./settings.js";

/** The start of a thread and one request. A sidecar that hangs must not delay the exit for longer. */
const TIMEOUT = 2000;
const BAD_REQUEST = 400;
/** It is a text, because a bundler would leave a file of its own behind. */
const THREAD = `
const { request, status } = require("node:worker_threads").workerData;
const end = (code) => { Atomics.store(status, 0, code); Atomics.notify(status, 0); };
new (require("node:http").ClientRequest)({ ...request, agent: false }, (it) => end(it.statusCode))
  .on("error", () => end(1))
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
  Atomics.wait(status, 0, 0, TIMEOUT);
  if (status[0] === BAD_REQUEST) call.warn(`the sidecar at ${call.api} does not know exited, so ${effect}; upgrade it`);
}
