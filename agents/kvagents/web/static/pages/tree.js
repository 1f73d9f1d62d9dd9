// All values as a live tree.

import { Branches } from "../branches.js";
import { inPlainWords } from "../refusals.js";
import { Rows } from "../rows.js";

/** @typedef {import("../branches.js").Branch} Branch */

const MAX_LEVELS = 10;
const PINS = "pins";

/** @param {import("../kvnode.js").Kv} kv */
export default function tree(kv) {
  const { api, live, changed, html, nothing, paths, values, parts, t } = kv;
  const branches = new Branches();
  /** @type {import("../live.js").Watch | null} */
  let watch = null;
  let hasSystem = false;
  /** @type {Rows | null} */
  let rows = null;
  /** @type {string[]} */
  let pins = JSON.parse(localStorage.getItem(PINS) ?? "[]");
  /** True if there are too many entries for one watch. @type {boolean} */
  let isLarge = false;
  /** @type {Map<string, import("../live.js").Watch>} */
  const levels = new Map();

  const hear = (/** @type {import("../live.js").Row} */ row) => branches.take(row);

  function search() {
    const text = parts.entered("search").toLowerCase();
    if (text === branches.filter) return;
    branches.search(text);
    rows?.toTop();
  }

  /** @param {string} [top] */
  function begin(top) {
    if (top) focus(top);
    if (watch) return;
    watch = live.watch({ system: hasSystem }, hear);
  }

  function end() {
    for (const level of levels.values()) live.drop(level, hear);
    levels.clear();
    if (watch) live.drop(watch, hear);
    watch = null;
    isLarge = false;
    branches.clear();
  }

  function toggleSystem() {
    end();
    hasSystem = !hasSystem;
    begin();
    changed();
  }

  // -- more than one watch can hold: level by level --------------------------------------------------------------

  /** @param {string} path */
  async function load(path) {
    const found = await parts.attempt(() => api.load(`children/${api.place(path)}`));
    if (!found || !isLarge) return;
    if (found.more) parts.say(t("Only the first {count} branches of {path} are shown.", { count: found.rows.length, path }));
    for (const child of found.rows) {
      if (!hasSystem && child.path === "@") continue;
      branches.find(child.path, true).hasMore = child.has_more;
    }
    branches.shown = null;
    const oldest = levels.size >= MAX_LEVELS && [...levels].find(([level]) => !paths.isBelow(path, level));
    if (oldest) {
      const [level, unwatched] = oldest;
      live.drop(unwatched, hear);
      levels.delete(level);
      for (const gone of unwatched.rows.keys()) if (gone !== level) hear({ path: gone, deleted: true });
      branches.opened.delete(level);
    }
    if (!levels.has(path)) levels.set(path, live.watch({ path, depth: 1, system: true }, hear));
    changed();
  }

  function checkSize() {
    if (isLarge || watch?.problem?.code !== "too_many") return;
    isLarge = true;
    branches.clear();
    branches.opened.clear();
    if (branches.top !== ":") void load(branches.top);
    void load(":");
  }

  // -- user actions ----------------------------------------------------------------------------------------------

  /**
   * @param {Branch} branch
   * @param {boolean} open
   */
  function open(branch, open) {
    branches.open(branch, open);
    if (open && isLarge && branch.hasMore) void load(branch.path);
    changed();
  }

  /** @param {Branch} branch */
  const show = (branch) => kv.go(parts.href(branch.path));

  /** @param {string} path */
  function pin(path) {
    pins = pins.includes(path) ? pins.filter((one) => one !== path) : [...pins, path];
    localStorage.setItem(PINS, JSON.stringify(pins));
    changed();
  }

  // -- drawing ---------------------------------------------------------------------------------------------------

  /**
   * The cells of a row: value, age, source and state.
   * @param {Branch} branch
   */
  function cells(branch) {
    if (!branch.row) return { value: "", age: "", from: "", state: "" };
    const what = values.about(branch.path);
    const state = branch.row.conflict ? "conflict" : values.judge(branch.path);
    return {
      value: `${values.withUnit(branch.row, what)}${state === "fresh" ? "" : ` (${t(state)})`}`,
      age: values.age(branch.row.happened ?? branch.row.time),
      from: what.source?.agent ?? branch.row.author ?? "",
      state,
    };
  }

  function head() {
    const first = rows?.first();
    const at = first ? (branches.filter || !first.parent ? first.path : first.parent.path) : branches.top;
    const target = rows?.active?.isBranch ? rows.active.path : at;
    const isPinned = pins.includes(target);
    return html`
      <div class="page-head">
        <h1>${t("Values")}</h1>
        <span class="quiet">${isLarge ? t("Too many to load at once: search covers open branches") : branches.size.toLocaleString(kv.locale)}</span>
        <span class="fill"></span>
        <button aria-pressed=${hasSystem} @click=${toggleSystem} title=${t("The system's own entries, below @")}>${t("System")}</button>
        <button @click=${add}>${parts.icon("add")}${t("New value")}</button>
      </div>
      ${pins.length || branches.top !== ":"
        ? html`<div class="pins" role="group" aria-label=${t("Pinned branches")}>
            <button aria-pressed=${branches.top === ":"} @click=${() => focus(":")}>${t("Everything")}</button>
            ${pins.map((path) => html`<button aria-pressed=${branches.top === path} @click=${() => focus(path)}>${path}</button>`)}
          </div>`
        : nothing}
      <div class="above">
        <span>${t("in")}</span><b>${at === ":" ? t("the whole tree") : at}</b><span class="fill"></span>
        ${target === ":" ? nothing : html`<button class="plain icon-only" aria-pressed=${isPinned} aria-label=${t("Pin {path}", { path: target })} title=${t("Pin {path}", { path: target })} @click=${() => pin(target)}>${parts.icon("pin")}</button>`}
      </div>
    `;
  }

  /** @param {string} path */
  function focus(path) {
    branches.focus(path);
    if (isLarge) void load(path);
    rows?.toTop();
    changed();
  }

  function add() {
    const fields = html`<div class="field"><label for="new-path">${t("Path")}</label><input id="new-path" class="mono" autocapitalize="none" placeholder="home.attic.note" .value=${branches.top === ":" ? "" : `${branches.top}.`} /></div>
      <div class="field"><label for="new-value">${t("Value")}</label><input id="new-value" class="mono" autocapitalize="none" placeholder=${values.editable(21.5)} /><span class="hint">${t("JSON, or plain text.")}</span></div>`;
    async function save() {
      const path = parts.entered("new-path");
      if (!path) throw new kv.changes.Refusal(t("Give it a name."));
      const value = await kv.changes.understand(parts.entered("new-value"), { path, isExact: true });
      await kv.changes.write([{ path, value, expect: [] }], t("Saved {path}.", { path }), { ifTaken: t("{name} exists already.", { name: path }) });
    }
    return kv.changes.form({ title: t("New value"), fields, yes: t("Write"), save });
  }

  const listing = {
    branches,
    cells,
    open,
    show,
    changed,
  };

  return {
    isWhole: true,
    open: begin,
    close: end,
    draw() {
      checkSize();
      search();
      const list = branches.list();
      const problem = [...levels.values(), isLarge ? null : watch].find((one) => one?.problem)?.problem;
      return html`${problem ? html`<p class="notice offline" role="alert">${inPlainWords(problem)}</p>` : nothing}${head()}
        ${list.length || !watch?.isComplete
          ? nothing
          : parts.empty("tree", branches.filter ? t("Nothing matches “{text}”", { text: branches.filter }) : t("No values yet"), html`<p>${t("Agents write values here, and so does this command:")} <code>kv set home.attic.temp 21.5</code></p>`)}
        <div class="rows" role="tree" aria-label=${t("Values")} tabindex="0" ?hidden=${!list.length}></div>`;
    },
    drawn() {
      const place = /** @type {HTMLElement} */ (document.querySelector(".rows"));
      if (rows?.place !== place) rows = new Rows(place, listing);
      rows.draw();
    },
  };
}
