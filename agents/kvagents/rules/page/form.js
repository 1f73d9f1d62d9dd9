// Making or changing a rule: from a recipe, in the form, or as text. The server checks each edit as `kv plan` would.

import { choices } from "./choices.js";
import { companions } from "./controls.js";
import { Typed, understood, withPlainNumbers } from "./drafts.js";
import { emptyForm, ruleFields, visiblePart } from "./editor.js";
import { RECIPES, canShow, recipeFields } from "./recipes.js";
import { verdicts } from "./verdict.js";

/** @typedef {import("./verdict.js").Checked} Checked */
/** @typedef {{sort: "loading" | "recipe" | "form" | "text", draw: () => unknown, body: () => object}} View `body` has what the server needs to make the entry. */
/**
 * @typedef {object} Options
 * @property {string} agent gets the rule, if it is new
 * @property {Map<string, import("../../web/static/live.js").Row>} rules the rows of all rules
 * @property {() => import("../../web/static/devices.js").Device[]} devices
 * @property {import("./words.js").Words} words
 * @property {{path: string, title: string, value?: any, dots: string[]}} [stored] the rule to change, with exact numbers
 * @property {() => void} close
 */

const TYPING_MS = 400;
const PLACE = [
  { id: "latitude", label: "Latitude", example: 52.5, limit: 90 },
  { id: "longitude", label: "Longitude", example: 13.4, limit: 180 },
];

const element = () => /** @type {HTMLFormElement | null} */ (document.querySelector(".rule-form"));

export class RuleForm {
  #kv;
  #options;
  #fields;
  #verdicts;
  #saving;
  /** The entry on which the present view builds. @type {Record<string, any>} */
  #entry;
  /** @type {View} */
  #view = { sort: "loading", draw: () => "", body: () => ({}) };
  #name = "";
  /** The latitude and the longitude. It is null until the rule needs them. @type {(Typed | undefined)[] | null} */
  #place = null;
  #outranks;
  /** Counts the edits, so that an answer about an earlier draft is dropped. */
  #edits = 0;
  /** True once the user has changed something other than the name, which outlasts a change of recipe. */
  #isTouched = false;
  /** True from Save or Delete until the answer. Leaving then loses nothing. */
  #isWriting = false;
  #isAbandoned = false;
  /**
   * What Save has sent so far. A write may have arrived, although its answer has not.
   * @type {{name: string, path: string, entries: string[]} | null}
   */
  #sent = null;
  /** @type {Checked | null} */
  #checked = null;
  /** @type {import("./verdict.js").Replay | null} */
  #replay = null;
  /** @type {number | undefined} */
  #timer;

  /**
   * @param {import("../../web/static/kvnode.js").Kv} kv
   * @param {Options} options
   */
  constructor(kv, options) {
    this.#kv = kv;
    this.#options = options;
    this.#fields = choices(kv, options.devices, () => this.#onEdit());
    this.#verdicts = verdicts(kv, options.words);
    this.#saving = new kv.changes.Saving();
    this.#entry = options.stored?.value ?? {};
    this.#outranks = this.#hasRank;
    if (options.stored) void this.#saving.run(() => this.#show("recipe"));
    else this.#showForm(emptyForm());
  }

  /** The path of the rule that it changes. */
  get path() {
    return this.#options.stored?.path;
  }

  get #hasRank() {
    return withPlainNumbers(this.#entry).rank > 0;
  }

