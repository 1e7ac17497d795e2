import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import http from "node:http";
import { tmpdir } from "node:os";
import { test } from "node:test";
import { promisify } from "node:util";
import { LostError, lock, once, SettingError, Sidecar, UnavailableError } from "../src/index.js";
import { EVERY, givesBack, grant, KINDS, stage, standby } from "./stage.js";

const nothing = () => {};

test("names arrive unchanged, also on a unix socket", async (t) => {
  const folder = mkdtempSync(`${tmpdir()}/bellwether-`);
  t.after(() => rmSync(folder, { recursive: true }));
  const { sidecar, requests } = await stage(t, undefined, { path: `${folder}/api` });
  for (const name of [".", "..", "a/../b", "a b?#%+", "Zürich 🐑"]) {
    await sidecar.lock(name, nothing);
    assert.equal(decodeURIComponent(requests.at(-1).path), `/locks/${name}`);
  }
  assert.equal(requests[0].headers.host, "localhost");
});

test("a term above 2^53 keeps its digits", async (t) => {
  const term = 2n ** 53n + 1n;
  const body = (request) => JSON.stringify(grant(request, { name: '"term":1' })[1]).replace(":7,", `:${term},`);
  const { sidecar, requests, asked } = await stage(t, (request) => (givesBack(request) ? [204] : [200, body(request)]));
  assert.equal(await sidecar.lock("name", (hold) => asked(2).then(() => hold.term)), term);
  assert.ok(requests.some(({ query }) => query.term === `${term}`));
});

test("BELLWETHER_API is read at the call, and the global agent is not used", async (t) => {
  const job = once("name", EVERY, () => "ran");
  t.mock.method(http.globalAgent, "addRequest", () => assert.fail("it may use a proxy"));
  process.env.BELLWETHER_API = (await stage(t)).api;
  t.after(() => delete process.env.BELLWETHER_API);
  assert.equal(await job(), "ran");
  process.env.BELLWETHER_API = "localhost";
  await assert.rejects(lock("name", nothing), /BELLWETHER_API is 'localhost'; use http/);
});

test("a program that uses require and has a proxy ends by itself", async (t) => {
  const { api } = await stage(t, (request) => grant(request, { valid_for_ms: 2 ** 40 }));
  const proxy = await stage(t);
  const program = `
    const { leadership, lock, once } = require("bellwether-client");
    const work = () => process.stdout.write("+");
    Promise.all([leadership(work), lock("a", work, { wait: 2 ** 40 }), once("a", { every: 1e10, ttl: 1e6 }, work)()]);`;
  const env = { BELLWETHER_API: api, http_proxy: proxy.api, NODE_USE_ENV_PROXY: "1" };
  const options = { env, cwd: new URL("..", import.meta.url), timeout: 60_000 };
  const { stdout, stderr } = await promisify(execFile)(process.execPath, ["-e", program], options);
  assert.equal(stdout, "+++");
  assert.doesNotMatch(stderr, /TimeoutOverflowWarning/);
  assert.deepEqual(proxy.requests, []);
});

test("wrong settings fail before any request", async (t) => {
  const { sidecar, requests } = await stage(t);
  const isAbout = (text) => (error) => error instanceof SettingError && error.message.includes(text);
  const addresses = ["", "https://a:1", "http://a", "http://a:0", "http://a:65536", "http://a:1/b", "unix:a", 4040];
  for (const api of [...addresses, `unix:/${"a".repeat(107)}`])
    assert.throws(() => new Sidecar({ api }), isAbout("api"));
  for (const name of ["", "a\n", "\ud800", "ü".repeat(101), 7]) {
    await assert.rejects(sidecar.lock(name, nothing), isAbout("name"));
  }
  for (const options of [{ wait: -1 }, { wait: NaN }, { wait: "1" }, { of: 1.5 }, { validFor: 5 }, { signal: {} }]) {
    await assert.rejects(sidecar.lock("name", nothing, options), isAbout(`${Object.keys(options)} is`));
  }
  await assert.rejects(sidecar.lock("name", {}, nothing), isAbout("options is"));
  await assert.rejects(sidecar.leadership(nothing, new AbortController().signal), isAbout("options is"));
  await assert.rejects(sidecar.leadership(), isAbout("work is"));
  assert.throws(() => sidecar.once("Report", EVERY, nothing), isAbout("name"));
  for (const [options, text] of [
    [{}, "schedule is"],
    [{ schedule: "@daily" }, "timezone is"],
    [{ schedule: "@daily", timeZone: "UTC" }, "timeZone"],
    [{ schedule: "30 0 2 * * *", timezone: "UTC" }, "five fields"],
    [{ schedule: "@nightly", timezone: "UTC" }, "@daily"],
    ...["0/5 * * * *", "*/0 * * * *", "1, * * * *"].map((schedule) => [{ schedule }, "minute"]),
    [{ schedule: "0 24 * * *" }, "hour"],
    [{ schedule: "0 0 ? * 1" }, "day of month"],
    [{ schedule: "0 0 * mon *" }, "jan-dec"],
    ...["0 0 * * 5L", "0 0 * * Sat-Sun"].map((schedule) => [{ schedule }, "weekday"]),
    ...["+02:00", "America/New York"].map((timezone) => [{ schedule: "@Midnight", timezone }, "timezone is"]),
    [{ ...EVERY, schedule: "@daily" }, "not both"],
    [{ ...EVERY, timezone: "UTC" }, "timezone is"],
    [{ every: 60 }, "every is 60; use milliseconds"],
    [{ ...EVERY, ttl: 30 }, "ttl is"],
  ]) {
    assert.throws(() => sidecar.once("name", options, nothing), isAbout(text));
  }
  assert.deepEqual(requests, []);
});

