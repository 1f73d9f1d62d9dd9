// A device's details as a sheet over the rooms. The address is the device's, and the history entry says what lies
// beneath. So Back closes the sheet, a reload keeps it, and the address alone shows the device as a page.

import { mayDiscard } from "./saving.js";
import { html } from "./vendor/lit.js";
import { t } from "./words.js";

/** The address of the page under the sheet, if one is open. @returns {string | undefined} */
export const beneath = () => history.state?.beneath;

let isClosing = false;
window.addEventListener("popstate", () => (isClosing = false));

/** Open the sheet if a click is on a link to a device, and return true if so. @param {MouseEvent} event */
export function openSheet(event) {
  const address = /** @type {Element} */ (event.target).closest("a")?.getAttribute("href");
  if (!address?.startsWith("#/value/") || event.ctrlKey || event.metaKey || event.shiftKey) return false;
  event.preventDefault();
  if (address === location.hash) return false;
  history.pushState(
    { beneath: beneath() ?? (location.hash || "#/"), depth: (history.state?.depth ?? 0) + 1 },
    "",
    address,
  );
  return true;
}

/** @param {Event} event */
async function close(event) {
  if (event.target !== event.currentTarget) return;
  event.preventDefault();
  if (!(await mayDiscard())) return;
  if (isClosing || !beneath()) return; // a double tap must not leave the page
  isClosing = true;
  history.go(-history.state.depth);
}

export const sheetElement = () => /** @type {HTMLDialogElement | null} */ (document.querySelector("dialog.sheet"));

/** Only the backdrop takes clicks for the dialog itself. @param {unknown} content */
export const drawSheet = (content) =>
  html`<dialog class="sheet" aria-labelledby="device-title" @cancel=${close} @click=${close}>
    <button class="done" @click=${close}>${t("Done")}</button>
    <div class="sheet-body" tabindex="-1" autofocus>${content}</div>
  </dialog>`;
