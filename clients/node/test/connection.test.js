import assert from "node:assert/strict";
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { once } from "node:events";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { Connection } from "../src/connection.js";
import { readAddress } from "../src/settings.js";
import { stage } from "./stage.js";

/** No test waits for it. */
const TIMEOUT = 60_000;
const response = (body, headers = "") =>
  `HTTP/1.1 200 OK\r\n${headers}Content-Length: ${Buffer.byteLength(body)}\r\n\r\n${body}`;

/** Each of `replies` gets the socket of one request. */
async function connected(t, ...replies) {
  const { api, requests } = await stage(t, async ({ socket }) => void (await replies.shift()(socket)));
  const connection = new Connection(readAddress(api));
  t.after(() => connection.close());
  const send = (signal) => connection.send({ method: "POST", path: "/locks/a", query: {} }, TIMEOUT, signal);
  return { api, requests, send };
}

test("all requests of a hold share one socket, and none creates a request of node:http", async (t) => {
  const created = t.mock.fn();
  subscribe("http.client.request.start", created);
  t.after(() => unsubscribe("http.client.request.start", created));
  const { api, sidecar, requests, asked } = await stage(t);
  await sidecar.lock("name", () => asked(4));
  assert.equal(new Set(requests.slice(0, 4).map(({ socket }) => socket)).size, 1);
  assert.equal(`http://${requests[0].headers.host}`, api);
  assert.equal(created.mock.callCount(), 0);
});

test("a response can arrive byte by byte", async (t) => {
  const { send } = await connected(t, async (socket) => {
    for (const byte of Buffer.from(response('{"name":"Zürich 🐑"}'))) await setImmediate(socket.write(Buffer.of(byte)));
  });
  assert.equal((await send()).body.name, "Zürich 🐑");
});

test("a response that is cut off is worth a retry, and one without a length is not", async (t) => {
  const { send } = await connected(
    t,
    (socket) => socket.end(response("{}").slice(0, -1)),
    (socket) => socket.write("HTTP/1.1 101 Switching Protocols\r\n\r\n"),
  );
  await assert.rejects(send(), { name: "Error", message: "the connection was closed" });
  await assert.rejects(send(), { name: "SettingError", message: /no Content-Length/ });
});

for (const [what, text] of [
  ["Connection: close", response("{}", "Connection: close\r\n")],
  ["more bytes than its length", `${response("{}")}HTTP/1.1`],
]) {
  test(`a response with ${what} ends its connection`, async (t) => {
    const reply = (socket) => socket.write(text);
    const { send, requests } = await connected(t, reply, reply);
    await send();
    await send();
    assert.notEqual(requests[0].socket, requests[1].socket);
  });
}

test("neither a late response nor one without a request answers the next request", async (t) => {
  const [caller, stale] = [new AbortController(), response('{"is":"stale"}')];
  const fresh = (socket) => socket.write(response('{"is":"fresh"}'));
  const late = (socket) => {
    caller.abort();
    socket.write(stale);
  };
  const { send, requests } = await connected(t, late, fresh, fresh);
  await assert.rejects(send(caller.signal), /aborted/);
  assert.equal((await send()).body.is, "fresh");
  requests[1].socket.write(stale);
  await once(requests[1].socket, "close");
  assert.equal((await send()).body.is, "fresh");
});