for (const [kind, call] of Object.entries(KINDS)) {
  test(`${kind} fails at once if it can never work`, async (t) => {
    let answer;
    const { sidecar } = await stage(t, ({ socket }) => answer ?? void socket.end("SSH-2.0\r\n"));
    for (const [message, next] of [
      [/not HTTP/, undefined],
      [/the reason/, [400, { error: "the reason" }]],
      [/the reason/, [403, { error: "the reason" }]],
      [/0\.6\.0 or newer/, [404, { error: "nothing" }]],
      [/not JSON/, [200, "<html>"]],
      [/no Bellwether sidecar/, [200, "null"]],
      [/no Bellwether sidecar/, [503, {}]],
      [/status 302/, [302, {}]],
      [/more than/, [200, " ".repeat(2_000_000)]],
    ]) {
      answer = next;
      await assert.rejects(call(sidecar, assert.fail), { name: "SettingError", message });
    }
  });

  test(`${kind} warns of an address that never answers, and gives up after startTimeout`, async (t) => {
    const script = (request, clock) => {
      if (!givesBack(request)) clock.now += 4000;
      request.socket.destroy();
    };
    const { sidecar, api, clock, warnings } = await stage(t, script);
    const message = new RegExp(`${api}: .*BELLWETHER_API`);
    await assert.rejects(call(sidecar, assert.fail), { name: "UnavailableError", message });
    assert.deepEqual([clock.now, warnings.length], [12_000, 2]);
  });
}

test("leadership refuses a sidecar that ignores the owner", async (t) => {
  const { sidecar } = await stage(t, (request) => grant(request, { owner: undefined }));
  await assert.rejects(sidecar.leadership(assert.fail), /0\.6\.0 or newer/);
});

test("leadership outlasts a restart, warns each minute, and does not wait on a short answer", async (t) => {
  const away = (request, clock) => {
    clock.now += 40_000;
    request.socket.destroy();
  };
  const script = [standby, away, away, away, (request) => grant(request, { valid_for_ms: 99 })];
  const { sidecar, requests, warnings } = await stage(t, (request, clock) => {
    return script.length ? script.shift()(request, clock) : grant(request);
  });
  assert.equal(await sidecar.leadership((hold) => hold.remaining()), 100);
  assert.deepEqual([requests[1].query.seen, requests[1].query.wait], ["v0", "30000ms"]);
  assert.equal(requests[5].query.seen, undefined);
  assert.equal(warnings.length, 2);
});

test("leadership says why it does not start on answers that are too short", async (t) => {
  const caller = new AbortController();
  const script = (request, clock) => {
    clock.now += 1000;
    if (clock.now > 5000) caller.abort();
    return grant(request);
  };
  const { sidecar, warnings } = await stage(t, script);
  await assert.rejects(sidecar.leadership(assert.fail, { signal: caller.signal }), { name: "AbortError" });
  assert.equal(warnings.length, 1);
  assert.match(warnings[0], /--answer-validity/);
});

test("a lock that others hold is busy after the wait, in requests of at most 30 s", async (t) => {
  const { sidecar, requests } = await stage(t, ({ query }, clock) => {
    clock.now += Number.parseInt(query.wait ?? "0", 10);
    return [409, { holder: "b" }];
  });
  await assert.rejects(sidecar.lock("name", assert.fail, { wait: 45_000 }), { name: "BusyError", holder: "b" });
  assert.deepEqual([...new Set(requests.map(({ query }) => query.wait))], [undefined, "30000ms", "15000ms"]);
});

