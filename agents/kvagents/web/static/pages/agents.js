// The Agents page: status, values, and configuration forms generated from schemas.

import { agentControls, isSwitchedOff } from "../agent_controls.js";
import { deletion, edit as editHouse, saveDraft } from "../edits.js";
import { attributesOf, field } from "../form.js";
import { inOwnWords } from "../saving.js";

const STATUS = "@.status.agent.";
/** The number of attributes that the editor shows before it is expanded. */
const SHOWN = 8;
const LISTED = 50;
const LOG_MS = 5000;
const FIRST_LINES = 10;
/** The attributes that most people need: for an agent's top entry, and for the entries below it. */
const FIRST = /** @type {Record<string, string[][]>} */ ({
  modbus: [["host", "unit_id", "device", "dest", "interval", "port"], ["register", "register_type", "type", "scale", "kind", "dest", "src"]],
  knx: [["host", "dest"], ["address", "state_address", "dpt", "kind", "dest", "src"]],
  onewire: [["server", "dest", "interval"], ["device", "dest", "kind"]],
  gpio: [["chip", "dest"], ["line", "mode", "kind", "dest", "state", "src"]],
  mqtt: [["dest"], ["topic", "field", "kind", "dest", "command_topic", "src"]],
});

/** Servers take their settings from the command line. @param {string} agent */
const isServer = (agent) => /^(web|broker)\//.test(agent);

/** @typedef {import("../form.js").State & {path: string, dots: string[], name: string, json: string | null, keys: string[], isEdited?: boolean}} Draft */

