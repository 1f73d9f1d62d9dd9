// The language of the pages: English or German, whichever the browser prefers. Numbers and dates follow its locale.

import { GERMAN } from "./german.js";

const preferred = navigator.languages.flatMap((tag) => {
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

const hasDecimalComma = (1.5).toLocaleString(locale).includes(",");

/**
 * Read a number as people type it: 21.5, 21,5 or 1.234,5. Returns undefined for anything else.
 * `1,234` and `1.234` mean what they mean in the browser's locale.
 * @param {string} typed
 */
export function numberOf(typed, isCommaDecimal = hasDecimalComma) {
  const text = typed.trim().replace("−", "-").replace(/(\d)[\s'’](?=\d{3}\b)/g, "$1");
  const byPoints = /^[+-]?[1-9]\d{0,2}(\.\d{3})+(,\d+)?$/.test(text);
  const byCommas = /^[+-]?[1-9]\d{0,2}(,\d{3})+(\.\d+)?$/.test(text);
  const isPlain = /^[+-]?(\d+[.,]?\d*|[.,]\d+)$/.test(text);
  if (byPoints && (isCommaDecimal || !isPlain)) return Number(text.replaceAll(".", "").replace(",", "."));
  if (byCommas && (!isCommaDecimal || !isPlain)) return Number(text.replaceAll(",", ""));
  return isPlain ? Number(text.replace(",", ".")) : undefined;
}
