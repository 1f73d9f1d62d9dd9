// Reloads the page when nothing else helps: after an upgrade of the server, or when one of its files failed to load,
// which browsers remember. A reload waits until the server answers, and until it would lose nobody's input.

const CHECK_MS = 2000;
const LOAD_MS = 15_000;
/** The shortest time between two reloads, in case a file is missing for good. */
const PAUSE_MS = 15_000;
const RELOADED_KEY = "reloaded";
const SEARCH_KEY = "search";
const DRAFTS = "dialog.question, .unsaved, .editing, .rule-form";
const VERSION = new URL(import.meta.url).pathname.split("/").at(-2) ?? "";

/** The page is `unchecked` after a reconnection, since the server may be another by now. @type {"sound" | "unchecked" | "outdated"} */
let state = "sound";
/** @type {WeakSet<EventTarget>} */
const typedIn = new WeakSet();

/** A field outside a form is saved when it loses the focus. The search is carried over. */
export function hasUnsavedInput() {
  const fields = document.querySelectorAll("form:not(.search) *, textarea, input:focus:not(#search)");
  return !!document.querySelector(DRAFTS) || [...fields].some((field) => typedIn.has(field));
}

export function reloadSoon() {
  state = "outdated";
}

export function checkVersion() {
  if (state === "sound") state = "unchecked";
}

/** Return the text that was in the search field before the reload, once. */
export function formerSearch() {
  const text = sessionStorage.getItem(SEARCH_KEY) ?? "";
  sessionStorage.removeItem(SEARCH_KEY);
  return text;
}

/**
 * Wait for a module or a style sheet. If the network fails it, this resolves to null, and the page reloads soon.
 * @template T
 * @param {Promise<T>} loading
 * @returns {Promise<T | null>}
 */
export async function orReload(loading) {
  const stalled = setTimeout(reloadSoon, LOAD_MS);
  try {
    return await loading;
  } catch (error) {
    if (!(error instanceof TypeError)) throw error;
    console.warn(error);
    reloadSoon();
    return null;
  } finally {
    clearTimeout(stalled);
  }
}

/** Add a style sheet. Like an import, it fails with a TypeError. @param {string} href */
export function loadStyle(href) {
  return new Promise((resolve, reject) => {
    const link = Object.assign(document.createElement("link"), { rel: "stylesheet", href });
    link.onload = resolve;
    link.onerror = () => reject(new TypeError(href));
    document.head.append(link);
  });
}

/** Return the index page, or null if the server does not deliver it. */
async function servedIndex() {
  const request = new AbortController();
  const limit = setTimeout(() => request.abort(), LOAD_MS);
  try {
    const response = await fetch(location.pathname, { cache: "no-store", signal: request.signal });
    const text = await response.text();
    return response.ok && text.includes("data-catalogue") ? text : null;
  } catch {
    return null;
  } finally {
    clearTimeout(limit);
  }
}

async function check() {
  const sinceReloadMs = Math.abs(Date.now() - Number(sessionStorage.getItem(RELOADED_KEY)));
  if (sinceReloadMs < PAUSE_MS || hasUnsavedInput()) return;
  const index = await servedIndex();
  if (index === null) return;
  if (state === "unchecked") state = index.includes(VERSION) ? "sound" : "outdated";
  if (state === "sound" || hasUnsavedInput()) return;
  const search = /** @type {HTMLInputElement | null} */ (document.getElementById("search"));
  sessionStorage.setItem(SEARCH_KEY, search?.value ?? "");
  sessionStorage.setItem(RELOADED_KEY, String(Date.now()));
  location.reload();
}

async function keepChecking() {
  if (state !== "sound") await check();
  setTimeout(keepChecking, CHECK_MS);
}

/** A switch or a slider outside a form acts at once. @param {any} event */
function noteInput({ target }) {
  if (target.form || !["checkbox", "range"].includes(target.type)) typedIn.add(target);
}

document.addEventListener("input", noteInput, true);
void keepChecking();
