// A scripted sidecar and a clock that only the test moves, so that a slow machine ends no hold.
import { EventEmitter, once } from "node:events";
import { createServer } from "node:http";
import { Sidecar } from "../src/index.js";

/** Short, because renewals come after a quarter of it in real time. */
export const VALID_FOR = 100;
export const EVERY = { every: 10_000, ttl: 2000 };

/** What a sidecar answers if nobody else wants the right. */
export function grant({ method, path, query }, fields = {}) {
  if (method === "DELETE") return [204];
  const numbers = { term: 7, epoch: 1, waited_ms: 0, valid_for_ms: VALID_FOR };
  if (path === "/leader") return [200, { leading: true, version: "v1", owner: query.owner, ...numbers, ...fields }];
  if (path.startsWith("/locks/")) return [200, { index: 2, ...numbers, ...fields }];
  return [200, { yours: true, by: "a", slot: "2026-12-20T02:00:00Z", ...fields }];
}

export const standby = (request) => [503, grant(request, { leading: false, valid_for_ms: 0, version: "v0" })[1]];
export const givesBack = ({ method, path }) => method === "DELETE" || path.endsWith("/end");
export const told = ({ signal }) => signal.aborted || once(signal, "abort");

/** The three calls with one signature. */
export const KINDS = {
  leadership: (sidecar, work, options) => sidecar.leadership(work, options),
  lock: (sidecar, work, options) => sidecar.lock("name", work, options),
  once: (sidecar, work, options) => sidecar.once("name", { ...EVERY, ...options }, work)(),
};

/** `script` gets each request and returns `[status, body]`, or nothing to leave it unanswered. */
export async function stage(t, script = (request) => grant(request), { path, ...options } = {}) {
  const clock = { now: 0 };
  performance.now = () => clock.now;
  const [requests, warnings, events] = [[], [], new EventEmitter()];
  const server = createServer(async ({ method, url, headers, socket }, response) => {
    const [path, query] = url.split("?");
    const request = { method, path, query: Object.fromEntries(new URLSearchParams(query)), headers, socket };
    requests.push(request);
    events.emit("request");
    const [status, body] = (await script(request, clock)) ?? [];
    if (!status) return;
    // After `writeHead`, the response would have no Content-Length.
    response.statusCode = status;
    response.end(typeof body === "object" ? JSON.stringify(body) : body);
  });
  await once(server.listen(path ?? { host: "127.0.0.1", port: 0 }), "listening");
  t.after(() => {
    delete performance.now;
    server.close().closeAllConnections();
  });
  const api = path ? `unix:${path}` : `http://127.0.0.1:${server.address().port}`;
  const sidecar = new Sidecar({ api, onWarning: (message) => warnings.push(message), ...options });
  /** Waits until the sidecar has had so many requests. */
  const asked = async (count) => {
    while (requests.length < count) await once(events, "request");
  };
  return { api, sidecar, clock, requests, warnings, asked };
}