  /** What the check has found wrong, unless it only misses what the form asks for anyway. */
  get #complaint() {
    return this.#checked?.is_unfinished || this.#checked?.needs_place ? undefined : this.#checked?.problem;
  }

  /** Stop working, because the form is no longer shown. */
  abandon() {
    this.#isAbandoned = true;
    clearTimeout(this.#timer);
  }

  #close() {
    this.abandon();
    this.#options.close();
    this.#kv.changed();
  }

  #onEdit() {
    this.#isTouched = true;
    this.#saving.reset();
    this.#previewSoon();
  }

  #previewSoon() {
    this.#replay = null;
    this.#edits++;
    clearTimeout(this.#timer);
    if (!this.#isAbandoned) this.#timer = setTimeout(() => this.#preview(), TYPING_MS);
    this.#kv.changed();
  }

  /** Check a rule whose fields are all filled in. An unfinished one is not worth a complaint yet. */
  async #preview() {
    const edits = this.#edits;
    const checked = element()?.checkValidity() ? await this.#check({ isQuiet: true }).catch(() => null) : null;
    if (edits === this.#edits) this.#checked = checked;
    this.#kv.changed();
  }

  // -- the three views -------------------------------------------------------------------------------------------

  /** @param {string} name @param {Record<string, any>} blanks */
  #showRecipe(name, blanks) {
    const { draw, filled } = recipeFields(this.#kv, name, blanks, this.#fields);
    this.#view = { sort: "recipe", draw, body: () => ({ recipe: filled() }) };
  }

  /** @param {Record<string, any>} form */
  #showForm(form) {
    const draw = ruleFields(this.#kv, form, this.#fields, this.#options.words.sentences);
    this.#view = { sort: "form", draw, body: () => ({ form: visiblePart(form) }) };
  }

  /** @param {string} first */
  #showText(first) {
    const { html, t } = this.#kv;
    let text = first;
    const give = this.#fields.on((typed) => (text = typed));
    const draw = () => {
      const rows = Math.min(24, Math.max(6, text.split("\n").length + 1));
      return html`<div class="field">
        <label for="rule-text">${t("The rule as text")}</label>
        <textarea
          id="rule-text"
          class="mono"
          rows=${rows}
          spellcheck="false"
          autocapitalize="none"
          .value=${text}
          @input=${give}
        ></textarea>
      </div>`;
    };
    this.#view = { sort: "text", draw, body: () => (text === first ? {} : { text }) };
  }

  /** Show the present entry in the wanted view, or else in the next one that can. @param {View["sort"]} wanted */
  async #show(wanted) {
    const { api, focusSoon, parts, t } = this.#kv;
    const { recipe, form, text } = await api.ask("calls/rules.form", {
      method: "POST",
      isReading: true,
      body: { path: this.#pathFor(), entry: this.#entry },
    });
    if (wanted === "recipe" && recipe && canShow(this.#kv, recipe.blanks)) this.#showRecipe(recipe.name, recipe.blanks);
    else if (wanted !== "text" && form) this.#showForm(Object.keys(this.#entry).length ? form : emptyForm());
    else this.#showText(text);
    if (wanted !== "text" && !form) parts.say(t("This rule can be changed only as text."));
    if (!this.#isAbandoned) focusSoon(".rule-form :is(select, input, textarea)");
    this.#previewSoon();
  }

  /** Carry the draft over to another view. @param {View["sort"]} wanted */
  #switchTo(wanted) {
    return this.#saving.run(async () => {
      const { sort } = this.#view;
      const isBlank = sort === "loading" || (!this.#isTouched && !(sort === "recipe" && element()?.checkValidity()));
      if (!isBlank) {
        if (!element()?.reportValidity()) return;
        const checked = await this.#check();
        this.#entry = checked.entry ?? this.#refuse(checked);
        this.#outranks = this.#hasRank;
      }
      await this.#show(wanted);
    });
  }

  /** @param {HTMLSelectElement} list */
  async #chooseRecipe(list) {
    const name = list.value;
    if (this.#isTouched && !(await this.#kv.changes.mayDiscard())) {
      list.value = list.dataset.chosen ?? "";
      return;
    }
    list.dataset.chosen = name;
    this.#isTouched = false;
    this.#checked = null;
    this.#saving.reset();
    if (name) this.#showRecipe(name, {});
    else this.#showForm(emptyForm());
    this.#previewSoon();
  }

  // -- checking and saving ---------------------------------------------------------------------------------------

  /** The rule's path. Without a name, it is called after the first thing that it sets. */
  #pathFor() {
    const { paths, t } = this.#kv;
    const { agent, words } = this.#options;
    if (this.path) return this.path;
    if (this.#sent?.name === this.#name) return this.#sent.path;
    const output = this.#checked?.meaning?.outputs[0];
    const name = this.#name || (output ? words.name(output) : t("Rule"));
    const first = `agent.rules.${agent}.${paths.escape(name.replace(/\s+/g, "_"))}`;
    let path = first;
    for (let number = 2; !this.#name && this.#isTaken(path); number++) path = `${first}_${number}`;
    return path;
  }

  /** Names that differ only in case would look alike in the list. @param {string} path */
  #isTaken(path) {
    return [...this.#options.rules.keys()].some((other) => other.toLowerCase() === path.toLowerCase());
  }

  /** The attributes that have fields beside the view. Null removes one. */
  #extras() {
    /** @type {Record<string, unknown>} */
    const more = {};
    const highest = Math.max(0, ...[...this.#options.rules.values()].map((other) => Number(other.value?.rank) || 0));
    if (this.#view.sort !== "text" && this.#outranks !== this.#hasRank) more.rank = this.#outranks ? highest + 1 : null;
    if (this.#place?.every((typed) => typed?.text.trim())) more.place = this.#place;
    return more;
  }

  /** Ask the server for the entry and its verdict. Throws like any change. @returns {Promise<Checked>} */
  async #check({ isQuiet = false } = {}) {
    const { api, changes } = this.#kv;
    const zone = Intl.DateTimeFormat().resolvedOptions().timeZone;
    const draft = { path: this.#pathFor(), entry: this.#entry, ...this.#view.body(), more: this.#extras(), zone };
    const body = await understood(draft, (text, target) => changes.understand(text, { ...target, isQuiet }));
    const answer = await api.ask("calls/rules.check", { method: "POST", isReading: true, body, exact: true });
    const checked = { ...withPlainNumbers(answer), entry: answer.entry };
    if (checked.needs_place) this.#place ??= PLACE.map(() => undefined);
    return checked;
  }

  /** @param {Checked} checked @returns {never} */
  #refuse(checked) {
    const { changes, t } = this.#kv;
    this.#checked = checked;
    if (checked.is_unfinished || !checked.problem)
      throw new changes.Refusal(t("Choose when the rule acts, and what it does."));
    throw new changes.Refusal(this.#options.words.gist(checked.problem));
  }

  /** Check the rule, and throw what is wrong with it. */
  async #soundRule() {
    const { changes, t } = this.#kv;
    const wanted = this.#pathFor();
    const isTaken = !this.path && wanted !== this.#sent?.path && this.#isTaken(wanted);
    if (isTaken) throw new changes.Refusal(t("There is a rule of this name already."));
    const checked = await this.#check();
    if (checked.problem || !checked.entry) return this.#refuse(checked);
    this.#checked = checked;
    return { path: this.#pathFor(), entry: checked.entry, checked };
  }

  async #tryOnLastWeek() {
    if (!element()?.reportValidity()) return;
    await this.#saving.run(async () => {
      const edits = this.#edits;
      const { path, entry } = await this.#soundRule();
      const replay = await this.#kv.api.ask("calls/rules.replay", {
        method: "POST",
        isReading: true,
        body: { path, entry },
      });
      if (edits === this.#edits) this.#replay = replay;
    });
  }

  /** Make a change that closes the form. If the user has left meanwhile, a refusal follows them. @param {() => Promise<void>} change */
  async #finish(change) {
    if (this.#saving.isBusy) return;
    this.#isWriting = true;
    const isDone = await this.#saving.run(change).finally(() => (this.#isWriting = false));
    if (isDone) this.#close();
    else if (this.#isAbandoned && this.#saving.problem) this.#kv.parts.say(this.#saving.problem);
  }

  async #save() {
    const { changes, paths, t, values } = this.#kv;
    const { stored } = this.#options;
    const { path, entry, checked } = await this.#soundRule();
    const others = await companions(this.#kv, { path, entry, is_recipe: this.#view.sort === "recipe" });
    const name = stored?.title ?? values.title(paths.split(path));
    const text = stored ? t("Changed {name}.", { name }) : t("Created {name}.", { name });
    const toast = [t("Saved."), ...this.#verdicts.remarks(checked)].join(" ");
    const expect = stored?.dots ?? (await this.#dotsOfEarlierTry(path, entry));
    this.#sent = { name: this.#name, path, entries: [...(this.#sent?.entries ?? []), JSON.stringify(entry)] };
    await changes
      .write([{ path, value: entry, expect }, ...others], text, { toast })
      .catch((error) => this.#afterConflict(error));
  }

  /** If an earlier Save of this draft has arrived unnoticed, a different one replaces it. @param {string} path @param {object} entry */
  async #dotsOfEarlierTry(path, entry) {
    if (this.#sent?.path !== path) return [];
    const { value, dots } = await this.#kv.api.read(path);
    const present = JSON.stringify(value);
    return present !== JSON.stringify(entry) && this.#sent.entries.includes(present) ? dots : [];
  }

  /** Let the next try replace what someone else has stored meanwhile, so that the draft is not stuck. @param {any} error */
  async #afterConflict(error) {
    const { api, changes, t } = this.#kv;
    const { stored } = this.#options;
    if (error?.code !== "cas_failed") throw error;
    this.#sent = null;
    if (!stored) throw error;
    stored.dots = (await api.read(stored.path)).dots;
    if (!stored.dots.length)
      throw new changes.Refusal(t("This rule has been deleted meanwhile. To bring it back, save again."));
    throw new changes.Refusal(t("Someone else has changed this rule meanwhile. To replace their version, save again."));
  }

  /** @param {string} path @param {string} name */
  async #delete(path, name) {
    const { api, changes, t } = this.#kv;
    const { dots } = await api.read(path);
    const writes = [changes.deletion({ path, dots }), ...(await companions(this.#kv, { path, entry: {} }))];
    const question = { title: t("Delete {name}?", { name }), yes: t("Delete") };
    if (dots.length) await changes.write(writes, t("Deleted {name}.", { name }), { question });
  }

  async #cancel() {
    if (await this.#kv.changes.mayDiscard()) this.#close();
  }

  // -- drawing ---------------------------------------------------------------------------------------------------

  #drawViews() {
    const { html, nothing, t } = this.#kv;
    const { sort } = this.#view;
    /** @type {(wanted: View["sort"], label: string) => unknown} */
    const button = (wanted, label) =>
      sort === wanted
        ? nothing
        : html`<button
            type="button"
            class="plain"
            ?disabled=${this.#saving.isBusy}
            @click=${() => this.#switchTo(wanted)}
          >
            ${label}
          </button>`;
    return html`${button("form", sort === "recipe" ? t("More options") : t("As a form"))}${button("text", t("As text"))}`;
  }

  #drawRecipes() {
    const { html, t } = this.#kv;
    const options = Object.entries(RECIPES).map(
      ([name, { title }]) => html`<option value=${name}>${t(title)}</option>`,
    );
    return html`<div class="field">
      <label for="recipe">${t("Recipe")}</label>
      <select id="recipe" @change=${(/** @type {any} */ event) => this.#chooseRecipe(event.target)}>
        <option value="">${t("A rule of your own")}</option>
        ${options}
      </select>
    </div>`;
  }

  /** @param {(Typed | undefined)[]} place */
  #drawPlace(place) {
    const { html, t, values } = this.#kv;
    const fields = PLACE.map(({ id, label, example, limit }, at) => {
      const give = this.#fields.on(
        (text) =>
          (place[at] = new Typed(text, { type: "number", unit: "°", min: -limit, max: limit, label: t(label) })),
      );
      return html`<div class="field">
        <label for=${id}>${t(label)}</label>
        <input id=${id} placeholder=${values.number(example, 1)} value=${place[at]?.text ?? ""} @input=${give} />
      </div>`;
    });
    return html`<p class="field">
        ${t("To know when the sun rises and sets, the rule needs the position of the house.")}
      </p>
      <div class="pairs">${fields}</div>`;
  }

  #drawName() {
    const { html, t } = this.#kv;
    const give = (/** @type {any} */ event) => {
      this.#name = event.target.value.trim();
      this.#saving.reset();
      this.#previewSoon();
    };
    return html`<div class="field">
      <label for="rule-name">${t("Name")}</label>
      <input id="rule-name" placeholder=${t("optional")} value=${this.#name} @input=${give} />
    </div>`;
  }

  #drawVerdict() {
    const { html, nothing } = this.#kv;
    const checked = this.#checked;
    const doubt = !this.#saving.problem && this.#complaint;
    return html`<div class="replay" role="status">
      ${checked?.meaning ? this.#verdicts.drawFindings(checked) : nothing}${doubt ? html`<div class="notice complaint">${this.#options.words.drawComplaint(doubt)}</div>` : nothing}${this.#replay ? this.#verdicts.drawReplay(this.#replay) : nothing}
    </div>`;
  }

  #drawRank() {
    const { html, nothing, t } = this.#kv;
    const hasRivals = this.#checked?.rivals?.some((rivalry) => rivalry.tiers.length);
    if (this.#view.sort === "text" || !(this.#outranks || this.#hasRank || hasRivals)) return nothing;
    const give = this.#fields.on((_, box) => (this.#outranks = box.checked));
    return html`<p>
      <label class="actions wins"
        ><input
          type="checkbox"
          .checked=${this.#outranks}
          @input=${give}
        />${t("It outranks other rules for the same device")}</label
      >
    </p>`;
  }

  #drawButtons() {
    const { html, nothing, parts, t } = this.#kv;
    const { stored } = this.#options;
    const isBlocked = this.#saving.isBusy || this.#view.sort === "loading";
    const remove = () => stored && this.#finish(() => this.#delete(stored.path, stored.title));
    return html`<div class="actions">
      <button class="main" ?disabled=${isBlocked}>${t("Save")}</button>
      <button type="button" ?disabled=${isBlocked} @click=${() => this.#tryOnLastWeek()}>
        ${t("Try on last week")}
      </button>
      <button type="button" @click=${() => this.#cancel()}>${t("Cancel")}</button>
      ${stored ? html`<button type="button" class="danger" ?disabled=${this.#saving.isBusy} @click=${remove}>${parts.icon("trash")}${t("Delete")}</button>` : nothing}
    </div>`;
  }

  draw() {
    const { html, nothing, repeat, t } = this.#kv;
    const { stored, words } = this.#options;
    const title = stored?.title ?? t("New rule");
    const submit = (/** @type {Event} */ event) => {
      event.preventDefault();
      void this.#finish(() => this.#save());
    };
    const hasDraft = this.#isTouched || this.#name;
    const problem = this.#saving.problem && this.#complaint;
    return html`<form class="card rule-form" aria-label=${title} @submit=${submit}>
      <h2>${title}<span class="fill"></span>${this.#drawViews()}</h2>
      ${stored || Object.keys(this.#entry).length ? nothing : this.#drawRecipes()}
      ${repeat(
        [this.#view],
        (/** @type {View} */ view) => view,
        (/** @type {View} */ view) => view.draw(),
      )}
      ${this.#place ? this.#drawPlace(this.#place) : nothing} ${stored ? nothing : this.#drawName()}
      ${this.#drawVerdict()} ${this.#drawRank()} ${this.#saving.notice()}
      ${problem ? words.drawDetail(problem) : nothing} ${this.#drawButtons()}
      ${hasDraft && !this.#isWriting ? html`<span class="unsaved" hidden></span>` : nothing}
    </form>`;
  }
}
