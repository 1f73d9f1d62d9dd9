// Toasts and modal dialogs. A dialog replaces the open one, unless it asks something on that one's behalf.

import { changed } from "./live.js";
import { html, nothing, repeat } from "./vendor/lit.js";
import { t } from "./words.js";

// -- toasts ----------------------------------------------------------------------------------------------------

/** @typedef {{text: string, action?: string, act?: () => void}} Toast */
/** @type {Toast[]} */
let toasts = [];
const TOAST_MS = 8000;
const MOST_TOASTS = 3;

/**
 * Show a toast, optionally with an action button.
 * @param {string} text
 * @param {string} [action]
 * @param {() => void} [act]
 */
export function say(text, action, act) {
  const toast = { text, action, act };
  toasts = [...toasts.filter((earlier) => earlier.action || earlier.text !== text), toast].slice(-MOST_TOASTS);
  changed();
  setTimeout(() => dismiss(toast), TOAST_MS);
}

/** @param {Toast} toast */
function dismiss(toast) {
  toasts = toasts.filter((other) => other !== toast);
  changed();
}

/** @param {Toast} toast */
function drawToast(toast) {
  const act = () => {
    dismiss(toast);
    toast.act?.();
  };
  return html`<div class="toast">
    <span>${toast.text}</span>
    ${toast.action ? html`<button @click=${act}>${toast.action}</button>` : nothing}
    <button aria-label=${t("Close")} @click=${() => dismiss(toast)}>✕</button>
  </div>`;
}

export const drawToasts = () =>
  html`<div class="toasts" role="status" aria-live="polite">${repeat(toasts, itself, drawToast)}</div>`;

/** @param {unknown} item */
const itself = (item) => item;

// -- dialogs ---------------------------------------------------------------------------------------------------

/** The open dialogs, the one in front last. @type {Dialog[]} */
let dialogs = [];
let opened = 0;

/** A question. It is open from {@link show} to the first {@link close}. */
export class Dialog {
  id = `question-${++opened}`;
  /** True while it holds input that closing it would drop. */
  hasDraft = false;
  /** True while its answer is being saved. */
  isBusy = false;
  /** @type {(isAccepted: boolean) => void} */
  #resolve = () => {};

  /** @param {{title: string, body: unknown, yes?: string, no?: string, isDanger?: boolean}} content A button without a label is left out. */
  constructor(content) {
    this.content = content;
  }

  /**
   * Resolves to true if the user accepts.
   * @param {{isOnTop?: boolean}} [options] `isOnTop` keeps the open dialogs. One that is busy stays in any case.
   * @returns {Promise<boolean>}
   */
  show({ isOnTop = false } = {}) {
    for (const other of dialogs) {
      if (!isOnTop && !other.isBusy) other.close(false);
    }
    dialogs = [...dialogs, this];
    changed();
    return new Promise((resolve) => (this.#resolve = resolve));
  }

  get isOpen() {
    return dialogs.includes(this);
  }

  get element() {
    return /** @type {HTMLDialogElement | null} */ (document.querySelector(`dialog[aria-labelledby=${this.id}]`));
  }

  /** @param {boolean} isAccepted */
  close(isAccepted) {
    dialogs = dialogs.filter((other) => other !== this);
    this.element?.close(); // gives the focus back
    changed();
    this.#resolve(isAccepted);
  }

  accept() {
    this.close(true);
  }

  escape() {
    this.close(false);
  }

  onInput() {}

  /** @returns {unknown} */
  notice() {
    return nothing;
  }

  /** @param {KeyboardEvent} event */
  #onKey(event) {
    if (event.key !== "Enter" || event.isComposing || !(event.target instanceof HTMLInputElement)) return;
    event.preventDefault();
    this.accept();
  }

  /** @param {Event} event */
  #onCancel(event) {
    event.preventDefault();
    this.escape();
  }

  draw() {
    const { title, body, yes, no, isDanger } = this.content;
    const main = html`<button
      class=${isDanger ? "main danger-main" : "main"}
      aria-busy=${this.isBusy}
      @click=${() => this.accept()}
    >
      ${yes}
    </button>`;
    return html`<dialog
      class="question"
      aria-labelledby=${this.id}
      aria-hidden=${this === dialogs.at(-1) ? nothing : "true"}
      @keydown=${(/** @type {KeyboardEvent} */ event) => this.#onKey(event)}
      @cancel=${(/** @type {Event} */ event) => this.#onCancel(event)}
      @input=${() => this.onInput()}
    >
      <h2 id=${this.id}>${title}</h2>
      ${body} ${this.notice()}
      <div class="actions">
        ${no ? html`<button @click=${() => this.close(false)}>${no}</button>` : nothing} ${yes ? main : nothing}
      </div>
    </dialog>`;
  }
}

/**
 * Ask a question. Resolves to true if the user confirms.
 * @param {string} title
 * @param {unknown} body
 * @param {string} yes
 * @param {boolean} [isDanger]
 * @param {boolean} [canCancel] false for a dialog that only shows something
 */
export const confirm = (title, body, yes, isDanger = false, canCancel = true) =>
  new Dialog({ title, body, yes, isDanger, no: canCancel ? t("Cancel") : undefined }).show();

export const openDialogs = () => dialogs;

/** Close all dialogs, as if they had been cancelled. */
export const closeQuestion = () => [...dialogs].reverse().forEach((dialog) => dialog.close(false));

/**
 * The text in a field of the dialog that is being saved, or was just answered.
 * @param {string} id
 */
export const entered = (id) => /** @type {HTMLInputElement | null} */ (document.getElementById(id))?.value.trim() ?? "";

export const drawDialogs = () => repeat(dialogs, itself, (/** @type {Dialog} */ dialog) => dialog.draw());

/** Call this once they are drawn. It also brings back a dialog that the browser has closed on a second Escape. */
export function showDialogs() {
  for (const { element } of dialogs) {
    if (element?.open === false) element.showModal();
  }
}
