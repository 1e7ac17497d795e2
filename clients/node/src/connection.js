import { connect } from "node:net";
import { Answer, noSidecar } from "./answer.js";
import { now } from "./clock.js";

/** The sidecar's longest answer lists 10,240 stopping shards, in about 700 kB. */
const ANSWER_BYTES = 1_048_576;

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

/**
 * One kept connection, for one request at a time. With `node:http` a renewal would take twice the CPU time, and
 * libraries patch that module to force their proxy on it.
 */
export class Connection {
  #address;
  #host;
  /** @type {import("node:net").Socket | undefined} */
  #socket;
  /** @type {{ resolve: (response: Response) => void, reject: (error: unknown) => void, data: Buffer } | undefined} */
  #pending;

  /** @param {import("./settings.js").Address} address */
  constructor(address) {
    this.#address = address;
    this.#host = address.text.startsWith("unix:") ? "localhost" : new URL(address.text).host;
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
    const sent = now();
    this.#socket ??= this.#connect();
    this.#socket.write(`${method} ${path}?${parameters} HTTP/1.1\r\nHost: ${this.#host}\r\nContent-Length: 0\r\n\r\n`);
    const timer = setTimeout(() => this.#fail(new Error(`no answer within ${duration(timeout)}`)), timeout);
    const abort = () => this.#fail(new Error("aborted"));
    signal?.addEventListener("abort", abort);
    try {
      /** @type {Response} */
      const { status, text } = await new Promise((resolve, reject) => {
        this.#pending = { resolve, reject, data: Buffer.alloc(0) };
      });
      return new Answer(this.api, sent, status, text);
    } finally {
      clearTimeout(timer);
      signal?.removeEventListener("abort", abort);
    }
  }

  #connect() {
    const { target } = this.#address;
    const socket = connect("socketPath" in target ? { path: target.socketPath } : target);
    // A socket that was given up must not touch the request of its successor.
    const isCurrent = () => socket === this.#socket;
    return socket
      .on("data", (/** @type {Buffer} */ chunk) => isCurrent() && this.#read(chunk))
      .on("error", (error) => isCurrent() && this.#fail(error))
      .on("end", () => isCurrent() && this.#fail(new Error("the connection was closed")));
  }

  /** @param {Buffer} chunk */
  #read(chunk) {
    const pending = this.#pending;
    // What nobody has asked for must not pass for the answer to the next request.
    if (!pending) return this.close();
    pending.data = Buffer.concat([pending.data, chunk]);
    try {
      const response = parse(pending.data, this.api);
      if (!response) return;
      this.#pending = undefined;
      if (response.isLast) this.close();
      pending.resolve(response);
    } catch (error) {
      this.#fail(error);
    }
  }

  /** @param {unknown} error */
  #fail(error) {
    this.#pending?.reject(error);
    this.#pending = undefined;
    this.close();
  }

  close() {
    this.#socket?.destroy();
    this.#socket = undefined;
  }
}

/** @typedef {{ status: number, text: string, isLast: boolean }} Response */

/**
 * The sidecar gives the length of each body.
 * @param {Buffer} data
 * @param {string} address
 * @returns {Response | undefined} Nothing until the response is complete.
 */
function parse(data, address) {
  if (!"HTTP/1.".startsWith(data.toString("latin1", 0, 7))) throw noSidecar(address, "its answer is not HTTP");
  if (data.length > ANSWER_BYTES) throw noSidecar(address, `its answer has more than ${ANSWER_BYTES} bytes`);
  const headEnd = data.indexOf("\r\n\r\n");
  if (headEnd < 0) return undefined;
  const [head, body] = [data.toString("latin1", 0, headEnd), data.subarray(headEnd + 4)];
  const status = Number(/^HTTP\/1\.\d (\d{3})/.exec(head)?.[1]);
  const length = status === 204 ? 0 : Number(/\ncontent-length: *(\d+)/i.exec(head)?.[1]);
  if (!status || Number.isNaN(length)) throw noSidecar(address, "its answer has no status or no Content-Length");
  if (body.length < length) return undefined;
  const isLast = body.length > length || /\nconnection: *close/i.test(head);
  return { status, text: body.toString("utf8", 0, length), isLast };
}
