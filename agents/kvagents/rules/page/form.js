// Making or changing a rule: from a recipe, in the form, or as text. The server checks each edit as `kv plan` would.

import { deletion, edit, offerUndo, sendOrThrow } from "../../edits.js"; // web/static; this file is served below pages/NAME
import { choices } from "./choices.js";
import { emptyForm, ruleFields } from "./editor.js";
import { RECIPES, isSame, limitOf, recipeFields, recognise } from "./recipes.js";
import { explain } from "./sentences.js";

/** @typedef {{path: string, kind: string, type: string, device: string, name: string, room: string}} Point */

const LISTED = 10;
const TYPING_MS = 400;

/**
 * @param {import("../../web/static/kvnode.js").Kv} kv
 * @param {object} options
 * @param {string} options.agent the name of the rules agent
 * @param {Map<string, any>} options.rules the rows of all rules
 * @param {() => import("../../web/static/devices.js").Device[]} options.devices
 * @param {() => Map<string, Point>} options.points by path
 * @param {() => void} options.close
 * @param {{path: string, value: any, dots: string[]}} [options.row] the rule to change, with exact numbers
 * @param {string} [options.base] the `in` that it inherits
 */
export function ruleForm(kv, { agent, rules, devices, points, resolve, close, row, base }) {
  const { api, changed, html, nothing, parts, paths, values, t } = kv;
  const top = `agent.rules.${agent}`;
  const title = row ? values.title(paths.split(row.path)) : t("New rule");
  /** The entry on which the present view builds. */
  let entry = row?.value ?? {};
  /** The present view. `body` returns what the server needs to make the entry. @type {{sort: string, draw: () => any, body: () => object}} */
  let view = { sort: "", draw: () => nothing, body: () => ({}) };
  /** The server's answers about the rule as it is now. */
  let [checked, trial] = [null, null];
  let [wrong, isBusy, edits, needsPlace, outranks] = ["", false, 0, false, entry.rank > 0];
  let timer;

  const element = () => document.querySelector(".rule-form");
  const copyOf = (value) => JSON.parse(JSON.stringify(value));
  const sentences = (rule) => explain(kv, { in: base, ...copyOf(rule) }, (path) => points().get(path), resolve);
  const fields = choices(kv, devices, edited);

  function edited() {
    trial = null;
    wrong = "";
    edits++;
    clearTimeout(timer);
    timer = setTimeout(preview, TYPING_MS);
    changed();
  }

  /** Check a rule whose fields are all filled in. An unfinished one is not worth a complaint yet. */
  async function preview() {
    const mine = edits;
    const answer = element()?.checkValidity() ? await check().catch(() => null) : null;
    if (mine === edits) checked = answer;
    changed();
  }

  // -- the three views -------------------------------------------------------------------------------------------

  function showRecipe(recipe, given) {
    const blanks = recipeFields(kv, recipe, given, fields);
    view = { sort: "recipe", draw: blanks.draw, body: () => ({ entry: { ...entry, ...blanks.build(new FormData(element())) } }) };
  }

  function showForm(form) {
    const inWords = (piece) => sentences({ in: entry.in ?? base, use: entry.use, ...piece }).text;
    view = { sort: "form", draw: ruleFields(kv, form, fields, inWords), body: () => ({ entry, form }) };
  }

  function showText(first) {
    let text = first;
    const draw = () => html`<div class="field"><label for="rule-text">${t("The rule as text")}</label>
      <textarea id="rule-text" class="mono" rows=${Math.min(24, Math.max(6, text.split("\n").length + 1))} spellcheck="false" autocapitalize="none" .value=${text} @input=${(event) => (text = event.target.value)}></textarea></div>`;
    view = { sort: "text", draw, body: () => (text === first ? { entry } : { entry, text }) };
  }

  /** Show the present entry in the form, or as text if that is wanted or the form cannot show it. */
  async function show(asText) {
    const found = await api.ask("calls/rules.form", { method: "POST", body: { path: pathFor(), entry } });
    if (asText || !found.form) showText(found.text);
    else showForm(Object.keys(entry).length ? found.form : emptyForm());
    if (!asText && !found.form) parts.say(t("This rule can be changed only as text."));
    edited();
  }

  const switchView = (asText) =>
    busy(async () => {
      const isUntouched = !edits || (view.sort === "recipe" && !element().checkValidity());
      if (!isUntouched && !element().reportValidity()) return;
      if (!isUntouched) entry = (await check({ mustBeRead: true })).entry;
      outranks = entry.rank > 0;
      await show(asText);
    });

  function choose({ target }) {
    const recipe = RECIPES[target.selectedIndex - 1];
    entry = {};
    if (recipe) showRecipe(recipe, {});
    else showForm(emptyForm());
    checked = null;
  }

  // -- checking and saving ---------------------------------------------------------------------------------------

  /** The rule's path. Without a name, it is called after the first thing that it sets. */
  function pathFor() {
    if (row) return row.path;
    const typed = element()?.elements.name?.value.trim();
    const name = (typed || points().get(checked && sentences(checked.entry).outputs[0])?.name || t("Rule")).replace(/\s+/g, "_");
    let path = `${top}.${paths.escape(name)}`;
    for (let number = 2; !typed && rules.has(path); number++) path = `${top}.${paths.escape(name)}_${number}`;
    return path;
  }

  /** The attributes that have fields beside the view. Null removes one. */
  function extras() {
    const more = {};
    const highest = Math.max(0, ...[...rules.values()].map((other) => Number(other.value?.rank) || 0));
    if (view.sort !== "text" && outranks !== entry.rank > 0) more.rank = outranks ? highest + 1 : null;
    const place = ["latitude", "longitude"].map((name) => kv.numberOf(element()?.elements[name]?.value ?? ""));
    if (!place.includes(undefined)) more.place = place;
    return more;
  }

  /** Ask the server for the entry and its verdict. With `mustBeRead`, a text that is no rule at all is thrown. */
  async function check({ mustBeRead = false } = {}) {
    const body = { path: pathFor(), ...view.body(), more: extras(), zone: Intl.DateTimeFormat().resolvedOptions().timeZone };
    const answer = await api.ask("calls/rules.check", { method: "POST", body, exact: true });
    needsPlace ||= answer.needs_place;
    if (mustBeRead && !answer.entry) throw new Error(answer.problem);
    return answer;
  }

  async function busy(act) {
    [wrong, isBusy] = ["", true];
    changed();
    try {
      await act();
    } catch (error) {
      wrong = error.code === "cas_failed" ? t("Not saved: someone else changed this in the meantime.") : values.explained(error.message);
    }
    isBusy = false;
    changed();
  }

  /** Check the rule, and throw what is wrong with it. */
  async function soundRule() {
    if (!row && rules.has(pathFor())) throw new Error(t("There is a rule of this name already."));
    checked = await check();
    if (checked.problem) throw new Error(checked.is_unfinished ? t("Choose when the rule acts, and what it does.") : checked.problem);
    return { path: pathFor(), entry: checked.entry };
  }

  const replay = () =>
    element().reportValidity() &&
    busy(async () => {
      const mine = edits;
      const found = await api.ask("calls/rules.replay", { method: "POST", body: await soundRule() });
      if (edits === mine) trial = found;
    });

  /** The writes that keep a thermostat's second rule in line with its `next` entry. One that was edited by itself stays. */
  function limitWrites(thermostat, next) {
    const path = `${thermostat}_limit`;
    const present = rules.get(path);
    const isInLine = present ? isSame(present.value, limitOf(copyOf(row?.value ?? {}))) : !row || view.sort === "recipe";
    const value = limitOf(next);
    if (!isInLine || isSame(present?.value, value)) return [];
    return [value ? { path, value, expect: present?.dots ?? [] } : deletion(present)];
  }

  const save = () =>
    busy(async () => {
      const rule = await soundRule();
      const writes = [{ path: rule.path, value: rule.entry, expect: row?.dots ?? [] }, ...limitWrites(rule.path, copyOf(rule.entry))];
      const undo = await sendOrThrow({ writes });
      if (!undo) return;
      const name = kv.values.title(kv.paths.split(rule.path));
      offerUndo(row ? t("Changed {name}.", { name }) : t("Created {name}.", { name }), undo, [t("Saved."), ...checked.rivals.map(rivalry), ...checked.warnings].join(" "));
      close();
    });

  async function remove() {
    const question = { title: t("Delete {name}?", { name: title }), yes: t("Delete") };
    if (await edit([deletion(row), ...limitWrites(row.path, {})], t("Deleted {name}.", { name: title }), question)) close();
  }

  // -- drawing ---------------------------------------------------------------------------------------------------

  const nameOf = (path) => points().get(path)?.name ?? path;
  const list = (names) => new Intl.ListFormat(kv.language).format(names);
  const ruleName = (name) => (name === null ? t("this rule") : `“${values.title([paths.escape(name)])}”`);

  /** Say which other rules set a device, and which wins. */
  function rivalry({ path, others, tiers, keepers, is_guess }) {
    const tier = (names) => (names.length > 1 ? t("whichever of {names} began last", { names: list(names.map(ruleName)) }) : ruleName(names[0]));
    const also = t("{name} is also set by {rules}.", { name: nameOf(path), rules: list(others.map(ruleName)) });
    if (!tiers.length && keepers.length) return `${also} ${t("It follows {rule} while that is active, and otherwise the last one to act.", { rule: ruleName(keepers[0]) })}`;
    if (!tiers.length) return `${also} ${t("The last one to act wins.")}`;
    const order = t("While several are active, it follows {rules}.", { rules: tiers.map(tier).join(`, ${t("then")} `) });
    return [also, order, ...(is_guess ? [t("If that is wrong, let one rule outrank the others.")] : [])].join(" ");
  }

  function verdict() {
    const isSound = checked && !checked.problem;
    const line = (one) => html`<li><time class="quiet">${values.when(values.plain(one.time))}</time><span>${nameOf(one.path)}: ${values.spoken(one.value, values.about(one.path))}</span></li>`;
    const past = () => html`<p>${t("Changes that it would have made in the last 7 days: {count}", { count: trial.count })}</p>
      ${trial.not_recorded.length ? html`<p class="notice">${t("Nothing was recorded for {names}.", { names: trial.not_recorded.map(nameOf).join(", ") })}</p>` : nothing}
      <ol class="logbook">${trial.changes.slice(-LISTED).map(line)}</ol>`;
    const findings = () => html`<p class="sentence">${sentences(checked.entry).text}</p>
      ${checked.rivals.map((one) => html`<p class=${one.is_guess ? "notice" : ""}>${rivalry(one)}</p>`)} ${checked.warnings.map((text) => html`<p class="notice">${text}</p>`)}`;
    const doubt = checked?.problem && !checked.is_unfinished && !wrong && !checked.needs_place ? html`<p class="notice">${checked.problem}</p>` : nothing;
    return html`<div class="replay" role="status">${isSound ? findings() : doubt}${trial ? past() : nothing}</div>`;
  }

  const recipeList = () => html`<div class="field">
    <label for="recipe">${t("Recipe")}</label>
    <select id="recipe" @change=${choose}><option>${t("A rule of your own")}</option>${RECIPES.map((one) => html`<option>${t(one.title)}</option>`)}</select>
  </div>`;

  const placeFields = () => html`<p class="field">${t("To know when the sun rises and sets, the rule needs the position of the house.")}</p><div class="pairs">
    <div class="field"><label for="latitude">${t("Latitude")}</label><input id="latitude" name="latitude" placeholder=${values.number(52.5, 1)} /></div>
    <div class="field"><label for="longitude">${t("Longitude")}</label><input id="longitude" name="longitude" placeholder=${values.number(13.4, 1)} /></div>
  </div>`;

  function rank() {
    if (view.sort === "text" || !(outranks || entry.rank > 0 || checked?.rivals?.some((one) => one.tiers.length))) return nothing;
    return html`<p><label class="actions wins"><input type="checkbox" .checked=${outranks} @input=${(event) => (outranks = event.target.checked)} />${t("It outranks other rules for the same device")}</label></p>`;
  }

  const known = row && recognise(copyOf(entry));
  if (known) showRecipe(known.recipe, known.given);
  else if (row) void busy(() => show(false).then(() => kv.focusSoon(".rule-form :is(select, input, textarea)")));
  else showForm(emptyForm());

  return () => html`<form class="card rule-form" aria-label=${title} @submit=${(event) => (event.preventDefault(), save())} @input=${edited}>
    <h2>${title}<span class="fill"></span>
      ${view.sort === "form" ? nothing : html`<button type="button" class="plain" ?disabled=${isBusy} @click=${() => switchView(false)}>${view.sort === "recipe" ? t("More options") : t("As a form")}</button>`}
      ${view.sort === "text" ? nothing : html`<button type="button" class="plain" ?disabled=${isBusy} @click=${() => switchView(true)}>${t("As text")}</button>`}</h2>
    ${row || Object.keys(entry).length ? nothing : recipeList()} ${kv.repeat([view], (one) => one, (one) => one.draw())} ${needsPlace ? placeFields() : nothing}
    ${row ? nothing : html`<div class="field"><label for="rule-name">${t("Name")}</label><input id="rule-name" name="name" placeholder=${t("optional")} /></div>`}
    ${verdict()} ${rank()} ${wrong ? html`<p class="notice bad offline" role="alert">${wrong}</p>` : nothing}
    <div class="actions">
      <button class="main" ?disabled=${isBusy}>${t("Save")}</button>
      <button type="button" ?disabled=${isBusy} @click=${replay}>${t("Try on last week")}</button>
      <button type="button" @click=${close}>${t("Cancel")}</button>
      ${row ? html`<button type="button" class="danger" @click=${remove}>${parts.icon("trash")}${t("Delete")}</button>` : nothing}
    </div>
  </form>`;
}
