// Draws lines with axes, by uPlot. The library is loaded on first use.

import { BAR_S, extentOf, nearest } from "./plot_lines.js";
import { loadStyle, orReload } from "./reloading.js";
import { household, locale, t } from "./words.js";
import { houseZone } from "./zone.js";

/** @typedef {import("./plot_lines.js").Line} Line */
/** @typedef {{line: Line, hue: string, isEarlier: boolean}} Drawn `hue` is the name of a colour in the style sheet. */

const DAY = 86400;
const CLOCK = household?.twelve_hours ? ["{h}:{mm}", "\u00a0{AA}"] : ["{HH}:{mm}", ""];
/** Time formats for the axis, by tick distance. uPlot's documentation explains the columns. */
const TICKS = [
  [DAY * 365, "{YYYY}", null, null, null, null, null, null, 1],
  [DAY * 28, "{MMM}", "\n{YYYY}", null, null, null, null, null, 1],
  [DAY, "{D} {MMM}", "\n{YYYY}", null, null, null, null, null, 1],
  [60, CLOCK.join(""), "\n{D} {MMM}", null, "\n{D} {MMM}", null, null, null, 1],
  [1, CLOCK.join(":{ss}"), "\n{D} {MMM}", null, "\n{D} {MMM}", null, null, null, 1],
];
const BAR_SHARE = 0.85;

/** @type {Promise<any> | null} */
let library = null;

function load() {
  library ??= orReload(
    Promise.all([import("./vendor/uplot.js"), loadStyle(new URL("./vendor/uplot.css", import.meta.url).href)]),
  ).then((files) => files?.[0].default);
  return library;
}

/** @param {string} name */
const colour = (name) => getComputedStyle(document.documentElement).getPropertyValue(`--${name}`).trim();

function monthNames() {
  const format = new Intl.DateTimeFormat(locale, { month: "short" });
  return { MMM: Array.from({ length: 12 }, (_, month) => format.format(new Date(2000, month))) };
}

/** Return the look of a line. Of two periods, the earlier one has the left half of each bar. @type {(UPlot: any, drawn: Drawn, all: Drawn[]) => object} */
function seriesOf(UPlot, { line, hue, isEarlier }, all) {
  const stroke = colour(hue);
  if (line.form === "bars") {
    const share = all.length > 1 ? BAR_SHARE / 2 : BAR_SHARE;
    const width = BAR_S[line.by ?? "day"] * share;
    const left = all.length > 1 ? (isEarlier ? width : 0) : width / 2;
    const x0 = {
      unit: 1,
      values: (/** @type {any} */ plot) => plot.data[0].map((/** @type {number} */ x) => x - left),
    };
    const size = { unit: 1, values: () => [width] };
    return { stroke, fill: stroke, width: 0, paths: UPlot.paths.bars({ disp: { x0, size } }) };
  }
  const isSteps = line.form === "steps";
  return {
    stroke,
    width: isEarlier ? 1.5 : 2,
    dash: isEarlier ? [6, 4] : undefined,
    paths: isSteps ? UPlot.paths.stepped({ align: 1 }) : undefined,
    fill: isSteps && all.length === 1 ? faint(hue) : undefined,
  };
}

/** @param {string} hue */
const faint = (hue) => `rgb(${colour(`${hue}-rgb`)} / 15%)`;

/** Return uPlot's data, series and bands, and the line of each series that the cursor marks. @type {(UPlot: any, all: Drawn[]) => {data: any, series: object[], bands: object[], marked: Map<number, Line>}} */
function contentOf(UPlot, all) {
  const series = [{}];
  /** @type {object[]} */
  const bands = [];
  const marked = new Map();
  const points = { show: false };
  const tables = all.map((drawn) => {
    const { places, values, low, high } = drawn.line;
    marked.set(series.length, drawn.line);
    series.push({ points, ...seriesOf(UPlot, drawn, all) });
    const table = [places, places.map((_, at) => values[Math.min(at, values.length - 1)])];
    if (!low || !high || drawn.isEarlier) return table;
    bands.push({ series: [series.length, series.length + 1], fill: faint(drawn.hue) });
    series.push({ points, stroke: "transparent" }, { points, stroke: "transparent" });
    return [...table, high, low];
  });
  return { data: tables.length === 1 ? tables[0] : UPlot.join(tables), series, bands, marked };
}

/** The picture in one element. */
export class Canvas {
  /** @type {any} */
  #plot = null;
  /** @type {{lines: Drawn[], states?: string[]} | null} */
  #content = null;
  /** @type {HTMLElement | null} */
  #element = null;
  #observer = new ResizeObserver(() => requestAnimationFrame(() => this.#plot?.setSize(this.#size())));
  #onPoint;
  /** The place that a finger or the mouse points at. @type {number | null} */
  place = null;
  isZoomed = false;

