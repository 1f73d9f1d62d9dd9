// Edits of the house. Each first names the rules that it would affect, and can be undone afterwards.

import { ask } from "./api.js";
import { changed, live } from "./live.js";
import { attempt, confirm, icon, say } from "./parts.js";
import { session } from "./session.js";
import { about, ago, plain, spoken } from "./values.js";
import { html, nothing, render } from "./vendor/lit.js";
import { t } from "./words.js";

/** @typedef {Parameters<typeof import("./api.js").batch>[0]} Writes */
/** @typedef {{path: string, expect: string[], to?: string, value?: any}} Step The way back for one entry. */
/** @typedef {{path: string, name: string, value: any}} Unowned An output that nothing will set back. */
/** @typedef {{entry: string, sort: string, name: string, loses: string[], gains: string[], stops: boolean, leaves?: Unowned[], forgets?: string}} Affected */
/** @typedef {{text: string, time: string, steps: Step[]}} Change */
/** @typedef {{title: string, body?: unknown, yes: string}} Question */

/** A house keeps as many versions of an entry. */
const KEPT = 10;
const LISTED = 20;
/** @type {Record<string, string>} */
const SORTS = { rule: "Rule", dashboard: "Dashboard", group: "Group", entry: "Agent" };

const storageKey = () => `changes:${session.user}`;
/** The changes that were made in this tab, newest first. @returns {Change[]} */
const recent = () => JSON.parse(sessionStorage.getItem(storageKey()) ?? "[]");

/** @param {Change[]} changes */
function store(changes) {
  sessionStorage.setItem(storageKey(), JSON.stringify(changes.slice(0, KEPT)));
  changed();
}

/** @param {Affected[]} affected */
function warning(affected) {
  if (!affected.length) return nothing;
  const item = (/** @type {Affected} */ { sort, name, loses, gains, stops, forgets, leaves = [] }) => html`<li><b>${t(SORTS[sort])}: ${name}</b>
    ${stops ? html`<p>${t("It will stop.")}</p>` : nothing}
    ${forgets ? html`<p>${t("It will start afresh.")}</p>` : nothing}
    ${leaves.map(({ path, name, value }) => html`<p>${t("{name} will stay as it is: {value}.", { name, value: spoken(plain(value), about(path)) })}</p>`)}
    ${loses.length ? html`<p>${t("It will no longer work with {names}.", { names: loses.join(", ") })}</p>` : nothing}
    ${gains.length ? html`<p>${t("It will also use {names}.", { names: gains.join(", ") })}</p>` : nothing}</li>`;
  const more = affected.length > LISTED ? html`<li>${t("and {count} more", { count: affected.length - LISTED })}</li>` : nothing;
  return html`<ul class="notice affected">${affected.slice(0, LISTED).map(item)}${more}</ul>`;
}

/** Cover the page during a request. On a small board, checking an edit takes seconds. @type {<T>(request: () => Promise<T>) => Promise<T>} */
async function working(request) {
  const cover = document.createElement("div");
  cover.className = "working";
  render(html`<span role="status">${t("Working …")}</span>`, cover);
  (document.querySelector("dialog.sheet") ?? document.body).append(cover);
  try {
    return await request();
  } finally {
    cover.remove();
  }
}

/**
 * Send an edit, and again once the user has accepted what it affects. A `question` is asked in any case.
 * @param {{writes: Writes} | {undo: Step[]}} edit
 * @param {Question} [question]
 * @returns {Promise<Step[] | undefined>} undefined if nothing was written
 */
const send = (edit, question) => attempt(() => sendOrThrow(edit, question));

/** Like `send`, for a form that shows errors itself. @type {typeof send} */
export async function sendOrThrow(edit, question) {
  const post = (/** @type {object} */ more) => working(() => ask("edits", { method: "POST", body: { ...edit, ...more }, exact: true }));
  const { title, body = nothing, yes } = question ?? { title: t("This is in use"), yes: t("Change it anyway") };
  let answer = await post({ dry_run: !!question });
  while (!answer.done) {
    if (!(await confirm(title, html`${body}${warning(answer.affected)}`, yes, true))) return undefined;
    answer = await post({ accepted: answer.affected.map((/** @type {Affected} */ one) => one.entry) });
  }
  return answer.undo;
}

/**
 * Make an edit, report it as `text`, and offer to undo it. Resolves to true if it was written.
 * @param {Writes} writes
 * @param {string} text
 * @param {Question} [question]
 */
export async function edit(writes, text, question) {
  const steps = await send({ writes }, question);
  if (steps) offerUndo(text, steps);
  return !!steps;
}

/** Like `edit`, for what an agent carries further, so that the former entries would not undo it. @type {typeof edit} */
export async function editForGood(writes, text, question) {
  const steps = await send({ writes }, question);
  if (steps) say(text);
  return !!steps;
}

/** The write that deletes an entry, unless it has changed. @param {{path: string, dots?: string[]}} row */
export const deletion = ({ path, dots }) => ({ path, delete: /** @type {const} */ (true), expect: dots });

/** Add a change to the recent ones. @param {string} text @param {Step[]} steps */
export function remember(text, steps) {
  const time = new Date(live.now()).toISOString();
  store([{ text, time, steps }, ...recent()]);
  return time;
}

/** @param {string} text for the list of recent changes @param {Step[]} steps */
export function offerUndo(text, steps, toast = text) {
  const time = remember(text, steps);
  say(toast, t("Undo"), () => void undo(time));
}

/** @param {string} time of the change */
async function undo(time) {
  const change = recent().find((one) => one.time === time);
  const redo = change && (await send({ undo: change.steps }));
  if (!change || !redo) return;
  // A restored entry is a new version, which the change before this one must now expect.
  const renewed = new Map(change.steps.map((step, at) => [step.to, redo[at].expect]));
  const others = recent().filter((one) => one.time !== time);
  for (const step of others.flatMap((one) => one.steps).filter((one) => one.expect.length)) {
    step.expect = renewed.get(step.expect[0]) ?? step.expect;
  }
  store(others);
  say(t("Undone."));
}

export function recentChanges() {
  const changes = recent();
  const item = (/** @type {Change} */ { text, time }) => html`<div class="item plain"><div><p>${text}</p><p class="quiet small">${ago(time)}</p></div>
    <div class="actions"><button aria-label="${t("Undo")}: ${text}" @click=${() => undo(time)}>${icon("undo")}${t("Undo")}</button></div></div>`;
  return changes.length ? html`<section class="card"><h2>${t("Recent changes")}</h2>${changes.map(item)}</section>` : nothing;
}
