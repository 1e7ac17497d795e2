import assert from "node:assert/strict";
import { getEventListeners } from "node:events";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { LostError } from "../src/index.js";
import { givesBack, grant, KINDS, stage, standby, told, VALID_FOR } from "./stage.js";

test("a hold counts from the sending, and ends a quarter early without any timer", async (t) => {
  const { sidecar, clock, warnings } = await stage(t, (request, clock) => {
    clock.now += 300;
    return grant(request, { waited_ms: 200, valid_for_ms: 1000 });
  });
  const work = (hold) => {
    assert.deepEqual([hold.term, hold.epoch, hold.index, hold.remaining()], [7n, 1n, 2, 900]);
    clock.now = 949;
    assert.equal(hold.valid(), true);
    clock.now = 950;
    assert.ok(hold.signal.reason instanceof LostError);
    assert.deepEqual([hold.valid(), hold.remaining()], [false, 0]);
  };
  await assert.rejects(sidecar.lock("name", work), LostError);
  assert.match(warnings.join(), /not renewed in time/);
});

test("a late 200 does not undo the end, and renewals go on until the work returns", async (t) => {
  const { sidecar, asked, requests } = await stage(t, (request, clock) => {
    if (!request.query.term || clock.now) return grant(request);
    // Still within the first answer, but in its last quarter.
    clock.now = 80;
    return grant(request, { valid_for_ms: 2 * VALID_FOR });
  });
  const work = async (hold) => {
    await asked(4);
    assert.equal(hold.valid(), false);
    assert.equal(requests.some(givesBack), false);
  };
  await assert.rejects(sidecar.lock("name", work), LostError);
});

test("a renewal extends the hold, and a shorter one takes nothing back", async (t) => {
  let validFor = VALID_FOR;
  const { sidecar, clock, asked, requests } = await stage(t, (request) => grant(request, { valid_for_ms: validFor }));
  await sidecar.lock("name", async (hold) => {
    for (validFor of [VALID_FOR, 10]) {
      clock.now = 50;
      await asked(requests.length + 3);
      assert.equal(hold.remaining(), VALID_FOR);
    }
  });
});

test("the signal aborts while a renewal hangs", async (t) => {
  const { sidecar, clock, asked } = await stage(t, (request) => (request.query.term ? undefined : grant(request)));
  const work = async (hold) => {
    const { signal } = hold;
    await asked(2);
    clock.now = VALID_FOR;
    await sleep(60_000, undefined, { signal });
  };
  await assert.rejects(sidecar.lock("name", work), LostError);
});

test("a renewal that fails in any way is repeated", async (t) => {
  const faults = [[503, { error: "away" }], [200, "<html>"], [403, { error: "no" }], undefined];
  const { sidecar, asked } = await stage(t, (request) => {
    if (!request.query.term || faults.length === 0) return grant(request);
    return faults.shift() ?? void request.socket.destroy();
  });
  assert.equal(await sidecar.lock("name", (hold) => asked(6).then(hold.valid)), true);
});

test("a logger that throws does not reach the work", async (t) => {
  const warn = t.mock.method(console, "warn", () => {});
  const { sidecar, clock } = await stage(t, undefined, { onWarning: () => assert.fail("broken") });
  const work = (hold) => {
    clock.now = VALID_FOR;
    hold.valid();
  };
  await assert.rejects(sidecar.lock("name", work), LostError);
  assert.match(warn.mock.calls[0].arguments[0], /not renewed in time/);
});

test("leadership runs the work again after each kind of loss, under a new owner", async (t) => {
  const losses = [standby, (request) => grant(request, { term: 8 }), (request) => grant(request, { epoch: 2 })];
  let starts = 0;
  const script = (request) => ((request.query.seen && losses[starts - 1]) || grant)(request);
  const { sidecar, requests } = await stage(t, script);
  const work = async ({ signal }) => {
    if (++starts === 1) await told({ signal });
    else if (starts === 2) await sleep(60_000, undefined, { signal });
    else if (starts === 3) await Promise.resolve(told({ signal })).then(() => signal.throwIfAborted());
    return starts;
  };
  assert.equal(await sidecar.leadership(work), 4);
  assert.equal(new Set(requests.filter(givesBack).map(({ query }) => query.owner)).size, 4);
});

test("after an expiry, the leader's work starts only with a renewal or a new term", async (t) => {
  const remainder = { valid_for_ms: 1000 };
  const answers = [{}, remainder, remainder, {}, remainder, { term: 8, valid_for_ms: 800 }];
  const { sidecar, clock } = await stage(t, (request) => {
    if (givesBack(request)) return grant(request);
    if (!request.query.seen) return grant(request, { valid_for_ms: 4000, ...answers.shift() });
  });
  const starts = [];
  await sidecar.leadership((hold) => {
    if (starts.push(hold.remaining()) < 3) clock.now += 3000;
  });
  assert.deepEqual(starts, [4000, 4000, 800]);
});

