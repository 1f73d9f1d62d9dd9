// The household's language and units, under Set up.

import { deletion, write } from "./edits.js";
import { entryAt } from "./placing.js";
import { perform } from "./saving.js";
import { may } from "./session.js";
import { html, live as bound, nothing } from "./vendor/lit.js";
import { household, locale, t } from "./words.js";

/** @typedef {{tag: string, degrees: string, hours: string}} Choice Each is empty unless it has been chosen. */

const ENTRY = "@.locale";
const OFFERED = ["en-US", "en-GB", "en-CA", "en-AU", "de-DE", "de-AT", "de-CH"];

/** @type {Choice} */
const chosen = { tag: household?.tag ?? "", degrees: household?.degrees ?? "", hours: household?.hours ?? "" };

/** @param {Choice} choice */
async function save({ tag, degrees, hours }) {
  const value = [tag, degrees, hours].filter(Boolean).join(" ");
  const dots = (await entryAt(ENTRY))?.dots ?? [];
  const change = value ? { path: ENTRY, value, expect: dots } : deletion({ path: ENTRY, dots });
  await write([change], t("Changed the language and units."));
  location.reload();
}

/**
 * @param {keyof Choice} key
 * @param {string} label
 * @param {Record<string, string | undefined>} titles by value
 */
function field(key, label, titles) {
  const choose = (/** @type {any} */ { target: { value } }) => perform(ENTRY, () => save({ ...chosen, [key]: value }));
  const option = (/** @type {string} */ value) =>
    html`<option value=${value} .selected=${bound(value === chosen[key])}>${titles[value]}</option>`;
  return html`<div class="field">
    <label for="locale-${key}">${label}</label>
    <select id="locale-${key}" @change=${choose}>
      ${Object.keys(titles).map(option)}
    </select>
  </div>`;
}

export function localeCard() {
  if (!may("write", ENTRY)) return nothing;
  const names = new Intl.DisplayNames(locale, { type: "language", languageDisplay: "standard" });
  const languages = Object.fromEntries([...OFFERED, chosen.tag].filter(Boolean).map((tag) => [tag, names.of(tag)]));
  const usual = chosen.tag ? t("As usual in the country") : t("Standard");
  return html`<section class="card">
    <h2>${t("Language and units")}</h2>
    ${field("tag", t("Language"), { "": t("As each browser prefers"), ...languages })}
    ${field("degrees", t("Temperatures"), { "": usual, "°C": "°C", "°F": "°F" })}
    ${field("hours", t("Clock"), { "": usual, "24h": t("24 hours"), "12h": t("12 hours") })}
    <p class="quiet small">${t("For all pages and messages. Rules keep their meaning.")}</p>
  </section>`;
}
