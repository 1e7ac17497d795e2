// What the sidecar, the log and the caller learn when a call ends badly.
import assert from "node:assert/strict";
import { test } from "node:test";
import { LostError, SettingError } from "../src/index.js";
import { EVERY, givesBack, grant, KINDS, stage, standby, told } from "./stage.js";

const ALL_KINDS = { ...KINDS, shards: (sidecar, work, options) => sidecar.shards("name", { of: 1, ...options }, work) };
const RETRYING = { ...EVERY, retryFailed: true };
const fail = () => Promise.reject(new RangeError("its own"));
const taken = (fields) => [409, { yours: false, by: "b", error: "b took this run", ...fields }];

test("leadership tells the sidecar how the work has ended", async (t) => {
  let isLost = false;
  const { sidecar, requests } = await stage(t, (request) => (isLost && request.query.seen ? standby : grant)(request));
  const caller = new AbortController();
  await sidecar.leadership(() => {});
  await assert.rejects(sidecar.leadership(fail), RangeError);
  await assert.rejects(sidecar.leadership(() => caller.abort() ?? fail(), { signal: caller.signal }));
  await sidecar.leadership(async (hold) => {
    isLost = !isLost;
    if (isLost) await Promise.resolve(told(hold)).then(fail);
  });
  const outcomes = requests.filter(givesBack).map(({ query }) => query.outcome);
  assert.deepEqual(outcomes, [undefined, "failed", "cancelled", undefined, undefined]);
});

test("a 400 is a wrong setting", async (t) => {
  const { sidecar } = await stage(t, () => [400, { error: "retry_failed: is wrong" }]);
  await assert.rejects(sidecar.once("name", RETRYING, assert.fail)(), SettingError);
});

test("leadership says why it runs work again that has blocked the event loop", async (t) => {
  const { sidecar, clock, warnings } = await stage(t);
  let starts = 0;
  await sidecar.leadership(() => {
    if (++starts === 1) clock.now += 1000;
  });
  assert.equal(starts, 2);
  assert.match(warnings.at(-1), /will run again.*blocks the event loop.*--answer-validity/);
});

for (const [kind, call] of Object.entries(KINDS)) {
  test(`${kind} logs an error of the work, with its stack`, async (t) => {
    const { sidecar, warnings } = await stage(t);
    await assert.rejects(call(sidecar, fail), RangeError);
    assert.match(warnings.join(), /RangeError: its own\n +at /);
  });

  if (kind === "leadership") continue;
  test(`${kind} reports a loss, whatever the work then throws`, async (t) => {
    const { sidecar, requests, warnings } = await stage(t, (request) => {
      if (request.query.term) return [412, { error: "over" }];
      return request.query.by && !givesBack(request) ? taken() : grant(request);
    });
    const isBoth = (error) => error instanceof LostError && error.cause instanceof RangeError;
    await assert.rejects(
      call(sidecar, (hold) => told(hold).then(fail)),
      isBoth,
    );
    assert.match(warnings.join(), /its own.*the hold has ended/s);
    assert.equal(requests.at(-1).query.exit_code, undefined);
  });
}

for (const [kind, call] of Object.entries(ALL_KINDS)) {
  test(`${kind} logs that it gives up`, async (t) => {
    let isAway = true;
    const { sidecar, warnings } = await stage(t, (request, clock) => {
      clock.now += 6000;
      return isAway ? void request.socket.destroy() : [403, { error: "the reason" }];
    });
    await assert.rejects(call(sidecar, assert.fail), { name: "UnavailableError" });
    assert.match(warnings.at(-1), /gives up: .*BELLWETHER_API/);
    isAway = false;
    await assert.rejects(call(sidecar, assert.fail), SettingError);
    assert.match(warnings.at(-1), /gives up: the reason/);
    // A job checks its arguments where it is defined, and throws at once.
    if (kind === "once") return;
    await assert.rejects(call(sidecar, "no function"), SettingError);
    assert.match(warnings.at(-1), /gives up: work is/);
  });
}

test("retryFailed waits while the run may be dead, and is not sent in a renewal", async (t) => {
  const script = [taken({ state: "running", ask_again_in_ms: 1 })];
  const { sidecar, requests, asked } = await stage(t, (request) => script.shift() ?? grant(request));
  assert.equal(await sidecar.once("name", RETRYING, () => asked(3).then(() => "ran"))(), "ran");
  assert.deepEqual([requests[0].query.retry_failed, requests[2].query.retry_failed], ["true", undefined]);
  assert.deepEqual(requests[1].query, requests[0].query);
});

