// Typed texts. The server decides what they mean, with the parser of `kv set`.

import { ApiError, ask } from "./api.js";
import { Dialog } from "./dialogs.js";
import { Cancelled, Refusal, reasonFor } from "./saving.js";
import { about, number, plain } from "./values.js";
import { html } from "./vendor/lit.js";
import { locale, t } from "./words.js";

/**
 * @typedef {object} Target What a field holds: the value at a `path`, or one that the other members describe.
 * @property {string} [path]
 * @property {"number" | "boolean" | "text" | "json" | "any"} [type] With a path, it counts if nothing describes that.
 * @property {string} [unit] of the stored value
 * @property {string} [shown] the unit that the user sees
 * @property {number} [min]
 * @property {number} [max]
 * @property {boolean} [isDifference]
 * @property {boolean} [isThreshold] true for a number that is compared with the value, and so is free of its limits
 * @property {boolean} [isExact] true if the value is only written back: a number such as 21.0 then comes as raw JSON
 * @property {boolean} [isQuiet] true if an ambiguous text is given up, rather than asked about
 * @property {string} [label] names the field in a refusal
 */

/**
 * Return the value to store for a text. If the text is ambiguous, the user is asked. Throws like any change.
 * @param {string} text
 * @param {Target} target
 * @returns {Promise<any>}
 */
export async function understand(text, target) {
  const { label, isExact, isQuiet, isDifference, isThreshold, ...field } = target;
  const what = target.path === undefined ? undefined : about(target.path);
  const states = (what?.kind?.states ?? ["off", "on"]).map((state) => t(state));
  const body = {
    text,
    locale,
    states,
    shown: what?.shown?.unit,
    difference: isDifference,
    threshold: isThreshold,
    ...field,
  };
  const answer = await ask("typed", { method: "POST", body, exact: isExact, isReading: true }).catch((error) => {
    throw label && error instanceof ApiError ? new Refusal(`${label}: ${reasonFor(error)}`, { cause: error }) : error;
  });
  if (answer.choices && isQuiet) throw new Cancelled();
  return answer.choices ? understand(await choose(text, answer.choices), target) : answer.value;
}

/**
 * Ask which number is meant, and return its text.
 * @param {string} typed
 * @param {{text: string, number: number}[]} choices
 */
async function choose(typed, choices) {
  let chosen = "";
  const button = (/** @type {(typeof choices)[0]} */ choice) => {
    const take = () => {
      chosen = choice.text;
      dialog.accept();
    };
    return html`<button class="main" @click=${take}>${number(plain(choice.number), null)}</button>`;
  };
  const body = html`<div class="actions meanings">${choices.map(button)}</div>`;
  const dialog = new Dialog({ title: t("Which number is {text}?", { text: typed.trim() }), body, no: t("Cancel") });
  if (!(await dialog.show({ isOnTop: true }))) throw new Cancelled();
  return chosen;
}
