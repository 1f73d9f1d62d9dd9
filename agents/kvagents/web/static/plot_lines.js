// The lines of a plot, made from the server's answers, and what can be read from them. Pure. Times are in seconds.

/** @typedef {(number | null)[]} Column A null is a gap. */
/** @typedef {{start: number, end: number}} Bounds */
/** @typedef {"hour" | "day" | "week" | "month" | "year"} By */
/** @typedef {{times: number[], mean: Column, low: Column | null, high: Column | null, end: number, source: string, unit: string | null, record: string, period: Bounds}} Points */
/** @typedef {{rows: {start: string, end: string, value: number | null, unit: string | null, covered: number}[], by: By, period: Bounds}} Totals */
/**
 * @typedef {object} Line
 * @property {"steps" | "means" | "bars"} form recorded values, means with their extremes, or a counter's gains
 * @property {number[]} times when each value begins
 * @property {number[]} places where each value is drawn
 * @property {Column} values
 * @property {Column | null} low
 * @property {Column | null} high
 * @property {Bounds} period
 * @property {string} unit as recorded
 * @property {By} [by] the width of a bar
 * @property {number[]} [covered] the share of each bar's time that has readings
 */

const DAY = 86400;
const TWO_MONTHS = 62 * DAY;
/** The room that each bar gets. */
export const BAR_S = { hour: 3600, day: DAY, week: 7 * DAY, month: 28 * DAY, year: 365 * DAY };

/** @type {(column: Column, shown?: {scale: number, offset: number}) => Column} */
const converted = (column, shown) =>
  shown ? column.map((value) => (value === null ? null : value * shown.scale + shown.offset)) : column;

/**
 * Return the line of a value. Its last value holds until the end, unless the value `hasEnded`.
 * @param {Points} points
 * @param {{shown?: {scale: number, offset: number}, hasEnded?: boolean}} options
 * @returns {Line}
 */
export function lineOf(points, { shown, hasEnded }) {
  const isRecorded = points.source === "history";
  const holds = isRecorded && !hasEnded && typeof points.mean.at(-1) === "number";
  const times = holds ? [...points.times, points.end] : points.times;
  return {
    form: isRecorded ? "steps" : "means",
    times: points.times,
    places: times,
    values: converted(points.mean, shown),
    low: points.low && converted(points.low, shown),
    high: points.high && converted(points.high, shown),
    period: points.period,
    unit: points.unit ?? "",
  };
}

/** Return the bars of a counter. @type {(totals: Totals, shown?: {scale: number}) => Line} */
export function barsOf({ rows, by, period }, shown) {
  const seconds = (/** @type {string} */ time) => Date.parse(time) / 1000;
  const gains = rows.map((row) => row.value);
  // A period may cut its first and last bar short. They get their room outside it.
  const placeOf = (/** @type {Totals["rows"][0]} */ row, /** @type {number} */ at) => {
    const half = Math.max(seconds(row.end) - seconds(row.start), BAR_S[by]) / 2;
    return at ? seconds(row.start) + half : seconds(row.end) - half;
  };
  return {
    form: "bars",
    times: rows.map((row) => seconds(row.start)),
    places: rows.map(placeOf),
    values: converted(gains, shown && { scale: shown.scale, offset: 0 }),
    low: null,
    high: null,
    period,
    unit: rows[0]?.unit ?? "",
    by,
    covered: rows.map((row) => row.covered),
  };
}

/** Return the same date and time in the next year. All of 29 February goes to its end. @param {number} time */
function aYearLater(time) {
  const date = new Date(time * 1000);
  if (date.getUTCMonth() === 1 && date.getUTCDate() === 29) date.setUTCHours(24, 0, 0, 0);
  return date.setUTCFullYear(date.getUTCFullYear() + 1) / 1000;
}

/** Move the line of an earlier period onto another. The first bar goes beside the first bar. @type {(line: Line, onto: Line) => Line} */
export function laidOver(line, onto) {
  const { start, end } = line.period;
  const shift = onto.period.start - start;
  // In a period of several months, a leap day must not move all later dates.
  const keepsDates = end - start > TWO_MONTHS && aYearLater(start) === onto.period.start;
  const moved = line.places.map((place) => (keepsDates ? aYearLater(place) : place + shift));
  return { ...line, places: line.form === "bars" ? moved.map((place, at) => onto.places[at] ?? place) : moved };
}

/** Return the ends of an axis for the whole period of the first line, and all that is laid over it. @param {Line[]} lines */
export function extentOf(lines) {
  const { period, by } = lines[0];
  const margin = by ? BAR_S[by] / 2 : 0;
  const places = lines.flatMap((line) => line.places);
  return [Math.min(period.start, Math.min(...places) - margin), Math.max(period.end, Math.max(...places) + margin)];
}

/** Return the position of the value that is drawn nearest to a place, or -1 if there is none. @type {(line: Line, place: number) => number} */
export function nearest({ places, values }, place) {
  let [best, distance] = [-1, Infinity];
  places.forEach((one, at) => {
    const position = Math.min(at, values.length - 1); // the last place may be the end of the last value
    if (values[position] !== null && Math.abs(one - place) < distance)
      [best, distance] = [position, Math.abs(one - place)];
  });
  return best;
}

/** @param {Column} column */
const known = (column) => column.filter((value) => value !== null);

/** Return true if a line has enough to draw. A single value is enough if it has held since the period began. @param {Line} line */
export function isDrawable({ form, times, places, values, period }) {
  const count = known(values).length;
  const spansTime = form === "bars" || (places.length > 1 && times[0] <= period.start);
  return count > 1 || (count === 1 && spansTime);
}

/** Return the sum of all bars, or else the lowest and the highest value. @param {Line} line */
export function summaryOf({ form, values, low, high }) {
  if (!known(values).length) return [];
  if (form === "bars") return [known(values).reduce((sum, value) => sum + value)];
  return [...new Set([Math.min(...known(low ?? values)), Math.max(...known(high ?? values))])];
}
