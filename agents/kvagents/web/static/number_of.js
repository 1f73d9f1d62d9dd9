// `kv.numberOf`, which the manual of 1.0.0 has promised to the pages of other packages. Ours use typed.js.

import { locale } from "./words.js";

const hasDecimalComma = (1.5).toLocaleString(locale).includes(",");

/**
 * Read a number as people type it: 21.5, 21,5 or 1.234,5. Returns undefined for anything else.
 * `1,234` and `1.234` mean what they mean in the browser's locale.
 * @param {string} typed
 */
export function numberOf(typed, isCommaDecimal = hasDecimalComma) {
  const text = typed
    .trim()
    .replace("−", "-")
    .replace(/(\d)[\s'’](?=\d{3}\b)/g, "$1");
  const byPoints = /^[+-]?[1-9]\d{0,2}(\.\d{3})+(,\d+)?$/.test(text);
  const byCommas = /^[+-]?[1-9]\d{0,2}(,\d{3})+(\.\d+)?$/.test(text);
  const isPlain = /^[+-]?(\d+[.,]?\d*|[.,]\d+)$/.test(text);
  if (byPoints && (isCommaDecimal || !isPlain)) return Number(text.replaceAll(".", "").replace(",", "."));
  if (byCommas && (!isCommaDecimal || !isPlain)) return Number(text.replaceAll(",", ""));
  return isPlain ? Number(text.replace(",", ".")) : undefined;
}
