import { inspect } from "node:util";
import { SettingError } from "./errors.js";

/** Where the sidecar listens by default. A name would need a resolver. */
const DEFAULT_API = "http://127.0.0.1:4040";
/** Linux's limit for the path of a socket. */
const SOCKET_PATH_BYTES = 107;
/** The sidecar's limit for the name of a lock or a group. */
const NAME_BYTES = 200;
/** The sidecar's default for `valid_for`. */
export const VALID_FOR = 5000;
/** The default for `stopWithin`, which is also the time that Kubernetes gives a pod to stop. */
export const STOP_WITHIN = 30_000;

/** @typedef {{ text: string, target: { host: string, port: number } | { socketPath: string } }} Address */

/**
 * @param {unknown} isRight
 * @param {string} setting
 * @param {unknown} value
 * @param {string} wanted
 * @returns {asserts isRight}
 */
export function check(isRight, setting, value, wanted) {
  if (isRight) return;
  throw new SettingError(`${setting} is ${inspect(value, { depth: 0, maxStringLength: 80 })}; use ${wanted}`);
}

/**
 * @param {string} setting
 * @param {unknown} value
 * @param {number} min
 * @param {number} max
 */
export function checkDuration(setting, value, min, max) {
  const range = max === Infinity ? `${min} or more` : `${min} to ${max}`;
  check(typeof value === "number" && value >= min && value <= max, setting, value, `milliseconds, ${range}`);
}

/**
 * @param {string} setting
 * @param {unknown} name
 */
export function checkName(setting, name) {
  const isName = typeof name === "string" && /^[^\p{Cc}\p{Cs}]+$/u.test(name) && Buffer.byteLength(name) <= NAME_BYTES;
  check(isName, setting, name, `1 to ${NAME_BYTES} bytes of text without control characters`);
}

/**
 * @param {number} of
 * @param {number} max
 */
export function checkOf(of, max) {
  check(Number.isInteger(of) && of >= 1 && of <= max, "of", of, `a whole number from 1 to ${max}`);
}

/**
 * Refuses unknown names, because a misspelt option would silently get its default.
 * @param {unknown} options
 * @param {string[]} names
 */
export function checkOptions(options, names) {
  const wanted = `an object with any of ${names.join(", ")}`;
  check(typeof options === "object" && options && !(options instanceof AbortSignal), "options", options, wanted);
  for (const name of Object.keys(options)) check(names.includes(name), "an option", name, wanted);
}

/**
 * @param {unknown} work
 * @param {unknown} signal
 */
export function checkWork(work, signal) {
  check(typeof work === "function", "work", work, "a function, such as async (hold) => { ... }");
  check(signal === undefined || signal instanceof AbortSignal, "signal", signal, "an AbortSignal");
}

/**
 * @param {string | undefined} api
 * @returns {Address}
 */
export function readAddress(api) {
  const setting = api === undefined ? "BELLWETHER_API" : "api";
  const text = api === undefined ? process.env.BELLWETHER_API || DEFAULT_API : api;
  const wanted = "http://host:port, http://[::1]:port or unix:/path";
  check(typeof text === "string", setting, text, wanted);
  if (/^unix:\/[^\0]+$/.test(text)) {
    const socketPath = text.slice("unix:".length);
    check(Buffer.byteLength(socketPath) <= SOCKET_PATH_BYTES, setting, text, `at most ${SOCKET_PATH_BYTES} bytes`);
    return { text, target: { socketPath } };
  }
  const [, ipv6, name, port] = /^http:\/\/(?:\[([\da-f:.]+)\]|([\w.-]+)):(\d+)\/?$/i.exec(text) ?? [];
  const host = ipv6 ?? name;
  check(host && Number(port) > 0 && URL.canParse(text), setting, text, wanted);
  return { text, target: { host, port: Number(port) } };
}