/** @param {import("../kvnode.js").Kv} kv */
export default function agents(kv) {
  const { api, changes, live, changed, html, nothing, paths, values, parts, t } = kv;
  /** @type {Record<string, any>} */
  let schemas = {};
  /** @type {import("../live.js").Watch[]} */
  let watches = [];
  let loading = Promise.resolve();
  /** @type {import("../live.js").Watch | null} */
  let readings = null;
  let chosen = "";
  /** @type {Draft | null} */
  let draft = null;
  /** @type {{path: string, key: string | null, message: string}[]} */
  let problems = [];
  /** Likely mistakes in the entry that was saved last. @type {string[]} */
  let warnings = [];
  let hasAll = false;
  const saving = new changes.Saving();
  /** The log of the running agent that is shown, oldest line first. @type {{agent: string, rows: any[] | null, isWhole: boolean, stop: () => void} | null} */
  let log = null;

  /** @param {string} rest */
  function open(rest) {
    if (!watches.length) {
      watches = [live.watch({ path: "agent" }), live.watch({ path: "@.sources" })];
      loading = api.load("schemas").then((found) => ((schemas = found), changed()), () => {});
    }
    if (rest !== chosen) {
      draft = null;
      warnings = [];
    }
    chosen = rest;
  }

  function close() {
    watches.forEach((watch) => live.drop(watch));
    watches = [];
    follow([]);
    followLog("");
    draft = null;
  }

  /** @param {string[]} wanted paths whose values are shown */
  function follow(wanted) {
    const former = readings;
    readings = wanted.length ? live.watch({ patterns: wanted.map(paths.pattern) }) : null;
    if (former) live.drop(former);
  }

  /** @param {string} agent empty to stop */
  function followLog(agent) {
    if (agent === (log?.agent ?? "")) return;
    log?.stop();
    log = null;
    if (!agent) return;
    const mine = (log = { agent, rows: /** @type {any[] | null} */ (null), isWhole: false, stop() {} });
    mine.stop = kv.poll(async () => (mine.rows = (await api.ask(`log/${api.place(agent)}`)).rows), LOG_MS);
  }

  /** The configuration path of the agent `KIND/NAME`. */
  const rootOf = (/** @type {string} */ agent) => `agent.${agent.split("/").slice(0, 2).map(paths.escape).join(".")}`;

  /** All agents that have a status or a configuration. One that runs on each host is listed by its instances. */
  function all() {
    /** @type {Map<string, any>} */
    const found = new Map();
    for (const path of watches[0]?.rows.keys() ?? []) {
      const [, kind, name] = paths.split(path);
      if (name) found.set(`${paths.shown(kind)}/${paths.shown(name)}`, null);
    }
    for (const row of live.house.rows.values()) if (row.path.startsWith(STATUS) && typeof (row.status ?? row.value)?.agent === "string") found.set((row.status ?? row.value).agent, { ...row.value, ...row.status });
    for (const [agent, status] of found) if (!status && [...found.keys()].some((other) => other.startsWith(`${agent}/`))) found.delete(agent);
    return [...found].sort(([a], [b]) => (a < b ? -1 : 1));
  }

  /** @param {string} agent */
  function entries(agent) {
    const root = rootOf(agent);
    const rows = [...(watches[0]?.rows.values() ?? [])].filter((row) => paths.isBelow(row.path, root));
    return rows.sort((a, b) => (a.path < b.path ? -1 : 1));
  }

  // -- changing the configuration --------------------------------------------------------------------------------

  /** @param {string} path */
  async function edit(path) {
    await loading;
    const row = live.get(path) ? await parts.attempt(() => api.read(path)) : { value: {}, dots: [] };
    if (!row) return;
    const own = row?.value && typeof row.value === "object" ? row.value : {};
    /** @type {Record<string, any>} */
    const inherited = {};
    const elements = paths.split(path);
    for (let size = 3; size < elements.length; size++) Object.assign(inherited, live.get(elements.slice(0, size).join("."))?.value ?? {});
    const hasSchema = !!schemas[chosen.split("/")[0]];
    // The order is fixed now, so that fields do not move while they are filled in.
    const first = FIRST[chosen.split("/")[0]]?.[elements.length > 3 ? 1 : 0] ?? [];
    const siblings = entries(chosen).filter((one) => paths.split(one.path).length === elements.length);
    const rank = (/** @type {string} */ key) => {
      if (key in own) return -1;
      if (first.includes(key)) return first.indexOf(key);
      return first.length + (siblings.some((one) => Object.hasOwn(one.value ?? {}, key)) ? 0 : key in inherited ? 1 : 2);
    };
    const keys = Object.keys({ ...attributes(), ...own }).sort((a, b) => rank(a) - rank(b));
    draft = { keys, path, name: "", dots: row?.dots ?? [], values: own, texts: {}, inherited, wrong: {}, json: hasSchema ? null : JSON.stringify(own, null, 2) };
    saving.reset();
    problems = [];
    hasAll = false;
    kv.focusSoon(".editor :is(input, select, textarea)");
  }

  const attributes = () => schemas[chosen.split("/")[0]]?.properties ?? {};
  const addEntry = () => edit(`${rootOf(chosen)}.`);

  async function addAgent() {
    await loading;
    const fields = html`<div class="field"><label for="kind">${t("Kind")}</label><select id="kind">${Object.keys(schemas).map((kind) => html`<option>${kind}</option>`)}</select></div>
      <div class="field"><label for="name">${t("Name")}</label><input id="name" value="house" /></div>`;
    async function save() {
      if (!parts.entered("name")) throw new changes.Refusal(t("Give it a name."));
    }
    if (await changes.form({ title: t("New agent"), fields, yes: t("Continue"), save })) kv.go(`#/agents/${parts.entered("kind")}/${encodeURIComponent(parts.entered("name"))}`);
  }

  /**
   * @param {Event} event
   * @param {boolean} [isChecked] false saves an entry that needs others before it is complete
   */
  async function save(event, isChecked = true) {
    event.preventDefault();
    if (!draft) return;
    const mine = draft;
    const path = mine.path.endsWith(".") ? `${mine.path}${mine.name.trim()}` : mine.path;
    const isSaved = await saving.run(async () => {
      if (path.endsWith(".")) throw new changes.Refusal(t("Give it a name."));
      const value = mine.json === null ? await attributesOf(mine, attributes()) : await changes.understand(mine.json, { type: "json", isExact: true });
      const found = isChecked && mine.json === null ? await check(path, value) : [];
      const atField = found.filter((one) => one.path === path && mine.keys.includes(one.key ?? ""));
      mine.wrong = Object.fromEntries(atField.map((one) => [one.key, one.message]));
      problems = found.filter((one) => !atField.includes(one));
      if (found.length) {
        kv.focusSoon(".editor [aria-invalid=true], .editor .notice");
        throw new changes.Cancelled();
      }
      const ifTaken = mine.dots.length ? undefined : t("{name} exists already.", { name: path });
      const write = () => changes.write([{ path, value, expect: mine.dots }], t("Changed {name}.", { name: path }), { toast: t("Saved."), ifTaken });
      await saveDraft(path, write, ({ dots }) => (mine.dots = dots));
    });
    if (isSaved && draft === mine) draft = null;
    if (isSaved) await loadWarnings(path);
  }

  /** This can take seconds, so the answer is dropped if the user has moved on. @param {string} path */
  async function loadWarnings(path) {
    const pending = (warnings = /** @type {string[]} */ ([]));
    const answer = await parts.attempt(() => api.ask(`warnings/${api.place(path)}`));
    if (answer && warnings === pending) warnings = answer.warnings;
    changed();
  }

  /**
   * Return the problems that this entry would have, and those that it would cause in other entries.
   * @param {string} path
   * @param {any} value
   * @returns {Promise<typeof problems>}
   */
  async function check(path, value) {
    const [kind, name] = chosen.split("/");
    const ask = async (/** @type {any} */ given) => (await api.ask("check", { method: "POST", body: { kind, name, entries: { [path]: given } } })).problems;
    const after = await ask(value);
    const before = new Set(after.length ? (await ask(live.get(path)?.value ?? null)).map(JSON.stringify) : []);
    return after.filter((/** @type {any} */ one) => one.path === path || !before.has(JSON.stringify(one)));
  }

  /** @param {string} path */
  async function remove(path) {
    const question = { title: t("Delete this entry?"), body: html`<p class="mono">${path}</p>`, yes: t("Delete") };
    if (await editHouse([deletion(live.get(path) ?? { path })], t("Deleted {name}.", { name: path }), question)) {
      draft = null;
      warnings = [];
    }
    changed();
  }

  // -- drawing ---------------------------------------------------------------------------------------------------

  /** @param {string} agent @param {{state?: string} | undefined} status */
  function stateInWords(agent, status) {
    if (isSwitchedOff(rootOf(agent))) return t("disabled");
    return status ? t(status.state ?? "unknown") : t("not running");
  }

  function list() {
    const found = all();
    if (!found.length) return parts.empty("agents", t("No agents yet"), html`<p>${t("An agent connects devices. It appears here once it is configured.")}</p>`);
    return html`<nav aria-label=${t("Agents")}><ul class="list">
      ${found.map(([agent, status]) => {
        const state = isSwitchedOff(rootOf(agent)) ? "stopped" : (status?.state ?? "unknown");
        return html`<li><a href="#/agents/${encodeURIComponent(agent)}" aria-current=${agent === chosen ? "true" : nothing}>
          <span class="dot ${state}"></span><span class="fill">${agent}</span>
          ${status?.errors ? html`<span class="badge">${status.errors}<span class="hidden-text"> ${t("Errors")}</span></span>` : html`<span class="quiet small">${stateInWords(agent, status)}</span>`}
        </a></li>`;
      })}
    </ul></nav>`;
  }

  /** @param {string} agent */
  function details(agent) {
    const status = all().find(([name]) => name === agent || name.startsWith(`${agent}/`))?.[1];
    const errors = values.openErrors().filter((error) => error.value.subsystem === agent);
    const facts = [
      [t("State"), stateInWords(agent, status)],
      [t("Since"), status?.since && values.when(values.plain(status.since))],
      [t("Host"), status?.host],
      [t("Package"), status?.package && `${status.package} ${status.version ?? ""}`],
    ];
    const written = [...(watches[1]?.rows.values() ?? [])].filter((row) => row.value?.agent === agent);
    const listed = written.slice(0, LISTED).map((row) => row.path.slice("@.sources.".length));
    follow(listed);
    const answers = status?.state === "running" && status.session && kv.may("write", rootOf(agent));
    followLog(answers ? status.agent : "");
    return html`<div class="stack">
      <section class="card"><h2>${agent}</h2><dl class="figures">${facts.map(([name, fact]) => (fact ? html`<div><dt>${name}</dt><dd>${fact}</dd></div>` : nothing))}</dl>
        ${isServer(agent) ? nothing : agentControls(status?.agent ?? agent, rootOf(agent), status?.state === "running")}
        ${status && !["stopped", "lost"].includes(status.state) ? nothing : html`<p class="quiet">${t("Start it on the host with the devices. Once it is configured, this command shows how:")} <code>kv doctor</code></p>`}
      </section>
      ${errors.length ? html`<section class="card"><h2>${t("Errors")}</h2>${errors.map((error) => html`<div class="item"><span class="dot ${error.value.severity}"></span><div><div>${inOwnWords(error.value.message, values.headline(error))}</div><p class="quiet small">${values.plain(error.value.path)}</p></div></div>`)}</section>` : nothing}
      ${warnings.map((text) => html`<div class="notice" role="status">${inOwnWords(text, t("There is a warning."))}</div>`)}
      ${draft ? editor(draft) : configuration(agent)} ${log?.rows ? drawLog(log) : recent(agent)}
      ${written.length
        ? html`<section class="card"><h2>${t("Values")}<span class="quiet small">${written.length}</span></h2>
            <ul class="list">${listed.map((path) => html`<li><a href=${parts.href(path)}><span class="fill">${path}</span><b>${values.withUnit(live.get(path), values.about(path))}</b></a></li>`)}</ul></section>`
        : nothing}
    </div>`;
  }

  /** @param {NonNullable<typeof log>} mine */
  function drawLog(mine) {
    const rows = [...(mine.rows ?? [])].reverse();
    const line = (/** @type {any} */ { time, level, message, error, ...fields }) => html`<li>
      <time class="quiet">${values.when(time)}</time>
      <span lang="en"><span class=${level}>${message}</span> <span class="quiet small">${Object.entries(fields).map(([key, value]) => `${key}=${value}`).join(" ")} ${error?.split("\n").at(-1)}</span></span>
    </li>`;
    return html`<section class="card"><h2>${t("Log")}</h2>
      <ol class="logbook log">${rows.slice(0, mine.isWhole ? undefined : FIRST_LINES).map(line)}</ol>
      ${mine.isWhole || rows.length <= FIRST_LINES ? nothing : html`<button class="plain" @click=${() => ((mine.isWhole = true), changed())}>${t("Show older lines")}</button>`}
    </section>`;
  }

  /**
   * For an agent that cannot be asked for its log: what has gone wrong and come right again, from its error records.
   * @param {string} agent
   */
  function recent(agent) {
    const records = [...live.house.rows.values()].filter((row) => row.path.startsWith("@.errors.") && row.value?.subsystem === agent).map((row) => row.value);
    const lines = records.flatMap(({ opened, resolved, message, path }) => [
      { time: values.plain(opened), text: `${values.plain(path)}: ${message}` },
      { time: values.plain(resolved), text: t("{name} works again", { name: values.plain(path) }) },
    ]);
    const newest = lines.filter((line) => line.time).sort((a, b) => Date.parse(b.time) - Date.parse(a.time)).slice(0, LISTED);
    if (!newest.length) return nothing;
    return html`<section class="card"><h2>${t("Recent problems")}</h2>
      <ol class="logbook">${newest.map((line) => html`<li><time class="quiet">${values.when(line.time)}</time><span>${line.text}</span></li>`)}</ol></section>`;
  }

  /** @param {string} agent */
  function configuration(agent) {
    if (isServer(agent) || !kv.may("read", rootOf(agent))) return nothing;
    const rows = entries(agent);
    const root = rootOf(agent);
    return html`<section class="card">
      <h2>${t("Configuration")}<span class="fill"></span>${rows.length && kv.may("write", root) ? html`<button @click=${addEntry}>${parts.icon("add")}${t("Add")}</button>` : nothing}</h2>
      ${rows.length
        ? html`<ul class="list">${rows.map((row) => html`<li><button @click=${() => edit(row.path)}><span class="fill"><b>${row.path === root ? t("General") : row.path.slice(root.length + 1)}</b><br /><span class="quiet small">${summary(row.value)}</span></span>${parts.icon("edit")}</button></li>`)}</ul>`
        : html`<button @click=${() => edit(root)}>${t("Configure")}</button>`}
    </section>`;
  }

  /** @param {any} value */
  const summary = (value) =>
    Object.entries(value ?? {})
      .map(([key, found]) => `${key}: ${attributes()[key]?.["x-secret"] ? "•••" : values.text(/** @type {any} */ ({ value: found }))}`)
      .join(", ");

  /** @param {Draft} mine */
  function editor(mine) {
    const [properties, { keys }] = [attributes(), mine];
    const shown = keys.filter((key, at) => hasAll || at < SHOWN || key in mine.values || key in mine.texts || key in mine.wrong);
    const isNew = mine.path.endsWith(".");
    return html`<section class="card editor ${mine.isEdited ? "unsaved" : ""}">
      <h2>${isNew ? t("New entry") : mine.path}</h2>
      <form @submit=${save} @input=${() => ((mine.isEdited = true), changed())}>
        ${isNew ? html`<div class="field"><label for="entry">${t("Name")}</label><input id="entry" class="mono" required .value=${mine.name} @input=${(/** @type {any} */ event) => (mine.name = event.target.value)} /><span class="hint">${t("The entry goes below {path}", { path: mine.path.slice(0, -1) })}</span></div>` : nothing}
        ${problems.map((one) => html`<div class="notice bad offline" role="alert" tabindex="-1">${one.path}: ${inOwnWords(one.message, t("This input does not fit."))}</div>`)}
        ${mine.json === null
          ? kv.repeat(shown, String, (/** @type {string} */ key) => field(key, properties[key] ?? {}, mine, changed))
          : html`<div class="field"><label for="json">${t("Attributes")}</label><textarea id="json" class="mono" rows="12" .value=${mine.json} @input=${(/** @type {any} */ event) => (mine.json = event.target.value)}></textarea><span class="hint">${t("JSON. This kind of agent is not installed here, so nothing checks it.")}</span></div>`}
        ${mine.json === null && shown.length < keys.length ? html`<p><button type="button" class="plain" @click=${() => ((hasAll = true), changed())}>${t("{count} more attributes", { count: keys.length - shown.length })}</button></p>` : nothing}
        ${saving.notice()}
        <div class="actions">
          ${kv.may("write", rootOf(chosen)) ? html`<button class="main">${t("Save")}</button>` : nothing}<button type="button" @click=${() => ((draft = null), changed())}>${t("Cancel")}</button>
          ${mine.json === null && (problems.length || Object.keys(mine.wrong).length) ? html`<button type="button" @click=${(/** @type {Event} */ event) => save(event, false)}>${t("Save anyway")}</button>` : nothing}
          ${mine.dots.length && kv.may("write", mine.path) ? html`<button type="button" class="danger" @click=${() => remove(mine.path)}>${parts.icon("trash")}${t("Delete")}</button>` : nothing}
        </div>
      </form>
    </section>`;
  }

  return {
    open,
    close,
    draw() {
      if (!chosen && watches[0].isComplete && live.house.isComplete) chosen = all()[0]?.[0] ?? "";
      return html`<div class="page-head">
          <h1>${t("Agents")}</h1>
          <span class="fill"></span>${kv.may("write", "agent.kind.name") ? html`<button @click=${addAgent}>${parts.icon("add")}${t("New agent")}</button>` : nothing}
        </div>
        <div class=${chosen ? "split" : ""}><section class="card">${list()}</section>${chosen && watches[0].isComplete ? details(chosen) : nothing}</div>`;
    },
  };
}
