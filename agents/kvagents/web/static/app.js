// The frame around all pages: navigation, search, connection status and login.

import { ask, onLoginNeeded } from "./api.js";
import { loadConflicts, openConflicts } from "./conflicts.js";
import { ROOM_ORDER, firstView } from "./devices.js";
import { closeQuestion, confirm, drawDialogs, drawToasts, say, showDialogs } from "./dialogs.js";
import { hasRecentChanges, showRecentChanges } from "./edits.js";
import { guardSliders, guardTaps } from "./gestures.js";
import { icon } from "./icons.js";
import { kv } from "./kvnode.js";
import { changed, counts, live, onFrame, poll } from "./live.js";
import { split } from "./paths.js";
import { openQuestions, recentQuestions } from "./questions.js";
import { checkVersion, formerSearch, loadStyle, orReload } from "./reloading.js";
import { Saving, attempt, hasDraft, mayDiscard, protectDrafts, wouldLoseWork } from "./saving.js";
import { may, session } from "./session.js";
import { beneath, drawSheet, openSheet, sheetElement } from "./sheet.js";
import { TRIAL, drawTrialNotice } from "./trial.js";
import { acknowledgement, openErrors, when } from "./values.js";
import { classMap, html, nothing, render } from "./vendor/lit.js";
import { followHousehold, language, t } from "./words.js";

/** @typedef {import("./kvnode.js").Page} Page */

const base = new URL(".", import.meta.url).href;
/** @typedef {{name: string, title: string, icon: string, module: string, needs?: string[] | null, isForOperators?: boolean, isOffered?: () => boolean}} Tab
 *   An operator gets a tab that `isForOperators` even if it is empty. */

/** @type {{name: string, title: string, hasStyle: boolean, needs: string[] | null}[]} */
const others = JSON.parse(document.body.dataset.pages ?? "[]");
/** @type {Tab[]} A tab is offered only if the user can read an entry that it `needs`. */
const PAGES = [
  { name: "", title: "Home", icon: "board", module: "pages/board.js" },
  { name: "rooms", title: "Rooms", icon: "rooms", module: "pages/rooms.js", isOffered: () => !!live.get(FIRST_BOARD) },
  ...others.map(({ name, title, needs }) => ({ name, title, needs, icon: name, module: `pages/${name}/page.js` })),
  { name: "logbook", title: "Logbook", icon: "logbook", module: "pages/logbook.js", needs: ["@.status.agent.series.#"] },
  { name: "inbox", title: "Inbox", icon: "inbox", module: "pages/inbox.js", isOffered: () => !session.rules || !!openConflicts()?.length || openErrors().length > 0 || recentQuestions().length > 0 },
  { name: "setup", title: "Set up", icon: "setup", module: "pages/setup.js", isOffered: () => may("write", "agent.mqtt.house") },
  { name: "tree", title: "Values", icon: "tree", module: "pages/tree.js", needs: ["agent.#"], isForOperators: true },
  { name: "agents", title: "Agents", icon: "agents", module: "pages/agents.js", needs: ["agent.#"], isForOperators: true },
  { name: "nodes", title: "Nodes", icon: "nodes", module: "pages/nodes.js", isOffered: () => !session.rules },
];
const FIRST_BOARD = "web.board.home";
/** A phone has room for this many tabs. If there are more, all but the everyday ones are behind "More". */
const PHONE_TABS = 5;
const EVERYDAY = ["", "rooms", "energy", "inbox", "rules", "logbook"];
const VALUE = { name: "value", title: "Value", icon: "tree", module: "pages/value.js" };
const REFRESH_MS = 20_000;
const COMPARE_MS = 120_000;
const LISTED = 5;
const SESSION_WAIT_MS = 5000;
const WITH_SHEETS = ["", "rooms"];

