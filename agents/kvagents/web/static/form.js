// Forms from the JSON Schemas of agents: one field for each attribute, by its type.

import { parseExact } from "./api.js";
import { plain } from "./values.js";
import { html, ifDefined, nothing } from "./vendor/lit.js";
import { keypadFor, numberOf, t } from "./words.js";

/**
 * @typedef {{type?: string | string[], description?: string, default?: any, enum?: any[], minimum?: number, exclusiveMinimum?: number, maximum?: number,
 *   "x-expected"?: string, "x-secret"?: boolean}} Property
 * @typedef {{values: Record<string, any>, inherited: Record<string, any>, wrong: Record<string, string>}} State
 *   `values` holds the entry's own attributes.
 */

/** @param {Property} property */
const typesOf = (property) => [property.type ?? []].flat();

/**
 * @param {string} key
 * @param {Property} property
 * @param {State} state
 * @param {() => void} changed
 */
export function field(key, property, state, changed) {
  const id = `field-${key}`;
  const [wrong, inherited] = [state.wrong[key], state.inherited[key] ?? property.default];
  const give = (/** @type {any} */ value) => {
    if (value === undefined) delete state.values[key];
    else state.values[key] = value;
    changed();
  };
  const described = `${id}-hint${wrong ? ` ${id}-wrong` : ""}`;
  return html`<div class="field">
    <label for=${id}>${key}</label>
    ${input(id, key, property, state, inherited, described, give)}
    <span class="hint" lang="en" id="${id}-hint">${(property.description ?? "").replace(/`/g, "")}</span>
    ${wrong ? html`<span class="wrong" id="${id}-wrong" role="alert">${wrong}</span>` : nothing}
  </div>`;
}

/**
 * @param {string} id
 * @param {string} key
 * @param {Property} property
 * @param {State} state
 * @param {any} inherited
 * @param {string} described
 * @param {(value: any) => void} give
 */
function input(id, key, property, state, inherited, described, give) {
  const value = plain(state.values[key]);
  const types = typesOf(property);
  const choices = property.enum ?? (types.length === 1 && types[0] === "boolean" ? [true, false] : null);
  if (choices) {
    return html`<select id=${id} aria-describedby=${described} @change=${(/** @type {any} */ event) => give(event.target.value === "" ? undefined : JSON.parse(event.target.value))}>
      <option value="" ?selected=${value === undefined}>${inherited === undefined ? t("not set") : t("{value} (inherited)", { value: inherited })}</option>
      ${choices.map((one) => html`<option value=${JSON.stringify(one)} ?selected=${value === one}>${one}</option>`)}
    </select>`;
  }
  const placeholder = inherited === undefined ? (property["x-expected"] ?? "") : property["x-secret"] ? t("inherited") : text(inherited);
  const shown = value === undefined ? "" : text(value);
  const isPlain = types.length > 0 && types.every((type) => type === "string");
  const isNumber = types.length > 0 && types.every((type) => type === "number" || type === "integer");
  const take = (/** @type {any} */ event) => {
    const typed = event.target.value;
    if (typed === "") give(undefined);
    else if (isPlain) give(typed);
    else if (types.includes("number") && typed.includes(",") && numberOf(typed) !== undefined) give(numberOf(typed));
    else {
      try {
        give(parseExact(typed));
      } catch {
        give(typed); // the agent's own check says what it expects
      }
    }
  };
  return html`<input id=${id} aria-describedby=${described} aria-invalid=${key in state.wrong} .value=${shown} placeholder=${placeholder}
    type=${property["x-secret"] ? "password" : "text"} inputmode=${ifDefined(isNumber ? keypadFor(property.minimum ?? property.exclusiveMinimum) : undefined)} autocomplete="off" spellcheck="false" @change=${take} />`;
}

/** @param {any} value */
const text = (value) => (typeof plain(value) === "string" ? plain(value) : JSON.stringify(value));
