// A client for the HTTP API, which docs/reference/http.md describes.

import { live } from "./live.js";
import { t } from "./words.js";

/** @typedef {{status: number, code: string, detail: string, dots?: string[], outcome?: string, retried?: boolean, message?: string, time?: string}} ProblemBody */
/** @typedef {{method?: string, body?: any, exact?: boolean, isReading?: boolean, query?: Record<string, string | number | boolean | undefined>, headers?: Record<string, string>}} Options
 *   `isReading` marks a POST that changes nothing. */

/** The server refuses an older write. From then on, a request is given up if the connection has been lost. */
const MAX_AGE_MS = 10_000;
const LONGEST_MS = 120_000;
const RETRY_MS = 3000;
const MOST_TRIES = 20;
const MOST_UNANSWERED = 16;

export class ApiError extends Error {
  /** @param {ProblemBody} problem */
  constructor(problem) {
    super(problem.detail);
    this.code = problem.code;
    this.problem = problem;
  }
}

/** @type {Set<() => void>} */
const refused = new Set();

/**
 * Register a callback for when a login is required.
 * @param {() => void} callback
 */
export function onLoginNeeded(callback) {
  refused.add(callback);
}

/**
 * Make a request. A write is dated by the server's clock, so that the server can refuse it if the network holds it up.
 * @param {string} call such as `status`, or `entries/home.attic.temp`
 * @param {Options} [options]
 * @returns {Promise<any>}
 */
export async function ask(call, options = {}) {
  if ((options.method ?? "GET") === "GET" || options.isReading) return request(call, options);
  const asked = JSON.stringify([call, options]);
  const key = unanswered.get(asked) ?? crypto.getRandomValues(new Uint32Array(4)).join("-");
  unanswered.set(asked, key);
  if (unanswered.size > MOST_UNANSWERED) unanswered.delete([...unanswered.keys()][0]);
  const answer = await inTime(call, { ...options, headers: { ...options.headers, "Idempotency-Key": key } });
  unanswered.delete(asked);
  if (answer?.undo) unanswered.clear(); // after another edit, the same request is a new wish
  return answer;
}

/** The keys of the writes that have not succeeded. A repetition bears the same, so that it creates nothing twice. @type {Map<string, string>} */
const unanswered = new Map();

/** @type {(call: string, options: Options) => Promise<any>} */
async function inTime(call, options) {
  const dated = (/** @type {number} */ time) => request(call, { ...options, headers: { ...options.headers, "Kvnode-Sent": new Date(time).toISOString() } });
  const began = { wall: Date.now(), steady: performance.now() };
  try {
    return await dated(live.reached());
  } catch (error) {
    // A prompt refusal means that the date was wrong, as after a sleep. The second try bears the true date of the first.
    const ageMs = Math.max(Date.now() - began.wall, performance.now() - began.steady);
    if (!(error instanceof ApiError) || error.code !== "too_late" || ageMs > MAX_AGE_MS) throw error;
    live.setClock(String(error.problem.time));
    return dated(live.reached() - ageMs);
  }
}

/**
 * Like {@link ask}, for something that a view loads only once. It outlasts an outage, so it must change nothing.
 * @param {string} call
 * @param {Options} [options]
 */
export async function load(call, options) {
  for (let tries = 1; ; tries++) {
    try {
      return await ask(call, options);
    } catch (error) {
      const mayPass = error instanceof ApiError && (!error.problem.status || error.problem.status >= 500 || error.code === "too_late");
      if (!mayPass || tries === MOST_TRIES) throw error;
    }
    await new Promise((resolve) => (live.node ? setTimeout(resolve, RETRY_MS) : window.addEventListener("connected", resolve, { once: true })));
  }
}

/** Abort a request that has no hope left, since it takes up one of the browser's few connections. @param {AbortController} controller */
function supervise(controller) {
  const began = performance.now();
  const losses = live.losses;
  return setInterval(() => performance.now() - began > (live.losses === losses ? LONGEST_MS : MAX_AGE_MS) && controller.abort(), 1000);
}

/** @type {(call: string, options: Options) => Promise<any>} */
async function request(call, { method = "GET", body, exact = false, isReading = method === "GET", query = {}, headers = {} }) {
  const controller = new AbortController();
  const given = Object.entries(query).filter(([, value]) => value !== undefined);
  const text = new URLSearchParams(given.map(([key, value]) => [key, String(value)])).toString();
  /** @type {RequestInit} */
  const init = { method, headers: { ...headers }, signal: controller.signal };
  if (body !== undefined) {
    init.body = JSON.stringify(body);
    init.headers = { ...headers, "Content-Type": "application/json" };
  }
  const supervision = supervise(controller);
  let response, found;
  try {
    response = await fetch(`api/v1/${call}${text && `?${text}`}`, init);
    found = (exact ? parseExact : JSON.parse)(await response.text()); // a proxy's error page is not JSON
  } catch {
    throw new ApiError({ status: 0, code: "unavailable", detail: t("The house is not responding"), outcome: isReading ? undefined : "unknown" });
  } finally {
    clearInterval(supervision);
  }
  const date = response.headers.get("date");
  if (date && !live.node) live.setClock(date); // until the heartbeats come, which are more exact
  if (found?.code === "store_unavailable") window.dispatchEvent(new Event("unsaved"));
  if (response.ok && method !== "GET" && /^(entries|batch|edits|undo|weeks)/.test(call)) window.dispatchEvent(new Event("edited"));
  if (response.ok) return found;
  if (found.code === "login_required") refused.forEach((callback) => callback());
  throw new ApiError(found);
}

/**
 * Parse JSON that will be written back. JavaScript would turn 21.0 into an integer and round 64-bit integers; where the
 * browser can, such numbers are kept as their text.
 * @param {string} text
 */
export function parseExact(text) {
  const json = /** @type {any} */ (JSON);
  return json.parse(text, (/** @type {string} */ _, /** @type {any} */ value, /** @type {any} */ context) =>
    typeof value === "number" && context && context.source !== String(value) ? json.rawJSON(context.source) : value,
  );
}

/**
 * Read an entry for editing: complete, however large, and with exact numbers. A missing entry has no dots.
 * @param {string} path
 * @returns {Promise<{value?: any, dots: string[]}>}
 */
export function read(path) {
  return ask(`entries/${place(path)}`, { exact: true }).catch((error) => (error.code === "not_found" ? { dots: [] } : Promise.reject(error)));
}

/** @param {string} path */
export const place = (path) => encodeURIComponent(path);

/**
 * Write a value. If `dots` is given, the entry must still have them; an empty list means that it must not exist.
 * @param {string} path
 * @param {any} value
 * @param {string[]} [dots]
 */
export function set(path, value, dots) {
  return ask(`entries/${place(path)}`, { method: "PUT", body: value, headers: condition(dots) });
}

/**
 * @param {string} path
 * @param {string[]} [dots]
 */
export function remove(path, dots) {
  return ask(`entries/${place(path)}`, { method: "DELETE", headers: condition(dots) });
}

/**
 * Apply several writes atomically.
 * @param {({path: string, value: any, expect?: string[]} | {path: string, delete: true, expect?: string[]})[]} writes
 */
export function batch(writes) {
  return ask("batch", { method: "POST", body: { writes } });
}

/**
 * The headers of a compare-and-set.
 * @param {string[] | undefined} dots
 * @returns {Record<string, string>}
 */
export function condition(dots) {
  if (!dots) return {};
  return dots.length ? { "If-Match": `"${[...dots].sort().join(",")}"` } : { "If-None-Match": "*" };
}
