// How the Energy page writes power, energy, money and gaps.

import { live } from "../../live.js"; // web/static; this file is served below pages/NAME
import { about, judge, number } from "../../values.js";
import { locale, t } from "../../words.js";

/** @typedef {import("./loader.js").Amount} Amount */

/** @type {Record<string, number>} */
const WATTS = { mW: 1e-3, W: 1, kW: 1e3, MW: 1e6 };
const PRICE_DIGITS = 10;

/** @param {number | null} watts */
export function power(watts) {
  if (typeof watts !== "number") return t("unknown");
  const size = Math.abs(watts);
  return size < 1000 ? `${number(size, 0)} W` : `${number(size / 1000, 1)} kW`;
}

/** Return the sum of the present powers at these paths in W, or null if one is unknown. @param {string[]} paths */
export function wattsAt(paths) {
  let sum = 0;
  for (const path of paths) {
    const value = live.get(path)?.value;
    const factor = WATTS[about(path).unit ?? ""];
    if (typeof value !== "number" || !factor || judge(path) !== "fresh") return null;
    sum += value * factor;
  }
  return paths.length ? sum : null;
}

/** @param {number} kwh */
export const energy = (kwh) => `${number(kwh, Math.abs(kwh) < 100 ? 2 : 1)} kWh`;

/** @param {number} share from 0 to 1 */
export const percent = (share) => `${number(100 * share, 0)} %`;

/**
 * @param {number} amount
 * @param {string | undefined} currency a code such as EUR, or any other word
 * @param {number} [mostDigits]
 */
export function money(amount, currency = "", mostDigits) {
  /** @type {Intl.NumberFormatOptions} */
  const options = { signDisplay: "negative", maximumFractionDigits: mostDigits };
  if (/^[A-Za-z]{3}$/.test(currency)) return amount.toLocaleString(locale, { ...options, style: "currency", currency });
  const digits = { minimumFractionDigits: 2, maximumFractionDigits: mostDigits ?? 2 };
  return `${amount.toLocaleString(locale, { ...options, ...digits })} ${currency}`.trim();
}

/** Write a price with all the digits that it was given. @type {(amount: number, currency: string) => string} */
export const price = (amount, currency) => money(amount, currency, PRICE_DIGITS);

/** @param {number} seconds */
function duration(seconds) {
  const minutes = Math.max(Math.round(seconds / 60), 1);
  if (minutes < 60) return `${minutes} min`;
  if (minutes < 48 * 60) return `${number(Math.round(minutes / 6) / 10, null)} h`;
  return t("{count} days", { count: number(minutes / 1440, 0) });
}

/** Say how much of an amount's time is missing, or nothing. @param {Amount | undefined} amount */
export function gapOf(amount) {
  if (!amount?.missing_s) return "";
  return amount.kwh === null ? t("not recorded") : t("{time} not recorded", { time: duration(amount.missing_s) });
}
