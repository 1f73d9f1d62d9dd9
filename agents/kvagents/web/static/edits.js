// Edits of the house. Each first names the rules that it would affect, and can be undone afterwards.

import { ask, read } from "./api.js";
import { Dialog, closeQuestion, say } from "./dialogs.js";
import { icon } from "./icons.js";
import { changed, live } from "./live.js";
import { Cancelled, Refusal, perform } from "./saving.js";
import { session } from "./session.js";
import { afterOwnWrite, laterChange, withoutUndone } from "./undo_list.js";
import { about, ago, plain, spoken } from "./values.js";
import { html, nothing, render } from "./vendor/lit.js";
import { t } from "./words.js";

/** @typedef {Parameters<typeof import("./api.js").batch>[0]} Writes */
/** @typedef {import("./undo_list.js").Step} Step */
/** @typedef {import("./undo_list.js").Change} Change */
/** @typedef {{path: string, name: string, value: any}} Unowned An output that loses its owner, with its last value. */
/** @typedef {{entry: string, sort: string, name: string, loses: string[], gains: string[], stops: boolean, leaves?: Unowned[], sets?: Unowned[], forgets?: string}} Affected */
/** @typedef {{title: string, body?: unknown, yes: string}} Question */
/**
 * @typedef {object} WriteOptions
 * @property {Question} [question] is asked even if the edit affects nothing
 * @property {string} [toast] is said in place of the text that is listed
 * @property {string} [ifTaken] is the refusal if an entry is not as expected
 * @property {boolean} [isForGood] true if an agent carries the edit further, so that the former entries would not undo it
 */

/** A house keeps as many versions of an entry. */
const KEPT = 10;
const LISTED = 20;
/** @type {Record<string, string>} */
const SORTS = { rule: "Rule", dashboard: "Dashboard", group: "Group", entry: "Agent" };

// -- writing ---------------------------------------------------------------------------------------------------

/** @param {Affected} affected */
function consequences({ sort, name, loses, gains, stops, forgets, leaves = [], sets = [] }) {
  const stays = (/** @type {Unowned} */ { path, name, value }) =>
    t("{name} will stay as it is: {value}.", { name, value: spoken(plain(value), about(path)) });
  const moves = (/** @type {Unowned} */ { path, name, value }) =>
    t("{name} will be set to: {value}.", { name, value: spoken(plain(value), about(path)) });
  const lines = [
    stops && t("It will stop."),
    forgets && t("It will start afresh."),
    ...sets.map(moves),
    ...leaves.map(stays),
    loses.length && t("It will no longer work with {names}.", { names: loses.join(", ") }),
    gains.length && t("It will also use {names}.", { names: gains.join(", ") }),
  ];
  return html`<li><b>${t(SORTS[sort])}: ${name}</b> ${lines.filter(Boolean).map((line) => html`<p>${line}</p>`)}</li>`;
}

/** @param {Affected[]} affected */
function warning(affected) {
  if (!affected.length) return nothing;
  const count = affected.length - LISTED;
  return html`<ul class="notice affected">
    ${affected.slice(0, LISTED).map(consequences)}${count > 0 ? html`<li>${t("and {count} more", { count })}</li>` : nothing}
  </ul>`;
}

/** Post an edit, and cover the page meanwhile. On a small board, checking an edit takes seconds. @param {object} body */
async function post(body) {
  const cover = document.createElement("div");
  cover.className = "working";
  render(html`<span role="status">${t("Working …")}</span>`, cover);
  (document.querySelector("dialog.sheet") ?? document.body).append(cover);
  try {
    return await ask("edits", { method: "POST", body, exact: true });
  } finally {
    cover.remove();
  }
}

/**
 * Send an edit, and again once the user has accepted what it affects. Returns the steps that undo it.
 * @param {{writes: Writes} | {undo: Step[]}} edit
 * @param {Question} [question]
 * @returns {Promise<Step[]>}
 */
async function send(edit, question) {
  const { title, body = nothing, yes } = question ?? { title: t("This is in use"), yes: t("Change it anyway") };
  let answer = await post({ ...edit, dry_run: !!question });
  while (!answer.done) {
    const content = { title, body: html`${body}${warning(answer.affected)}`, yes, no: t("Cancel"), isDanger: true };
    if (!(await new Dialog(content).show())) throw new Cancelled();
    answer = await post({ ...edit, accepted: answer.affected.map((/** @type {Affected} */ { entry }) => entry) });
  }
  return answer.undo;
}

/**
 * Make an edit, report it as `text`, and list it for Undo. Throws like any change.
 * @param {Writes} writes
 * @param {string} text
 * @param {WriteOptions} [options]
 */
export async function write(writes, text, { question, toast, ifTaken, isForGood } = {}) {
  const steps = await send({ writes }, question).catch((error) => {
    throw ifTaken && error.code === "cas_failed" ? new Refusal(ifTaken) : error;
  });
  offerUndo(text, isForGood ? [] : steps, toast);
}

