import assert from "node:assert/strict";
import { getEventListeners } from "node:events";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { LostError, SettingError, shardOf, shards } from "../src/index.js";
import { givesBack, stage, told, VALID_FOR } from "./stage.js";

const AWAY = [503, { error: "the store is away" }];
const REASON = new Error("shutting down");
/** No hold ends while a test moves the clock by minutes. */
const LONG = { validFor: 3_600_000 };

/** Text, because JSON.stringify has no 64-bit numbers. */
function listing(version, terms, { epoch = 1, validFor = VALID_FOR, stopping = {}, stopsIn = validFor } = {}) {
  const list = (terms, more = "") =>
    Object.entries(terms).map(([index, term]) => `{"index":${index},"term":${term}${more}}`);
  const lists = `"shards":[${list(terms)}],"stopping":[${list(stopping, `,"valid_for_ms":${stopsIn}`)}]`;
  return [200, `{${lists},"epoch":${epoch},"waited_ms":0,"valid_for_ms":${validFor},"version":"${version}"}`];
}

async function until(isTrue) {
  for (const giveUp = Date.now() + 60_000; !(await isTrue()); await sleep(1)) assert.ok(Date.now() < giveUp);
}

/** The test answers each request. By default the work ignores its signal, and returns when the test lets it. */
async function join(t, work, options) {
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
  const ended = staged.sidecar
    .shards("a/b", { of: 8, signal: caller.signal, ...options }, record)
    .catch((error) => error);
  /** Returns the query of the next request. So the answer has taken effect. */
  const answer = async (reply) => {
    await until(() => open.length);
    open.shift()(reply);
    await until(() => open.length);
    return staged.requests.at(-1).query;
  };
  /** Returns the query of the request that replaces the open one. */
  const interrupted = async (cause) => {
    open.shift();
    cause();
    await until(() => open.length);
    return staged.requests.at(-1).query;
  };
  return { ...staged, starts, caller, ended, answer, interrupted };
}

/** Makes the rests of shards end at once, and returns their lengths in seconds. */
function skipRests(t) {
  const [real, rests] = [setTimeout, []];
  t.mock.method(globalThis, "setTimeout", (run, time) => {
    const isRest = time % 1000 === 0 && time !== 5000 && time <= 30_000;
    return real(run, isRest && rests.push(time / 1000) ? 0 : time);
  });
  return rests;
}

test("a shard that must move is busy until its work has returned, which ends the long poll", async (t) => {
  const { answer, interrupted, starts, requests, warnings } = await join(t);
  const { of, valid_for, stop_within, seen, wait } = await answer(listing("v1", { 0: 10, 1: 11, 2: 12 }));
  assert.deepEqual([requests[0].path, of, valid_for, seen, wait], ["/shards/a%2Fb", "8", "5000ms", "v1", "25ms"]);
  assert.equal(stop_within, "30000ms");
  const [first, second, kept] = starts;
  assert.deepEqual([kept.hold.index, kept.hold.term, kept.hold.epoch], [2, 12n, 1n]);
  const moving = listing("v2", { 2: 12 }, { ...LONG, stopping: { 0: 10, 1: 11 } });
  let query = await answer(moving);
  assert.deepEqual([query.stopped, query.busy, query.wait], ["v2", "0,1", "30000ms"]);
  assert.ok(first.hold.signal.reason instanceof LostError);
  assert.deepEqual([first.hold.valid(), second.hold.valid(), kept.hold.valid()], [false, false, true]);
  query = await interrupted(second.end);
  // The sidecar takes many requests in a row that meet a waiting one for two processes with one id.
  assert.deepEqual([query.stopped, query.busy, query.wait], ["v2", "0", undefined]);
  await answer(moving);
  query = await interrupted(first.end);
  assert.deepEqual([query.stopped, query.busy, starts.length, warnings], ["v2", undefined, 3, []]);
});

test("work is late only when the last answer for its stopping shard has ended", async (t) => {
  const { answer, clock, warnings } = await join(t);
  await answer(listing("v1", { 0: 10 }));
  for (clock.now of [0, 90, 180]) await answer(listing("v2", {}, { stopping: { 0: 10 } }));
  // It counts from the sending of the request.
  await answer(listing("v2", {}, { ...LONG, stopping: { 0: 10 }, stopsIn: 500 }));
  const gone = listing("v2", {}, { ...LONG, stopping: {} });
  clock.now = 679;
  const { busy, wait } = await answer(gone);
  assert.deepEqual([busy, wait, warnings], ["0", "1ms", []]);
  clock.now = 680;
  await answer(gone);
  const query = await answer(gone);
  assert.deepEqual([query.stopped, query.busy, query.wait, warnings.length], ["v2", undefined, "30000ms", 1]);
  assert.match(warnings[0], /work for shard 0 has not returned in time.*raise stopWithin/);
});

