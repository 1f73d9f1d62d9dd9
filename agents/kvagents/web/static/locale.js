// The household's locale, under Set up.

import { deletion, edit } from "./edits.js";
import { entryAt } from "./placing.js";
import { may } from "./session.js";
import { html, live as bound, nothing } from "./vendor/lit.js";
import { household, locale, t } from "./words.js";

const ENTRY = "@.locale";
const OFFERED = ["en-US", "en-GB", "en-CA", "en-AU", "de-DE", "de-AT", "de-CH"];

/** @param {any} event */
async function choose({ target: { value } }) {
  const entry = await entryAt(ENTRY);
  const write = value ? { path: ENTRY, value, expect: entry?.dots ?? [] } : deletion(entry ?? { path: ENTRY });
  if (await edit([write], t("Changed the language and units."))) location.reload();
}

export function localeCard() {
  if (!may("write", ENTRY)) return nothing;
  const chosen = household?.tag ?? "";
  const names = new Intl.DisplayNames(locale, { type: "language", languageDisplay: "standard" });
  const option = (/** @type {string} */ tag) =>
    html`<option value=${tag} .selected=${bound(tag === chosen)}>
      ${tag ? names.of(tag) : t("As each browser prefers")}
    </option>`;
  return html`<section class="card">
    <h2 id="locale">${t("Language and units")}</h2>
    <div class="field">
      <select aria-labelledby="locale" @change=${choose}>
        ${[...new Set(["", ...OFFERED, chosen])].map(option)}
      </select>
      <span class="hint"
        >${t("For all pages and messages. The United States have °F and twelve hours. Rules keep their meaning.")}</span
      >
    </div>
  </section>`;
}
