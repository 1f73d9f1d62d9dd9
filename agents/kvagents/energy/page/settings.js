// Changes of the entry web.energy, which kvagents/framework/past/energy/settings.py describes. Pure.

/** @typedef {"meter" | "solar" | "battery" | "consumers" | "ignored"} Role */
/** @typedef {{from: string, to: string, days?: string, price: number}} Rate */
/**
 * @typedef {object} Tariff What changes on a date. A price that is a text is the path of a recorded one.
 * @property {string} [since]
 * @property {number | string} [price]
 * @property {Rate[]} [rates]
 * @property {number | string} [feed_in]
 * @property {number} [monthly_fee]
 */
/** @typedef {Record<string, any>} Entry */

export const SETTINGS = "web.energy";
/** @type {Role[]} */
const ROLES = ["meter", "solar", "battery", "consumers", "ignored"];
const CENTS = /^(c|ct|cents?|¢|p|rp|öre|øre)$/i;

/** @param {any} value */
const listed = (value) => (value === undefined || value === null || value === false ? [] : [value].flat());
/** Return the text of a path or a date, however the entry holds it. @param {any} value */
const textOf = (value) => String(value?.$path ?? value?.$time ?? value ?? "").trim();
/** @param {Entry} entry */
const withoutEmpty = (entry) =>
  Object.fromEntries(Object.entries(entry).filter(([, value]) => value !== undefined && value?.length !== 0));

/**
 * Give a meter a role, and take it out of its former one. The house has one meter for the grid.
 * @param {Entry} entry
 * @param {{path: string, names: string[]}} meter
 * @param {Role} role
 * @returns {Entry}
 */
export function withRole(entry, { path, names }, role) {
  const changed = { ...entry };
  for (const key of ROLES) {
    const others = listed(entry[key]).filter((named) => !names.includes(textOf(named)));
    if (others.length !== listed(entry[key]).length) changed[key] = others;
  }
  changed[role] = role === "meter" ? path : [...listed(changed[role]), path];
  return withoutEmpty(changed);
}

/**
 * Take out the tariff that begins on `since`, which is empty for the first.
 * @type {(entry: Entry, since: string) => Entry}
 */
export function withoutTariff(entry, since) {
  const tariffs = listed(entry.tariffs).filter((tariff) => textOf(tariff?.since).slice(0, 10) !== since);
  return withoutEmpty({ ...entry, tariffs });
}

/** Add a tariff, in place of one from the same date. @type {(entry: Entry, tariff: Tariff) => Entry} */
export function withTariff(entry, tariff) {
  const rest = withoutTariff(entry, tariff.since ?? "");
  const tariffs = [...listed(rest.tariffs), withoutEmpty(tariff)];
  tariffs.sort((a, b) => textOf(a?.since).localeCompare(textOf(b?.since)));
  const coversAllTime = !tariff.since && tariff.price !== undefined;
  return withoutEmpty({ ...rest, price: coversAllTime ? undefined : rest.price, tariffs });
}

/** Return all that is in force on a day. @type {(tariffs: Tariff[], day: string) => Tariff} */
export function inForce(tariffs, day) {
  /** @type {Tariff} */
  let merged = {};
  for (const tariff of tariffs.filter(({ since = "" }) => since <= day)) {
    merged = { ...merged, ...(tariff.price !== undefined && { rates: undefined }), ...tariff };
  }
  return withoutEmpty({ ...merged, since: undefined });
}

/**
 * Take the unit off an amount as a bill prints it, such as "32,49 ct/kWh". The server reads the number that remains.
 * @type {(typed: string, currency: string) => {text: string, isCents: boolean}}
 */
export function withoutCurrency(typed, currency) {
  let isCents = false;
  const unit = (/** @type {string} */ word) => {
    if (CENTS.test(word)) isCents = true;
    else if (!/^([€$£]|euros?)$/i.test(word) && word.toLowerCase() !== currency.trim().toLowerCase()) return word;
    return "";
  };
  const text = typed.replace(/\/\s*kwh/gi, "").replace(/[€$£¢]|\p{L}+/gu, unit);
  return { text: text.trim().replace(/(\d)[.,][-–]$/, "$1"), isCents };
}

/** @param {number} cents */
export const fromCents = (cents) => Number((cents / 100).toPrecision(12));
