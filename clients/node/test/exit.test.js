// What the sidecar and the log learn when a process exits after its leader's work has returned.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { test } from "node:test";
import { promisify } from "node:util";
import { grant, stage } from "./stage.js";

/** Its threads start late, as on a busy machine. */
const PROGRAM = `
import { syncBuiltinESMExports } from "node:module";
import threads from "node:worker_threads";
import { Sidecar } from "${new URL("../src/index.js", import.meta.url)}";
const [, api, delay] = process.argv;
threads.Worker = class extends threads.Worker {
  constructor(code, options) {
    super("Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, " + delay + ");" + code, options);
  }
};
syncBuiltinESMExports();
await new Sidecar({ api }).leadership(() => {});
`;

/** Returns the log of the process, and how often it has reported its exit. */
async function exit(t, delay, response) {
  const script = (request) => (request.query.exited ? response : grant(request, { valid_for_ms: 60_000 }));
  const { api, requests } = await stage(t, script);
  const { stderr } = await promisify(execFile)(process.execPath, ["--input-type=module", "-e", PROGRAM, api, delay]);
  return { log: stderr, reports: requests.filter(({ query }) => query.exited).length };
}

test("the exit is reported although its thread starts late", async (t) => {
  assert.deepEqual(await exit(t, "2500", [204]), { log: "", reports: 1 });
});

test("a sidecar that does not respond delays the exit only briefly, and the log says what follows", async (t) => {
  assert.match((await exit(t, "0", undefined)).log, /has timed out, so .*; run bellwether resign/);
});

test("a report that the sidecar refuses is logged", async (t) => {
  assert.match((await exit(t, "0", [400, { error: "no" }])).log, /refuses the report, so no other replica/);
});
