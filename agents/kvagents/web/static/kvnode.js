// The API for pages, both built-in and plug-in. See docs/how-to/add-a-page.md.

import * as api from "./api.js";
import * as downloads from "./download.js";
import { call, deletion, edit, write } from "./edits.js";
import { changed, focusSoon, live, poll } from "./live.js";
import * as parts from "./parts.js";
import * as paths from "./paths.js";
import * as periods from "./period_choice.js";
import { Cancelled, Refusal, Saving, form, mayDiscard, perform, reasonFor } from "./saving.js";
import { may, session } from "./session.js";
import { understand } from "./typed.js";
import * as values from "./values.js";
import { classMap, html, live as bound, nothing, ref, repeat, svg } from "./vendor/lit.js";
import { language, locale, t } from "./words.js";

/**
 * @typedef {{
 *   open?: (rest: string) => void,
 *   draw: (rest: string) => any,
 *   drawn?: () => void,
 *   close?: () => void,
 *   isWhole?: boolean,
 * }} Page `open` is called when the page appears, and when the rest of the URL changes. `draw` returns the content
 *   for each frame with changes, and `drawn` runs after rendering. `close` is called when another page appears.
 *   A page with `isWhole` handles its own scrolling.
 */

/** The one path of every change; saving.js describes it. */
const changes = { perform, form, Saving, understand, write, edit, call, deletion, mayDiscard, reasonFor, Refusal, Cancelled };

export const kv = { api, changes, live, changed, parts, paths, periods, downloads, values, html, svg, nothing, repeat, ref, classMap, bound, go, may, session, poll, focusSoon, t, language, locale };

/** @typedef {typeof kv} Kv */

/**
 * Go to another page.
 * @param {string} hash such as `#/tree`
 */
export function go(hash) {
  location.hash = hash;
}
