// The list of access: each person's logins and rights, and the ways in that need no user.

import { html, nothing } from "./vendor/lit.js";
import { locale, t } from "./words.js";

/** @typedef {{to: string, mode: string, patterns: string[], except: string[]}} Grant */
/** @typedef {{kind: string, name: string, allows: string, remedy: string, last_used: string | null}} OtherWay */
/** @typedef {import("./roles.js").Person} Person */

/** @type {(name: string, day?: string | null) => string} */
export function withLastUse(name, day) {
  if (!day) return name;
  const date = new Date(day).toLocaleDateString(locale, { dateStyle: "medium", timeZone: "UTC" });
  return t("{name}, last used {day}", { name, day: date });
}

/** @param {Person} person */
export function loginsInWords({ logins, key, used }) {
  const texts = logins.map((login) => withLastUse(login, used[login]));
  return key ? [...texts, withLastUse(t("Key"), used.key)] : texts;
}

/** @param {Grant} grant */
function grantInWords({ mode, patterns, except }) {
  let paths = patterns.join(", ");
  if (except.length) paths = t("{paths}, except {others}", { paths, others: except.join(", ") });
  if (mode === "read") return t("Sees {paths}", { paths });
  return mode === "write" ? t("Changes {paths}", { paths }) : t("Acts as {paths}", { paths });
}

/** @param {Person} person */
export function rightsOf({ user, rights }) {
  if (!rights.length) return nothing;
  const line = (/** @type {Grant} */ grant) =>
    html`<p>${grantInWords(grant)}${grant.to === user ? "" : ` (${grant.to})`}</p>`;
  return html`<details class="quiet small">
    <summary>${t("Rights")}</summary>
    ${rights.map(line)}
  </details>`;
}

/** The scenes and groups that a person appears to have but cannot use. @param {Person} person */
export function lossesOf({ user, cannot = [] }) {
  const texts = cannot.map(({ what, remedy }) => t("{user} {what}; to mend that, {remedy}", { user, what, remedy }));
  return texts.map((text) => html`<p class="quiet small">${text}</p>`);
}

/** @type {(ways: OtherWay[], programs: Person[]) => unknown} */
export function otherWays(ways, programs) {
  if (!ways.length && !programs.length) return nothing;
  const item = (/** @type {string} */ title, /** @type {unknown} */ details) =>
    html`<div class="item plain">
      <div>
        <h3>${title}</h3>
        ${details}
      </div>
    </div>`;
  const line = (/** @type {string} */ text) => html`<p class="quiet small">${text}</p>`;
  return html`<section class="card">
    <h2>${t("Other ways in")}</h2>
    ${programs.map((program) => item(program.user, [line(loginsInWords(program).join(" · ")), rightsOf(program)]))}
    ${ways.map((way) =>
      item(`${way.kind}: ${way.name}`, [
        line(withLastUse(way.allows, way.last_used)),
        line(t("To end it: {how}", { how: way.remedy })),
      ]),
    )}
  </section>`;
}
