// One value: its current state, controls, plot and versions.

/** @typedef {{dot: string, value?: any, deleted?: boolean, time: string, node: string, author: string, after: Record<string, number>, replaced_by: string | null}} Version */

const QUALITIES = { fresh: "up to date", stale: "out of date", fault: "the device reports a fault", lost: "no contact with the device", missing: "no value", unknown: "not confirmed" };
const SPANS = /** @type {const} */ ([["Hour", "1h"], ["Day", "24h"], ["Week", "7d"], ["Month", "31d"], ["Year", "365d"], ["Decade", "3653d"]]);
const DEFAULT_SPAN = "24h";
const VERSIONS = 20;
const RELOAD_MS = 1000;
const KEEP = { versions: 1000, days: 31 };
const LISTED = 8;

/** @param {import("../kvnode.js").Kv} kv */
export default function value(kv) {
  const { api, live, changed, html, nothing, paths, values, parts } = kv;
  let path = "";
  /** @type {import("../live.js").Watch | null} */
  let watch = null;
  /** @type {any} */
  let history = null;
  let span = DEFAULT_SPAN;
  /** Whether there are points to plot although the path has no value, as after an import. */
  let hasSeries = false;
  /** @type {{key: string, watch: import("../live.js").Watch} | null} */
  let related = null;
  let isEditing = false;
  let text = "";
  let dots = "";
  let loadedAt = -Infinity;
  let limit = VERSIONS;
  /** @type {string[]} The dots when editing began. */
  let edited = [];

  /** @param {string} next */
  function open(next) {
    close();
    path = next || ":";
    history = null;
    if (hasSeries) span = DEFAULT_SPAN;
    hasSeries = false;
    isEditing = false;
    dots = "";
    loadedAt = -Infinity;
    limit = VERSIONS;
    watch = live.watch({ patterns: values.around([path]).map(paths.pattern) });
  }

  function close() {
    for (const one of [watch, related?.watch]) if (one) live.drop(one);
    watch = related = null;
  }

  /**
   * Follow the point's command and its outcome, and the other parts of its device. Returns the paths of those parts.
   * @param {import("../values.js").About} what
   */
  function followRelated(what) {
    const above = paths.split(path).slice(0, -1).join(".");
    const device = values.deviceOf(path);
    const names = device ? Object.keys(values.deviceTypes[device.type].parts) : [];
    const others = device ? [device.path, ...names.map((name) => `${device.path}.${name}`)].filter((one) => one !== path) : [];
    const wanted = [...values.commandPaths(what.source), ...values.around([...(above ? [above] : []), ...others])];
    if (related?.key !== wanted.join()) {
      const former = related;
      related = wanted.length ? { key: wanted.join(), watch: live.watch({ patterns: [...new Set(wanted)].map(paths.pattern) }) } : null;
      if (former) live.drop(former.watch);
    }
    return others.filter((one) => live.get(one) || values.about(one).source);
  }

  /** @param {string[]} others */
  function device(others) {
    if (!others.length) return nothing;
    const part = (/** @type {string} */ one, what = values.about(one)) =>
      html`<dt><a href=${parts.href(one)}>${what.name}</a></dt>
        <dd class="part"><span>${values.withUnit(live.get(one), what)}</span>${parts.control(one, what, { isWide: true })}</dd>`;
    return html`<section class="card">
      <h2>Same device</h2>
      <dl class="facts">${others.map((one) => part(one))}</dl>
    </section>`;
  }

  /** Reload the history when the value has changed. */
  function follow() {
    const row = live.get(path);
    const now = `${row?.dots?.join() ?? ""}${watch?.isComplete}`;
    if (now === dots || !watch?.isComplete || performance.now() - loadedAt < RELOAD_MS) return;
    [dots, loadedAt] = [now, performance.now()];
    void load();
  }

  async function load() {
    const asked = path;
    const found = await api.ask(`history/${api.place(path)}`, { query: { limit } }).catch(() => null);
    if (asked !== path || !found) return;
    if (found.path !== path) location.replace(parts.href(found.path)); // rows come in the canonical spelling
    history = found;
    changed();
    if (!live.get(path) && !hasSeries) await findSeries();
  }

  /** Choose the shortest span, of a day or more, that has something to plot. */
  async function findSeries() {
    const asked = path;
    for (const [, start] of SPANS.slice(1)) {
      const found = await api.ask(`series/${api.place(asked)}`, { query: { start } }).catch(() => null);
      if (asked !== path || !found) return;
      if (found.mean.filter((/** @type {number | null} */ one) => one !== null).length < 2) continue;
      [span, hasSeries] = [start, true];
      return changed();
    }
  }

  // -- editing ---------------------------------------------------------------------------------------------------

  async function save() {
    if (await parts.attempt(() => api.set(path, values.typed(text), edited))) isEditing = false;
    changed();
  }

  /** @param {Version} version */
  async function undo(version) {
    const done = await parts.attempt(() => api.ask(`undo/${api.place(path)}`, { method: "POST", body: { to: version.dot } }));
    if (done) parts.say("Restored.");
  }

  async function remove() {
    const found = await parts.attempt(() => api.ask("entries", { query: { path, limit: 1000 } }));
    if (!found) return;
    const listed = /** @type {{path: string, dots: string[]}[]} */ (found.rows);
    if (!listed.length) return parts.say("There is nothing to delete.");
    const count = found.next ? `More than ${listed.length}` : String(listed.length);
    const title = listed.length === 1 ? `Delete ${listed[0].path}?` : `Delete ${count} values?`;
    const body = html`<ul class="mono small">
      ${listed.slice(0, LISTED).map((one) => html`<li>${one.path}</li>`)} ${listed.length > LISTED ? html`<li>and ${listed.length - LISTED} more</li>` : nothing}
    </ul>`;
    if (found.next) {
      parts.say(`${count} values are below ${path}. Delete them with kv delete --recursive.`);
    } else if (await parts.confirm(title, body, "Delete", true)) {
      if (await parts.attempt(() => api.batch(listed.map((one) => ({ path: one.path, delete: true, expect: one.dots }))))) parts.say(listed.length === 1 ? "Deleted." : `Deleted ${listed.length} values.`);
    }
  }

  async function keep() {
    const name = path.replace(/[.:]+/g, "_");
    const entry = { pattern: paths.pattern(path), ...KEEP };
    if (await parts.attempt(() => api.set(`@.history.${paths.escape(name)}`, entry, []))) {
      parts.say(`Up to ${KEEP.versions} versions are now kept, for ${KEEP.days} days.`);
      void load();
    }
  }

  // -- drawing ---------------------------------------------------------------------------------------------------

  function crumbs() {
    const found = paths.split(path);
    return html`<nav class="crumbs" aria-label="Path">
      <a href="#/tree">Values</a>
      ${found.slice(0, -1).map((part, at) => html`<span aria-hidden="true">/</span><a href=${parts.href(found.slice(0, at + 1).join("."))}>${paths.shown(part)}</a>`)}
    </nav>`;
  }

  /** @param {import("../values.js").About} what */
  function hero(what) {
    const row = live.get(path);
    const { quality: state, reason } = values.verdict(path);
    const last = values.result(path, what.source);
    const asked = parts.awaited(path);
    const look = parts.lookOf(what.kindName);
    return html`<section class="card hero" data-colour=${look.colour}>
      <span class="symbol">${parts.icon(look.icon)}</span>
      <div>
        ${parts.big(row, what)}
        <p class="quiet">
          <span class="dot ${state}"></span> ${QUALITIES[state]}${row?.time ? html`, written ${values.ago(row.time)}` : nothing}
          ${asked && what.source ? html`<span class="tag warn">waiting for the device</span>` : nothing}
        </p>
        ${what.source && reason ? html`<p class="quiet small reason">${reason}</p>` : nothing}
        ${last ? html`<p class="quiet small outcome">Last command: ${last.outcome}${last.message ? `: ${last.message}` : ""}</p>` : nothing}
      </div>
      ${what.writes === null ? html`<p class="quiet small">${what.source && !what.source.set ? `Read-only: reported by ${what.source.agent}` : "You may not change this value"}</p>` : html`<div class="control">${parts.control(path, what, { isWide: true })}</div>`}
    </section>`;
  }

  function editor() {
    if (!isEditing) return nothing;
    return html`<section class="card">
      <form @submit=${(/** @type {Event} */ event) => (event.preventDefault(), void save())}>
        <div class="field">
          <label for="edit">Value</label>
          <textarea id="edit" class="mono" rows=${Math.min(14, text.split("\n").length + 1)} .value=${text} @input=${(/** @type {any} */ event) => (text = event.target.value)}></textarea>
          <span class="hint">JSON, or plain text. It is saved only if nobody else has changed it in the meantime.</span>
        </div>
        <div class="actions"><button class="main">Save</button><button type="button" @click=${() => ((isEditing = false), changed())}>Cancel</button></div>
      </form>
    </section>`;
  }

  function past() {
    if (!hasSeries && !["number", "boolean"].includes(typeof live.get(path)?.value)) return nothing;
    return html`<section class="card">
      <h2>
        History<span class="fill"></span>
        <span class="group" role="group" aria-label="Time span">
          ${SPANS.map(([name, length]) => html`<button aria-pressed=${span === length} @click=${() => ((span = length), changed())}>${name}</button>`)}
        </span>
      </h2>
      ${parts.plot(path, { span, hasEnded: !live.get(path) })}
    </section>`;
  }

  function versions() {
    if (!history) return nothing;
    const rows = [...history.current.map((/** @type {Version} */ one) => ({ ...one, isCurrent: true })), ...history.past];
    if (!rows.length) return nothing;
    const what = values.about(path);
    return html`<section class="card">
      <h2>Versions<span class="fill"></span>${history.keeps || !kv.may("write", "@.history.web") ? nothing : html`<button @click=${keep}>Keep history</button>`}</h2>
      <div class="scroll" tabindex="0" role="region" aria-label="Versions">
        <table>
          <thead><tr><th>Value</th><th>Written</th><th>By</th><th>At node</th><th>Replacing</th><th>Having seen</th><th><span class="hidden-text">Undo</span></th></tr></thead>
          <tbody>
            ${rows.map(
              (one) => html`<tr>
                <td>${one.deleted ? html`<span class="quiet">deleted</span>` : values.withUnit(one, what)} ${one.isCurrent ? html`<span class="tag good">now</span>` : nothing}</td>
                <td>${values.when(one.time)}</td>
                <td>${one.author}</td>
                <td>${one.node}</td>
                <td class="quiet">${rows.filter((old) => old.replaced_by === one.dot).map((old) => (old.deleted ? "deleted" : values.text(old, what))).join(", ") || "–"}</td>
                <td class="quiet small">${seen(one.after)}</td>
                <td class="number">${one.isCurrent || what.writes !== path ? nothing : html`<button class="plain" @click=${() => undo(one)} aria-label="Restore ${values.text(one, what)}">${parts.icon("undo")}Restore</button>`}</td>
              </tr>`,
            )}
          </tbody>
        </table>
      </div>
      ${history.more && limit < KEEP.versions ? html`<button class="plain" @click=${() => ((limit *= 5), load())}>Show older versions</button>` : nothing}
    </section>`;
  }

  /** @param {Record<string, number>} after */
  const seen = (after) =>
    Object.entries(after ?? {})
      .map(([node, tick]) => `${node.split("~")[0]}:${tick}`)
      .join(", ") || "–";

  /** @param {import("../values.js").About} what */
  function facts(what) {
    const row = live.get(path);
    const rows = [
      ["Path", html`<span class="mono">${path}</span>`],
      ["Meaning", what.kind?.title],
      ["Source", what.source && html`<a href="#/agents/${encodeURIComponent(what.source.agent)}">${what.source.agent}</a>`],
      ["Commands go to", what.source && what.writes && html`<a href=${parts.href(what.writes)}>${what.writes}</a>`],
      ["Expires", row?.until && values.when(row.until)],
      ["Conflict policy", history?.policy],
    ];
    return html`<section class="card">
      <h2>About</h2>
      <dl class="facts">${rows.map(([name, found]) => (found ? html`<dt>${name}</dt><dd>${found}</dd>` : nothing))}</dl>
    </section>`;
  }

  async function edit() {
    const entry = live.get(path) ? await parts.attempt(() => api.read(path)) : { value: "", dots: [] };
    if (!entry) return;
    const { value = "" } = entry;
    text = typeof value === "string" && values.typed(value) === value ? value : JSON.stringify(value, null, 2);
    [isEditing, edited] = [true, entry.dots];
    kv.focusSoon("#edit");
  }

  function missing() {
    if (watch?.problem) return parts.empty("alert", "This path cannot be shown", watch.problem.detail);
    if (!kv.may("read", path)) return parts.empty("lock", "You may not read this path", nothing);
    return parts.empty("tree", watch?.isComplete ? "No value here" : "Loading", html`<a href="#/tree/${encodeURIComponent(path)}">Show the values below it</a>`);
  }

  return {
    open,
    close,
    draw() {
      follow();
      const row = live.get(path);
      const what = values.about(path);
      const others = followRelated(what);
      return html`<div class="stack">
        ${crumbs()}
        <div class="page-head">
          <h1>${what.title || "All values"}</h1>
          <span class="quiet">${what.subtitle}</span>
          <span class="fill"></span>
          ${what.writes !== path || !watch?.isComplete ? nothing : html`<button @click=${edit}>${parts.icon("edit")}${row ? "Edit" : "Write"}</button>`}
          ${kv.may("write", path) ? html`<button class="danger" @click=${remove}>${parts.icon("trash")}Delete</button>` : nothing}
        </div>
        ${row?.conflict ? html`<p class="notice">This value has conflicting versions.<a class="button" href="#/inbox">Resolve</a></p>` : nothing}
        ${row || what.source ? hero(what) : html`<section class="card">${missing()}</section>`}
        ${device(others)} ${editor()} ${past()} ${versions()} ${facts(what)}
      </div>`;
    },
  };
}
