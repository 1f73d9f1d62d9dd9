// The form for a new rule: a recipe, its blanks, and a replay of the last week before it is saved.

import { explain } from "./sentences.js";

const SWITCHES = ["light", "switch", "fan"];
const NOTIFY = "home.notify";
const input = (label, kinds) => ({ label, kinds });
const output = (label, kinds) => ({ label, kinds, isOutput: true });

/** A blank with `kinds` is a point; the others have an `initial` number or text. */
const RECIPES = [
  {
    title: "Light on motion",
    blanks: { sensor: input("Sensor", ["motion", "presence", "open"]), lamp: output("Light", SWITCHES), minutes: { label: "Minutes until off", initial: 5 } },
    rule: ({ sensor, lamp, minutes }) => ({ use: { sensor, lamp }, while: "sensor", linger: `${minutes} min`, do: { lamp: true }, else: { lamp: false } }),
  },
  {
    title: "Thermostat",
    blanks: { temp: input("Sensor", ["temperature"]), heater: output("Heater", SWITCHES), goal: { label: "Target temperature", initial: 21 } },
    rule: ({ temp, heater, goal }) => ({ use: { temp, heater }, while: `temp < ${+(goal - 0.3).toFixed(2)}`, until: `temp > ${+(goal + 0.3).toFixed(2)}`, do: { heater: true }, else: { heater: false } }),
  },
  {
    title: "Time switch",
    blanks: { device: output("Device", SWITCHES), from: { label: "From", initial: "18:00", type: "time" }, to: { label: "Until", initial: "23:00", type: "time" } },
    rule: ({ device, from, to }) => ({ use: { device }, during: `${from}..${to}`, do: { device: true }, else: { device: false } }),
  },
  {
    title: "Move a blind every day",
    blanks: { blind: output("Cover", ["cover"]), time: { label: "Time", initial: "07:00", type: "time" }, position: { label: "Percent open", initial: 100 } },
    rule: ({ blind, time, position }) => ({ use: { blind }, at: time, do: { blind: position } }),
  },
  {
    title: "Message if left open",
    blanks: { door: input("Window or door", ["open"]), minutes: { label: "After minutes", initial: 10 }, message: { label: "Message", initial: "" } },
    rule: ({ door, minutes, message }) => ({ use: { door }, while: "door", for: `${minutes} min`, do: { event: { [NOTIFY]: message } } }),
  },
];

/**
 * @param {import("../../web/static/kvnode.js").Kv} kv
 * @param {string} agent the name of the rules agent that gets the rule
 * @param {Map<string, any>} rules the rows of the other rules
 * @param {() => Map<string, {kind: string, name: string, isOutput: boolean}>} points by path
 * @param {() => void} close
 */
export function recipeForm(kv, agent, rules, points, close) {
  const { api, changed, html, nothing, parts, paths, values, t } = kv;
  let recipe = RECIPES[0];
  let entry = null;
  let name = "";
  let replayed = null;
  let [wrong, isBusy] = ["", false];
  const nameOf = (/** @type {string} */ path) => points().get(path)?.name;

  const topRank = () => Math.max(0, ...[...rules.values()].map((row) => Number(row.value?.rank) || 0));

  /** @param {any} event */
  async function replay(event) {
    event.preventDefault();
    const form = new FormData(event.target);
    const given = {};
    for (const [key, blank] of Object.entries(recipe.blanks)) {
      given[key] = typeof blank.initial === "number" ? kv.numberOf(form.get(key)) : form.get(key);
      if (given[key] === undefined) return ((wrong = t("{text} is not a number.", { text: form.get(key) })), changed());
    }
    const rule = recipe.rule(given);
    const lacksZone = ("at" in rule || "during" in rule) && !rules.get(`agent.rules.${agent}`)?.value?.zone;
    if (lacksZone) rule.zone = Intl.DateTimeFormat().resolvedOptions().timeZone;
    const mine = (entry = { ...rule, ...(form.has("wins") && { rank: topRank() + 1 }) });
    [name, wrong, isBusy] = [form.get("name").trim().replace(/\s+/g, "_"), "", true];
    changed();
    try {
      const found = await api.ask("calls/rules.replay", { method: "POST", body: { agent, name, entry } });
      if (entry === mine) replayed = found;
    } catch (error) {
      wrong = error.message;
    }
    isBusy = false;
    changed();
  }

  async function save() {
    const path = `agent.rules.${agent}.${paths.escape(name)}`;
    if (rules.has(path)) wrong = t("There is a rule of this name already.");
    else if (await parts.attempt(() => api.set(path, entry, []))) close();
    changed();
  }

  function field([key, blank]) {
    const id = `blank-${key}`;
    const fitting = blank.kinds && [...points()].filter(([, point]) => blank.kinds.includes(point.kind) && (point.isOutput || !blank.isOutput));
    return html`<div class="field">
      <label for=${id}>${t(blank.label)}</label>
      ${fitting
        ? html`<select id=${id} name=${key} required>${kv.repeat(fitting, ([path]) => path, ([path, point]) => html`<option value=${path}>${point.name}</option>`)}</select>
            ${fitting.length ? nothing : html`<span class="hint">${t("The house has no such device.")}</span>`}`
        : html`<input id=${id} name=${key} required type=${blank.type ?? "text"} inputmode=${typeof blank.initial === "number" ? "decimal" : nothing} value=${blank.initial} />`}
    </div>`;
  }

  function result() {
    const line = (one) => html`<li><time class="quiet">${values.when(values.plain(one.time))}</time><span>${nameOf(one.path) ?? one.path}: ${values.text(one)}</span></li>`;
    return html`<div class="replay" role="status">
      <p><strong>${explain(kv, entry, nameOf).text}</strong></p>
      <p>${t("Changes that it would have made in the last 7 days: {count}", { count: replayed.count })}</p>
      ${replayed.not_recorded.length ? html`<p class="notice">${t("Nothing was recorded for {names}.", { names: replayed.not_recorded.map((path) => nameOf(path) ?? path).join(", ") })}</p>` : nothing}
      <ol class="logbook">${replayed.changes.slice(-10).map(line)}</ol>
    </div>`;
  }

  return () => html`<form class="card" aria-label=${t("New rule")} @submit=${replay} @input=${() => ((entry = replayed = null), changed())}>
    <h2>${t("New rule")}</h2>
    <div class="field">
      <label for="recipe">${t("Recipe")}</label>
      <select id="recipe" @change=${(event) => ((recipe = RECIPES[event.target.selectedIndex]), changed())}>${RECIPES.map((one) => html`<option>${t(one.title)}</option>`)}</select>
    </div>
    ${kv.repeat(Object.entries(recipe.blanks), ([key]) => `${recipe.title} ${key}`, field)}
    <div class="field"><label for="rule-name">${t("Name")}</label><input id="rule-name" name="name" required pattern=".*\\S.*" /></div>
    <p><label class="actions wins"><input type="checkbox" name="wins" />${t("It outranks other rules for the same device")}</label></p>
    ${wrong ? html`<p class="notice bad offline" role="alert">${wrong}</p>` : nothing} ${replayed ? result() : nothing}
    <div class="actions">
      <button class=${replayed ? "" : "main"} ?disabled=${isBusy}>${t("Try on last week")}</button>
      ${replayed ? html`<button type="button" class="main" @click=${save}>${t("Save")}</button>` : nothing}
      <button type="button" @click=${close}>${t("Cancel")}</button>
    </div>
  </form>`;
}
