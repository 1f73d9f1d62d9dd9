// All rules by room, each as a sentence, with its state, its last runs, and buttons to pause and edit it.

import { House, ROOM_ORDER, byName, spokenNames } from "../../devices.js"; // web/static; this file is served below pages/NAME
import { Follower } from "../../follower.js";
import { ruleForm } from "./form.js";
import { resolver } from "./names.js";
import { explain, explainRun } from "./sentences.js";

/** @typedef {import("../../web/static/live.js").Row} Row */

const PREFIX = "agent.rules.";
const MARKS_A_RULE = ["during", "while", "when", "at", "do", "else", "compute"];
const PAUSE_HOURS = { "1 hour": 1, "2 hours": 2, "8 hours": 8, "1 day": 24, "1 week": 168 };
/** @type {Record<string, string>} */
const TONES = { active: "good", paused: "warn", error: "bad", "not running": "bad" };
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
  const [inputs, large] = [new Follower(), new Follower()];
  let house = null;
  let known = { devices: null, points: new Map() };
  /** The open form. `path` is that of the rule that it changes. @type {{path?: string, draw: () => any} | null} */
  let form = null;

  /** The points of the house, by path, with names for sentences and lists. */
  function points() {
    if (known.devices === house.devices) return known.points;
    const names = spokenNames(house.devices);
    const pointOf = (device, part) => ({ path: part.path, kind: part.kind, type: device.type, device: device.path, name: names.get(part.path), room: device.room });
    // A rule may also name a main part by the path of its device.
    const aliases = house.devices.filter((device) => device.isEveryday).map((device) => [device.path, pointOf(device, device.main)]);
    const own = house.devices.flatMap((device) => device.parts.map((part) => [part.path, pointOf(device, part)]));
    known = { devices: house.devices, points: new Map([...aliases, ...own]) };
    return known.points;
  }

  const resolve = resolver(kv, points);

  /** The agent that gets new rules: one that has rules, or one that runs. */
  function agentName() {
    const running = [...live.house.rows.keys()].find((path) => path.startsWith("@.status.agent.rules."));
    return paths.split([...watch.rows.keys()].find((path) => path.startsWith(PREFIX)) ?? "")[2] ?? paths.split(running ?? "")[4] ?? "house";
  }

  /** Open the form for a rule, or for a new one. */
  async function edit({ row: shown, base } = {}) {
    const row = shown && (await parts.attempt(async () => ({ ...(await api.read(shown.path)), path: shown.path })));
    if ((shown && !row?.value) || !watch) return;
    const agent = row ? paths.split(row.path)[2] : agentName();
    const close = () => {
      if (form?.draw !== draw) return; // another form has been opened while this one was being saved
      form = null;
      kv.focusSoon(".page-head button");
    };
    const draw = ruleForm(kv, { agent, rules: watch.rows, devices: () => house.devices, points, resolve, row, base, close });
    form = { path: row?.path, draw };
    kv.focusSoon(".rule-form :is(select, input)");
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
    const state = large.whole(`@.rules.${name}`) ?? live.get(`@.rules.${name}`)?.value;
    /** The rule and the entries above it, from which it inherits. */
    const chain = [];
    for (let path = row.path; path.startsWith(PREFIX); path = paths.parent(path) ?? "") chain.push(path.slice(PREFIX.length));
    const attributes = Object.keys(row.value).map((key) => `${name}.${key}`);
    const error = [...chain, ...attributes].map((one) => live.get(`@.errors.rules.${one}`)).find((one) => one?.value && !one.value.resolved);
    const enabled = chain.map((one) => live.get(PREFIX + one)?.value?.enabled).find((one) => one !== undefined);
    const status = live.get(`@.status.agent.rules.${chain.at(-1)}`)?.status;
    let word = "when" in row.value || "at" in row.value || "compute" in row.value ? "ready" : state?.active ? "active" : "waiting";
    if (enabled === false) word = "disabled";
    else if (Date.parse(text(row.value.paused)) > live.now()) word = "paused";
    else if (live.house.isComplete && status?.state !== "running") word = "not running";
    else if (error) word = "error";
    else if (!state && !row.value.compute) word = "new";
    const base = chain.map((one) => live.get(PREFIX + one)?.value?.in).find(Boolean);
    const said = explain(kv, { in: base, ...row.value }, (path) => points().get(path), resolve);
    return { row, base, name, word, said, room: roomOf(row.value.in ?? base, said), problem: error, runs: Array.isArray(state?.runs) ? state.runs : [] };
  }

  /** The room that a rule names, or the one whose devices it sets, or else reads. It has none if it sets several. */
  function roomOf(place, { outputs, inputs }) {
    if (typeof place === "string" && /^\p{Lu}[^.]*$/u.test(place)) return place;
    const roomsAt = (listed) => [...new Set(listed.map((path) => points().get(path)?.room).filter(Boolean))];
    const rooms = roomsAt(outputs).length ? roomsAt(outputs) : roomsAt(inputs);
    return rooms.length === 1 ? rooms[0] : "";
  }

  /** Rules by room, in the order of the rooms. @param {ReturnType<typeof describe>[]} described */
  function byRoom(described) {
    const order = [live.get(ROOM_ORDER)?.value ?? []].flat().map((name) => String(name).toLowerCase());
    const rank = (name) => order.indexOf(name.toLowerCase()) + 1 || order.length + 1;
    const rooms = [...new Set(described.map((rule) => rule.room))].sort((a, b) => Number(!a) - Number(!b) || rank(a) - rank(b) || byName(a, b));
    const draw = (room) => html`<section class="stack rules-of-room">
      <h2>${room || t("Whole house")}</h2>${repeat(described.filter((rule) => rule.room === room), (rule) => rule.name, drawRule)}
    </section>`;
    return repeat(rooms, (room) => room, draw);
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
  const link = (path) => (path.includes(" ") ? path : html`<a href=${parts.href(path)}>${points().get(path)?.name ?? path}</a>`);
  const valueAt = (/** @type {string} */ path, /** @type {any} */ value) => values.spoken(value, values.about(path));

  /** @param {any} run */
  function drawRun(run) {
    const { reason, groupInput } = explainRun(kv, run.inputs ?? {}, (path) => points().get(path));
    return html`<li class="small">
      <p><strong>${values.when(values.plain(run.time))}</strong> ${run.did === "else" ? t("ended") : t("ran")}: ${[run.why, ...(run.chose ?? [])].map(reason).join("; ")}</p>
      ${Object.entries(run.inputs ?? {}).map(([name, one]) => html`<p class="quiet">${one.of.includes(" ") ? groupInput(name, one.trouble ?? one.value) : html`${link(one.of)} ${t("was {value}", { value: one.trouble ?? valueAt(one.of, one.value) })}`}</p>`)}
      ${Object.entries(run.wrote ?? {}).map(([path, value]) => html`<p>${link(path)} ${t("was set to {value}", { value: valueAt(path, value) })}</p>`)}
      ${Object.entries(run.sent ?? {}).map(([path, value]) => html`<p>${t("sent to {name}: {message}", { name: points().get(path)?.name ?? path, message: valueAt(path, value) })}</p>`)}
    </li>`;
  }

  /** Why a rule is not acting now. @param {ReturnType<typeof describe>} rule */
  function reason({ row, word, said }) {
    if (word === "paused") return t("Paused until {time}", { time: values.when(text(row.value.paused)) });
    if (word === "disabled") return t("It is disabled in its configuration.");
    if (word === "not running") return t("Its agent is not running. To see how to start it, run: {command}", { command: "kv doctor" });
    return word === "waiting" ? `${t("It is waiting for its condition.")} ${present(said.inputs.filter((path) => live.get(path)))}` : "";
  }

  /** @param {string[]} listed */
  const present = (listed) => listed.map((path) => `${points().get(path)?.name ?? path}: ${values.withUnit(live.get(path), values.about(path))}`).join(", ");

  /** @param {ReturnType<typeof describe>} rule */
  function lastRuns({ name, said, runs }) {
    if (said.results.length) return html`<p>${present(said.results)}</p>`;
    if (!runs.length) return html`<p class="quiet small">${t("Has not run yet")}</p>`;
    const toggle = (/** @type {any} */ event) => (traced[event.target.open ? "add" : "delete"](name), changed());
    return html`<details @toggle=${toggle}>
      <summary class="small">${t("Last run {ago}", { ago: values.ago(values.plain(runs[0].time)) })}</summary>
      <ol class="runs">${traced.has(name) ? runs.map(drawRun) : nothing}</ol>
    </details>`;
  }

  /** @param {ReturnType<typeof describe>} rule */
  function drawRule(rule) {
    const { row, name, word, said, problem } = rule;
    if (form?.path === row.path) return form.draw();
    // The rule of a week may be named after its device's address.
    const title = said.follower && /_week(_\d+)?$/.test(name) ? t("{name} week", { name: said.follower }) : values.title(paths.split(name));
    const isPaused = word === "paused";
    const verb = isPaused ? t("Resume") : t("Pause");
    return html`<article class="card" aria-label=${name}>
      <div class="rule-head">
        <h3>${title}</h3>
        <span class="tag ${TONES[word] ?? ""}">${t(word)}</span>
      </div>
      <p>${said.text}</p>
      ${reason(rule) ? html`<p class="quiet small">${reason(rule)}</p>` : nothing}
      ${problem ? html`<p class="rule-problem">${problem.explanation?.names?.other ? html`${values.headline(problem)}<br />` : nothing}<span class="small">${problem.value.message}</span></p>` : nothing}
      <div class="rule-foot">
        ${lastRuns(rule)}
        ${kv.may("write", row.path)
          ? html`<div class="actions"><button aria-label="${verb} ${name}" @click=${() => (isPaused ? setPause(row) : pause(row))}>${verb}</button>
              <button aria-label="${t("Edit")} ${name}" @click=${() => edit(rule)}>${parts.icon("edit")}${t("Edit")}</button></div>`
          : nothing}
      </div>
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
      large.follow([]);
      watch = house = form = null;
    },
    draw() {
      const rows = [...(watch?.rows.values() ?? [])];
      large.follow(rows.filter((row) => row.cut).slice(0, MAX_SHOWN).map((row) => paths.pattern(row.path)));
      const all = rows
        .map((row) => (row.cut ? { ...row, value: large.whole(row.path) } : row))
        .filter((row) => row.path.startsWith(PREFIX) && MARKS_A_RULE.some((key) => Object.hasOwn(row.value ?? {}, key)));
      const found = all.filter((row) => !filter || `${row.path} ${text(row.value)} ${describe(row).said.text}`.toLowerCase().includes(filter.toLowerCase()));
      const shown = found.sort((a, b) => a.path.localeCompare(b.path)).slice(0, MAX_SHOWN).map(describe);
      inputs.follow([...new Set(shown.flatMap(({ said }) => [...said.inputs, ...said.results]))].filter((path) => /^\w+(\.\w+)*$/.test(path)).slice(0, MAX_INPUTS));
      const hint = html`<p>${t("Make one with “New rule”, or import those of Home Assistant with")} <code>kv rules import FILE</code>.</p>`;
      return html`<div class="stack">
        <div class="page-head">
          <h1>${t("Rules")}</h1>
          <input type="search" aria-label=${t("Filter rules")} placeholder=${t("Filter")} .value=${filter}
            @input=${(/** @type {any} */ event) => ((filter = event.target.value), changed())} />
          <span class="fill"></span>
          ${!form && watch?.isComplete && kv.may("write", `${PREFIX}${agentName()}.new`) ? html`<button @click=${() => edit()}>${parts.icon("add")}${t("New rule")}</button>` : nothing}
        </div>
        ${form && !shown.some((rule) => rule.row.path === form.path) ? form.draw() : nothing}
        ${watch?.isComplete && !all.length ? html`<section class="card">${parts.empty("rules", t("No rules yet"), hint)}</section>` : nothing}
        ${byRoom(shown)}
        ${shown.length < all.length ? html`<p class="quiet" role="status">${t("Showing {count} of {all}", { count: shown.length, all: all.length })}</p>` : nothing}
      </div>`;
    },
  };
}
