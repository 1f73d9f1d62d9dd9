// Formats values. Their meaning and their quality come from the server.

import { colourName, isColour } from "./colours.js";
import { live } from "./live.js";
import { escape, shown, split } from "./paths.js";
import { above, may, mayConfigure, session } from "./session.js";
import { shownAs, toShown } from "./units.js";
import { TIME_OF_DAY, explained, household, locale, t } from "./words.js";
import { formatted } from "./zone.js";

export { explained };

/**
 * @typedef {import("./live.js").Row} Row
 * @typedef {{title: string, type: string, record: string, unit?: string, digits?: number, min?: number, max?: number,
 *   states?: [string, string], part_of?: string}} Kind
 * @typedef {{agent: string, config: string, stale_after: number | null, kind?: string, unit?: string, set?: string, accepts?: string,
 *   min?: number, max?: number, options?: string[], category?: string, device_class?: string, device?: {path: any, type?: string, name?: string, model?: string, id?: string}}} Source
 * @typedef {{name: string, area: string, title: string, subtitle: string, kind: Kind | null, kindName: string, unit: string, digits: number | null,
 *   options: string[], source: Source | null, writes: string | null, min?: number, max?: number, step?: number,
 *   part: string, isEvent: boolean, letsIn: boolean, opensOn: any[], asksFirst: boolean, isForAdults: boolean, isSiren: boolean,
 *   isGroup: boolean, shown?: import("./units.js").Shown}} About `unit` is that of the stored value, which people may be `shown` in another.
 * @typedef {"fresh" | "stale" | "fault" | "lost" | "missing" | "unknown"} Quality
 * @typedef {{quality: Quality, reason: string}} Verdict
 */

const DIGITS = 3;

const catalogue = JSON.parse(document.body.dataset.catalogue ?? "{}");

/** @type {Record<string, Kind>} */
export const kinds = catalogue.kinds;
if (kinds?.problem) kinds.problem.states = ["all clear", "alert"]; // "Storm warning: None" reads like a missing value

/** @type {Record<string, {title: string}>} */
export const deviceTypes = catalogue.devices;

/** The icons that an owner can choose from. @type {string[]} */
export const offeredIcons = catalogue.icons;

/**
 * Unwrap a tagged time, path or float. Other values are returned unchanged.
 * @param {any} value
 */
export function plain(value) {
  if (value === null || typeof value !== "object" || Array.isArray(value)) return value;
  const keys = Object.keys(value);
  if (keys.length !== 1) return value;
  if (keys[0] === "$time" || keys[0] === "$path") return value[keys[0]];
  return keys[0] === "$float" ? Number(String(value.$float).replace("inf", "Infinity")) : value;
}

/**
 * Parse an entry of `@.sources`.
 * @param {any} value
 * @returns {Source | null}
 */
export function sourceOf(value) {
  const config = plain(value?.config);
  if (typeof value?.agent !== "string" || typeof config !== "string") return null;
  const set = plain(value.set);
  return { ...value, config, set: typeof set === "string" ? set : undefined };
}

/**
 * Return the metadata of a path that a watch covers. A value that nothing describes is named after its path.
 * @param {string} path
 * @returns {About}
 */
export function about(path) {
  const point = live.described(path);
  const source = sourceOf(point?.source);
  const kindName = point?.kind ?? "";
  const kind = Object.hasOwn(kinds, kindName) ? kinds[kindName] : null;
  const name = point ? inLanguage(point.name, kindName) : title(split(path));
  const area = point ? (point.area ?? "") : title(split(path).slice(0, -1));
  const target = source ? source.set : path;
  // A tile for `home.attic.temp` has the title "Attic", but one for `home.power.grid` has "Grid".
  const isPlace = !!area && point?.name === kind?.title && !!kind;
  return {
    name,
    area,
    title: isPlace ? area : name,
    subtitle: isPlace ? name : area,
    kind,
    kindName,
    unit: point?.unit ?? "",
    shown: shownAs(point),
    isGroup: !!point?.group,
    min: point?.min,
    max: point?.max,
    step: point?.step,
    digits: point?.digits ?? null,
    options: point?.options ?? [],
    source,
    part: point?.part ?? "",
    isEvent: !!point?.event,
    letsIn: !!point?.entrance && point.role === "control",
    opensOn: point?.opens ?? [],
    asksFirst: !!point?.confirm,
    isForAdults: !!point?.adults,
    // Most sirens stop by themselves, and do not report that.
    isSiren: kindName === "switch" && !!source?.set && path.endsWith(".siren"),
    writes: target && mayCommand(target, path, point) ? target : null,
  };
}

/**
 * Mirrors kvnode/building/access/household.py, to hide the controls that the node would refuse.
 * @param {string} target the path of the commands
 * @param {string} path
 * @param {import("./live.js").Description | undefined} point
 */