  /** @param {() => void} onPoint is called when `place` has changed */
  constructor(onPoint) {
    this.#onPoint = onPoint;
  }

  get isAttached() {
    return !!this.#element;
  }

  /** @param {Element | undefined} element */
  attach = (element) => {
    if (element === this.#element) return;
    this.#observer.disconnect();
    this.#element = /** @type {HTMLElement | null} */ (element ?? null);
    if (element) {
      window.addEventListener("themechange", this.#draw);
      this.#observer.observe(element);
    } else window.removeEventListener("themechange", this.#draw);
    void this.#draw();
  };

  /**
   * @param {Drawn[]} lines
   * @param {string[]} [states] the names of the values 0, 1 and so on
   */
  show(lines, states) {
    this.#content = { lines, states };
    void this.#draw();
  }

  #size() {
    return { width: Math.max(this.#element?.clientWidth ?? 0, 120), height: this.#element?.clientHeight || 220 };
  }

  #draw = async () => {
    const UPlot = await load();
    this.#plot?.destroy();
    this.#plot = null;
    this.isZoomed = false;
    if (!UPlot || !this.#element || !this.#content?.lines.length) return;
    const { lines, states } = this.#content;
    const { data, series, bands, marked } = contentOf(UPlot, lines);
    const dataIdx = (
      /** @type {any} */ plot,
      /** @type {number} */ at,
      /** @type {number} */ _,
      /** @type {number} */ place,
    ) => {
      const line = marked.get(at);
      const position = line ? nearest(line, place) : -1;
      return line && position >= 0 ? plot.valToIdx(line.places[position]) : null;
    };
    const options = {
      ...this.#size(),
      ...this.#axes(UPlot, lines, states),
      series,
      bands,
      legend: { show: false },
      cursor: { y: false, drag: { x: true, y: false }, dataIdx },
      hooks: { setSelect: [() => (this.isZoomed = true)], ready: [(/** @type {any} */ plot) => this.#follow(plot)] },
    };
    this.#plot = new UPlot(options, data, this.#element);
  };

  /** @type {(UPlot: any, lines: Drawn[], states?: string[]) => object} */
  #axes(UPlot, lines, states) {
    const { form } = lines[0].line;
    const extent = extentOf(lines.map(({ line }) => line));
    /** @type {(plot: any, low: number, high: number) => number[]} */
    const x = (_, low, high) => (this.isZoomed ? [low, high] : extent);
    /** @type {(plot: any, low: number, high: number) => number[]} */
    const y = (_, low, high) => {
      if (form === "bars") return [Math.min(low, 0), high > 0 ? high * 1.05 : 1];
      return low === high ? [low - 1, high + 1] : UPlot.rangeNum(low, high, 0.1, true);
    };
    const label = (/** @type {number} */ tick) =>
      states ? t(states[tick] ?? "") : tick.toLocaleString(locale, { maximumSignificantDigits: 8, useGrouping: false });
    const axis = {
      stroke: colour("quiet"),
      grid: { stroke: colour("line"), width: 1 },
      ticks: { show: false },
      font: `12px ${getComputedStyle(document.body).fontFamily}`,
    };
    const values = (/** @type {any} */ _, /** @type {number[]} */ ticks) => ticks.map(label);
    return {
      tzDate: (/** @type {number} */ seconds) => UPlot.tzDate(new Date(seconds * 1000), houseZone()),
      fmtDate: (/** @type {string} */ format) => UPlot.fmtDate(format, monthNames()),
      scales: { x: { range: x }, y: { range: y } },
      axes: [
        { ...axis, values: TICKS, space: 60 },
        { ...axis, values, size: states ? 86 : 58 },
      ],
    };
  }

  /** uPlot follows only a mouse. The cursor stays where a finger has left it, also in a new picture. @param {any} plot */
  #follow(plot) {
    const showCursor = () => this.place !== null && plot.setCursor({ left: plot.valToPos(this.place, "x"), top: 0 });
    const point = (/** @type {PointerEvent} */ { pointerType, type, clientX }) => {
      if (type === "pointerleave" && pointerType !== "mouse") return;
      const { x, width } = plot.over.getBoundingClientRect();
      this.place = type === "pointerleave" ? null : plot.posToVal(Math.min(Math.max(clientX - x, 0), width), "x");
      if (pointerType !== "mouse") showCursor();
      this.#onPoint();
    };
    for (const type of ["pointerdown", "pointermove", "pointerleave"]) plot.root.addEventListener(type, point);
    plot.over.addEventListener("dblclick", () => (this.isZoomed = false), { capture: true });
    showCursor();
  }
}
