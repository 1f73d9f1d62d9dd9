// Times on the clock of the house, wherever the browser is. A local time is a text such as 2027-01-09T16:00.

import { session } from "./session.js";

const DAY_MS = 86_400_000;
const BROWSERS_ZONE = Intl.DateTimeFormat().resolvedOptions().timeZone;

/** @type {Map<string, boolean>} */
const knownZones = new Map();

/** An old browser lacks the newer names, such as Europe/Kyiv. @param {string} timeZone */
function isKnown(timeZone) {
  try {
    if (!knownZones.has(timeZone)) knownZones.set(timeZone, !!new Intl.DateTimeFormat("en", { timeZone }));
  } catch {
    knownZones.set(timeZone, false);
  }
  return knownZones.get(timeZone);
}

/** The house's time zone, or the browser's if the house names none. */
export const houseZone = () => (session.zone && isKnown(session.zone) ? session.zone : BROWSERS_ZONE);

/** @type {Map<string, Intl.DateTimeFormat>} */
const formats = new Map();

/**
 * Format a time in the house's zone, unless the options name another. Formats are kept, since they are slow to make.
 * @param {string | number | Date} time
 * @param {string} locale
 * @param {Intl.DateTimeFormatOptions} options
 */
export function formatted(time, locale, options) {
  const zoned = { ...options, timeZone: options.timeZone ?? houseZone() };
  const key = JSON.stringify([locale, zoned]);
  const format = formats.get(key) ?? new Intl.DateTimeFormat(locale, zoned);
  formats.set(key, format);
  const date = new Date(time);
  return Number.isNaN(date.getTime()) ? "" : format.format(date);
}

/**
 * Return the local time of an instant.
 * @param {string | number | Date} time
 * @param {string} [timeZone]
 */
export const localTime = (time, timeZone) =>
  formatted(time, "sv-SE", { dateStyle: "short", timeStyle: "short", timeZone }).replace(" ", "T");

/** Return the instant of a local time. Of an hour that comes twice, it is the first. @param {string} local */
export function instantOf(local) {
  const asUtc = Date.parse(`${local}Z`);
  const minute = Date.parse(`${local.slice(0, 16)}Z`);
  const [before, after] = [minute - DAY_MS, minute + DAY_MS].map(
    (time) => asUtc - (Date.parse(`${localTime(time)}Z`) - time),
  );
  return new Date([before, after].find((time) => local.startsWith(localTime(time))) ?? before);
}
