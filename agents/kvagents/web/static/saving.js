// The one path of every change. A change is an async function that throws if it cannot be made. A button runs it with
// `perform`, a dialog with `form`, and a form in the page with a `Saving`. Each ignores a second tap while the first is
// under way, and says why a change was refused. Input stays until it is saved, or until the user gives it up.

import { ApiError } from "./api.js";
import { Dialog, confirm, openDialogs, say } from "./dialogs.js";
import { changed } from "./live.js";
import { wordingOf } from "./refusals.js";
import { html, nothing } from "./vendor/lit.js";
import { language, t } from "./words.js";

/** Input that cannot be saved. The message is for the user, in their language. */
export class Refusal extends Error {}

/** The user has backed out of a question. */
export class Cancelled extends Error {}

/** @typedef {import("./refusals.js").Wording} Wording */

/** Say why a change was not made. An error that is a bug is thrown again. @param {unknown} error @returns {Wording} */
export function wordingFor(error) {
  if (error instanceof Cancelled) return { text: "" };
  if (error instanceof Refusal) return { ...(error.cause ? wordingFor(error.cause) : {}), text: error.message };
  if (!(error instanceof ApiError)) throw error;
  if (error.code === "cas_failed") return { text: t("Not saved: someone else changed this in the meantime.") };
  const wording = error.problem.status ? wordingOf(error.message, error.code) : { text: error.message };
  if (error.problem.outcome !== "unknown") return wording;
  const message = wording.text.replace(/\.$/, "");
  return { ...wording, text: t("{message}. It may have been written: check before you try again.", { message }) };
}

/** @param {unknown} error */
export const reasonFor = (error) => wordingFor(error).text;

/** Show a toast, which offers the server's own words if it only stands in for them. @param {Wording} wording */
export function tell({ text, original }) {
  const show = () => void confirm(text, html`<p lang="en">${original}</p>`, t("Done"), false, false);
  if (original) say(text, t("Details"), show);
  else if (text) say(text);
}

/** The server's own words, folded away. @param {Wording} wording */
export const originalOf = ({ original }) =>
  original
    ? html`<details class="small">
        <summary>${t("Details")}</summary>
        <p lang="en">${original}</p>
      </details>`
    : nothing;

/** A remark of the server, for the page. @param {string} text @param {string} [standIn] in case it has no translation */
export function inOwnWords(text, standIn) {
  if (language === "en") return text;
  const wording = wordingOf(text);
  return html`${(wording.original && standIn) || wording.text}${originalOf(wording)}`;
}

/**
 * Run an API call and return its result. If it fails, show a toast and return undefined.
 * @template T
 * @param {() => Promise<T>} act
 * @returns {Promise<T | undefined>}
 */
export async function attempt(act) {
  try {
    return await act();
  } catch (error) {
    tell(wordingFor(error));
    return undefined;
  }
}

/** The changes that are under way, by their key or their form. @type {Map<string | Saving, Promise<unknown>>} */
const running = new Map();

/** @param {string | Saving} key @param {() => Promise<unknown>} change */
async function track(key, change) {
  try {
    running.set(key, change());
    await running.get(key);
  } finally {
    running.delete(key);
    changed();
  }
}

/**
 * Make the change of a button, unless one with the same key is under way. Resolves to true if it was made.
 * @param {string} key
 * @param {() => Promise<unknown>} change
 */
export async function perform(key, change) {
  if (running.has(key)) return false;
  return (await attempt(() => track(key, change).then(() => true))) ?? false;
}

/** The saving of one form. */
export class Saving {
  isBusy = false;
  /** Why the last try was refused. It is empty while one is under way. */
  problem = "";
  /** The server's words for that, if the page has none of its own. @type {string | undefined} */
  #original;

  /** Resolves to true if the change was made. @param {() => Promise<unknown>} change */
  async run(change) {
    if (this.isBusy) return false;
    this.isBusy = true;
    this.reset();
    try {
      await track(this, change);
      return true;
    } catch (error) {
      ({ text: this.problem, original: this.#original } = wordingFor(error));
      return false;
    } finally {
      this.isBusy = false;
      changed();
    }
  }

  reset() {
    this.problem = "";
    changed();
  }

  notice() {
    if (!this.problem) return nothing;
    const details = originalOf({ text: this.problem, original: this.#original });
    return html`<p class="notice bad refusal" role="alert">${this.problem}</p>
      ${details}`;
  }
}

/** @typedef {{title: string, fields: unknown, yes: string, isDanger?: boolean, save: () => Promise<unknown>}} FormContent */

class FormDialog extends Dialog {
  #saving = new Saving();
  #save;

  /** @param {FormContent} content */
  constructor({ title, fields, yes, isDanger, save }) {
    super({ title, body: fields, yes, isDanger, no: t("Cancel") });
    this.#save = save;
  }

  async accept() {
    if (this.isBusy || !this.isOpen) return;
    this.isBusy = true;
    const isSaved = await this.#saving.run(this.#save).finally(() => (this.isBusy = false));
    if (isSaved) this.close(true);
    else if (!this.isOpen && this.#saving.problem) say(this.#saving.problem);
  }

  async escape() {
    if (!this.hasDraft || (await askToDiscard())) this.close(false);
  }

  onInput() {
    this.hasDraft = true;
  }

  notice() {
    return this.#saving.notice();
  }
}

/**
 * Show a dialog, which stays open until `save` has succeeded. Resolves to true then, and to false if the user leaves.
 * @param {FormContent} content
 */
export const form = (content) => new FormDialog(content).show();

// -- unsaved input ---------------------------------------------------------------------------------------------

/** True from the user's consent to drop the drafts, until they type again or another page has appeared. */
let isGivenUp = false;

export function protectDrafts() {
  isGivenUp = false;
}

/** A page marks its draft with the class `unsaved`. */
export function hasDraft() {
  if (isGivenUp) return false;
  return !!document.querySelector(".unsaved") || hasDraftInDialog();
}

const hasDraftInDialog = () => openDialogs().some((dialog) => dialog.hasDraft && !dialog.isBusy);

/** True if a reload would drop a draft. One that also has the class `kept` outlasts a reload. */
export const wouldLoseWork = () =>
  !isGivenUp && (!!document.querySelector(".unsaved:not(.kept)") || hasDraftInDialog());

/** @type {Dialog | undefined} */
let discarding;

function askToDiscard() {
  discarding?.close(false);
  const body = html`<p>${t("Your changes will be lost.")}</p>`;
  discarding = new Dialog({ title: t("Not saved yet"), body, yes: t("Discard"), no: t("Cancel"), isDanger: true });
  return discarding.show({ isOnTop: true });
}

/** Resolves to true if there is no unsaved input, or if the user gives it up. */
export async function mayDiscard() {
  if (hasDraft() && running.size) {
    await Promise.allSettled(running.values()); // the draft may be on its way
    await new Promise(requestAnimationFrame);
  }
  if (!hasDraft()) return true;
  isGivenUp = await askToDiscard();
  return isGivenUp;
}