test("only an error within the hold ends leadership", async (t) => {
  let starts = 0;
  const { sidecar, warnings } = await stage(t, (request) =>
    (request.query.seen && starts === 1 ? standby : grant)(request),
  );
  const work = async (hold) => {
    if (++starts === 1) await told(hold);
    throw new RangeError(`start ${starts}`);
  };
  await assert.rejects(sidecar.leadership(work), /start 2/);
  assert.match(warnings.join(), /start 1/);
});

test("a second call of leadership in one process warns", async (t) => {
  const { sidecar, warnings } = await stage(t);
  await sidecar.leadership(() => sidecar.leadership(() => {}));
  await sidecar.leadership(() => {});
  assert.equal(warnings.length, 1);
  assert.match(warnings[0], /only one/);
});

test("a sixth field is accepted if it is second 0", async (t) => {
  const { sidecar, requests } = await stage(t);
  await sidecar.once("name", { schedule: "0 00,59\t0-23/2 */31 JAN-dec,12 sun-7 ", timezone: "utc" }, () => {})();
  assert.equal(requests[0].query.schedule, "00,59\t0-23/2 */31 JAN-dec,12 sun-7");
});

for (const [kind, call] of Object.entries(KINDS)) {
  const reason = new Error("shutting down");
  const isReason = (error) => error === reason;

  test(`${kind} returns the result, ends the hold, and leaves no listener`, async (t) => {
    const { sidecar, requests } = await stage(t);
    const { signal } = new AbortController();
    const hold = await call(sidecar, (hold) => hold, { signal });
    assert.deepEqual([hold.valid(), hold.signal.aborted], [false, true]);
    assert.deepEqual(getEventListeners(signal, "abort"), []);
    assert.ok(givesBack(requests.at(-1)));
  });

  test(`${kind} passes on an error of the work, also an AbortError of its own`, async (t) => {
    const { sidecar, requests } = await stage(t);
    const work = () => sleep(1, undefined, { signal: AbortSignal.abort() });
    await assert.rejects(call(sidecar, work), { name: "AbortError" });
    assert.ok(givesBack(requests.at(-1)));
  });

  test(`${kind} asks again if the first answer comes too late`, async (t) => {
    const { sidecar } = await stage(t, (request, clock) => {
      clock.now = 100_000;
      return grant(request);
    });
    const starts = [];
    await call(sidecar, (hold) => starts.push(hold.valid()), kind === "lock" ? { wait: 0 } : {});
    assert.deepEqual(starts, [true]);
  });

  test(`${kind} sends nothing if the signal has aborted before`, async (t) => {
    const { sidecar, requests } = await stage(t);
    await assert.rejects(call(sidecar, assert.fail, { signal: AbortSignal.abort(reason) }), isReason);
    assert.deepEqual(requests, []);
  });

  test(`${kind} gives back if the signal aborts during the request to take`, async (t) => {
    const caller = new AbortController();
    const script = (request) => (givesBack(request) ? grant(request) : caller.abort(reason));
    const { sidecar, requests } = await stage(t, script);
    await assert.rejects(call(sidecar, assert.fail, { signal: caller.signal }), isReason);
    assert.ok(givesBack(requests.at(-1)));
  });

  test(`${kind} keeps the right until the aborted work has returned`, async (t) => {
    const caller = new AbortController();
    const { sidecar, requests, asked } = await stage(t);
    const work = async (hold) => {
      caller.abort(reason);
      await asked(2);
      assert.deepEqual([hold.signal.reason, hold.valid(), requests.some(givesBack)], [reason, true, false]);
    };
    await assert.rejects(call(sidecar, work, { signal: caller.signal }), isReason);
    assert.ok(givesBack(requests.at(-1)));
    assert.equal(requests.at(-1).query.exit_code, undefined);
  });

  test(`${kind} keeps the result if the signal aborts while it gives back`, async (t) => {
    const caller = new AbortController();
    const { sidecar } = await stage(t, (request) => {
      if (givesBack(request)) caller.abort(reason);
      return grant(request);
    });
    assert.equal(await call(sidecar, () => "done", { signal: caller.signal }), "done");
  });
}

test("a planned stop is renewed until the work has returned, and only late work is logged", async (t) => {
  let stopping = { stopping_for_ms: 1000 };
  const script = (request) => (request.query.seen ? [503, { ...standby(request)[1], ...stopping }] : grant(request));
  const { sidecar, clock, requests, warnings, asked } = await stage(t, script);
  const caller = new AbortController();
  const work = async (hold) => {
    await told(hold);
    caller.abort();
    for (clock.now of [900, 1800]) await asked(requests.length + 3);
    assert.deepEqual([hold.valid(), requests.some(givesBack), warnings], [false, false, []]);
    stopping = {};
    await asked(requests.length + 1);
    clock.now = 2800;
    while (warnings.length === 0) await sleep(10);
  };
  await assert.rejects(sidecar.leadership(work, { signal: caller.signal }), { name: "AbortError" });
  assert.deepEqual([requests[0].query.stop_within, requests[1].query.stop_within], [undefined, "30000ms"]);
  assert.equal(warnings.length, 1);
  assert.match(warnings[0], /stopWithin and the sidecar's --drain-timeout/);
});