const app = /** @type {HTMLElement} */ (document.getElementById("app"));
/** @type {Map<string, Page>} */
const loaded = new Map();
let place = { name: "", rest: "" };
/** @type {Page | null} */
let page = null;
/** The device that lies over the page. @type {{page: Page, path: string} | null} */
let sheet = null;
let moves = 0;
/** The entry of the browser's history that is on the screen. */
let shown = { address: location.href, state: history.state };
const initialSearch = formerSearch();
let isSearching = !!initialSearch;
let failure = "";
let showsAllTabs = false;
/** @type {string[]} */
let drifted = [];
/** The pages that have something to show. @type {Set<string>} */
const filled = new Set();

// -- routing ---------------------------------------------------------------------------------------------------

/** @param {string} hash */
function read(hash) {
  const [name, ...rest] = hash.replace(/^#\/?|\?.*/g, "").split("/");
  let text = rest.join("/");
  try {
    text = decodeURIComponent(text);
  } catch {
    // not percent-encoded: use it unchanged
  }
  return { name, rest: text };
}

/** Return a page, or else null, with the reason in `failure`. @param {Tab} tab */
async function load({ name, title, module }) {
  try {
    if (!loaded.has(module)) {
      const hasStyle = others.some((other) => other.name === name && other.hasStyle);
      const files = await orReload(Promise.all([import(base + module), hasStyle && loadStyle(`${base}pages/${name}/page.css`)]));
      if (!files) failure = t("This view has not loaded yet. It will appear once the house responds.");
      else if (!loaded.has(module)) loaded.set(module, files[0].default(kv));
    }
  } catch (error) {
    failure = t("The page {name} failed to load: {error}", { name: t(title), error });
  }
  changed();
  return loaded.get(module) ?? null;
}

async function move() {
  const thisMove = ++moves;
  if (hasDraft()) draw(); // the page may have saved it since the last frame
  if (hasDraft() && !(await mayDiscard())) {
    if (thisMove === moves) history.pushState(shown.state, "", shown.address);
    return;
  }
  closeQuestion();
  shown = { address: location.href, state: history.state };
  const to = read(beneath() ?? location.hash);
  const known = [...PAGES, VALUE].find((one) => one.name === to.name) ?? PAGES[0];
  const isNew = to.name !== place.name || !page;
  const staysBeneath = !isNew && to.rest === place.rest && !!(sheet || beneath());
  if (!beneath()) {
    sheetElement()?.close(); // gives the focus back
    sheet?.page.close?.();
    sheet = null;
  }
  if (isNew) {
    page?.close?.();
    page = null;
  }
  place = to;
  showsAllTabs = false;
  failure = "";
  const [next, device] = await Promise.all([load(known), beneath() ? load(VALUE) : null]);
  if (thisMove !== moves) return;
  page = next;
  if (!staysBeneath) page?.open?.(to.rest);
  sheet = device && { page: device, path: read(location.hash).rest };
  sheet?.page.open?.(sheet.path);
  protectDrafts();
  document.querySelector(".sheet-body")?.scrollTo(0, 0);
  document.title = `${sheet?.path ?? (known === VALUE ? to.rest : t(known.title))} · kvnode`;
  changed();
  if (!isNew) return;
  const main = document.querySelector("main");
  main?.scrollTo(0, 0);
  if (document.activeElement !== search()) main?.focus({ preventScroll: true });
}

/** @param {MouseEvent} event */
function followLink(event) {
  if (WITH_SHEETS.includes(place.name) && openSheet(event)) void move();
}

const search = () => /** @type {HTMLInputElement | null} */ (document.getElementById("search"));

// -- light and dark --------------------------------------------------------------------------------------------

const DARK = "(prefers-color-scheme: dark)";
/** Only for its event. Chromium drops that if `matches` is read between the change and the next frame. */
const system = matchMedia(DARK);
const systemTheme = () => (matchMedia(DARK).matches ? "dark" : "light");

function theme() {
  return localStorage.getItem("theme") ?? systemTheme();
}

function showTheme() {
  document.documentElement.dataset.theme = theme();
  window.dispatchEvent(new Event("themechange"));
  changed();
}

function switchTheme() {
  const next = theme() === "dark" ? "light" : "dark";
  if (next === systemTheme()) localStorage.removeItem("theme");
  else localStorage.setItem("theme", next);
  showTheme();
}

// -- drawing ---------------------------------------------------------------------------------------------------

function draw() {
  if (session.login) {
    render(html`${login()}${drawToasts()}`, app);
    return;
  }
  render(
    html`<div class="shell">
        <header class=${classMap({ top: true, searching: isSearching, needed: place.name === "tree" })}>${header()}</header>
        ${navigation()}
        <main tabindex="0" @click=${followLink} data-page=${place.name} class=${classMap({ whole: !!page?.isWhole, behind: !live.isCurrent && !!(live.node || live.since) })}>
          <div class="view" aria-hidden=${sheet ? "true" : nothing}>
            ${failure ? html`<p class="notice bad offline" role="alert">${failure}</p>` : nothing}
            ${outage()} ${drawTrialNotice()} ${failingStores()} ${drift()} ${content(page, place.rest)}
          </div>
          ${sheet ? drawSheet(html`${outage()}${content(sheet.page, sheet.path)}${drawToasts()}`) : nothing}
        </main>
      </div>
      ${drawDialogs()}${sheet ? nothing : drawToasts()}`,
    app,
  );
  if (sheetElement()?.open === false) sheetElement()?.showModal();
  showDialogs();
  page?.drawn?.();
}

function outage() {
  if (!live.since) return nothing;
  return html`<p class="notice bad offline outage" role="alert">${t("No connection since {time}. Values may be out of date. Reconnecting …", { time: when(live.since, false) })}</p>`;
}

/** @param {Tab} tab */
const isOffered = (tab) => tab.name === place.name || (tab.isOffered?.() ?? (!tab.needs || filled.has(tab.name) || (!!tab.isForOperators && !session.rules)));

/** A full or broken disk concerns every page: what is set now is lost in a power cut. */
function failingStores() {
  const errors = openErrors().filter(({ path, value }) => path.startsWith("@.errors.node.") && ["store_failed", "store_hangs"].includes(value.code));
  return errors.map(({ path, value }) => {
    const host = split(path)[3];
    const text = /full|no space/i.test(value.message) ? t("The disk of {host} is full, so it cannot save changes. Free some space there.", { host }) : t("{host} cannot save changes.", { host });
    return html`<p class="notice bad offline" role="alert">${text} ${language === "en" ? html`<span class="small">${value.message}</span>` : nothing}</p>`;
  });
}

/** Edits that are missing from the files of the house. They are shown where one edits. */
function drift() {
  if (!drifted.length || place.name !== "setup") return nothing;
  const more = drifted.length > LISTED ? ` ${t("and {count} more", { count: drifted.length - LISTED })}` : "";
  return html`<p class="notice offline" role="status">
    ${t("This house is kept in files, and these entries now differ from them. To write them there, run kv export:")}<span class="mono">${drifted.slice(0, LISTED).join(", ")}${more}</span>
  </p>`;
}

async function compareWithFiles() {
  if (live.node && may("read", "@.house")) drifted = (await ask("drift").catch(() => null))?.paths ?? drifted;
  changed();
}

/** A page that fails must not take the navigation with it. @type {(drawn: Page | null, rest: string) => unknown} */
function content(drawn, rest) {
  try {
    return drawn?.draw(rest) ?? nothing;
  } catch (error) {
    console.error(error);
    return html`<p class="notice bad" role="alert">${t("This page cannot be shown: {error}", { error })}</p>`;
  }
}

function navigation() {
  const waiting = openErrors().filter((error) => !acknowledgement(error)).length + (openConflicts()?.length ?? 0) + openQuestions().length;
  const tabs = PAGES.filter(isOffered);
  const everyday = EVERYDAY.filter((name) => tabs.some((tab) => tab.name === name)).slice(0, PHONE_TABS);
  const isElsewhere = place.name !== "value" && !everyday.includes(place.name);
  return html`<nav class=${classMap({ nav: true, crowded: tabs.length > PHONE_TABS, open: showsAllTabs })} aria-label=${t("Pages")}>
    <div class="brand"><img src="${base}icon.svg" alt="" />kvnode</div>
    ${tabs.map((one) => link(one, one.name === "inbox" ? waiting : 0, everyday.includes(one.name)))}
    <button class=${classMap({ more: true, here: isElsewhere })} aria-expanded=${showsAllTabs} @click=${() => ((showsAllTabs = !showsAllTabs), changed())}>${icon("more")}<span>${t("More")}</span></button>
    ${tools()}
  </nav>`;
}

/** The end of the menu, which a phone shows under "More". */
function tools() {
  const isDark = theme() === "dark";
  return html`<div class="tools">
    <button class="plain on-phones" @click=${beginSearch}>${icon("search")}${t("Search")}</button>
    ${hasRecentChanges() ? html`<button class="plain" @click=${showRecentChanges}>${icon("undo")}${t("Recent changes")}</button>` : nothing}
    <button class="plain" @click=${switchTheme}>${icon(isDark ? "light" : "dark")}${isDark ? t("Light colours") : t("Dark colours")}</button>
    ${session.user ? html`<button class="plain" @click=${logOut}>${icon("out")}${t("Log out {name}", { name: session.user })}</button>` : nothing}
    ${connection()}
  </div>`;
}

function connection() {
  if (live.isCurrent) return html`<span class="state" role="status">${live.node}<span class="quiet">${t("live")}</span></span>`;
  if (live.since) return html`<span class="state away" role="status">${t("Not connected")}</span>`;
  return html`<span class="state unknown" role="status">${t("connecting")}</span>`;
}

/**
 * @param {{name: string, title: string, icon: string}} one
 * @param {number} count
 * @param {boolean} isEveryday
 */
function link(one, count, isEveryday) {
  const isHere = one.name === place.name || (place.name === "value" && one.name === "");
  return html`<a href="#/${one.name}" class=${isEveryday ? "" : "rare"} aria-current=${isHere ? "page" : nothing}>
    ${icon(one.icon)}<span>${t(one.title)}</span>
    ${count ? html`<span class="badge"><span class="hidden-text">, ${t("waiting")}: </span>${count}</span>` : nothing}
  </a>`;
}

function header() {
  return html`
    <form class="search" role="search" @submit=${(/** @type {Event} */ event) => (event.preventDefault(), kv.focusSoon(".rows"))}>
      ${icon("search")}
      <input id="search" type="search" placeholder=${t("Search")} aria-label=${t("Search")} autocomplete="off" spellcheck="false" .value=${initialSearch} @input=${find} />
    </form>
    ${isSearching ? html`<button class="plain on-phones" @click=${endSearch}>${t("Cancel")}</button>` : nothing}
  `;
}

function beginSearch() {
  isSearching = true;
  showsAllTabs = false;
  draw(); // an iPhone shows its keyboard only for a focus that is set during the tap
  search()?.focus();
}

function endSearch() {
  /** @type {HTMLInputElement} */ (search()).value = "";
  isSearching = false;
  changed();
}

/** Search devices where they are shown, and elsewhere all values, if the user has that page. */
function find() {
  isSearching = true;
  const hasCards = place.name === "rooms" || (place.name === "" && !place.rest && !live.get(FIRST_BOARD));
  if (!hasCards && place.name !== "tree") location.hash = !session.rules || filled.has("tree") ? "#/tree" : "#/rooms";
  changed();
}

// -- login -----------------------------------------------------------------------------------------------------

const loggingIn = new Saving();

function login() {
  return html`<main class="login">
    <form class="card" @submit=${logIn}>
      <img src="${base}icon.svg" alt="" />
      <h1>${t("Log in")}</h1>
      <div class="field"><label for="user">${t("Name")}</label><input id="user" name="user" autocomplete="username" autocapitalize="none" required /></div>
      <div class="field">
        <label for="password">${t("Password")}</label>
        <input id="password" name="password" type="password" autocomplete="current-password" required />
        ${loggingIn.problem ? html`<p class="wrong" role="alert">${loggingIn.problem}</p>` : nothing}
      </div>
      <button class="main">${t("Log in")}</button>
      <p class="quiet small">${t("No password? Scan the QR code of your invitation, or ask the owner of the house for a new one.")}</p>
    </form>
  </main>`;
}

/** @param {any} event */
async function logIn(event) {
  event.preventDefault();
  const given = new FormData(event.target);
  const body = { user: given.get("user"), password: given.get("password") };
  const isLoggedIn = await loggingIn.run(() => ask("session", { method: "POST", body, isReading: true }));
  if (isLoggedIn) location.reload(); // nothing of an earlier user stays in memory
}

const invitation = () => (location.hash.startsWith("#login=") ? new URLSearchParams(location.hash.slice(1)).get("login") : null);

/** Log in with an invitation, `#login=USER:TOKEN`. Browsers do not send this part of an address. */
async function join() {
  const [user, password] = (invitation() ?? "").split(/:(.*)/s);
  history.replaceState(null, "", "#/");
  await attempt(() => ask("session", { method: "POST", body: { user, password } }));
  void firstView(true);
  await look();
}

async function logOut() {
  const warning = html`<p>${t("To get back in, you will need a password or an invitation.")}</p>`;
  if (!(await confirm(t("Log out?"), warning, t("Log out"), true))) return;
  if (await attempt(() => ask("session", { method: "DELETE" }))) location.reload();
}

/** Ask who is logged in. Resolves to true if the server has answered. */
async function look() {
  const found = await ask("session").catch(() => null);
  if (!found) return false;
  if (found.login) live.close();
  if ("locale" in found && !invitation()) followHousehold(found.locale);
  // Without its node, the server cannot tell who this is.
  if (found.login || found.node) Object.assign(session, { rules: undefined, role: undefined }, found);
  changed();
  return true;
}

/** A login can become valid again, as when the host that knows it returns. */
async function retryLogin() {
  if (!session.login || document.hidden) return;
  const found = await ask("session").catch(() => null);
  if (found?.node && !found.login) location.reload();
}

/** @param {Tab} tab */
async function lookInto({ name, needs }) {
  if (session.role === "guest") return;
  // Everyone may read the status of an agent, but that alone rarely fills its page.
  for (const pattern of needs?.filter((one) => !session.rules || needs.length === 1 || !one.startsWith("@.status.")) ?? []) {
    const path = pattern.replace(/(^|\.)[+#].*/, "") || ":";
    const found = await ask("entries", { query: { path, pattern, keys: true, limit: 1 } }).catch(() => null);
    if (found?.rows.length) return void filled.add(name);
  }
  filled.delete(name);
}

async function refresh() {
  await look();
  await Promise.all(PAGES.filter((tab) => !filled.has(tab.name) || session.rules).map(lookInto));
  await loadConflicts();
}

onLoginNeeded(() => {
  if (session.login) return;
  live.close();
  session.login = true;
  changed();
});
live.onRefused = look;
window.addEventListener("hashchange", () => (invitation() ? location.reload() : move()));
window.addEventListener("beforeunload", (event) => wouldLoseWork() && event.preventDefault());
document.addEventListener("input", protectDrafts, true);
window.addEventListener("unsaved", () => say(t("This change is not on disk: the disk of {host} is full or failing.", { host: live.node })));
system.addEventListener("change", showTheme);
document.addEventListener("keydown", (event) => {
  const target = /** @type {HTMLElement} */ (event.target);
  if (event.key === "/" && !target.closest("input, textarea, select")) {
    event.preventDefault();
    beginSearch();
  }
});
window.addEventListener("connected", () => live.losses && checkVersion());
setInterval(changed, 1000);
setInterval(retryLogin, REFRESH_MS);
poll(refresh, REFRESH_MS);
poll(compareWithFiles, COMPARE_MS);
window.addEventListener("edited", compareWithFiles);
/** @type {any} */ (window).kvnode = { counts, live, kv };
document.documentElement.lang = language;
showTheme();
guardSliders();
guardTaps();
live.watch({ patterns: [FIRST_BOARD, ROOM_ORDER, TRIAL] });
await Promise.race([look(), new Promise((resolve) => setTimeout(resolve, SESSION_WAIT_MS))]);
if (invitation()) await join();
if (!session.login) {
  live.connect();
  await move();
}
onFrame(draw);
