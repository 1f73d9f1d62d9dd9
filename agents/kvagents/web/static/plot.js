// The plot of a period: it loads its lines, keeps them fresh, and shows the value at a finger or the mouse.

import { ApiError, ask, place } from "./api.js";
import { lookOf } from "./icons.js";
import { changed, live } from "./live.js";
import { isPresent, parsed, queryOf, title } from "./period_choice.js";
import { Canvas } from "./plot_canvas.js";
import { barsOf, isDrawable, laidOver, lineOf, nearest, summaryOf } from "./plot_lines.js";
import { unitOf } from "./units.js";
import { about, number, when } from "./values.js";
import { html, nothing, ref } from "./vendor/lit.js";
import { explained, locale, t } from "./words.js";
import { formatted } from "./zone.js";

/** @typedef {import("./period.js").Period} Period */
/** @typedef {import("./plot_lines.js").Line} Line */
/** @typedef {import("./plot_lines.js").Points} Points */
/** @typedef {{paths: string[], period: Period, earlier?: Period, hasEnded: boolean}} Wish */
/** @typedef {import("./plot_canvas.js").Drawn & {path: string, period: Period}} Shown */

const DAY_MS = 86_400_000;
/** A plot with fewer points is refreshed at the shortest interval. */
const FEW = 100;
const LEAST_MS = 5000;
/** Other plots are refreshed after their length divided by this number, or sooner. */
const SHARE = 500;
const LONGEST_MS = 600_000;
const MOST_CHARTS = 12;
const COLOURS = ["accent", "orange", "violet", "blue", "yellow", "quiet"];
const COUNTED = ["counter", "amount"];
const BY = { hour: t("By hour"), day: t("By day"), week: "", month: t("By month"), year: t("By year") };
/** @type {Record<string, Intl.DateTimeFormatOptions>} */
const BAR_NAMES = {
  day: { weekday: "short", day: "numeric", month: "short", year: "numeric" },
  month: { month: "long", year: "numeric" },
  year: { year: "numeric" },
};

/** A counter is shown by its gains, except over a part of a day or two. @param {Period} period */
const suitsBars = ({ start, end, unit }) =>
  end - start > 2 * DAY_MS || (unit !== "last" && start % DAY_MS === 0 && end % DAY_MS === 0);

/**
 * Load the lines of one path: that of the period, and that of the earlier one.
 * @param {string} path
 * @param {Wish} wish
 * @returns {Promise<Line[]>}
 */
async function linesOf(path, { paths, period, earlier, hasEnded }) {
  const { shown, kind } = about(path);
  const get = (/** @type {string} */ call, /** @type {Period} */ one, more = {}) =>
    ask(`${call}/${place(path)}`, { query: { ...queryOf(one), ...more } });
  const mayHaveBars = paths.length === 1 && suitsBars(period);
  // An imported counter has no kind, so only its points say what it is.
  const points = mayHaveBars && kind?.record === "counter" ? null : await get("series", period);
  if (points && !(mayHaveBars && COUNTED.includes(points.record))) {
    const line = lineOf(points, { shown, hasEnded });
    return earlier ? [line, laidOver(lineOf(await get("series", earlier), { shown, hasEnded }), line)] : [line];
  }
  const bars = barsOf(await get("totals", period), shown);
  return earlier ? [bars, laidOver(barsOf(await get("totals", earlier, { by: bars.by }), shown), bars)] : [bars];
}

/** @type {(wish: Wish) => Promise<Shown[]>} */
async function load(wish) {
  const loaded = await Promise.all(wish.paths.map((path) => linesOf(path, wish)));
  return wish.paths.flatMap((path, at) => {
    const hue = wish.paths.length === 1 ? lookOf(about(path).kindName).colour : COLOURS[at % COLOURS.length];
    const [line, before] = loaded[at];
    const present = { path, line, hue, period: wish.period, isEarlier: false };
    if (!wish.earlier) return [present];
    const earlierHue = wish.paths.length === 1 ? "quiet" : hue;
    return [present, { path, line: before, hue: earlierHue, period: wish.earlier, isEarlier: true }];
  });
}

