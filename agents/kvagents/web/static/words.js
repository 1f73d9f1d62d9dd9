// The language of the pages, English or German, and their locale: the household's, or else the browser's.

import { GERMAN, GERMAN_REASONS } from "./german.js";
import { hasUnsavedInput, reloadSoon } from "./reloading.js";

const LOCALE_KEY = "locale";

/** The household's locale as of the last visit, because modules need it before the server answers. @type {{tag: string, fahrenheit: boolean, twelve_hours: boolean, currency: string} | null} */
export const household = JSON.parse(localStorage.getItem(LOCALE_KEY) ?? "null");

/** Load the page again if the household has another locale by now. @param {typeof household} present */
export function followHousehold(present) {
  if (JSON.stringify(present) === JSON.stringify(household)) return;
  localStorage.setItem(LOCALE_KEY, JSON.stringify(present));
  if (hasUnsavedInput()) reloadSoon();
  else location.reload();
}

/** How to format a time of day. Without a household's locale it has 24 hours, as in rules. @type {Intl.DateTimeFormatOptions} */
export const TIME_OF_DAY = household?.twelve_hours ? { hour: "numeric", minute: "2-digit", hourCycle: "h12" } : { hour: "2-digit", minute: "2-digit", hourCycle: "h23" };

const preferred = (household ? [household.tag] : navigator.languages).flatMap((tag) => {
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

/** The reasons with the most words of their own come first. */
const REASONS = Object.entries(language === "de" ? GERMAN_REASONS : {})
  .sort(([a], [b]) => b.replace(/\{\w+\}/g, "").length - a.replace(/\{\w+\}/g, "").length)
  .map(([english, german]) => ({ german, pattern: new RegExp(`^${english.replace(/[.*+?^$()|[\]\\]/g, "\\$&").replace(/\{(\w+)\}/g, "(?<$1>.+?)")}$`) }));

/**
 * Translate a finished text of the server, such as a refusal. A device's own words stay as they are.
 * @param {string} text
 * @returns {string}
 */
export function explained(text) {
  for (const { german, pattern } of REASONS) {
    const found = pattern.exec(text);
    const gaps = found?.groups ?? {};
    const spansClauses = Object.entries(gaps).some(([name, gap]) => name !== "reason" && gap.includes(": "));
    if (found && !spansClauses) return german.replace(/\{(\w+)\}/g, (_, name) => (name === "reason" ? explained(gaps[name]) : gaps[name]));
  }
  const [, first, rest] = /^(.*?): (.*)$/s.exec(text) ?? [];
  return rest ? `${explained(first)}: ${explained(rest)}` : t(text);
}

/** The `inputmode` for a number of at least `min`. An iPhone's decimal keypad has no minus. @param {number | null} [min] */
export const keypadFor = (min) => (typeof min === "number" && min >= 0 ? "decimal" : "text");
