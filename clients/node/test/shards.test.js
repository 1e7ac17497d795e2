import assert from "node:assert/strict";
import { getEventListeners, once } from "node:events";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { LostError, SettingError, shardOf, shards } from "../src/index.js";
import { givesBack, stage, told, VALID_FOR } from "./stage.js";

const AWAY = [503, { error: "the store is away" }];
const REASON = new Error("shutting down");

/** Text, because JSON.stringify has no 64-bit numbers. */
function listing(version, terms, { epoch = 1, validFor = VALID_FOR } = {}) {
  const list = Object.entries(terms).map(([index, term]) => `{"index":${index},"term":${term}}`);
  return [200, `{"shards":[${list}],"epoch":${epoch},"waited_ms":0,"valid_for_ms":${validFor},"version":"${version}"}`];
}

async function until(isTrue) {
  for (const giveUp = Date.now() + 60_000; !(await isTrue()); await sleep(1)) assert.ok(Date.now() < giveUp);
}

/** The test answers each request. By default the work ignores its signal, and returns when the test lets it. */
async function join(t, work, of = 8) {
  const [open, starts, caller] = [[], [], new AbortController()];
  // It comes first, so that the call ends while its sidecar is still there.
  t.after(() => {
    t.mock.restoreAll();
    caller.abort();
    for (const { end } of starts) end();
    return ended;
  });
  const staged = await stage(t, (request) => (givesBack(request) ? [204] : new Promise((reply) => open.push(reply))));
  const record = (hold) =>
    new Promise((end) => {
      starts.push({ hold, end });
      if (work) end((async () => work(hold))());
    });
  const ended = staged.sidecar.shards("a/b", { of, signal: caller.signal }, record).catch((error) => error);
  /** Returns the query of the next request. So the answer has taken effect. */
  const answer = async (reply) => {
    await until(() => open.length);
    open.shift()(reply);
    await until(() => open.length);
    return staged.requests.at(-1).query;
  };
  const staysStopping = async (reply) => {
    assert.deepEqual(Object.keys(await answer(reply)), ["owner", "of", "valid_for"]);
  };
  return { ...staged, starts, caller, ended, answer, staysStopping };
}

test("stopped is sent only after all work that is left out has returned", async (t) => {
  const { answer, staysStopping, starts, clock, requests, warnings } = await join(t);
  const { of, valid_for, seen, wait } = await answer(listing("v1", { 0: 10, 1: 11, 2: 12 }));
  assert.deepEqual([requests[0].path, of, valid_for, seen, wait], ["/shards/a%2Fb", "8", "5000ms", "v1", "25ms"]);
  const [first, second, kept] = starts;
  assert.deepEqual([kept.hold.index, kept.hold.term, kept.hold.epoch], [2, 12n, 1n]);
  await staysStopping(listing("v2", { 1: 11, 2: 12 }));
  assert.ok(first.hold.signal.reason instanceof LostError);
  assert.deepEqual([first.hold.valid(), second.hold.valid()], [false, true]);
  await answer(listing("v3", { 2: 12 }));
  second.end();
  for (let round = 0; round < 4; round++) {
    clock.now += VALID_FOR / 4;
    await staysStopping(listing("v3", { 2: 12 }));
  }
  assert.equal(kept.hold.valid(), true);
  first.end();
  assert.equal((await answer(listing("v3", { 2: 12 }))).stopped, "v3");
  assert.deepEqual([starts.length, warnings.length], [3, 1]);
  assert.match(warnings[0], /work for shard 0 has not returned in time/);
});

test("the return of the work ends the wait for it, also with the longest list", async (t) => {
  const real = setTimeout;
  // Only the work can end a wait that has no timer.
  t.mock.method(globalThis, "setTimeout", (run, time) => real(time === 250 ? () => {} : run, time));
  const { answer, starts, warnings } = await join(t, ({ signal }) => once(signal, "abort"), 10_240);
  const terms = Array.from({ length: 10_240 }, (_, index) => 2n ** 64n - 1n - BigInt(index));
  await answer(listing("v1", terms, { validFor: 5000 }));
  assert.deepEqual(
    starts.map(({ hold }) => hold.term),
    terms,
  );
  assert.equal((await answer(listing("v2", {}, { validFor: 5000 }))).stopped, "v2");
  assert.deepEqual(warnings, []);
});

test("a new term or epoch starts when the old work has returned", async (t) => {
  const { answer, staysStopping, starts } = await join(t);
  await answer(listing("v1", { 0: 10 }));
  for (const epoch of [1, 2]) {
    await staysStopping(listing("v2", { 0: 11 }, { epoch }));
    assert.deepEqual([starts.length, starts.at(-1).hold.valid()], [epoch, false]);
    starts.at(-1).end();
    await until(() => starts.length > epoch);
    const { hold } = starts.at(-1);
    assert.deepEqual([hold.term, hold.epoch, hold.valid()], [11n, BigInt(epoch), true]);
  }
});

test("a hold expires during an outage, and its term can come back", async (t) => {
  const { answer, staysStopping, starts, clock, warnings } = await join(t);
  await answer(listing("v1", { 0: 10, 1: 11 }));
  assert.equal((await answer(AWAY)).wait, undefined);
  const { signal } = starts[0].hold;
  assert.equal(signal.aborted, false);
  clock.now = (VALID_FOR * 3) / 4;
  await until(() => signal.aborted);
  await answer(AWAY);
  await staysStopping(listing("v2", { 0: 10 }));
  assert.deepEqual([starts.length, starts[0].hold.valid()], [2, false]);
  starts[0].end();
  await until(() => starts.length === 3);
  assert.deepEqual([starts[2].hold.term, starts[2].hold.valid()], [10n, true]);
  assert.equal(warnings.length, 1);
  assert.match(warnings[0], /not renewed in time.*the store is away/);
});