/** The plot of some paths. While it loads another period, it keeps its picture, so that nothing moves. */
class Chart {
  canvas = new Canvas(changed);
  /** @type {Shown[] | null} */
  lines = null;
  problem = "";
  /** The periods that were asked for last, and those that `lines` or `problem` belong to. */
  #asked = "";
  #answered = "";
  #askedAt = -Infinity;
  /** The versions of the values at that time. */
  #seen = "";
  /** Resolves when the last request has ended. @type {Promise<void>} */
  loading = Promise.resolve();

  get isLoading() {
    return this.#asked !== this.#answered;
  }

  /** Load the lines if they are others by now, or a refresh is due. @param {Wish} wish */
  follow(wish) {
    const { paths, period, earlier, hasEnded } = wish;
    const looks = paths.map(about).map((what) => [what.shown, what.kindName]);
    const key = JSON.stringify([queryOf(period), earlier && queryOf(earlier), hasEnded, looks]);
    const seen = paths.map((path) => live.get(path)?.dots?.join()).join(" ");
    if (!live.node || (key === this.#asked && !this.#isDue(period, seen))) return;
    if (key !== this.#asked) this.canvas.place = null;
    this.#asked = key;
    this.#askedAt = performance.now();
    this.#seen = seen;
    this.loading = this.#load(wish, key);
  }

  /** @type {(period: Period, seen: string) => boolean} */
  #isDue(period, seen) {
    const age = performance.now() - this.#askedAt;
    if (this.canvas.isZoomed || age < LEAST_MS) return false;
    if (this.problem) return true;
    if (!isPresent(period)) return age > LONGEST_MS;
    const isSparse = !this.lines?.some(({ line }) => line.form !== "bars" && line.values.length >= FEW);
    const every = isSparse ? LEAST_MS : Math.min((period.end - period.start) / SHARE, LONGEST_MS);
    return age >= (seen === this.#seen ? 10 * every : every);
  }

  /** @type {(wish: Wish, key: string) => Promise<void>} */
  async #load(wish, key) {
    const loaded = await load(wish).catch((error) => (error instanceof ApiError ? error : Promise.reject(error)));
    if (key !== this.#asked) return;
    const hasFailed = loaded instanceof ApiError;
    if (hasFailed && key === this.#answered && this.lines) return; // a refresh: the picture is still right
    this.#answered = key;
    this.problem = hasFailed ? explained(loaded.message) : "";
    this.lines = hasFailed ? null : loaded;
    const states = wish.paths.length === 1 ? about(wish.paths[0]).kind?.states : undefined;
    this.canvas.show(this.isEmpty ? [] : (this.lines ?? []), states);
    changed();
  }

  get isEmpty() {
    return !this.lines?.some(({ line }) => isDrawable(line));
  }
}

/** Return the unit in which a line is shown. @param {Shown} shown */
export const unitOfLine = ({ path, line }) => unitOf(about(path)) || line.unit;

/** Word one value, or a lowest and a highest. @type {(shown: Shown, values: number[]) => string} */
function inWords(shown, values) {
  const what = about(shown.path);
  const states = what.kind?.states;
  const digits = (/** @type {number} */ value) => number(value, what.shown ? what.shown.digits : what.digits);
  if (!values.length) return t("no value");
  if (!states) return `${values.map(digits).join(" … ")} ${unitOfLine(shown)}`;
  const share = (/** @type {number} */ value) => `${number(value * 100, 0)} % ${t(states[1])}`;
  return values.map((value) => (states[value] === undefined ? share(value) : t(states[value]))).join(" … ");
}

/** Return the label and the value of a line's row. @type {(shown: Shown, chart: Chart, isAlone: boolean) => string[]} */
function reading(shown, chart, isAlone) {
  const { line, path, period } = shown;
  const name = isAlone ? "" : `${about(path).title} ${about(path).subtitle}`;
  const at = chart.canvas.place === null ? -1 : nearest(line, chart.canvas.place);
  if (at < 0) {
    const isCompared = chart.lines?.some((one) => one.isEarlier);
    const label = [name, isCompared && title(period), line.by && !isCompared && BY[line.by]].filter(Boolean).join(", ");
    const summary = inWords(shown, summaryOf(line));
    return [label || about(path).title, line.by ? t("Total {value}", { value: summary }) : summary];
  }
  const time = line.times[at] * 1000;
  const moment = BAR_NAMES[line.by ?? ""]
    ? formatted(time, locale, BAR_NAMES[line.by ?? ""])
    : when(time, line.form === "steps");
  const [low, high] = [line.low?.[at] ?? 0, line.high?.[at] ?? 0];
  const note = (line.covered?.[at] ?? 1) < 0.99 ? t("with gaps") : low === high ? "" : inWords(shown, [low, high]);
  return [[name, moment].filter(Boolean).join(", "), inWords(shown, [line.values[at] ?? 0]), note];
}

/** The values above the picture, where no finger covers them. Its height never depends on them. @type {(chart: Chart, wish: Wish) => unknown} */
function readout(chart, { paths, earlier }) {
  const row = (/** @type {Shown} */ shown) => {
    const [label, value, note] = reading(shown, chart, paths.length === 1);
    return html`<div class="reading">
      <i .style=${`background: var(--${shown.hue})`}></i><span>${label}</span><b class="u-value">${value}</b>
      <small>${note}</small>
    </div>`;
  };
  return html`<div class="u-legend" .style=${`--rows: ${paths.length * (earlier ? 2 : 1)}`}>
    ${chart.isEmpty ? nothing : chart.lines?.map(row)}
  </div>`;
}

/** @type {Map<string, Chart>} */
const charts = new Map();

/** @typedef {{span?: string, period?: Period, earlier?: Period, hasEnded?: boolean}} Options */

/** @type {(paths: string | string[], options: Options) => {chart: Chart, wish: Wish}} */
function chartOf(paths, { span = "24h", period, earlier, hasEnded = false }) {
  const wish = { paths: [paths].flat(), period: period ?? parsed(span), earlier, hasEnded };
  const key = JSON.stringify([wish.paths, period ? "" : span]);
  const chart = charts.get(key) ?? new Chart();
  if (charts.size >= MOST_CHARTS) for (const [old, one] of charts) if (!one.canvas.isAttached) charts.delete(old);
  charts.set(key, chart);
  chart.follow(wish);
  return { chart, wish };
}

/** Return the lines that {@link plot} shows, once they have loaded. @type {(paths: string | string[], options: Options) => Promise<Shown[]>} */
export async function plotted(paths, options) {
  const { chart } = chartOf(paths, options);
  await chart.loading;
  return chart.isLoading ? [] : (chart.lines ?? []);
}

/**
 * Plot one value, or several with the same unit. `span` is a length until now, such as `24h` or `7d`. In its place,
 * `period` and `earlier` take the user's choice. With `hasEnded`, the last value is not extended to the present.
 * @param {string | string[]} paths
 * @param {Options} [options]
 */
export function plot(paths, options = {}) {
  const { chart, wish } = chartOf(paths, options);
  const label = t("Plot of {name}", { name: wish.paths.join(", ") });
  const notice =
    chart.problem || (chart.lines && chart.isEmpty && t("There are too few values in this time for a plot."));
  return html`<div class="plot" aria-busy=${chart.isLoading}>
    ${readout(chart, wish)}
    <div class="picture" role="img" aria-label=${label} ${ref(chart.canvas.attach)}></div>
    ${notice ? html`<p class="quiet">${notice}</p>` : nothing}
  </div>`;
}