test("work that returns too late is reported, also if no request came in between", async (t) => {
  const { answer, interrupted, starts, clock, warnings } = await join(t);
  await answer(listing("v1", { 0: 10 }));
  await answer(listing("v2", {}, { ...LONG, stopping: { 0: 10 }, stopsIn: 500 }));
  clock.now = 500;
  await interrupted(starts[0].end);
  assert.equal(warnings.length, 1);
  assert.match(warnings[0], /work for shard 0 has not returned in time/);
});

test("the longest list arrives whole, and no request has more indexes than the sidecar takes", async (t) => {
  const { answer, interrupted, starts, caller, clock, warnings } = await join(t, undefined, { of: 10_240 });
  const terms = Array.from({ length: 10_240 }, (_, index) => 2n ** 64n - 1n - BigInt(index));
  await answer(listing("v1", terms, LONG));
  assert.deepEqual(
    starts.map(({ hold }) => hold.term),
    terms,
  );
  await interrupted(() => caller.abort());
  clock.now = 30_000;
  const lowest = [...Array(256).keys()].join();
  let query = await answer(listing("v2", {}, { ...LONG, stopping: terms }));
  assert.deepEqual([query.stopped, query.busy, query.failing], [undefined, undefined, lowest]);
  query = await interrupted(() => starts.slice(256).map(({ end }) => end()));
  assert.deepEqual([query.stopped, query.busy, warnings.length], ["v2", lowest, 1]);
});

test("an aborted call says at once that it leaves, and its slow shards are failing after stopWithin", async (t) => {
  const { answer, interrupted, starts, caller, clock, warnings } = await join(t, undefined, { stopWithin: 7000 });
  await answer(listing("v1", { 0: 10, 1: 11 }, LONG));
  let query = await interrupted(() => caller.abort());
  assert.deepEqual([query.leaving, query.stop_within], ["true", "3600000ms"]);
  starts[0].end();
  const leaving = listing("v2", {}, { ...LONG, stopping: { 0: 10, 1: 11 } });
  query = await answer(leaving);
  assert.deepEqual([query.busy, query.failing, query.wait, warnings], ["1", undefined, "7000ms", []]);
  clock.now = 7000;
  await answer(leaving);
  assert.deepEqual([(await answer(leaving)).failing, warnings.length], ["1", 1]);
  assert.match(warnings[0], /shard 1 has not returned within stopWithin/);
});

test("a shard is failing while its last call keeps it from starting", async (t) => {
  const { answer, starts, clock, warnings } = await join(t);
  await answer(listing("v1", { 0: 10, 1: 11 }));
  // Shard 0 comes back in a new term. The hold of shard 1 has expired, and its term goes on.
  clock.now = VALID_FOR;
  const back = listing("v2", { 0: 12, 1: 11 }, { ...LONG, stopping: {} });
  const blocked = () => warnings.filter((warning) => /shard 0 cannot start/.test(warning)).length;
  assert.deepEqual([(await answer(back)).failing, blocked()], ["0", 0]);
  clock.now += 5000;
  await answer(back);
  assert.deepEqual([(await answer(back)).failing, blocked()], ["0,1", 1]);
  for (const { end } of starts) end();
  await until(() => starts.length === 4);
  assert.equal((await answer(back)).failing, undefined);
});

test("three failures in a row are reported until a call returns or lasts, or the shard moves", async (t) => {
  skipRests(t);
  const { answer, starts, clock } = await join(t);
  const failingAfter = async (results, term = 10) => {
    for (const isFailure of results) {
      const count = starts.length;
      starts.at(-1).end(isFailure ? Promise.reject(new RangeError()) : undefined);
      await until(() => starts.length > count);
    }
    return (await answer(listing(`v${term}`, { 0: term }, LONG))).failing;
  };
  await failingAfter([]);
  assert.deepEqual([await failingAfter([1, 1]), await failingAfter([1])], [undefined, "0"]);
  assert.deepEqual([await failingAfter([0]), await failingAfter([1, 1, 1])], [undefined, "0"]);
  clock.now = 59_999;
  assert.equal(await failingAfter([]), "0");
  clock.now = 60_000;
  assert.deepEqual([await failingAfter([]), await failingAfter([1, 1])], [undefined, undefined]);
  assert.equal(await failingAfter([1]), "0");
  assert.equal((await answer(listing("v11", {}, LONG))).failing, undefined);
});