test("an unknown holder prolongs the wait, but not for ever", async (t) => {
  let knownAt = 20_000;
  const { sidecar } = await stage(t, (request, clock) => {
    clock.now += 10_000;
    if (givesBack(request) || clock.now > knownAt) return grant(request, { waited_ms: 10_000 });
    return [503, { error: "may have died", known_in_ms: 10_000 }];
  });
  assert.equal(await sidecar.lock("name", () => "ran", { wait: 0 }), "ran");
  knownAt = Infinity;
  await assert.rejects(sidecar.lock("name", assert.fail, { wait: 0 }), UnavailableError);
});

test("once gives its time in whole seconds, as the other packages do", async (t) => {
  t.mock.method(Date, "now", () => Date.parse("2026-12-20T02:00:00.900Z"));
  const { sidecar, requests } = await stage(t);
  await KINDS.once(sidecar, () => {});
  assert.equal(requests[0].query.slot, "2026-12-20T02:00:00.000Z");
});

test("once repeats its run and slot, adds its own `by`, and gives each report once", async (t) => {
  const script = [[503, { error: "may still run", by: "b", report: "it was lost" }]];
  const fields = { report: "it was lost", warning: "another schedule" };
  const { sidecar, requests, warnings, asked } = await stage(t, (request) => script.shift() ?? grant(request, fields));
  const job = sidecar.once("name", { schedule: "0 2 * * *", timezone: "Etc/GMT+1", ttl: 2000 }, async (hold) => {
    await asked(requests.length + 1);
    return hold.term;
  });
  assert.equal(await job(), 1797732000n);
  const starts = requests.filter((request) => !givesBack(request)).map(({ query }) => query);
  assert.equal(starts[0].timezone, "Etc/GMT+1");
  const { command_hash: hash, ...repeated } = starts[0];
  assert.match(hash, /^[\da-f]{2}$/);
  assert.deepEqual([starts[1], starts.at(-1)], [starts[0], { ...repeated, by: "a" }]);
  assert.deepEqual(requests.at(-1).query, { run: starts[0].run, by: "a", exit_code: "0" });
  assert.deepEqual(warnings, ["bellwether: job name: it was lost", "bellwether: job name: another schedule"]);
});

test("each function of a job has its own hash", async (t) => {
  const { sidecar, requests } = await stage(t, () => [409, { yours: false }]);
  for (const work of [() => "report", () => "report", () => "cleanup"]) await sidecar.once("name", EVERY, work)();
  const [first, same, other] = requests.map(({ query }) => query.command_hash);
  assert.equal(first, same);
  assert.notEqual(first, other);
});

test("once skips a run that another start has", async (t) => {
  const { sidecar, requests } = await stage(t, () => [409, { yours: false }]);
  assert.equal(await sidecar.once("name", EVERY, assert.fail)(), undefined);
  assert.equal(requests.some(givesBack), false);
});

test("once reports a failure with the exit code 1, and a loss without one", async (t) => {
  const { sidecar, requests, clock } = await stage(t);
  await assert.rejects(sidecar.once("name", EVERY, () => Promise.reject(new RangeError()))(), RangeError);
  assert.equal(requests.at(-1).query.exit_code, "1");
  await assert.rejects(sidecar.once("name", EVERY, () => (clock.now += EVERY.ttl))(), LostError);
  assert.deepEqual(Object.keys(requests.at(-1).query), ["run", "by"]);
});

test("once repeats its end for one ttl, then warns and returns the result", async (t) => {
  const { sidecar, warnings, clock } = await stage(t, (request, clock) => {
    if (!givesBack(request)) return grant(request);
    clock.now += EVERY.ttl / 2;
    return [503, { error: "the store is away" }];
  });
  assert.equal(await sidecar.once("name", EVERY, () => "ran")(), "ran");
  assert.ok(clock.now >= EVERY.ttl);
  assert.match(warnings.at(-1), /was not stored.*the store is away/);
});

test("a lock names its process, and never an argument", async (t) => {
  const { api, requests } = await stage(t, (request) => grant(request, { valid_for_ms: 600_000 }));
  const code = `import("${new URL("../src/index.js", import.meta.url)}").then((it) => it.lock("a", () => {}))`;
  const run = promisify(execFile)(process.execPath, ["-e", code, "/secret"], { env: { BELLWETHER_API: api } });
  await run;
  assert.equal(requests[0].query.pid, `${run.child.pid}`);
  assert.ok(process.execPath.endsWith(`/${requests[0].query.program}`), requests[0].query.program);
});