test("retryFailed skips a run that has succeeded, but no lost one, and does not wait for ever", async (t) => {
  let answer = taken({ state: "ended" });
  const { sidecar, warnings } = await stage(t, (_request, clock) => {
    clock.now += 60_000;
    return answer;
  });
  const job = sidecar.once("name", RETRYING, assert.fail);
  assert.equal(await job(), undefined);
  answer = taken({ state: "lost" });
  await assert.rejects(job(), { name: "LostError", message: /b took this run.*again\(\).*once name --forget/ });
  assert.match(warnings.at(-1), /gives up/);
  assert.equal(await sidecar.once("name", EVERY, assert.fail)(), undefined);
  answer = taken({ state: "running", ask_again_in_ms: 1 });
  await assert.rejects(job(), { name: "UnavailableError", message: /b took this run/ });
  assert.throws(() => sidecar.once("name", { ...EVERY, retryFailed: "no" }, assert.fail), /retryFailed is/);
});

test("again repeats a run, and a refusal is an error", async (t) => {
  const script = [taken()];
  const { sidecar, requests, asked } = await stage(t, (request) => script.shift() ?? grant(request));
  const job = sidecar.once("name", EVERY, () => asked(3).then(() => "ran"));
  await assert.rejects(job.again(), { name: "BusyError", holder: "b", message: /b took this run/ });
  assert.equal(await job.again(), "ran");
  assert.deepEqual([requests[1].query.again, requests[2].query.again], ["true", undefined]);
});

test("leadership reports short holds in a row, and an error after an expiry", async (t) => {
  let validFor = 1000;
  const { sidecar, clock, requests } = await stage(t, (request) => grant(request, { valid_for_ms: validFor }));
  const [passOn, returns] = [(hold) => hold.signal.throwIfAborted(), () => {}];
  // Each entry has the end of the work, and the validity of the next hold.
  const ends = [[passOn], [passOn], [returns, 8000], [returns, 8000], [returns], [returns, 8000], [fail]];
  await sidecar.leadership((hold) => {
    if (ends.length === 0) return;
    const [end, next = 1000] = ends.shift();
    validFor = next;
    clock.now += 10_000;
    return end(hold);
  });
  const outcomes = requests.filter(givesBack).map(({ query }) => query.outcome ?? "");
  assert.deepEqual(outcomes, ["", "failed", "failed", "", "", "", "failed", ""]);
});

test("retryFailed rejects while the previous run lasts", async (t) => {
  const { sidecar } = await stage(t, () => taken({ error: "the last run is still running: b began it" }));
  await assert.rejects(sidecar.once("name", RETRYING, assert.fail)(), { name: "BusyError", message: /running: b/ });
  assert.equal(await sidecar.once("name", EVERY, assert.fail)(), undefined);
});

for (const [kind, call] of Object.entries(KINDS)) {
  test(`${kind} counts as stopped after an abort, whatever the work then throws`, async (t) => {
    const { sidecar, requests, warnings } = await stage(t);
    const caller = new AbortController();
    const ended = call(sidecar, () => caller.abort("enough") ?? fail(), { signal: caller.signal });
    await assert.rejects(ended, (error) => error === "enough");
    assert.equal(requests.at(-1).query.exit_code, undefined);
    assert.match(warnings.join(), /after it was stopped.*its own/);
  });
}

test("again with an interval leaves the time to the sidecar, and renews that", async (t) => {
  const { sidecar, requests, asked } = await stage(t);
  await sidecar.once("name", EVERY, () => asked(2)).again();
  assert.deepEqual([requests[0].query.slot, requests[1].query.slot], [undefined, "2026-12-20T02:00:00Z"]);
});

test("a skip is logged if the run has failed or is lost", async (t) => {
  const script = [taken(), taken({ trouble: "failed" }), taken({ trouble: "lost" })];
  const { sidecar, warnings } = await stage(t, () => script.shift());
  while (script.length > 0) await sidecar.once("name", EVERY, assert.fail)();
  assert.equal(warnings.length, 2);
  assert.match(warnings[0], /skipped.*b took this run.*retryFailed/);
});
