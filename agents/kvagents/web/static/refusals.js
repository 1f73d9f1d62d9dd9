// The server's refusals as a person is to read them: in the page's language, and with the house's own names.

import { who } from "./cause_words.js";
import { nameOf } from "./devices.js";
import { live } from "./live.js";
import { parent } from "./paths.js";
import { ruleName } from "./rule_words.js";
import { about } from "./values.js";
import { language, reworded, t } from "./words.js";

/** @typedef {{text: string, original?: string}} Wording `original` is the server's text, if `text` only stands in for it. */

/** A word that may be a rule as an author, an agent, or a path. */
const WORD = /[\p{L}\d_@](?:[\p{L}\d_@/.:-]*[\p{L}\d_])?/gu;
/** Stand-ins for a text without a translation, by its error code. @type {Record<string, string>} */
const IN_GENERAL = {
  denied: "You may not do this.",
  bad_path: "This is not a valid path.",
  bad_request: "This input does not fit.",
  bad_value: "This input does not fit.",
  wrong_type: "This input does not fit.",
  read_only: "Only its device sets this value.",
  not_found: "This no longer exists.",
  unavailable: "The house is not responding",
  timeout: "The house is not responding",
  too_late: "The house is not responding",
};

/** The name of the value at a path, or of the one that takes its commands there. @param {string} path */
function nameAt(path) {
  const above = parent(path) ?? path;
  const point = about(above).source?.set === path ? above : path.replace(/^@\.about\./, "");
  return live.described(point) ? nameOf(point) : undefined;
}

/** @param {string} word */
function inEverydayWords(word) {
  if (/^[a-z]+\/house$/.test(word)) return word.split("/")[0];
  const called = ruleName(word) ?? (word.includes(".") ? nameAt(word) : undefined);
  return called === undefined ? word : t("“{name}”", { name: called });
}

/** @type {(gap: string, text: string) => string} */
function fill(gap, text) {
  if (gap === "who") return who(text);
  if (gap === "rule" && !text.includes("/")) return inEverydayWords(`rules/${text}`);
  return gap === "value" || gap === "command" ? text : text.replace(WORD, inEverydayWords);
}

/**
 * @param {string} text of the server
 * @param {string} [code] of the error
 * @returns {Wording}
 */
export function wordingOf(text, code = "") {
  const words = reworded(text, fill);
  if (words.isKnown || language === "en") return { text: words.text };
  return { text: t(IN_GENERAL[code] ?? "This did not work."), original: text };
}

/** @param {{detail: string, code?: string}} problem */
export const inPlainWords = ({ detail, code }) => wordingOf(detail, code).text;

/** The reason for the quality of a path, or nothing if the page cannot say it in its language. @param {string} path */
export function reasonAt(path) {
  const { text, original } = wordingOf(live.judged(path)?.reason ?? "");
  return original === undefined ? text : "";
}
