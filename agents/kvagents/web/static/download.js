// Saves a table as a file for a spreadsheet in the page's locale. The server writes it.

import { say } from "./parts.js";
import { explained, locale, t } from "./words.js";
import { formatted } from "./zone.js";

/** @typedef {string | number | null | undefined | {day: string} | {time: string}} Cell A string always stays text. */

const KEEP_MS = 60_000;
const PATIENCE_MS = 60_000;

/** Return the cell for a time on the house's clock. @param {string | number | Date} time */
export const timeCell = (time) => ({ time: formatted(time, "sv-SE", { dateStyle: "short", timeStyle: "medium" }) });

/** Return the cell for the house's day at a time. @param {string | number | Date} time */
export const dayCell = (time) => ({ day: formatted(time, "sv-SE", { dateStyle: "short" }) });

/**
 * Save a table, or say why that has failed.
 * @param {string} name of the file, without its extension
 * @param {Cell[][]} rows with the titles first
 */
export async function download(name, rows) {
  if (rows.length < 2) return say(t("There is nothing to download in this period."));
  const body = JSON.stringify({ rows, decimal_mark: (1.5).toLocaleString(locale).includes(",") ? "," : "." });
  const controller = new AbortController();
  setTimeout(() => controller.abort(), PATIENCE_MS);
  try {
    const response = await fetch("api/v1/csv", {
      method: "POST",
      headers: { "Content-Type": "application/json" },
      body,
      signal: controller.signal,
    });
    if (response.status === 413) return say(t("This is too much for one file. Choose a shorter period."));
    if (!response.ok) return say(explained((await response.json()).detail));
    const href = URL.createObjectURL(await response.blob());
    Object.assign(document.createElement("a"), { href, download: `${name}.csv` }).click();
    setTimeout(() => URL.revokeObjectURL(href), KEEP_MS);
  } catch {
    say(t("The house is not responding"));
  }
}
