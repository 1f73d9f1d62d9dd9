// Tiles that users arrange. A board is one entry, so it is the same on all hosts and kv undo works.
// Until the first board is saved, the rooms take its place.

import { restore, saveDraft } from "../edits.js";
import { inPlainWords } from "../refusals.js";
import rooms, { plainValues } from "./rooms.js";

const BOARDS = "web.board";
const FIRST = "home";
const SIZES = ["1x1", "2x1", "2x2"];
const MOST_FOUND = 24;
const WIDE = ["power", "setpoint"];
const KEPT = { pattern: `${BOARDS}.#`, versions: 20 };

/** @typedef {{path: string, size?: string, title?: string}} Tile */

/** @param {import("../kvnode.js").Kv} kv */
export default function board(kv) {
  const { api, changes, live, changed, html, nothing, repeat, paths, values, parts, t } = kv;
  const byRoom = rooms(kv);
  let name = FIRST;
  /** @type {import("../live.js").Watch | null} */
  let boards = null;
  /** @type {import("../live.js").Watch | null} */
  let watch = null;
  let watched = "";
  /** @type {Tile[] | null} */
  let draft = null;
  /** The draft as it was when arranging began, in JSON. */
  let arranged = "";
  let dragged = -1;
  let adding = "";
  /** @type {string[]} */
  let known = [];
  /** @type {string[]} The dots of the board when arranging began. */
  let edited = [];
  /** @type {{dots: string, value?: any}} A board too large for the stream. */
  let large = { dots: "" };

  const entry = (of = name) => `${BOARDS}.${paths.escape(of)}`;

  function stored() {
    const row = live.get(entry());
    if (!row?.cut) return row?.value;
    if (large.dots !== String(row.dots)) {
      const mine = (large = { dots: String(row.dots), value: undefined });
      void parts.attempt(() => api.load(`entries/${api.place(entry())}`, { exact: true })).then((found) => ((mine.value = found?.value), changed()));
    }
    return large.value;
  }

  const isLoaded = () => !!(boards?.isComplete || boards?.problem) && (!live.get(entry()) || stored() !== undefined);
  const showsRooms = () => (isLoaded() || live.preview.size > 0) && name === FIRST && !draft && !live.get(entry());

  /** @returns {Tile[]} */
  function tiles() {
    if (draft) return draft;
    if (!isLoaded()) return [];
    const saved = stored()?.tiles;
    return Array.isArray(saved) ? saved.filter((one) => typeof one?.path === "string") : [];
  }

  /** @param {string} rest */
  function open(rest) {
    if (rest !== name) draft = null;
    name = rest || FIRST;
    boards ??= live.watch({ path: BOARDS });
    if (name === FIRST && !live.get(entry())) byRoom.open();
  }

  function close() {
    byRoom.close();
    for (const one of [boards, watch]) if (one) live.drop(one);
    boards = watch = draft = null;
    watched = "";
  }

  function follow() {
    const wanted = [...new Set(tiles().map((tile) => tile.path))];
    const key = wanted.join("\n");
    if (key === watched) return;
    const former = watch;
    watched = key;
    watch = wanted.length ? live.watch({ patterns: wanted.map(paths.pattern) }) : null;
    if (former) live.drop(former);
  }

  // -- arranging -------------------------------------------------------------------------------------------------

  async function edit() {
    const first = byRoom.mainParts().slice(0, MOST_FOUND).map(({ path, kind }) => ({ path, size: WIDE.includes(kind) ? "2x1" : "1x1" }));
    draft = showsRooms() ? first : tiles().map((tile) => ({ ...tile }));
    arranged = JSON.stringify(draft);
    edited = live.get(entry())?.dots ?? [];
    kv.focusSoon("#add-tile");
    known = (await parts.attempt(() => plainValues(kv, 1000))) ?? [];
    changed();
  }

  async function save() {
    if (!draft) return;
    const value = { title: stored()?.title ?? title(name), tiles: draft };
    const isNew = !live.get(entry());
    const write = () => changes.write([{ path: entry(), value, expect: edited }], t("Dashboard saved."));
    if (!(await changes.perform(entry(), () => saveDraft(entry(), write, ({ dots }) => (edited = dots))))) return;
    draft = null;
    if (!isNew) return;
    const isKept = await api.ask("entries", { query: { path: "@.history.web" } }).then(({ rows }) => rows.length, () => 1);
    if (isKept || !kv.may("write", "@.history.web")) return;
    parts.say(t("Keep earlier versions, so that you can undo changes?"), t("Keep them"), () => void changes.edit([{ path: "@.history.web", value: KEPT, expect: [] }], t("Saved.")));
  }

  const undo = () =>
    changes.perform(entry(), async () => {
      const { current, past } = await api.ask(`history/${api.place(entry())}`, { query: { limit: 2 } });
      if (!past.length) throw new changes.Refusal(t("No earlier version has been kept."));
      const expect = current.map((/** @type {{dot: string}} */ version) => version.dot);
      const text = t("Restored the previous dashboard.");
      await restore({ path: entry(), expect, to: past[0].deleted ? undefined : past[0].dot }, text, text);
      draft = null;
    });

  /**
   * @param {number} from
   * @param {number} to
   */
  function move(from, to) {
    if (!draft || from < 0 || to < 0 || to >= draft.length) return;
    draft.splice(to, 0, ...draft.splice(from, 1));
    kv.focusSoon(`.tile[data-at="${to}"] [data-move="${to < from ? "left" : "right"}"]`);
  }

  /** @param {number} at */
  function resize(at) {
    if (!draft) return;
    draft[at].size = SIZES[(SIZES.indexOf(draft[at].size ?? "1x1") + 1) % SIZES.length];
    changed();
  }

  /** @param {Event} event */
  async function add(event) {
    event.preventDefault();
    if (!adding.trim() || !draft) return;
    // The server refuses a bad path, and gives the canonical spelling of a good one.
    await changes.perform("tile", async () => {
      const checked = await api.ask(`history/${api.place(adding.trim())}`, { query: { limit: 1 } });
      draft?.push({ path: checked.path, size: "1x1" });
      adding = "";
    });
  }

  async function create() {
    const fields = html`<div class="field"><label for="board-name">${t("Name")}</label><input id="board-name" /></div>`;
    let text = "";
    async function save() {
      text = parts.entered("board-name");
      if (!text) throw new changes.Refusal(t("Give it a name."));
      const gaps = { name: text };
      await changes.write([{ path: entry(text), value: { title: text, tiles: [] }, expect: [] }], t("Created {name}.", gaps), { ifTaken: t("{name} exists already.", gaps) });
    }
    if (await changes.form({ title: t("New dashboard"), fields, yes: t("Create"), save })) kv.go(`#//${encodeURIComponent(text)}`);
  }

  // -- drawing ---------------------------------------------------------------------------------------------------

  /** @param {string} text */
  const title = (text) => text.charAt(0).toUpperCase() + text.slice(1);

  /**
   * @param {Tile} tile
   * @param {number} at
   */
  function draw(tile, at) {
    const row = live.get(tile.path);
    const what = values.about(tile.path);
    const { quality: state, reason } = watch?.isComplete ? values.verdict(tile.path) : { quality: "fresh", reason: "" };
    const look = parts.lookOf(what.kindName);
    const note = what.source && parts.awaited(tile.path) ? t("waiting") : row?.conflict ? t("conflict") : state === "fresh" ? "" : parts.trouble(state, row);
    const [width, height] = (SIZES.find((size) => size === tile.size) ?? "1x1").split("x");
    const value = values.plain(row?.value);
    const isOn = value === true;
    const shape = `tile w${width} h${height} ${state} ${isOn ? "on" : ""} ${at === dragged ? "moved" : ""}`;
    return html`<li
      class=${shape}
      data-at=${at}
      data-colour=${look.colour}
      draggable=${draft ? "true" : "false"}
      @dragstart=${() => (dragged = at)}
      @dragend=${() => ((dragged = -1), changed())}
      @dragover=${(/** @type {Event} */ event) => draft && event.preventDefault()}
      @drop=${(/** @type {Event} */ event) => (event.preventDefault(), move(dragged, at), (dragged = -1))}
    >
      <div class="label">
        <span class="symbol">${parts.icon(look.icon)}</span>
        <a class="name" href=${parts.href(tile.path)} title=${tile.path} draggable="false" tabindex=${draft ? -1 : 0}>${tile.title ?? what.title}</a>
        <span class="area ${note ? "note" : ""}" title=${reason || nothing}>${note || what.subtitle}</span>
      </div>
      ${draft ? tools(tile, at, what) : html`<div class="bottom">${what.writes && what.options.length ? nothing : parts.big(row, what)}${parts.control(tile.path, what)}</div>`}
      ${draft || typeof value !== "number" || (what.writes && height === "1") ? nothing : parts.spark(tile.path, height === "2" ? what : undefined)}
    </li>`;
  }

  /**
   * @param {Tile} tile
   * @param {number} at
   * @param {import("../values.js").About} what
   */
  function tools(tile, at, what) {
    const called = `${what.name}, ${what.area}`;
    const tool = (/** @type {string} */ name, /** @type {string} */ label, /** @type {() => void} */ act) =>
      html`<button data-move=${name} aria-label="${label} ${called}" title=${label} @click=${act}>${parts.icon(name)}</button>`;
    return html`<div class="edit">
      ${tool("left", t("Move left:"), () => move(at, at - 1))} ${tool("right", t("Move right:"), () => move(at, at + 1))} ${tool("size", t("Change size:"), () => resize(at))}
      ${tool("remove", t("Remove:"), () => (draft?.splice(at, 1), changed()))}
    </div>`;
  }

  function head() {
    const names = [...new Set([FIRST, ...(boards ? [...boards.rows.keys()].map((path) => paths.shown(paths.split(path)[2] ?? FIRST)) : [])])];
    return html`<div class="page-head ${draft && JSON.stringify(draft) !== arranged ? "unsaved" : ""}">
      <h1>${stored()?.title ?? (name === FIRST ? t("Home") : title(name))}</h1>
      ${names.length > 1
        ? html`<nav class="tabs" aria-label=${t("Dashboards")}>${names.map((one) => (one === name ? nothing : html`<a class="button" href="#//${encodeURIComponent(one)}">${live.get(entry(one))?.value?.title ?? title(one)}</a>`))}</nav>`
        : nothing}
      <span class="fill"></span>
      ${draft
        ? html`<button class="plain" @click=${create}>${t("New dashboard")}</button>
            ${live.get(entry()) ? html`<button class="plain" @click=${undo}>${parts.icon("undo")}${t("Undo last save")}</button>` : nothing}
            <button @click=${() => ((draft = null), changed())}>${t("Cancel")}</button><button class="main" @click=${save}>${t("Save")}</button>`
        : isLoaded() && kv.may("write", entry())
          ? html`<button @click=${edit}>${parts.icon("edit")}${t("Arrange")}</button>`
          : nothing}
    </div>`;
  }

  return {
    open,
    close,
    drawn: byRoom.drawn,
    draw() {
      follow();
      if (showsRooms()) return html`${head()}${byRoom.cards()}`;
      if (isLoaded()) byRoom.close();
      const shown = tiles();
      const problem = boards?.problem ?? watch?.problem;
      return html`${head()} ${problem ? html`<p class="notice offline" role="alert">${inPlainWords(problem)}</p>` : nothing}
        ${draft
          ? html`<form class="page-head" @submit=${add}>
              <input id="add-tile" class="mono" list="known" aria-label=${t("Path of a value to add")} placeholder="home.attic.temp" .value=${kv.bound(adding)} @input=${(/** @type {any} */ event) => (adding = event.target.value)} />
              <datalist id="known">${known.map((path) => html`<option value=${path}></option>`)}</datalist>
              <button>${parts.icon("add")}${t("Add a tile")}</button>
            </form>`
          : nothing}
        ${shown.length
          ? html`<ul class="board ${draft ? "editing" : ""}">${repeat(shown, (/** @type {Tile} */ tile, /** @type {number} */ at) => `${tile.path} ${at}`, draw)}</ul>`
          : isLoaded()
            ? parts.empty("board", t("Nothing to show yet"), html`<p>${t("Choose Arrange to add tiles.")}</p>`)
            : nothing}`;
    },
  };
}
