// Plots with axes, drawn by uPlot. The library is loaded on first use.

import { ask, place } from "./api.js";
import { lookOf } from "./icons.js";
import { changed, live } from "./live.js";
import { loadStyle, orReload } from "./reloading.js";
import { unitOf } from "./units.js";
import { about, number, plain, when } from "./values.js";
import { html, nothing, ref } from "./vendor/lit.js";
import { household, locale, t } from "./words.js";
import { houseZone } from "./zone.js";

/** @typedef {{times: number[], mean: (number | null)[], low: (number | null)[] | null, high: (number | null)[] | null, end: number, source: string}} Points */

const DAY = 86400;
/** A plot with fewer points is refreshed at the shortest interval. */
const FEW = 100;
const LEAST_MS = 5000;
/** Other plots are refreshed after their span divided by this number. */
const SHARE = 500;
/** Over these spans, a counter is shown by what it gained each day. */
const BY_DAY = ["7d", "31d", "365d"];
const LENGTHS = /** @type {Record<string, number>} */ ({ s: 1, min: 60, h: 3600, d: DAY });
const COLOURS = ["accent", "orange", "violet", "blue", "yellow", "quiet"];
/** Time formats for the axis, by tick distance. uPlot's documentation explains the columns. */
const TICKS = [
  [DAY * 365, "{YYYY}", null, null, null, null, null, null, 1],
  [DAY * 28, "{MMM}", "\n{YYYY}", null, null, null, null, null, 1],
  [DAY, "{D} {MMM}", "\n{YYYY}", null, null, null, null, null, 1],
  [60, household?.twelve_hours ? "{h}:{mm}\u00a0{AA}" : "{HH}:{mm}", "\n{D} {MMM}", null, "\n{D} {MMM}", null, null, null, 1],
  [1, household?.twelve_hours ? "{h}:{mm}:{ss}\u00a0{AA}" : "{HH}:{mm}:{ss}", "\n{D} {MMM}", null, "\n{D} {MMM}", null, null, null, 1],
];

/** @type {Promise<any> | null} */
let library = null;

function load() {
  library ??= orReload(Promise.all([import("./vendor/uplot.js"), loadStyle(new URL("./vendor/uplot.css", import.meta.url).href)])).then((files) => files?.[0].default);
  return library;
}

/** @param {string} name */
const colour = (name) => getComputedStyle(document.documentElement).getPropertyValue(`--${name}`).trim();

/** uPlot follows only a mouse. The cursor stays where the finger has left it. @param {any} plot */
function followFinger(plot) {
  const point = (/** @type {PointerEvent} */ { pointerType, clientX, clientY }) => {
    if (pointerType === "mouse") return;
    const { x, y, width } = plot.over.getBoundingClientRect();
    plot.setCursor({ left: Math.min(Math.max(clientX - x, 0), width), top: Math.max(clientY - y, 0) });
  };
  plot.over.addEventListener("pointerdown", point);
  plot.over.addEventListener("pointermove", point);
}

function monthNames() {
  const format = new Intl.DateTimeFormat(locale, { month: "short" });
  return { MMM: Array.from({ length: 12 }, (_, month) => format.format(new Date(2000, month))) };
}

/** @type {(path: string, span: string) => Promise<Points>} */
async function dailyGains(path, span) {
  const { rows } = await ask(`totals/${place(path)}`, { query: { start: span, zone: houseZone() } });
  const times = rows.map((/** @type {any} */ day) => Date.parse(plain(day.start)) / 1000);
  // An empty day at the end makes room for the last bar.
  return { times: [...times, times.at(-1) + DAY], mean: [...rows.map((/** @type {any} */ day) => day.value), null], low: null, high: null, end: 0, source: "days" };
}

