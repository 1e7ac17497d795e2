import { Agent, ClientRequest } from "node:http";
import { Answer, noSidecar } from "./answer.js";
import { now } from "./clock.js";

/** The sidecar's longest answer lists 10,240 stopping shards, in about 700 kB. */
const BODY_BYTES = 1_048_576;

/**
 * @typedef {object} Request
 * @property {"GET" | "POST" | "DELETE"} method
 * @property {string} path
 * @property {Record<string, string | number | bigint | undefined>} query
 * @property {number} [wait] For how long the sidecar may keep the request open.
 */

/**
 * How the requests of one call get their answers.
 * @typedef {object} Transport
 * @property {string} api The address, for messages.
 * @property {(request: Request, timeout: number, signal?: AbortSignal) => Promise<Answer>} send
 * @property {() => void} close
 * @property {(lose: (why: string) => void) => void} [onLoss] Only the double has it. It tells of each loss at once, so
 *   its holds do not expire.
 */

/** @param {number} time */
export const duration = (time) => `${Math.ceil(time)}ms`;

/** One kept connection, for one request at a time. */
export class Connection {
  #address;
  // The global agent may use a proxy.
  #agent = new Agent({ keepAlive: true });

  /** @param {import("./settings.js").Address} address */
  constructor(address) {
    this.#address = address;
    this.api = address.text;
  }

  /**
   * After a failure, the next request opens a new connection.
   * @param {Request} request
   * @param {number} timeout
   * @param {AbortSignal} [signal]
   */
  async send({ method, path, query, wait }, timeout, signal) {
    signal?.throwIfAborted();
    const parameters = new URLSearchParams(wait ? { wait: duration(wait) } : {});
    for (const [name, value] of Object.entries(query)) if (value !== undefined) parameters.set(name, `${value}`);
    const { text: address, target } = this.#address;
    const sent = now();
    // Libraries replace http.request to force their proxy on it. A URL would lose the names "." and "..".
    const request = new ClientRequest({ ...target, agent: this.#agent, method, path: `${path}?${parameters}` });
    const timer = setTimeout(() => request.destroy(new Error(`no answer within ${duration(timeout)}`)), timeout);
    const abort = () => request.destroy(new Error("aborted"));
    signal?.addEventListener("abort", abort);
    try {
      const { status, text } = await exchange(request, address);
      return new Answer(address, sent, status, text);
    } finally {
      clearTimeout(timer);
      signal?.removeEventListener("abort", abort);
    }
  }

  close() {
    this.#agent.destroy();
  }
}

/**
 * @param {ClientRequest} request
 * @param {string} address
 * @returns {Promise<{ status: number, text: string }>}
 */
function exchange(request, address) {
  return new Promise((resolve, reject) => {
    request.on("error", (/** @type {NodeJS.ErrnoException} */ error) => {
      reject(error.code?.startsWith("HPE_") ? noSidecar(address, "its answer is not HTTP") : error);
    });
    // Without it, an answer with the status 101 would never settle the promise.
    request.on("upgrade", (_response, socket) => {
      socket.destroy();
      reject(noSidecar(address, "it switches to another protocol"));
    });
    request.on("response", (response) => {
      let body = Buffer.alloc(0);
      response.on("error", reject);
      response.on("data", (chunk) => {
        body = Buffer.concat([body, chunk]);
        if (body.length <= BODY_BYTES) return;
        reject(noSidecar(address, `its answer has more than ${BODY_BYTES} bytes`));
        request.destroy();
      });
      response.on("end", () => resolve({ status: response.statusCode ?? 0, text: body.toString() }));
    });
    request.end();
  });
}
