// Periods of the calendar: their names, their neighbours and their titles. Pure.
//
// A period is a text, as kvagents/framework/past/periods.py describes it: 2026-12-24, 2026-W52, 2026-12, 2026, a range
// such as 2026-12-24..2026-12-26, or a length until now such as 24h. All arithmetic is on the house's wall clock, whose
// local times are treated as if they were UTC. Only the server turns a period into instants.

/** @typedef {"day" | "week" | "month" | "year"} Unit */
/** @typedef {{text: string, unit: Unit | "range" | "last", start: number, end: number}} Period Its end is excluded. */
/** @typedef {"" | "before" | "year"} Comparison */

const MINUTE = 60_000;
const DAY = 86_400_000;
const WEEK = 7 * DAY;
/** @type {Record<string, number>} */
const LENGTHS = { s: 1000, min: MINUTE, m: MINUTE, h: 60 * MINUTE, d: DAY, w: WEEK, y: 365 * DAY };
const [EARLIEST, LATEST] = [Date.UTC(1970, 0), Date.UTC(2200, 0)];
/** @type {Unit[]} */
export const UNITS = ["day", "week", "month", "year"];

/** Return the wall clock's time of a local time such as 2026-12-24T18:00. @param {string} local */
export const wallOf = (local) => Date.parse(local.includes("T") ? `${local}Z` : local);
/** The reverse of {@link wallOf}. @param {number} wall */
export const localOf = (wall) => new Date(wall).toISOString().slice(0, 16);

/** Add months. The 31st becomes the last day of a shorter month. @type {(wall: number, months: number) => number} */
export function addMonths(wall, months) {
  const date = new Date(wall);
  const [year, month] = [date.getUTCFullYear(), date.getUTCMonth() + months];
  const lastDay = new Date(Date.UTC(year, month + 1, 0)).getUTCDate();
  return Date.UTC(year, month, Math.min(date.getUTCDate(), lastDay)) + (wall % DAY);
}

/** Return the day, week, month or year that a time is in. @type {(unit: Unit, wall: number) => Period} */
export function around(unit, wall) {
  const date = new Date(wall);
  const midnight = Math.floor(wall / DAY) * DAY;
  if (unit === "day") return { text: localOf(wall).slice(0, 10), unit, start: midnight, end: midnight + DAY };
  if (unit === "week") {
    const start = midnight - ((date.getUTCDay() + 6) % 7) * DAY;
    const thursday = start + 3 * DAY;
    const year = new Date(thursday).getUTCFullYear();
    const number = Math.floor((thursday - Date.UTC(year, 0)) / WEEK) + 1;
    return { text: `${year}-W${String(number).padStart(2, "0")}`, unit, start, end: start + WEEK };
  }
  const isYear = unit === "year";
  const start = Date.UTC(date.getUTCFullYear(), isYear ? 0 : date.getUTCMonth());
  return { text: localOf(start).slice(0, isYear ? 4 : 7), unit, start, end: addMonths(start, isYear ? 12 : 1) };
}

/** Return the range between two times. Whole days are named without times. @type {(start: number, end: number) => Period} */
export function range(start, end) {
  const isWhole = start % DAY === 0 && end % DAY === 0;
  const ends = isWhole ? [around("day", start).text, around("day", end - DAY).text] : [localOf(start), localOf(end)];
  return { text: ends.join(".."), unit: "range", start, end };
}

/** Parse one day, week, month or year. @type {(text: string) => Period | undefined} */
function named(text) {
  const [, year, week] = /^(\d{4})-W(\d\d)$/.exec(text) ?? [];
  const wall = week ? Date.UTC(Number(year), 0, 4) + (Number(week) - 1) * WEEK : wallOf(text);
  if (Number.isNaN(wall)) return undefined;
  return UNITS.map((unit) => around(unit, wall)).find((period) => period.text === text);
}

/** Parse an end of a range. A time of day starts and ends at once. @param {string} text */
const endOfRange = (text) =>
  /^\d{4}-\d\d-\d\dT\d\d:\d\d$/.test(text) ? { start: wallOf(text), end: wallOf(text) } : named(text);

/** @type {(text: string, now: number) => Period | undefined} */
function parsed(text, now) {
  const unit = UNITS.find((one) => one === text);
  if (unit) return { ...around(unit, now), text };
  const [, count, length] = /^(\d{1,5})(s|min|m|h|d|w|y)$/.exec(text) ?? [];
  if (count) return { text, unit: "last", start: now - Number(count) * LENGTHS[length], end: now };
  const ends = text.split("..");
  if (ends.length !== 2) return named(text);
  const [first, last] = ends.map(endOfRange);
  return first && last && first.start < last.end ? range(first.start, last.end) : undefined;
}

/** Parse a period, or return undefined. `now` is the wall clock's time. @type {(text: string, now: number) => Period | undefined} */
export function periodOf(text, now) {
  const period = parsed(text, now);
  return period && EARLIEST <= period.start && period.start < period.end && period.end <= LATEST ? period : undefined;
}

/** Return the number of months if a period consists of whole ones, or else 0. @param {Period} period */
export function monthsIn({ start, end }) {
  if ([start, end].some((wall) => around("month", wall).start !== wall)) return 0;
  return Math.round((end - start) / (30.44 * DAY));
}

/** Return the period that is `steps` later. @type {(period: Period, steps: number) => Period} */
export function stepped(period, steps) {
  const months = monthsIn(period);
  const [start, end] = [period.start, period.end].map((wall) =>
    months ? addMonths(wall, steps * months) : wall + steps * (period.end - period.start),
  );
  return period.unit === "range" || period.unit === "last" ? range(start, end) : around(period.unit, start);
}

/** Return the period to compare with. A week of last year has the same weekdays. @type {(period: Period, comparison: Comparison) => Period | undefined} */
export function earlier(period, comparison) {
  if (!comparison) return undefined;
  if (comparison === "before") return stepped(period, -1);
  if (period.unit === "week") return stepped(period, -52);
  const start = addMonths(period.start, -12);
  if (period.unit !== "range" && period.unit !== "last") return around(period.unit, start);
  const end = addMonths(period.end, -12);
  return range(start, end > start ? end : start + period.end - period.start); // 29 February has no day of its own
}

/** Return the period of another unit that shows the same time: the present, if it did. @type {(period: Period, unit: Unit, now: number) => Period} */
export const inUnit = (period, unit, now) => around(unit, period.end >= now ? now : period.start);

/** Return the title of a period, such as "December 2026". @type {(period: Period, locale: string, clock?: Intl.DateTimeFormatOptions) => string} */
export function titleOf({ unit, start, end }, locale, clock = {}) {
  const format = (/** @type {Intl.DateTimeFormatOptions} */ options) =>
    new Intl.DateTimeFormat(locale, { year: "numeric", timeZone: "UTC", ...options });
  if (unit === "year") return format({}).format(start);
  if (unit === "month") return format({ month: "long" }).format(start);
  if (unit === "day") return format({ weekday: "short", day: "numeric", month: "short" }).format(start);
  if (start % DAY === 0 && end % DAY === 0)
    return format({ day: "numeric", month: "short" }).formatRange(start, end - DAY);
  return format({ day: "numeric", month: "short", ...clock }).formatRange(start, end);
}
