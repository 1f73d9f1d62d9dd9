// The messages with buttons, which are the entries below @.inbox.

import { ask, place } from "./api.js";
import { live } from "./live.js";
import { split } from "./paths.js";
import { perform } from "./saving.js";
import { may } from "./session.js";
import { ago, plain } from "./values.js";
import { html, nothing } from "./vendor/lit.js";
import { t } from "./words.js";

/** @typedef {import("./live.js").Row} Row */

const SHOWN = 50;
/** An answer stays in view for this long. */
const ANSWERED_MS = 600_000;

const timeOf = (/** @type {any} */ time) => Date.parse(plain(time));
const all = () => [...live.house.rows.values()].filter((row) => row.path.startsWith("@.inbox.") && Array.isArray(row.value?.actions));

/** The questions that wait for an answer. */
export const openQuestions = () => all().filter(({ value }) => !value.answer && timeOf(value.expires) > live.now());

/** The open questions, and those that have just been answered. */
export function recentQuestions() {
  const answered = all().filter(({ value }) => value.answer && live.now() - timeOf(value.answer.time) < ANSWERED_MS);
  return [...openQuestions(), ...answered].sort((a, b) => timeOf(b.value.asked) - timeOf(a.value.asked));
}

/** @param {Row} row */
function drawButtons({ path, value }) {
  if (!may("write", split(path).slice(2, -1).join("."))) return nothing;
  const press = (/** @type {string} */ action) => perform(path, () => ask(`answers/${place(path)}`, { method: "POST", body: { action } }));
  return html`<div class="actions">${value.actions.map((/** @type {any} */ one) => html`<button @click=${() => press(one.action)}>${one.title}</button>`)}</div>`;
}

/** @param {Row} row */
function drawQuestion(row) {
  const { title, message, actions, asked, answer } = row.value;
  const chosen = actions.find((/** @type {any} */ one) => one.action === answer?.action);
  return html`<article class="card" aria-label=${title || message}>
    <h2>${title || message}</h2>
    ${title ? html`<p>${message}</p>` : nothing}
    <p class="quiet small">${ago(plain(asked))}</p>
    ${answer ? html`<p role="status">${t("{name} answered: {action}", { name: answer.by, action: chosen?.title ?? answer.action })}</p>` : drawButtons(row)}
  </article>`;
}

export const drawQuestions = () => recentQuestions().slice(0, SHOWN).map(drawQuestion);
