// What a week says now and next, in words. The server works that out.

import { live } from "./live.js";
import { about, plain, spoken } from "./values.js";
import { TIME_OF_DAY, locale, t } from "./words.js";
import { formatted } from "./zone.js";

export { localTime } from "./zone.js";

/**
 * @typedef {{day: number, time: string, value: any}} Slot
 * @typedef {{begin: string, end: string, value: any}} Away Its times are local.
 * @typedef {{slots: Slot[], sets: string[], away?: Away, problem?: string, zone?: string, value?: any, until?: string | null, next?: {time: string, value: any}}} Week
 *   Only a week that a running rule reads has a zone, and a present value.
 */

const HOUR_MS = 3_600_000;

/**
 * A coming time in the house's zone, with as much of the date as it needs.
 * @param {string} time
 * @param {string | undefined} timeZone
 */
function coming(time, timeZone) {
  const hours = (Date.parse(time) - live.now()) / HOUR_MS;
  /** @type {Intl.DateTimeFormatOptions} */
  const date = hours > 6 * 24 ? { day: "numeric", month: "short" } : hours > 18 ? { weekday: "short" } : {};
  return formatted(time, locale, { ...date, ...TIME_OF_DAY, timeZone });
}

/** @param {string} text */
const capitalised = (text) => text.charAt(0).toUpperCase() + text.slice(1);

/**
 * The value of a week that is in force, and for how long.
 * @param {import("./live.js").Row | undefined} row
 * @param {import("./values.js").About} what
 */
export function weekSummary(row, what) {
  const week = row?.week;
  if (!week?.next) return week?.slots.length ? t("Not in use") : t("No times yet");
  const value = spoken(week.value, what);
  return capitalised(week.until ? t("{value} until {time}", { value, time: coming(week.until, week.zone) }) : t("{value} all week", { value }));
}

/**
 * What comes next for a value that follows a week. After a change by hand, that is the next slot.
 * @param {string} path
 */
export function nextOf(path) {
  const own = live.judged(path);
  const row = live.get(own?.follows ?? "");
  if (!row?.week?.next || !row.week.sets.includes(path)) return "";
  if (own?.quality === "fresh" && plain(own.value) === row.week.value) return weekSummary(row, about(path));
  const { time, value } = row.week.next;
  return capitalised(t("{value} from {time}", { value: spoken(value, about(path)), time: coming(time, row.week.zone) }));
}
