// The API for pages, both built-in and plug-in. See docs/how-to/add-a-page.md.

import * as api from "./api.js";
import { changed, focusSoon, live, poll } from "./live.js";
import * as parts from "./parts.js";
import * as paths from "./paths.js";
import { may, session } from "./session.js";
import * as values from "./values.js";
import { classMap, html, live as bound, nothing, ref, repeat, svg } from "./vendor/lit.js";
import { language, locale, numberOf, t } from "./words.js";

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

export const kv = { api, live, changed, parts, paths, values, html, svg, nothing, repeat, ref, classMap, bound, go, may, session, poll, focusSoon, t, language, locale, numberOf };

/** @typedef {typeof kv} Kv */

/**
 * Go to another page.
 * @param {string} hash such as `#/tree`
 */
export function go(hash) {
  location.hash = hash;
}
