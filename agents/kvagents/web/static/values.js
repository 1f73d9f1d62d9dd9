// The meaning and formatting of values. Their quality comes from the server.

import { parseExact } from "./api.js";
import { colourName, isColour } from "./colours.js";
import { live } from "./live.js";
import { escape, matches, shown, split } from "./paths.js";
import { may } from "./session.js";
import { locale, numberOf, t } from "./words.js";

/**
 * @typedef {import("./live.js").Row} Row
 * @typedef {{title: string, type: string, record: string, unit?: string, digits?: number, min?: number, max?: number,
 *   states?: [string, string], part_of?: string}} Kind
 * @typedef {{agent: string, config: string, stale_after: number | null, kind?: string, unit?: string, set?: string, accepts?: string,
 *   min?: number, max?: number, options?: string[], category?: string, device_class?: string, device?: {path: any, type?: string, name?: string, model?: string, id?: string}}} Source
 * @typedef {{name: string, area: string, title: string, subtitle: string, kind: Kind | null, kindName: string, unit: string, digits: number | null,
 *   options: string[], source: Source | null, writes: string | null, min?: number, max?: number}} About
 * @typedef {"fresh" | "stale" | "fault" | "lost" | "missing" | "unknown"} Quality
 * @typedef {{quality: Quality, reason: string}} Verdict
 */

const DIGITS = 3;

const catalogue = JSON.parse(document.body.dataset.catalogue ?? "{}");

/** @type {Record<string, Kind>} */
export const kinds = catalogue.kinds;
if (kinds?.problem) kinds.problem.states = ["all clear", "alert"]; // "Storm warning: None" reads like a missing value

/** @type {Record<string, {main: string, parts: Record<string, string | null>}>} */
export const deviceTypes = catalogue.devices;

/** For pages written against release 0.2. The kinds now come with the index page. */
export async function loadKinds() {}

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
 * Return the metadata of a path. A watch must cover its `@.sources` and `@.about` entries; see {@link around}.
 * @param {string} path
 * @returns {About}
 */
export function about(path) {
  const said = live.get(`@.about.${path}`)?.value ?? {};
  const source = sourceOf(live.get(`@.sources.${path}`)?.value);
  const kindName = words(said.kind) ?? words(source?.kind) ?? "";
  const kind = Object.hasOwn(kinds, kindName) ? kinds[kindName] : null;
  const parts = split(path);
  const above = live.get(`@.about.${parts.slice(0, -1).join(".")}`)?.value;
  // The main part of `home.hall.lamp` is the hall's lamp, not the lamp's switch.
  const isMain = plain(source?.device?.path) === parts.slice(0, -1).join(".") && deviceTypes[source?.device?.type ?? ""]?.main === parts.at(-1) && parts.at(-1) !== "power";
  const named = isMain ? parts.slice(0, -1) : parts;
  const name = words(said.name) ?? (isMain ? words(above?.name) : undefined) ?? title(named);
  const area = words(said.area) ?? words(isMain ? above?.area : above?.name) ?? title(named.slice(0, -1));
  const given = words(said.unit) ?? words(source?.unit);
  const unit = (kind?.unit && !(given && sameQuantity(given, kind.unit)) ? kind.unit : given) ?? "";
  const target = source ? source.set : path;
  // `home.attic.temp` is the attic's temperature, but `home.power.grid` is the grid.
  const isPlace = !!kind && !said.name && !!area && kindName.startsWith(name.toLowerCase());
  return {
    name,
    area,
    title: isPlace ? area : name,
    subtitle: isPlace ? t(kind.title) : area,
    kind,
    kindName,
    unit,
    ...limitsOf(path, source, kind?.min === 0 && kind.max === 100 && unit === "%"),
    digits: Number.isInteger(said.digits) && said.digits >= 0 && said.digits <= 12 ? said.digits : (kind?.digits ?? null),
    options: Array.isArray(said.options) ? said.options.map(String) : (source?.options ?? []),
    source,
    writes: target && may("write", target) ? target : null,
  };
}

/** Units that measure the same. */
const QUANTITIES = ["mW W kW MW", "Wh kWh MWh MJ GJ", "°C °F", "mV V kV", "mA A", "Pa hPa mbar kPa bar psi inHg", "mL L l m³ ft³", "L/h l/h L/min l/min m³/h",
  "mm cm m km in", "m/s km/h mph", "ms s min h"].map((units) => units.split(" "));

/** @type {(one: string, other: string) => boolean} */
const sameQuantity = (one, other) => QUANTITIES.some((units) => units.includes(one) && units.includes(other));

/**
 * The limits for commands: those of the device and of `@.types`. The range of a kind is only a hint.
 * @param {string} path
 * @param {Source | null} source
 * @param {boolean} isPercent
 */
function limitsOf(path, source, isPercent) {
  const types = house().types.filter((one) => matches(one.pattern, path));
  const all = [source, ...types, isPercent ? { min: 0, max: 100 } : null];
  const [lows, highs] = [all.map((one) => one?.min), all.map((one) => one?.max)].map((found) => found.filter((one) => typeof one === "number"));
  return { min: lows.length ? Math.max(...lows) : undefined, max: highs.length ? Math.min(...highs) : undefined };
}