test("no work starts on a late or short answer", async (t) => {
  const { answer, starts, clock, asked, warnings } = await join(t);
  await asked(1);
  await answer(listing("v1", { 0: 10 }, { validFor: 99 }));
  assert.deepEqual(warnings, []);
  clock.now = VALID_FOR;
  await answer(listing("v2", { 0: 10 }));
  assert.deepEqual([starts.length, warnings.length], [0, 1]);
  await answer(listing("v3", { 0: 10 }));
  assert.equal(starts.length, 1);
});

test("a conflict is reported once, and outlasted", async (t) => {
  // The jitter then leaves no pause.
  t.mock.method(Math, "random", () => -0.5);
  const { answer, starts, clock, warnings } = await join(t);
  for (clock.now of [0, 59_999, 60_000]) await answer([409, { error: "others use of=128", of: 128 }]);
  await answer(listing("v1", { 0: 10 }));
  assert.deepEqual([starts.length, warnings.length], [1, 2]);
  assert.match(warnings[0], /others use of=128/);
});

test("an id that has left loses its holds, and is replaced", async (t) => {
  const { answer, starts } = await join(t);
  const { owner } = await answer(listing("v1", { 0: 10 }));
  assert.notEqual((await answer([412, { error: "it has left" }])).owner, owner);
  assert.equal(starts[0].hold.valid(), false);
});

test("work rests after a return, and longer after each failure", async (t) => {
  const [real, rests, fails] = [setTimeout, [], [1, 1, 1, 1, 1, 1, 1, 0, 1]];
  t.mock.method(globalThis, "setTimeout", (run, time) => {
    const isRest = time % 1000 === 0 && time !== 5000;
    return real(run, isRest && rests.push(time / 1000) ? 0 : time);
  });
  const work = (hold) => {
    if (hold.index === 1 || fails.length === 0) return told(hold);
    if (fails.shift()) throw new RangeError("a bad tenant");
  };
  const { answer, starts, warnings } = await join(t, work);
  await answer(listing("v1", { 0: 10, 1: 11 }));
  await until(() => starts.length === 11);
  assert.deepEqual(rests, [1, 2, 4, 8, 16, 30, 30, 1, 1]);
  assert.deepEqual([starts[0].hold.valid(), starts[1].hold.valid(), warnings.length], [false, true, 8]);
  assert.match(warnings[0], /shard 0 has failed: RangeError: a bad tenant/);
});

test("an answer does not end a rest", async (t) => {
  const real = setTimeout;
  t.mock.method(globalThis, "setTimeout", (run, time) => real(time === 1000 ? () => {} : run, time));
  const { answer, starts } = await join(t, () => {});
  for (const term of [10, 10, 11]) await answer(listing(`v${term}`, { 0: term }));
  assert.deepEqual([starts.length, starts[1].hold.term], [2, 11n]);
});

test("the holds of an aborted call get its reason, and it leaves no listener", async (t) => {
  const { answer, starts, caller, ended } = await join(t, told);
  await answer(listing("v1", { 0: 10 }));
  caller.abort(REASON);
  await ended;
  assert.deepEqual([starts[0].hold.signal.reason, getEventListeners(caller.signal, "abort")], [REASON, []]);
});

test("a call that is aborted during its first request leaves", async (t) => {
  const { asked, caller, ended, requests } = await join(t);
  await asked(1);
  caller.abort(REASON);
  assert.deepEqual([await ended, requests.at(-1).method], [REASON, "DELETE"]);
});

test("a refusal ends the call after the work", async (t) => {
  const { answer, starts, ended, requests } = await join(t);
  await answer(listing("v1", { 0: 10 }));
  await answer([403, { error: "no right" }]);
  assert.deepEqual([starts[0].hold.signal.aborted, requests.some(givesBack)], [true, false]);
  starts[0].end();
  assert.match((await ended).message, /no right/);
  assert.ok(givesBack(requests.at(-1)));
});

test("what can never work ends a call of shards", async (t) => {
  const replies = [
    [200, { version: "v1" }],
    listing("v1", { 8: 1 }),
    listing("v1", { 0: null }),
    [404, { error: "?" }],
  ];
  const { sidecar, requests } = await stage(t, () => replies.shift());
  while (replies.length) await assert.rejects(sidecar.shards("a", { of: 8 }, assert.fail), SettingError);
  assert.equal(requests.length, 4);
});

test("wrong arguments of shards are named", async () => {
  const signal = AbortSignal.abort();
  const wrong = [
    [/name/, "a\n", { of: 8 }],
    [/^of is/, "a", {}],
    [/^of is/, "a", { of: 10_241 }],
    [/^validFor/, "a", { of: 8, validFor: 999 }],
    [/^an option/, "a", { of: 8, wait: 1 }],
    [/^work/, "a", { of: 8 }, null],
  ];
  for (const [message, group, options, work = assert.fail] of wrong) {
    await assert.rejects(shards(group, { ...options, signal }, work), { name: "SettingError", message });
  }
  for (const key of [7, "\ud800"]) assert.throws(() => shardOf(key, 8), /key is/);
  assert.throws(() => shardOf("a", 0), /of is/);
});

test("a key has the same shard in each language", () => {
  const known = { "": 0, 123456789: 2342, "tenant-7": 5322, größe: 393, 租户: 4243, "🐑": 10174 };
  for (const [key, index] of Object.entries(known)) assert.equal(shardOf(key, 10_240), index, key);
});