/** A plot of one or more paths. It loads their points and refreshes them periodically. */
class Chart {
  /**
   * @param {string[]} paths
   * @param {string} span
   * @param {boolean} hasEnded
   */
  constructor(paths, span, hasEnded) {
    this.paths = paths;
    this.span = span;
    this.hasEnded = hasEnded;
    /** @type {Points[] | null} */
    this.points = null;
    this.readAt = -Infinity;
    this.seen = "";
    /** @type {HTMLElement | null} */
    this.element = null;
    /** @type {any} */
    this.drawn = null;
    this.attach = this.attach.bind(this);
    this.draw = this.draw.bind(this);
    this.observer = new ResizeObserver(() => requestAnimationFrame(() => this.drawn?.setSize(this.#size())));
  }

  /** @param {Element | undefined} element */
  attach(element) {
    if (element === this.element) return;
    this.observer.disconnect();
    this.drawn?.destroy();
    this.drawn = null;
    this.element = /** @type {HTMLElement | null} */ (element ?? null);
    if (!element) {
      window.removeEventListener("themechange", this.draw);
      return;
    }
    window.addEventListener("themechange", this.draw);
    this.observer.observe(element);
    void this.draw();
  }

  /** The number of points in the longest line. */
  get count() {
    return Math.max(0, ...(this.points ?? []).map((points) => points.mean.filter((one) => one !== null).length));
  }

  get isByDay() {
    return this.points?.[0].source === "days";
  }

  /** Reload the points if a refresh is due. */
  refresh() {
    const [, count, unit] = /^(\d+)([a-z]+)$/.exec(this.span) ?? ["", "1", "d"];
    const every = this.count < FEW ? LEAST_MS : Math.max(LEAST_MS, (Number(count) * (LENGTHS[unit] ?? DAY) * 1000) / SHARE);
    const now = this.paths.map((path) => live.get(path)?.dots?.join()).join(" ");
    const age = performance.now() - this.readAt;
    if (!live.node || this.#isZoomed() || age < every || (now === this.seen && this.points && age < every * 10)) return;
    this.readAt = performance.now();
    this.seen = now;
    const isByDay = this.paths.length === 1 && about(this.paths[0]).kind?.record === "counter" && BY_DAY.includes(this.span);
    const asked = this.paths.map((path) => isByDay ? dailyGains(path, this.span) : ask(`series/${place(path)}`, { query: { start: this.span } }));
    Promise.all(asked).then(
      (points) => {
        this.points = points;
        changed();
        void this.draw();
      },
      () => {},
    );
  }

  #isZoomed() {
    const [times, scale] = [this.drawn?.data[0], this.drawn?.scales.x];
    return times?.length > 1 && scale.min !== null && (scale.min > times[0] || scale.max < times.at(-1));
  }

  #size() {
    const width = Math.max(this.element?.clientWidth ?? 0, 120);
    return { width, height: width < 500 ? 220 : 300 };
  }

  async draw() {
    const UPlot = await load();
    if (!UPlot || !this.element || !this.points) return;
    const step = UPlot.paths.stepped({ align: 1 });
    const axis = { stroke: colour("quiet"), grid: { stroke: colour("line"), width: 1 }, ticks: { show: false }, font: `12px ${getComputedStyle(this.element).fontFamily}` };
    const series = [{ label: t("Time"), value: (/** @type {any} */ _, /** @type {number | null} */ at) => (at ? when(at * 1000) : "–") }];
    /** @type {any[]} */
    const bands = [];
    const tables = this.points.map((points, at) => {
      const what = about(this.paths[at]);
      const value = (/** @type {any} */ _, /** @type {number | null} */ found) => (typeof found === "number" ? `${number(found, what.shown ? what.shown.digits : what.digits)} ${unitOf(what)}` : "–");
      const hue = this.paths.length === 1 ? lookOf(what.kindName).colour : COLOURS[at % COLOURS.length];
      const line = colour(hue);
      const faint = `rgb(${colour(`${hue}-rgb`)} / 15%)`;
      const isHistory = points.source === "history";
      const common = { points: { show: false }, value, paths: isHistory ? step : undefined };
      const label = this.points?.length === 1 ? what.title : `${what.title} ${what.subtitle}`;
      series.push(/** @type {any} */ ({ ...common, label, stroke: line, width: 2, fill: isHistory && this.points?.length === 1 ? faint : undefined }));
      if (this.isByDay) Object.assign(series[1], { label: t("By day"), paths: UPlot.paths.bars({ size: [0.85], align: 1 }), fill: line, width: 0 });
      const { scale = 1, offset = 0 } = what.shown ?? {};
      const converted = (/** @type {(number | null)[]} */ column) => (what.shown ? column.map((one) => (one === null ? null : one * scale + offset)) : column);
      const columns = [points.times, converted(points.mean)];
      if (points.low && points.high) {
        bands.push({ series: [series.length, series.length + 1], fill: faint });
        series.push(/** @type {any} */ ({ ...common, label: t("High"), stroke: "transparent" }), /** @type {any} */ ({ ...common, label: t("Low"), stroke: "transparent" }));
        columns.push(converted(points.high), converted(points.low));
      }
      // Extend the last value to the present.
      return isHistory && !this.hasEnded ? columns.map((column, n) => [...column, n ? column[column.length - 1] : points.end]) : columns;
    });
    const range = (/** @type {any} */ _, /** @type {number} */ low, /** @type {number} */ high) => (low === high ? [low - 1, high + 1] : UPlot.rangeNum(low, high, 0.1, true));
    const states = this.paths.length === 1 ? about(this.paths[0]).kind?.states : undefined;
    const label = (/** @type {number} */ tick) => (states ? t(states[tick] ?? "") : tick.toLocaleString(locale, { maximumSignificantDigits: 8, useGrouping: false }));
    const ticks = (/** @type {any} */ _, /** @type {number[]} */ found) => found.map(label);
    const tzDate = (/** @type {number} */ seconds) => UPlot.tzDate(new Date(seconds * 1000), houseZone());
    const { left, top } = this.drawn?.cursor ?? { left: -10, top: -10 };
    this.drawn?.destroy();
    this.drawn = new UPlot(
      { ...this.#size(), series, bands, tzDate, fmtDate: (/** @type {string} */ format) => UPlot.fmtDate(format, monthNames()), scales: { y: { range: this.isByDay ? [0, null] : range } }, axes: [{ ...axis, values: TICKS, space: 76 }, { ...axis, size: states ? 86 : 58, values: ticks }], cursor: { left, top, y: false, drag: { x: true, y: false } } },
      tables.length === 1 ? tables[0] : UPlot.join(tables),
      this.element,
    );
    followFinger(this.drawn);
  }
}

/** @type {Map<string, Chart>} */
const charts = new Map();
const MOST = 12;

/**
 * Plot one value, or several with the same unit. `span` is a duration, such as `24h` or `7d`.
 * With `hasEnded`, the last value is not extended to the present.
 * @param {string | string[]} paths
 * @param {{span?: string, hasEnded?: boolean}} [options]
 */
export function plot(paths, { span = "24h", hasEnded = false } = {}) {
  const all = [paths].flat();
  const key = JSON.stringify([all, span, hasEnded]);
  let chart = charts.get(key);
  if (!chart) {
    if (charts.size >= MOST) for (const [old, one] of charts) if (!one.element) charts.delete(old);
    chart = new Chart(all, span, hasEnded);
    charts.set(key, chart);
  }
  chart.refresh();
  const label = t("Plot of {name}", { name: all.join(", ") });
  const isEmpty = chart.count < (chart.isByDay ? 1 : 2);
  return html`<div class="plot" ?hidden=${isEmpty} role="img" aria-label=${label} ${ref(chart.attach)}></div>
    ${chart.points && isEmpty ? html`<p class="quiet">${t("There are too few values in this time for a plot.")}</p>` : nothing}`;
}