/**
 * Return the path and type of the device that a point belongs to, or null.
 * @param {string} path
 * @param {(path: string) => {kind?: string, device?: Source["device"]} | null | undefined} sourceAt
 */
export function deviceOf(path, sourceAt = (at) => ({ ...sourceOf(live.get(`@.sources.${at}`)?.value), kind: about(at).kindName })) {
  const parts = split(path);
  const [own, above] = [sourceAt(path), parts.slice(0, -1).join(".")];
  if (own?.device?.type && Object.hasOwn(deviceTypes, own.device.type)) return { path: String(plain(own.device.path)), type: own.device.type };
  const whole = sourceAt(above)?.kind ?? "";
  if (Object.hasOwn(deviceTypes, whole)) {
    const known = deviceTypes[whole].parts;
    if (Object.hasOwn(known, parts.at(-1) ?? "") || Object.values(known).includes(own?.kind ?? "")) return { path: above, type: whole };
  }
  return own?.kind && Object.hasOwn(deviceTypes, own.kind) ? { path, type: own.kind } : null;
}

/** @param {unknown} value */
export const words = (value) => (typeof value === "string" && value.trim()) || undefined;

/**
 * Parse user input as JSON, or as a number with a decimal comma, falling back to text.
 * @param {string} text
 */
export function typed(text) {
  try {
    return parseExact(text);
  } catch {
    return (/[,.]/.test(text) ? numberOf(text) : undefined) ?? text;
  }
}

/**
 * Return the paths that must be watched to use {@link about} and {@link judge} on these paths.
 * @param {string[]} paths
 */
export function around(paths) {
  return paths.flatMap((path) => [path, `@.sources.${path}`, `@.about.${path}`, ["@.about", ...split(path).slice(0, -1)].join(".")]);
}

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
  if (row.cut) return "…";
  const value = plain(row.value);
  if (typeof value === "boolean") return t(what?.kind?.states?.[Number(value)] ?? (value ? "on" : "off"));
  if (typeof value === "number") return number(value, what?.digits ?? null);
  if (typeof value === "object") return what ? inWords(value) : JSON.stringify(value);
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
 * A value with its unit.
 * @param {Row | undefined} row
 * @param {About} what
 */
export const withUnit = (row, what) => (what.unit && typeof row?.value === "number" ? `${text(row, what)} ${what.unit}` : text(row, what));

/** @param {string | undefined} time */
export function ago(time) {
  const found = age(time);
  return found === t("now") ? t("just now") : t("{age} ago", { age: found });
}

const [MINUTES, SECONDS] = [undefined, /** @type {const} */ ("2-digit")].map((second) => new Intl.DateTimeFormat(locale, { hour: "2-digit", minute: "2-digit", second, hourCycle: "h23" }));

/**
 * The time of day. It has 24 hours in every locale, as in rules, plots and the messages of agents.
 * @param {string | number | Date} time
 */
export const clock = (time, hasSeconds = false) => (hasSeconds ? SECONDS : MINUTES).format(new Date(time));

/** @param {string | number | Date} time */
export const weekday = (time) => new Date(time).toLocaleDateString(locale, { weekday: "short" });

/** @param {string | number | Date} time */
export function when(time) {
  const date = new Date(time);
  const today = new Date(live.now()).toDateString() === date.toDateString();
  return today ? clock(date, true) : `${date.toLocaleDateString(locale, { day: "numeric", month: "short", year: "numeric" })}, ${clock(date, true)}`;
}

// -- quality ---------------------------------------------------------------------------------------------------

/**
 * Translate a reason that the server has given. One from a device or an agent stays as it is.
 * @param {string} reason
 */
export function explained(reason) {
  const translated = (/** @type {string} */ clause) => {
    const [, agent] = /\bthe agent (\S+)/.exec(clause) ?? [];
    const [, seconds] = /\b(\S+) s$/.exec(clause) ?? [];
    if (agent) return t(clause.replace(agent, "{agent}")).replace("{agent}", () => agent);
    return seconds ? t(clause.replace(seconds, "{seconds}")).replace("{seconds}", () => seconds) : t(clause);
  };
  return reason.split(": ").map(translated).join(": ");
}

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

/**
 * For pages written against release 0.2. New code uses {@link verdict}.
 * @param {Row | undefined} row
 */
export const freshness = (row) => row?.quality ?? "missing";

/** @param {string} agent */
const agentPath = (agent) => agent.split(/\/(.*)/s, 2).map(escape).join(".");

/**
 * Return the paths of a point's command, and of the record of its outcome.
 * @param {Source | null} source
 */
export const commandPaths = (source) => (source?.set ? [source.set, `@.commands.${agentPath(source.agent)}.${source.set}`] : []);

/** @type {{version: number, types: any[]}} */
let derived = { version: -1, types: [] };

/** The entries of `@.types`. */
function house() {
  if (derived.version === live.house.version) return derived;
  const types = [...live.house.rows.values()].filter((row) => row.path.startsWith("@.types.") && typeof row.value?.pattern === "string");
  derived = { version: live.house.version, types: types.map((row) => row.value) };
  return derived;
}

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
