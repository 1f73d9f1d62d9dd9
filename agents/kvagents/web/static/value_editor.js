// The editor on a value's page. The value keeps its type, unless the user chooses another.

import { read } from "./api.js";
import { saveDraft, write } from "./edits.js";
import { changed, focusSoon } from "./live.js";
import { Saving, attempt } from "./saving.js";
import { understand } from "./typed.js";
import { toShown, unitOf } from "./units.js";
import { about, editable, text as inWords } from "./values.js";
import { html, nothing } from "./vendor/lit.js";
import { t } from "./words.js";

/** @typedef {NonNullable<import("./typed.js").Target["type"]>} Type */

const TYPES = { text: "Text", number: "Number", boolean: "Switch", json: "JSON" };
const MOST_ROWS = 14;
/** The key under which a draft outlasts a reload. */
const KEPT = "draft";

/** @param {any} value as `read` returns it @returns {Type} */
export function typeOf(value) {
  if (value === undefined || value === null) return "any";
  if (typeof value === "number" || value.rawJSON) return "number";
  if (typeof value === "boolean") return "boolean";
  return typeof value === "string" ? "text" : "json";
}

/**
 * The text for a field, which the server reads as the same value.
 * @param {any} value
 * @param {import("./values.js").About} what
 */
export function textOf(value, what) {
  const type = typeOf(value);
  if (type === "number") return editable(what.shown ? toShown(Number(value.rawJSON ?? value), what) : value);
  if (type === "boolean") return inWords({ path: "", value }, what);
  if (type === "text" && !value.startsWith('"')) return value;
  return JSON.stringify(value, null, 2) ?? "";
}

export class ValueEditor {
  /** `opened` has the text and the type from before the editing. @type {{text: string, type: Type, opened: string, dots: string[]} | null} */
  #draft = null;
  #saving = new Saving();

  /** @param {string} path */
  constructor(path) {
    this.path = path;
  }

  /** Bring back the draft from before a reload. */
  async resume() {
    const { path, text, type, dots } = JSON.parse(sessionStorage.getItem(KEPT) ?? "{}");
    if (path !== this.path) return;
    await this.open();
    this.#give(String(dots) === String(this.#draft?.dots) ? { text, type } : { text });
  }

  async open() {
    const entry = this.#draft ? null : await attempt(() => read(this.path));
    if (entry) {
      const text = textOf(entry.value, about(this.path));
      const type = typeOf(entry.value);
      this.#draft ??= { text, type, opened: `${type} ${text}`, dots: entry.dots };
      this.#saving.reset();
    }
    focusSoon("#edit");
  }

  get #isEdited() {
    return !!this.#draft && this.#draft.opened !== `${this.#draft.type} ${this.#draft.text}`;
  }

  close() {
    if (this.#draft) sessionStorage.removeItem(KEPT);
    this.#draft = null;
    changed();
  }

  /** @param {Event} event */
  async #save(event) {
    event.preventDefault();
    if (!this.#draft) return;
    const { path } = this;
    const { text, type, dots } = this.#draft;
    const isSaved = await this.#saving.run(async () => {
      const value = await understand(text, { path, type, isExact: true });
      const save = () =>
        write([{ path, value, expect: dots }], t("Changed {name}.", about(path)), { toast: t("Saved.") });
      await saveDraft(path, save, (entry) => this.#give({ dots: entry.dots }));
    });
    if (isSaved) this.close();
  }

  /** @param {Partial<{text: string, type: Type, dots: string[]}>} change */
  #give(change) {
    if (!this.#draft) return;
    const { text, type, dots } = Object.assign(this.#draft, change);
    sessionStorage.setItem(KEPT, JSON.stringify({ path: this.path, text, type, dots }));
    changed();
  }

  /** @param {Type} chosen */
  #typeField(chosen) {
    const option = (/** @type {string[]} */ [type, title]) =>
      html`<option value=${type} ?selected=${type === chosen}>${t(title)}</option>`;
    return html`<div class="field">
      <label for="edit-type">${t("Type")}</label>
      <select id="edit-type" @change=${(/** @type {any} */ event) => this.#give({ type: event.target.value })}>
        ${Object.entries(TYPES).map(option)}
      </select>
    </div>`;
  }

  draw() {
    if (!this.#draft) return nothing;
    const { text, type } = this.#draft;
    const what = about(this.path);
    const unit = unitOf(what);
    const isDescribed =
      !!(what.kind || unit || what.options.length) || (what.min ?? what.max ?? what.step) !== undefined;
    return html`<section class="card ${this.#isEdited ? "unsaved" : ""} kept">
      <form @submit=${(/** @type {Event} */ event) => this.#save(event)}>
        <div class="field">
          <label for="edit">${t("Value")}${unit ? ` (${unit})` : ""}</label>
          <textarea
            id="edit"
            class=${type === "json" ? "mono" : ""}
            autocapitalize="none"
            rows=${Math.min(MOST_ROWS, text.split("\n").length + 1)}
            .value=${text}
            @input=${(/** @type {any} */ event) => this.#give({ text: event.target.value })}
          ></textarea>
          ${type === "any" && !isDescribed ? html`<span class="hint">${t("JSON, or plain text.")}</span>` : nothing}
        </div>
        ${isDescribed || type === "any" ? nothing : this.#typeField(type)} ${this.#saving.notice()}
        <div class="actions">
          <button class="main" aria-busy=${this.#saving.isBusy}>${t("Save")}</button>
          <button type="button" @click=${() => this.close()}>${t("Cancel")}</button>
        </div>
      </form>
    </section>`;
  }
}