function mayCommand(target, path, point) {
  if (point?.adults && session.role) return false;
  const isSetting = ["setting", "diagnostic"].includes(point?.role ?? "") && (!!point?.source || session.role === "guest");
  return isSetting || point?.reported ? mayConfigure(target, [path]) : may("write", target, session.rules, [path, ...above(path)]);
}

/**
 * Translate a name that is only the title of its kind. Those that people or devices have given stay as they are.
 * @param {string} name
 * @param {string} kind
 */
export const inLanguage = (name, kind) => (Object.hasOwn(kinds, kind) && kinds[kind].title === name ? t(name) : name);

/** @param {unknown} value */
export const words = (value) => (typeof value === "string" && value.trim()) || undefined;

/**
 * A number for a field: with all its digits, the locale's decimal mark, and no separators of thousands.
 * @param {number | {rawJSON: string}} value
 */
export const editable = (value) => JSON.stringify(value).replace(".", (1.5).toLocaleString(locale).includes(",") ? "," : ".");

/**
 * Return the paths that must be watched to use {@link about} and {@link verdict} on these paths: no others.
 * @param {string[]} paths
 */
export const around = (paths) => paths;

/** @param {string[]} parts */
export function title(parts) {
  const text = parts.length ? shown(parts[parts.length - 1]).replace(/_/g, " ") : "";
  return text.charAt(0).toUpperCase() + text.slice(1);
}

/**
 * Format a value without its unit. With `what`, maps and lists become words; without it, JSON.
 * @param {Row | undefined} row
 * @param {About} [what]
 * @returns {string}
 */
export function text(row, what) {
  if (!row) return "–";
  if (row.cut || row.value === undefined) return "…";
  const value = plain(row.value);
  if (typeof value === "boolean") return t(what?.kind?.states?.[Number(value)] ?? (value ? "on" : "off"));
  if (typeof value === "number") return number(value, what?.digits ?? null);
  if (typeof value === "object") return what ? inWords(value) : JSON.stringify(value);
  if (what?.source && /^[a-z0-9]+(_[a-z0-9]+)+$/.test(value)) return value.replaceAll("_", " ");
  return row.value.$time ? when(value) : String(value);
}

/** @param {any} given @returns {string} */
function inWords(given) {
  const value = plain(given);
  if (value === null) return "–";
  if (typeof value !== "object") return text({ path: "", value: given });
  if (isColour(value)) return t(colourName(value));
  if (Array.isArray(value)) return value.map(inWords).join(", ");
  return Object.entries(value).map(([key, inner]) => `${key.replaceAll("_", " ")}: ${inWords(inner)}`).join(", ");
}

/** @type {Map<number | null, Intl.NumberFormat>} */
const formats = new Map();

/**
 * @param {number} value
 * @param {number | null} digits
 */
export function number(value, digits) {
  let format = formats.get(digits);
  if (!format) {
    const options = digits === null ? { maximumFractionDigits: DIGITS } : { minimumFractionDigits: digits, maximumFractionDigits: digits };
    format = new Intl.NumberFormat(locale, { ...options, useGrouping: digits === null ? false : "min2", signDisplay: "negative" });
    formats.set(digits, format);
  }
  const size = Math.abs(value);
  return size >= 1e15 || (size > 0 && size < 1e-3 && digits === null) ? String(value) : format.format(value);
}

// -- time ------------------------------------------------------------------------------------------------------

/**
 * Format the time elapsed since `time`.
 * @param {string | undefined} time
 * @param {number} [now]
 */
export function age(time, now = live.now()) {
  if (!time) return "";
  const seconds = (now - Date.parse(time)) / 1000;
  if (seconds < 1) return t("now");
  for (const [unit, size] of /** @type {[string, number][]} */ ([[t("d"), 86400], ["h", 3600], ["min", 60], ["s", 1]])) {
    if (seconds >= size) return `${Math.floor(seconds / size)} ${unit}`;
  }
  return t("now");
}

/**
 * A value and its description in the unit that people are shown.
 * @param {Row | undefined} row
 * @param {About} what
 * @returns {[Row | undefined, About]}
 */
export function asShown(row, what) {
  if (!what.shown || typeof row?.value !== "number") return [row, what];
  return [{ ...row, value: toShown(row.value, what) }, { ...what, unit: what.shown.unit, digits: what.shown.digits, shown: undefined }];
}

/**
 * A value with its unit.
 * @param {Row | undefined} stored
 * @param {About} description
 */
export function withUnit(stored, description) {
  const [row, what] = asShown(stored, description);
  if (what.kindName === "time_of_day" && typeof row?.value === "string") return withClock(row.value);
  return what.unit && typeof row?.value === "number" ? `${text(row, what)} ${what.unit}` : text(row, what);
}

