// The language of the pages, English or German, and their locale: the household's, or else the browser's.

import { GERMAN, GERMAN_REASONS } from "./german.js";
import { hasUnsavedInput, reloadSoon } from "./reloading.js";

const LOCALE_KEY = "locale";

/** The household's locale as of the last visit, because modules need it before the server answers. @type {{tag: string, fahrenheit: boolean, twelve_hours: boolean, currency: string, degrees?: string, hours?: string} | null} */
export const household = JSON.parse(localStorage.getItem(LOCALE_KEY) ?? "null");

/** Load the page again if the household has another locale by now. @param {typeof household} present */
export function followHousehold(present) {
  if (JSON.stringify(present) === JSON.stringify(household)) return;
  localStorage.setItem(LOCALE_KEY, JSON.stringify(present));
  if (hasUnsavedInput()) reloadSoon();
  else location.reload();
}

/** How to format a time of day. Without a household's locale it has 24 hours, as in rules. @type {Intl.DateTimeFormatOptions} */
export const TIME_OF_DAY = household?.twelve_hours
  ? { hour: "numeric", minute: "2-digit", hourCycle: "h12" }
  : { hour: "2-digit", minute: "2-digit", hourCycle: "h23" };

const preferred = (household?.tag ? [household.tag] : navigator.languages).flatMap((tag) => {
  try {
    return Intl.getCanonicalLocales(tag);
  } catch {
    return []; // such as en-US@posix
  }
});

export const locale = preferred[0] ?? "en";
export const language = preferred.map((tag) => tag.split("-")[0]).find((one) => one === "en" || one === "de") ?? "en";

/**
 * Translate an English text, and fill in its `{name}` gaps. An unknown text stays as it is.
 * @param {string} english
 * @param {Record<string, any>} [gaps]
 */
export function t(english, gaps) {
  const text = language === "de" && Object.hasOwn(GERMAN, english) ? GERMAN[english] : english;
  return gaps ? text.replace(/\{(\w+)\}/g, (_, name) => String(gaps[name])) : text;
}

/** @param {string} text */
const ownLength = (text) => text.replace(/\{\w+\}/g, "").length;
/** @param {string} text */
const patternOf = (text) =>
  new RegExp(`^${text.replace(/[.*+?^$()|[\]\\]/g, "\\$&").replace(/\{(\w+)\}/g, "(?<$1>.+?)")}$`);

/** The reasons with the most words of their own come first. @type {{form: string, pattern: RegExp}[] | undefined} */
let reasons;

const knownReasons = () =>
  (reasons ??= Object.entries(GERMAN_REASONS)
    .sort(([a], [b]) => ownLength(b) - ownLength(a))
    .map(([english, german]) => ({ form: language === "de" ? german : english, pattern: patternOf(english) })));

/**
 * Put a finished text of the server into the page's language. It `isKnown` unless a part has stayed as it was.
 * @param {string} text
 * @param {(gap: string, text: string) => string} fill rewords the content of a gap, or a part that is not known
 * @returns {{text: string, isKnown: boolean}}
 */
export function reworded(text, fill) {
  for (const { form, pattern } of knownReasons()) {
    const found = pattern.exec(text);
    const gaps = found?.groups ?? {};
    const spansClauses = Object.entries(gaps).some(
      ([name, gap]) => !["reason", "value"].includes(name) && gap.includes(": "),
    );
    if (!found || spansClauses) continue;
    const inner = gaps.reason ? reworded(gaps.reason, fill) : { text: "", isKnown: true };
    return {
      ...inner,
      text: form.replace(/\{(\w+)\}/g, (_, name) => (name === "reason" ? inner.text : fill(name, gaps[name]))),
    };
  }
  const clauses = /^(.*?): (.+)$/s
    .exec(text)
    ?.slice(1)
    .map((clause) => reworded(clause, fill));
  if (clauses)
    return {
      text: clauses.map((clause) => clause.text).join(": "),
      isKnown: clauses.every((clause) => clause.isKnown),
    };
  if (Object.hasOwn(GERMAN, text)) return { text: t(text), isKnown: true };
  return { text: fill("", text), isKnown: /^(\S+\.\S+)?$/.test(text) }; // a path is the same in any language
}

/** Translate a finished text of the server. A device's own words stay as they are. @param {string} text */
export const explained = (text) => (language === "en" ? text : reworded(text, (_, gap) => gap).text);

/** The `inputmode` for a number of at least `min`. An iPhone's decimal keypad has no minus. @param {number | null} [min] */
export const keypadFor = (min) => (typeof min === "number" && min >= 0 ? "decimal" : "text");
