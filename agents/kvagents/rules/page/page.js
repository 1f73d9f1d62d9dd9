// All rules by room, each as a sentence, with its state, its last runs, and buttons to pause, switch and edit it.

import { House, ROOM_ORDER, byName } from "../../devices.js"; // web/static; this file is served below pages/NAME
import { Follower } from "../../follower.js";
import { controls } from "./controls.js";
import { RuleForm } from "./form.js";
import { isEnabled, isRule, roomOf, wordFor } from "./status.js";
import { wordsFor } from "./words.js";

/** @typedef {import("../../web/static/live.js").Row} Row */

const PREFIX = "agent.rules.";
/** @type {Record<string, string>} */
const TONES = { active: "good", paused: "warn", error: "bad", "not running": "bad" };
const MAX_SHOWN = 200;
const MAX_INPUTS = 1000;

/** @param {import("../../web/static/kvnode.js").Kv} kv */
export default function rules(kv) {
  const { api, live, changed, changes, html, nothing, repeat, parts, paths, values, t } = kv;
  /** @type {ReturnType<typeof live.watch> | null} */
  let watch = null;
  /** @type {House | null} */
  let house = null;
  /** @type {RuleForm | null} */
  let form = null;
  let filter = "";
  /** The rules whose traces are open. @type {Set<string>} */
  const traced = new Set();
  const inputs = new Follower();
  const large = new Follower();
  const devices = () => house?.devices ?? [];
  const words = wordsFor(kv, devices);
  const control = controls(kv);

  /** The agent that gets new rules: among those that have rules or run, `house` or else the first, as in making.py. */
  function agentName() {
    /** @type {(rows: Map<string, Row> | undefined, prefix: string) => string[]} */
    const namesIn = (rows, prefix) =>
      [...(rows?.keys() ?? [])].flatMap((path) =>
        path.startsWith(prefix) ? paths.split(path.slice(prefix.length))[0] : [],
      );
    const names = [...namesIn(watch?.rows, PREFIX), ...namesIn(live.house.rows, "@.status.agent.rules.")];
    return names.includes("house") ? "house" : (names[0] ?? "house");
  }

  /** Open the form for a rule, or for a new one. @param {Rule} [rule] */
  const edit = (rule) =>
    changes.perform(`edit ${rule?.path}`, async () => {
      const stored = rule && { ...(await api.read(rule.path)), path: rule.path, title: rule.title };
      if (stored && !stored.value) throw new changes.Refusal(t("This rule has been deleted."));
      if (!(await changes.mayDiscard()) || !watch) return;
      const close = () => {
        if (form !== opened) return; // another form has been opened while this one was being saved
        form = null;
        kv.focusSoon(".page-head button");
      };
      const opened = new RuleForm(kv, { agent: agentName(), rules: watch.rows, devices, words, stored, close });
      form?.abandon();
      form = opened;
      kv.focusSoon(".rule-form :is(select, input)");
    });

  // -- what is known of a rule -----------------------------------------------------------------------------------

  /** @param {Row} row */
  function describe({ path, value: entry }) {
    const name = path.slice(PREFIX.length);
    /** Its own name, and those of the entries from which it inherits. */
    const names = [];
    for (let above = path; above.startsWith(PREFIX); above = paths.parent(above) ?? "")
      names.push(above.slice(PREFIX.length));
    const rows = names.map((one) => live.get(PREFIX + one));
    const chain = [entry, ...rows.slice(1).map((row) => row?.value)];
    const state = large.whole(`@.rules.${name}`) ?? live.get(`@.rules.${name}`)?.value;
    const errors = [...names, ...Object.keys(entry).map((key) => `${name}.${key}`)].map((one) =>
      live.get(`@.errors.rules.${one}`),
    );
    const error = errors.find((row) => row?.value && !row.value.resolved);
    const word = wordFor({
      chain,
      state,
      isPaused: Date.parse(values.plain(entry.paused)) > live.now(),
      isAgentDown:
        live.house.isComplete && live.get(`@.status.agent.rules.${names.at(-1)}`)?.status?.state !== "running",
      hasError: !!error,
    });
    const meaning = words.meaning(path, String(rows.map((row) => row?.dots)));
    // The rule of a week may be named after its device's address.
    const follower = /_week(_\d+)?$/.test(name) && meaning?.follower;
    const title = follower ? t("{name} week", { name: words.phrase(follower) }) : values.title(paths.split(name));
    const text = meaning ? words.sentences(meaning.sentences) : "";
    /** @type {any[]} */
    const runs = Array.isArray(state?.runs) ? state.runs : [];
    return {
      path,
      name,
      title,
      entry,
      chain,
      word,
      meaning,
      text,
      runs,
      error: word === "disabled" ? undefined : error,
    };
  }

  /** @typedef {ReturnType<typeof describe>} Rule */

  /** @param {Rule} rule */
  const passesFilter = ({ path, entry, title, text }) =>
    `${path} ${JSON.stringify(entry)} ${title} ${text}`.toLowerCase().includes(filter.trim().toLowerCase());

  // -- drawing ---------------------------------------------------------------------------------------------------

  /** Rules by room, in the order of the rooms. @param {Rule[]} listed */
  function byRoom(listed) {
    const roomsAt = new Map(devices().flatMap((device) => device.parts.map((part) => [part.path, device.room])));
    const placed = listed.map((rule) => {
      const place = rule.chain.map((entry) => entry?.in).find(Boolean);
      return { rule, room: roomOf(place, rule.meaning ?? { inputs: [], outputs: [] }, (path) => roomsAt.get(path)) };
    });
    const order = [live.get(ROOM_ORDER)?.value ?? []].flat().map((name) => String(name).toLowerCase());
    const rank = (/** @type {string} */ name) => order.indexOf(name.toLowerCase()) + 1 || order.length + 1;
    const rooms = [...new Set(placed.map(({ room }) => room))];
    rooms.sort((a, b) => Number(!a) - Number(!b) || rank(a) - rank(b) || byName(a, b));
    const draw = (/** @type {string} */ room) => {
      const own = placed.filter((one) => one.room === room).map(({ rule }) => rule);
      return html`<section class="stack rules-of-room">
        <h2>${room || t("Whole house")}</h2>
        ${repeat(own, (/** @type {Rule} */ rule) => rule.path, drawRule)}
      </section>`;
    };
    return repeat(rooms, String, draw);
  }

  /** @param {any} run */
  function drawRun(run) {
    const worded = words.run(run);
    if (!worded) return nothing;
    const line = (/** @type {{path?: string, text: string}} */ { path, text }) =>
      path ? html`<a href=${parts.href(path)}>${text}</a>` : text;
    const outcome = run.did === "else" ? t("ended") : t("ran");
    return html`<li class="small">
      <p><strong>${values.when(values.plain(run.time))}</strong> ${outcome}: ${worded.reason}</p>
      ${worded.inputs.map((input) => html`<p class="quiet">${line(input)}</p>`)}
      ${worded.outputs.map((output) => html`<p>${line(output)}</p>`)}
    </li>`;
  }

  /** The present values at some paths. @param {string[]} listed */
  const present = (listed) =>
    listed.map((path) => `${words.name(path)}: ${values.withUnit(live.get(path), values.about(path))}`).join(", ");

  /** Why a rule is not acting now. @param {Rule} rule */
  function reason({ entry, chain, word, meaning }) {
    if (word === "paused") return t("Paused until {time}", { time: values.when(values.plain(entry.paused), false) });
    if (word === "disabled")
      return isEnabled(chain.slice(-1)) ? t("It stays off until it is switched on.") : t("Its agent is switched off.");
    if (word === "not running")
      return t("Its agent is not running. To see how to start it, run: {command}", { command: "kv doctor" });
    if (word !== "waiting") return "";
    return `${t("It is waiting for its condition.")} ${present(meaning?.inputs.filter((path) => live.get(path)) ?? [])}`;
  }

  /** @param {Row} error */
  function drawError(error) {
    const complaint = words.complaint(String(error.value.message));
    const headline = error.explanation?.names?.other ? html`<p>${values.headline(error)}</p>` : nothing;
    return html`<div class="rule-problem">${headline}${complaint ? words.drawComplaint(complaint) : nothing}</div>`;
  }

  /** @param {Rule} rule */
  function lastRuns({ name, entry, meaning, runs }) {
    if (entry.compute) return html`<p>${present(meaning?.outputs ?? [])}</p>`;
    if (!runs.length) return html`<p class="quiet small">${t("Has not run yet")}</p>`;
    const toggle = (/** @type {any} */ event) => {
      if (event.target.open) traced.add(name);
      else traced.delete(name);
      changed();
    };
    return html`<details @toggle=${toggle}>
      <summary class="small">${t("Last run {ago}", { ago: values.ago(values.plain(runs[0].time)) })}</summary>
      <ol class="runs">
        ${traced.has(name) ? runs.map(drawRun) : nothing}
      </ol>
    </details>`;
  }

  /** A second tap on the same spot would undo the first, so it counts for nothing. @param {Rule} rule */
  function buttons(rule) {
    /** @type {(verb: string, act: () => unknown, icon?: unknown) => unknown} */
    const button = (verb, act, icon = nothing) => {
      const tap = (/** @type {MouseEvent} */ event) => event.detail > 1 || act();
      return html`<button aria-label="${verb} ${rule.name}" @click=${tap}>${icon}${verb}</button>`;
    };
    const editing = button(t("Edit"), () => edit(rule), parts.icon("edit"));
    if (!isEnabled(rule.chain.slice(-1))) return editing;
    const isOff = rule.word === "disabled";
    const pausing =
      rule.word === "paused"
        ? button(t("Resume"), () => control.resume(rule))
        : button(t("Pause"), () => control.pause(rule));
    const switching = button(isOff ? t("Switch on") : t("Switch off"), () => control.setEnabled(rule, isOff));
    return html`${isOff ? nothing : pausing}${switching}${editing}`;
  }

  /** @param {Rule} rule */
  function drawRule(rule) {
    const { path, name, title, word, text, error } = rule;
    if (form?.path === path) return form.draw();
    const why = reason(rule);
    return html`<article class="card" aria-label=${name}>
      <div class="rule-head">
        <h3>${title}</h3>
        <span class="tag ${TONES[word] ?? ""}">${t(word)}</span>
      </div>
      <p>${text}</p>
      ${why ? html`<p class="quiet small">${why}</p>` : nothing} ${error ? drawError(error) : nothing}
      <div class="rule-foot">
        ${lastRuns(rule)} ${kv.may("write", path) ? html`<div class="actions">${buttons(rule)}</div>` : nothing}
      </div>
    </article>`;
  }

  function head() {
    const setFilter = (/** @type {any} */ event) => {
      filter = event.target.value;
      changed();
    };
    const mayAdd = !form && watch?.isComplete && kv.may("write", `${PREFIX}${agentName()}.new`);
    return html`<div class="page-head">
      <h1>${t("Rules")}</h1>
      <input
        type="search"
        aria-label=${t("Filter rules")}
        placeholder=${t("Filter")}
        .value=${filter}
        @input=${setFilter}
      />
      <span class="fill"></span>
      ${mayAdd ? html`<button @click=${() => edit()}>${parts.icon("add")}${t("New rule")}</button>` : nothing}
    </div>`;
  }

  function noRules() {
    const hint = html`<p>
      ${t("Make one with “New rule”, or import those of Home Assistant with")} <code>kv rules import FILE</code>.
    </p>`;
    return html`<section class="card">${parts.empty("rules", t("No rules yet"), hint)}</section>`;
  }

  /** The rows of all rules, whole and in order. */
  function storedRules() {
    const rows = [...(watch?.rows.values() ?? [])];
    large.follow(
      rows
        .filter((row) => row.cut)
        .slice(0, MAX_SHOWN)
        .map((row) => paths.pattern(row.path)),
    );
    const whole = rows.map((row) => (row.cut ? { ...row, value: large.whole(row.path) } : row));
    return whole
      .filter((row) => row.path.startsWith(PREFIX) && isRule(row.value))
      .sort((a, b) => a.path.localeCompare(b.path));
  }

  return {
    /** @param {string} rest */
    open(rest) {
      filter = rest;
      house ??= new House();
      watch ??= live.watch({ patterns: ["agent.rules.#", "@.rules.#"] });
    },
    close() {
      if (watch) live.drop(watch);
      house?.close();
      form?.abandon();
      inputs.follow([]);
      large.follow([]);
      watch = house = form = null;
    },
    draw() {
      const all = storedRules();
      const found = (filter ? all.map(describe).filter(passesFilter) : all.slice(0, MAX_SHOWN).map(describe)).slice(
        0,
        MAX_SHOWN,
      );
      // A rule appears with its sentence, which also decides its room.
      const shown = found.filter((rule) => rule.meaning);
      const named = new Set(
        shown.flatMap(({ entry, meaning }) => (entry.compute ? meaning?.outputs : meaning?.inputs) ?? []),
      );
      inputs.follow([...named].slice(0, MAX_INPUTS).map(paths.pattern));
      const count =
        found.length < all.length ? t("Showing {count} of {all}", { count: found.length, all: all.length }) : "";
      const note = shown.length < found.length ? t("Loading") : count;
      return html`<div class="stack">
        ${head()} ${form && !shown.some((rule) => rule.path === form?.path) ? form.draw() : nothing}
        ${watch?.isComplete && !all.length ? noRules() : nothing} ${byRoom(shown)}
        ${note ? html`<p class="quiet" role="status">${note}</p>` : nothing}
      </div>`;
    },
  };
}