/**
 * A value as one says it: 21 °C, not 21.0 °C.
 * @param {any} value
 * @param {About} what
 */
export function spoken(value, what) {
  const [row, shown] = asShown({ path: "", value }, what);
  return withUnit(row, Number.isInteger(row?.value) ? { ...shown, digits: 0 } : shown);
}

/** A temperature that is given in °C, in the household's unit. @param {number} celsius */
export function degrees(celsius) {
  const shown = shownAs({ kind: "temperature", unit: "°C" });
  return `${number(toShown(celsius, { shown }), 1)} ${shown?.unit ?? "°C"}`;
}

/** The short name of a day of the week, Monday being 0. @param {number} day @param {"short" | "long"} [length] */
export const dayName = (day, length = "short") => new Date(2024, 0, 1 + day).toLocaleDateString(locale, { weekday: length });

/** @param {string | undefined} time */
export function ago(time) {
  const found = age(time);
  return found === t("now") ? t("just now") : t("{age} ago", { age: found });
}

/**
 * The time of day in the house.
 * @param {string | number | Date} time
 * @param {boolean} [hasSeconds]
 * @param {string} [timeZone] another zone
 */
export const clock = (time, hasSeconds, timeZone) => formatted(time, locale, { ...TIME_OF_DAY, second: hasSeconds ? "2-digit" : undefined, timeZone });

/** Put the times in a text, such as 18:30, on the household's clock. @param {string} text */
export function withClock(text) {
  if (!household?.twelve_hours) return text;
  return text.replace(/\b(\d\d?):(\d\d)(?::(\d\d))?\b(?! ?[ap]m\b)/gi, (_, hour, minute, second) => clock(Date.UTC(2000, 0, 1, hour, minute, second ?? 0), !!second, "UTC"));
}

/** @param {string | number | Date} time */
export const weekday = (time) => formatted(time, locale, { weekday: "short" });

/** A time in the house's zone, with its date unless that is today. @param {string | number | Date} time */
export function when(time, hasSeconds = true) {
  const dayOf = (/** @type {typeof time} */ one) => formatted(one, locale, { day: "numeric", month: "short", year: "numeric" });
  const ofDay = clock(time, hasSeconds);
  return dayOf(time) === dayOf(live.now()) ? ofDay : `${dayOf(time)}, ${ofDay}`;
}

/** What is wrong, in the family's words. @param {import("./live.js").Row} error */
export function headline({ value, explanation }) {
  if (!explanation?.headline) return explanation?.detail ?? value.message;
  return t(explanation.headline, { ...explanation.names, time: when(plain(value.opened), false) });
}

// -- quality ---------------------------------------------------------------------------------------------------

/**
 * Return the server's verdict on a path that a watch covers.
 * @param {string} path
 * @returns {Verdict}
 */
export function verdict(path) {
  const row = live.judged(path);
  return row?.quality ? { quality: row.quality, reason: row.reason ? explained(row.reason) : "" } : { quality: "missing", reason: t("it has no value") };
}

/**
 * Return the quality of a path that a watch covers.
 * @param {string} path
 */
export const judge = (path) => verdict(path).quality;

/** @param {string} agent */
const agentPath = (agent) => agent.split(/\/(.*)/s, 2).map(escape).join(".");

/** True for a point whose whole agent is disabled. Its device is still there, but out of contact. @param {string} path */
export function isOfStoppedAgent(path) {
  const agent = live.described(path)?.source?.agent;
  return !!agent && !!live.house.rows.get(`@.status.agent.${agentPath(agent)}`)?.status?.disabled;
}

/** True for a point whose own entry, or that of its device, is disabled. @param {string} path */
export const isDisabled = (path) => /^it is disabled in the agent/.test(live.judged(path)?.reason ?? "") && !isOfStoppedAgent(path);

/**
 * Return the paths of a point's command, and of the record of its outcome.
 * @param {Source | null} source
 */
export const commandPaths = (source) => (source?.set ? [source.set, `@.commands.${agentPath(source.agent)}.${source.set}`] : []);

/** Return the open error records, most severe first. */
export function openErrors() {
  const found = [];
  for (const row of live.house.rows.values()) {
    if (row.path.startsWith("@.errors.") && row.value?.code && !row.value.resolved) found.push(row);
  }
  const order = ["critical", "error", "warning", "info"];
  return found.sort((a, b) => order.indexOf(a.value.severity) - order.indexOf(b.value.severity) || (a.path < b.path ? -1 : 1));
}

/**
 * Return the acknowledgement of an error, or null.
 * @param {Row} error
 */
export function acknowledgement(error) {
  const known = live.get(error.path.replace("@.errors", "@.acknowledged"))?.value;
  return known && plain(known.opened) === plain(error.value.opened) ? known : null;
}
