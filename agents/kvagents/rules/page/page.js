// All rules, each as a sentence, with its state, its last runs, and a button to pause it.

import { House, labelOf } from "../../devices.js"; // web/static; this file is served below pages/NAME
import { Follower } from "../../follower.js";
import { recipeForm } from "./recipes.js";
import { explain } from "./sentences.js";

/** @typedef {import("../../web/static/live.js").Row} Row */

const PREFIX = "agent.rules.";
const MARKS_A_RULE = ["during", "while", "when", "at", "do", "else", "compute"];
const PAUSE_HOURS = { "1 hour": 1, "2 hours": 2, "8 hours": 8, "1 day": 24, "1 week": 168 };
/** @type {Record<string, string>} */
const TONES = { on: "good", paused: "warn", error: "bad", "not running": "bad" };
const MAX_SHOWN = 200;
const MAX_INPUTS = 1000;

/** @param {import("../../web/static/kvnode.js").Kv} kv */
export default function rules(kv) {
  const { api, live, changed, html, nothing, repeat, parts, paths, values, t } = kv;
  /** @type {ReturnType<typeof live.watch> | null} */
  let watch = null;
  let filter = "";
  /** The rules whose traces are open. */
  const traced = new Set();
  const inputs = new Follower();
  let house = null;
  let known = { devices: null, points: new Map() };
  /** Draws the form for a new rule, while it is open. */
  let form = null;

  /** The points of the house, by path, with names for sentences and lists. */
  function points() {
    if (known.devices === house.devices) return known.points;
    const found = house.devices.flatMap((device) =>
      device.parts.map((part) => {
        const name = [device.room, device.name, part === device.main ? "" : labelOf(part)].filter((word, at, all) => word && !all[at + 1]?.toLowerCase().startsWith(word.toLowerCase()));
        return [part.path, { kind: part.kind, name: name.join(" "), isOutput: !part.source || !!part.source.set }];
      }),
    );
    known = { devices: house.devices, points: new Map(found.sort(([, a], [, b]) => a.name.localeCompare(b.name))) };
    return known.points;
  }

  /** The agent that gets new rules: one that has rules, or one that runs. */
  function agentName() {
    const running = [...live.house.rows.keys()].find((path) => path.startsWith("@.status.agent.rules."));
    return paths.split([...watch.rows.keys()].find((path) => path.startsWith(PREFIX)) ?? "")[2] ?? paths.split(running ?? "")[4] ?? "house";
  }

  function create() {
    form = recipeForm(kv, agentName(), watch.rows, points, () => ((form = null), changed()));
    kv.focusSoon("#recipe");
  }

  /** @type {(value: any) => string} */
  const text = (value) => {
    const plain = values.plain(value);
    if (Array.isArray(plain)) return plain.map(text).join("; ");
    if (plain === null || typeof plain !== "object") return String(plain);
    return Object.entries(plain).map(([key, inner]) => `${key}: ${text(inner)}`).join(", ");
  };

  /** @param {Row} row */
  function describe(row) {
    const name = row.path.slice(PREFIX.length);
    const state = live.get(`@.rules.${name}`)?.value;
    /** The rule and the entries above it, from which it inherits. */
    const chain = [];
    for (let path = row.path; path.startsWith(PREFIX); path = paths.parent(path) ?? "") chain.push(path.slice(PREFIX.length));
    const error = chain.map((one) => live.get(`@.errors.rules.${one}`)?.value).find((one) => one && !one.resolved);
    const enabled = chain.map((one) => live.get(PREFIX + one)?.value?.enabled).find((one) => one !== undefined);
    const status = live.get(`@.status.agent.rules.${chain.at(-1)}`)?.value;
    let word = "when" in row.value || "at" in row.value || "compute" in row.value ? "ready" : state?.active ? "on" : "off";
    if (enabled === false) word = "disabled";
    else if (Date.parse(text(row.value.paused)) > live.now()) word = "paused";
    else if (live.house.isComplete && values.stateOf(status, live.now()) !== "running") word = "not running";
    else if (error) word = "error";
    else if (!state) word = "new";
    const base = chain.map((one) => live.get(PREFIX + one)?.value?.in).find(Boolean);
    const said = explain(kv, { in: base, ...row.value }, (path) => points().get(path)?.name);
    return { row, name, word, said, problem: error?.message, runs: Array.isArray(state?.runs) ? state.runs : [] };
  }

  /** @param {Row} row */
  async function pause(row) {
    let hours = 1;
    const choice = html`<div class="field">
      <label for="pause">${t("For")}</label>
      <select id="pause" @change=${(/** @type {any} */ event) => (hours = Number(event.target.value))}>
        ${Object.entries(PAUSE_HOURS).map(([label, length]) => html`<option value=${length}>${t(label)}</option>`)}
      </select>
    </div>`;
    if (await parts.confirm(values.title(paths.split(row.path)), choice, t("Pause"))) {
      await setPause(row, new Date(live.now() + hours * 3_600_000).toISOString());
    }
  }

  /** @type {(row: Row, until?: string) => Promise<unknown>} */
  const setPause = (row, until) => {
    const { paused: _, ...entry } = row.value;
    return parts.attempt(() => api.set(row.path, until ? { ...entry, paused: until } : entry, row.dots));
  };

  /** @param {string} path a path, or a group such as `any home.people.+` */
  const link = (path) => (path.includes(" ") ? path : html`<a href=${parts.href(path)}>${path}</a>`);

  /** @param {any} run */
  function drawRun(run) {
    return html`<li class="small">
      <p><strong>${values.when(values.plain(run.time))}</strong> ${run.did === "else" ? t("ended") : t("ran")}: ${run.why}</p>
      ${Object.values(run.inputs ?? {}).map((one) => html`<p class="quiet">${link(one.of)} ${t("was {value}", { value: one.trouble ?? text(one.value) })}</p>`)}
      ${Object.entries(run.wrote ?? {}).map(([path, value]) => html`<p>set ${link(path)} to ${text(value)}</p>`)}
      ${Object.entries(run.sent ?? {}).map(([path, value]) => html`<p>sent to ${path}: ${text(value)}</p>`)}
    </li>`;
  }

  /** Why a rule is not acting now. @param {ReturnType<typeof describe>} rule */
  function reason({ row, name, word, said }) {
    if (word === "paused") return t("Paused until {time}", { time: values.when(text(row.value.paused)) });
    if (word === "disabled") return t("It is disabled in its configuration.");
    if (word === "not running") return t("Its agent is not running. Start it with: {command}", { command: `kv agent run rules ${paths.split(name)[0]}` });
    if (word !== "off") return "";
    const present = said.inputs.filter((path) => live.get(path)).map((path) => `${points().get(path)?.name ?? path}: ${values.withUnit(live.get(path), values.about(path))}`);
    return [t("It is waiting for its condition."), present.join(", ")].join(" ");
  }

  /** @param {ReturnType<typeof describe>} rule */
  function drawRule(rule) {
    const { row, name, word, said, problem, runs } = rule;
    const title = values.title(paths.split(name));
    const isPaused = word === "paused";
    const verb = isPaused ? t("Resume") : t("Pause");
    const toggle = (/** @type {any} */ event) => (traced[event.target.open ? "add" : "delete"](name), changed());
    return html`<article class="card" aria-label=${name}>
      <div class="rule-head">
        <h2>${title}</h2>
        <span class="tag ${TONES[word] ?? ""}">${t(word)}</span>
        ${kv.may("write", row.path) ? html`<button aria-label="${verb} ${name}" @click=${() => (isPaused ? setPause(row) : pause(row))}>${verb}</button>` : nothing}
      </div>
      <p>${said.text}</p>
      ${reason(rule) ? html`<p class="quiet small">${reason(rule)}</p>` : nothing}
      ${problem ? html`<p class="rule-problem">${problem}</p>` : nothing}
      ${runs.length
        ? html`<details @toggle=${toggle}>
            <summary class="small">${t("Last run {ago}", { ago: values.ago(values.plain(runs[0].time)) })}</summary>
            <ol class="runs">${traced.has(name) ? runs.map(drawRun) : nothing}</ol>
          </details>`
        : html`<p class="quiet small">${t("Has not run yet")}</p>`}
      ${kv.may("write", row.path) ? html`<p class="small"><a href=${parts.href(row.path)}>${t("Edit or delete")}</a></p>` : nothing}
    </article>`;
  }

  return {
    open(rest) {
      filter = rest;
      house ??= new House();
      watch ??= live.watch({ patterns: ["agent.rules.#", "@.rules.#"] });
    },
    close() {
      if (watch) live.drop(watch);
      house?.close();
      inputs.follow([]);
      watch = house = form = null;
    },
    draw() {
      const all = [...(watch?.rows.values() ?? [])].filter(
        (row) => row.path.startsWith(PREFIX) && MARKS_A_RULE.some((key) => Object.hasOwn(row.value ?? {}, key)),
      );
      const found = all.filter((row) => !filter || `${row.path} ${text(row.value)}`.toLowerCase().includes(filter.toLowerCase()));
      const shown = found.sort((a, b) => a.path.localeCompare(b.path)).slice(0, MAX_SHOWN).map(describe);
      inputs.follow([...new Set(shown.flatMap((rule) => rule.said.inputs))].filter((path) => /^\w+(\.\w+)*$/.test(path)).slice(0, MAX_INPUTS));
      const hint = html`<p>${t("Make one from a recipe, or import those of Home Assistant with")} <code>kv rules import FILE</code>.</p>`;
      return html`<div class="stack">
        <div class="page-head">
          <h1>${t("Rules")}</h1>
          <input type="search" aria-label=${t("Filter rules")} placeholder=${t("Filter")} .value=${filter}
            @input=${(/** @type {any} */ event) => ((filter = event.target.value), changed())} />
          <span class="fill"></span>
          ${!form && watch?.isComplete && kv.may("write", `${PREFIX}${agentName()}.new`) ? html`<button @click=${create}>${parts.icon("add")}${t("New rule")}</button>` : nothing}
        </div>
        ${form?.() ?? nothing}
        ${watch?.isComplete && !all.length ? html`<section class="card">${parts.empty("rules", t("No rules yet"), hint)}</section>` : nothing}
        ${repeat(shown, (rule) => rule.name, drawRule)}
        ${shown.length < all.length ? html`<p class="quiet" role="status">Showing ${shown.length} of ${all.length} rules</p>` : nothing}
      </div>`;
    },
  };
}