/**
 * Save a draft that is based on a version of an entry. If that has been replaced, the draft is refused once, and
 * `rebase` gets the present entry, so that the input can still be saved.
 * @param {string} path
 * @param {() => Promise<unknown>} save
 * @param {(entry: {value?: any, dots: string[]}) => unknown} rebase
 */
export async function saveDraft(path, save, rebase) {
  try {
    await save();
  } catch (error) {
    if (/** @type {{code?: string}} */ (error).code !== "cas_failed") throw error;
    rebase(await read(path));
    throw new Refusal(
      `${t("Not saved: someone else changed this in the meantime.")} ${t("Save again to replace that.")}`,
    );
  }
}

/**
 * {@link write} for a button. Resolves to true if it was written.
 * @param {Writes} writes
 * @param {string} text
 * @param {Question} [question]
 */
export const edit = (writes, text, question) =>
  perform(writes.map(({ path }) => path).join(" "), () => write(writes, text, { question }));

/**
 * Bring back an earlier version of an entry, and list that for Undo. Throws like any change.
 * @param {Step} step
 * @param {string} text
 * @param {string} toast
 */
export const restore = async (step, text, toast) => offerUndo(text, await send({ undo: [step] }), toast);

/**
 * Let a page's Python make an edit, report it, and list the `undo` of its answer. Throws like any change.
 * @param {string} name such as `rules.week`
 * @param {object} body
 * @param {(answer: any) => string} describe
 * @param {{toast?: string, isSilent?: boolean}} [options]
 */
export async function call(name, body, describe, { toast, isSilent } = {}) {
  const answer = await ask(`calls/${name}`, { method: "POST", body });
  if (isSilent) remember(describe(answer), answer.undo ?? []);
  else offerUndo(describe(answer), answer.undo ?? [], toast);
  return answer;
}

/** The write that deletes an entry, unless it has changed. @param {{path: string, dots?: string[]}} row */
export const deletion = ({ path, dots }) => ({ path, delete: /** @type {const} */ (true), expect: dots });

// -- undoing ---------------------------------------------------------------------------------------------------

const storageKey = () => `changes:${session.user}`;
/** The changes that were made in this tab, newest first. @returns {Change[]} */
const recent = () => JSON.parse(sessionStorage.getItem(storageKey()) ?? "[]");

/** @param {Change[]} changes */
function store(changes) {
  sessionStorage.setItem(storageKey(), JSON.stringify(changes.slice(0, KEPT)));
  changed();
}

/** Add a change to the recent ones, unless it has changed nothing. @param {string} text @param {Step[]} steps */
function remember(text, steps) {
  const time = new Date(live.now()).toISOString();
  if (steps.length) store([{ text, time, steps }, ...recent()]);
  return time;
}

/** Note that a control has replaced these versions of a value. @param {string[]} replaced @param {string} dot */
export const noteOwnWrite = (replaced, dot) => store(afterOwnWrite(recent(), replaced, dot));

/** @param {string} text for the list of recent changes @param {Step[]} steps */
export function offerUndo(text, steps, toast = text) {
  const time = remember(text, steps);
  if (steps.length) say(toast, t("Undo"), () => void undo(time));
  else if (toast) say(toast);
}

/** @param {string} time of the change */
const undo = (time) =>
  perform("undo", async () => {
    const changes = recent();
    const change = changes.find((listed) => listed.time === time);
    if (!change) return;
    const later = laterChange(changes, change);
    if (later) throw new Refusal(t("First undo your later change: {text}", later));
    const redo = await send({ undo: change.steps });
    store(withoutUndone(recent(), change, redo));
    say(t("Undone."));
  });

/** @param {(time: string) => unknown} onUndo */
function listOfChanges(onUndo) {
  const item = (/** @type {Change} */ { text, time }) =>
    html`<div class="item plain">
      <div>
        <p>${t(text)}</p>
        <p class="quiet small">${ago(time)}</p>
      </div>
      <div class="actions">
        <button aria-label="${t("Undo")}: ${text}" @click=${() => onUndo(time)}>${icon("undo")}${t("Undo")}</button>
      </div>
    </div>`;
  return recent().map(item);
}

export const hasRecentChanges = () => recent().length > 0;

export function recentChanges() {
  if (!hasRecentChanges()) return nothing;
  return html`<section class="card">
    <h2>${t("Recent changes")}</h2>
    ${listOfChanges(undo)}
  </section>`;
}

/** The same list in a dialog, for users who have no Set up. */
export function showRecentChanges() {
  const body = listOfChanges((time) => {
    closeQuestion();
    return undo(time);
  });
  return new Dialog({ title: t("Recent changes"), body, no: t("Close") }).show();
}
