// Forms from the JSON Schemas of agents: one field for each attribute, by its type.

import { ApiError } from "./api.js";
import { Cancelled, inOwnWords } from "./saving.js";
import { understand } from "./typed.js";
import { editable, plain } from "./values.js";
import { html, ifDefined, nothing } from "./vendor/lit.js";
import { keypadFor, t } from "./words.js";

/**
 * @typedef {{type?: string | string[], description?: string, default?: any, enum?: any[], minimum?: number, exclusiveMinimum?: number, maximum?: number,
 *   "x-expected"?: string, "x-secret"?: boolean}} Property
 * @typedef {{values: Record<string, any>, texts: Record<string, string>, inherited: Record<string, any>, wrong: Record<string, string>}} State
 *   `values` holds the entry's own attributes, and `texts` what has been typed over them.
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
    ${wrong ? html`<div class="wrong" id="${id}-wrong" role="alert">${inOwnWords(wrong, t("This input does not fit."))}</div>` : nothing}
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
    return html`<select
      id=${id}
      aria-describedby=${described}
      @change=${(/** @type {any} */ event) => give(event.target.value === "" ? undefined : JSON.parse(event.target.value))}
    >
      <option value="" ?selected=${value === undefined}>
        ${inherited === undefined ? t("not set") : t("{value} (inherited)", { value: inherited })}
      </option>
      ${choices.map((one) => html`<option value=${JSON.stringify(one)} ?selected=${value === one}>${one}</option>`)}
    </select>`;
  }
  const placeholder =
    inherited === undefined ? (property["x-expected"] ?? "") : property["x-secret"] ? t("inherited") : text(inherited);
  const shown = state.texts[key] ?? (value === undefined ? "" : text(value));
  const isNumber = types.length > 0 && types.every((type) => type === "number" || type === "integer");
  const take = (/** @type {any} */ event) => {
    state.texts[key] = event.target.value;
    give(state.values[key]);
  };
  return html`<input
    id=${id}
    aria-describedby=${described}
    aria-invalid=${key in state.wrong}
    .value=${shown}
    placeholder=${placeholder}
    type=${property["x-secret"] ? "password" : "text"}
    inputmode=${ifDefined(isNumber ? keypadFor(property.minimum ?? property.exclusiveMinimum) : undefined)}
    autocomplete="off"
    spellcheck="false"
    @input=${take}
  />`;
}

/** @param {any} value */
function text(value) {
  if (typeof value === "number" || value?.rawJSON) return editable(value);
  return typeof plain(value) === "string" ? plain(value) : JSON.stringify(value);
}

/**
 * Return the attributes, with the meaning of each typed text. Throws like any change.
 * @param {State} state
 * @param {Record<string, Property>} properties
 */
export async function attributesOf({ values, texts }, properties) {
  const attributes = { ...values };
  for (const [key, typed] of Object.entries(texts)) {
    if (typed === "") delete attributes[key];
    else attributes[key] = await meaningOf(typed, typesOf(properties[key] ?? {}));
  }
  return attributes;
}

/** @type {(typed: string, types: string[]) => Promise<any>} */
async function meaningOf(typed, types) {
  const takesNumbers = !types.length || types.includes("number") || types.includes("integer");
  if (types.length && types.every((type) => type === "string")) return typed;
  try {
    const value = await understand(typed, { type: "any", isExact: true, isQuiet: !takesNumbers });
    return !takesNumbers && (typeof value === "number" || value?.rawJSON) ? typed : value;
  } catch (error) {
    if (error instanceof Cancelled && !takesNumbers) return typed;
    if (error instanceof ApiError && error.code === "bad_value") return typed; // the agent's own check says what it expects
    throw error;
  }
}