test("a call that hangs counts for maxConcurrent, and a shard that waits in vain is failing", async (t) => {
  const { answer, starts, clock, warnings } = await join(t, undefined, { maxConcurrent: 1 });
  await answer(listing("v1", { 0: 10, 1: 11, 2: 12, 3: 13 }, LONG));
  const rest = listing("v2", { 2: 12, 3: 13 }, { ...LONG, stopping: { 0: 10, 1: 11 } });
  clock.now = 59_999;
  const { busy, failing } = await answer(rest);
  assert.deepEqual([busy, failing, starts.length], ["0", undefined, 1]);
  clock.now = 60_000;
  await answer(rest);
  assert.deepEqual([(await answer(rest)).failing, warnings.length], ["2,3", 1]);
  assert.match(warnings[0], /maxConcurrent/);
  starts[0].end();
  await until(() => starts.length === 2);
  assert.deepEqual([starts[1].hold.index, (await answer(rest)).failing], [2, undefined]);
});

test("rounds that never await leave the event loop to the renewals between their turns", async (t) => {
  const events = [];
  const work = () => {
    events.push("round");
    setImmediate(() => events.push("loop"));
  };
  const { answer } = await join(t, work, { maxConcurrent: 1 });
  await answer(listing("v1", { 0: 10, 1: 11, 2: 12 }, LONG));
  await until(() => events.length >= 6);
  assert.deepEqual(events.slice(0, 6), ["round", "loop", "round", "loop", "round", "loop"]);
});

test("a new term or epoch starts when the old work has returned", async (t) => {
  const { answer, interrupted, starts } = await join(t);
  await answer(listing("v1", { 0: 10 }));
  for (const epoch of [1, 2]) {
    assert.equal((await answer(listing("v2", { 0: 11 }, { epoch }))).busy, "0");
    assert.deepEqual([starts.length, starts.at(-1).hold.valid()], [epoch, false]);
    await interrupted(starts.at(-1).end);
    await until(() => starts.length > epoch);
    const { hold } = starts.at(-1);
    assert.deepEqual([hold.term, hold.epoch, hold.valid()], [11n, BigInt(epoch), true]);
  }
});

test("a hold expires during an outage, and its term can come back", async (t) => {
  const { answer, starts, clock, warnings } = await join(t);
  await answer(listing("v1", { 0: 10, 1: 11 }));
  assert.equal((await answer(AWAY)).wait, undefined);
  const { signal } = starts[0].hold;
  assert.equal(signal.aborted, false);
  clock.now = (VALID_FOR * 3) / 4;
  await until(() => signal.aborted);
  await answer(AWAY);
  assert.equal((await answer(listing("v2", { 0: 10 }))).busy, "1");
  assert.deepEqual([starts.length, starts[0].hold.valid()], [2, false]);
  starts[0].end();
  await until(() => starts.length === 3);
  assert.deepEqual([starts[2].hold.term, starts[2].hold.valid()], [10n, true]);
  assert.equal(warnings.length, 1);
  assert.match(warnings[0], /not renewed in time.*the store is away/);
});

test("after an expiry, no shard starts until a renewal or a new term", async (t) => {
  const { answer, starts, clock } = await join(t, undefined, { maxConcurrent: 1 });
  const same = (validFor) => listing("v1", { 0: 10, 1: 11 }, { validFor });
  await answer(same(4000));
  for (const news of [same(4000), listing("v2", { 0: 12, 1: 13 }, { validFor: 800 })]) {
    const count = starts.length;
    clock.now += 3000;
    await answer(AWAY);
    starts.at(-1).end();
    await answer(same(1000));
    assert.equal(starts.length, count);
    await answer(news);
    assert.equal(starts.length, count + 1);
  }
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
  const [rests, fails] = [skipRests(t), [1, 1, 1, 1, 1, 1, 1, 0, 1]];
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

test("the holds of an aborted call get its reason, and a prompt stop leaves no listener and only sends DELETE", async (t) => {
  const { answer, starts, caller, ended, requests } = await join(t, told);
  await answer(listing("v1", { 0: 10 }));
  caller.abort(REASON);
  await ended;
  assert.deepEqual([starts[0].hold.signal.reason, getEventListeners(caller.signal, "abort")], [REASON, []]);
  assert.deepEqual(requests.slice(2).map(givesBack), [true]);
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
    listing("v1", {}, { stopping: { 8: 1 } }),
    listing("v1", {}, { stopping: { 0: 1 }, stopsIn: null }),
    [404, { error: "?" }],
  ];
  const { sidecar, requests } = await stage(t, () => replies.shift());
  while (replies.length) await assert.rejects(sidecar.shards("a", { of: 8 }, assert.fail), SettingError);
  assert.equal(requests.length, 6);
});

test("wrong arguments of shards are named", async () => {
  const signal = AbortSignal.abort();
  const wrong = [
    [/name/, "a\n", { of: 8 }],
    [/^of is/, "a", {}],
    [/^of is/, "a", { of: 10_241 }],
    [/^validFor/, "a", { of: 8, validFor: 999 }],
    [/^stopWithin/, "a", { of: 8, stopWithin: -1 }],
    [/^maxConcurrent/, "a", { of: 8, maxConcurrent: 1.5 }],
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
