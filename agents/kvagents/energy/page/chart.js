// Stacked bars, one for each part of a period. A tap, a drag or an arrow key picks one, and its figures appear below.

import { changed } from "../../live.js"; // web/static; this file is served below pages/NAME
import { choose } from "../../period_choice.js";
import { clock, number } from "../../values.js";
import { html, nothing } from "../../vendor/lit.js";
import { locale, t } from "../../words.js";
import { formatted } from "../../zone.js";

/** @typedef {import("./loader.js").Bill} Bill */
/** @typedef {import("./loader.js").Row} Row */
/**
 * @typedef {object} Layer One colour of the bars. What is negative hangs below the line.
 * @property {string} title
 * @property {string} colour
 * @property {(row: Row) => number | null | undefined} value
 * @property {(row: Row) => string} gap
 */
/** @typedef {{title: string, layers: Layer[], unit: string, written: (value: number) => string}} View */

const MOST_LABELS = 7;
/** @type {Record<string, Intl.DateTimeFormatOptions>} */
const LABELS = { day: { day: "numeric" }, month: { month: "short" }, year: { year: "numeric" } };
/** @type {Record<string, Intl.DateTimeFormatOptions>} */
const TITLES = {
  day: { weekday: "short", day: "numeric", month: "short" },
  month: { month: "long", year: "numeric" },
  year: { year: "numeric" },
};
/** @type {Record<string, number>} */
const STEPS = { ArrowLeft: -1, ArrowDown: -1, ArrowRight: 1, ArrowUp: 1 };

/** Return the name of a row, such as "Thu 24 Dec". @type {(bill: Bill, row: Row) => string} */
const titleOf = ({ by }, { start, end }) =>
  by === "hour" ? `${clock(start)} – ${clock(end)}` : formatted(start, locale, TITLES[by]);

/** @type {(bill: Bill, row: Row) => string} */
function labelOf({ by, rows }, { start }) {
  if (by === "hour") return clock(start).replace(/:00(?=\s)/, "");
  if (by === "day" && rows.length <= 7) return formatted(start, locale, { weekday: "short" });
  if (by === "day" && rows.length > 31) return formatted(start, locale, { day: "numeric", month: "numeric" });
  return formatted(
    start,
    locale,
    by === "month" && rows.length > 12 ? { ...LABELS.month, year: "2-digit" } : LABELS[by],
  );
}

/** Return the height of a bar above the line, or with `sign` -1 its depth. @type {(view: View, row: Row, sign?: number) => number} */
const reach = ({ layers }, row, sign = 1) =>
  layers.reduce((sum, layer) => sum + Math.max(sign * (layer.value(row) ?? 0), 0), 0);

/** Return the size of each colour on one side of the line. @type {(view: View, row: Row, sign: number) => [string, number][]} */
function pieces({ layers }, row, sign) {
  const sizes = new Map();
  for (const { colour, value } of layers) {
    const size = sign * (value(row) ?? 0);
    if (size > 0) sizes.set(colour, size + (sizes.get(colour) ?? 0));
  }
  return [...sizes];
}

/** Return a round distance between lines, of which two to four fit into `span`. @param {number} span */
function gridStep(span) {
  const power = 10 ** Math.floor(Math.log10(span / 4));
  return ([1, 2, 5, 10].find((factor) => factor * power >= span / 4) ?? 10) * power;
}

export class Chart {
  /** The start of the row that is picked. */
  #picked = "";

  /**
   * @param {View} view
   * @param {Bill} bill
   * @param {Bill} [earlier] whose bars appear as marks
   */
  draw(view, bill, earlier) {
    const { rows } = bill;
    const before = earlier?.by === bill.by ? earlier.rows.slice(0, rows.length) : [];
    const above = Math.max(0, ...[...rows, ...before].map((row) => reach(view, row)));
    const below = Math.max(0, ...rows.map((row) => reach(view, row, -1)));
    if (rows.length < 2 || above + below < 1e-4) return nothing;
    const share = (/** @type {number} */ value) => `${(100 * value) / (above + below)}%`;
    const at = rows.findIndex((row) => row.start === this.#picked);
    const gaps = rows.map((row) => view.layers.some((layer) => layer.gap(row)));

    const piece = (/** @type {[string, number]} */ [colour, size]) =>
      html`<i data-colour=${colour} .style=${`height: ${share(size)}`}></i>`;
    const bar = (/** @type {Row} */ row, /** @type {number} */ place) => {
      const mark = before[place] ? reach(view, before[place]) : 0;
      return html`<span class="column ${gaps[place] ? "gap" : ""} ${place === at ? "picked" : ""}">
        <i .style=${`height: ${share(above - reach(view, row))}`}></i>
        ${pieces(view, row, 1).reverse().map(piece)}${pieces(view, row, -1).map(piece)}
        ${mark ? html`<b .style=${`top: ${share(above - mark)}`}></b>` : nothing}
      </span>`;
    };
    const step = gridStep(above + below);
    const levels = [];
    for (let count = -Math.floor(below / step); count * step <= above; count++) levels.push(count * step);
    const level = (/** @type {number} */ value) =>
      html`<span class="level ${value ? "" : "zero"}" .style=${`top: ${share(above - value)}`}>
        <span>${number(Number(value.toPrecision(6)), null)}</span>
      </span>`;
    const every = rows.length === 12 ? 2 : Math.ceil(rows.length / MOST_LABELS);
    const label = (/** @type {Row} */ row, /** @type {number} */ place) =>
      html`<span>${place % every || place > rows.length - every / 2 ? "" : labelOf(bill, row)}</span>`;

    return html`<figure class="chart">
      <span class="quiet small" aria-hidden="true">${view.unit}</span>
      <div
        class="bars"
        role="slider"
        tabindex="0"
        aria-label=${view.title}
        aria-valuemin="1"
        aria-valuemax=${rows.length}
        aria-valuenow=${Math.max(at, 0) + 1}
        aria-valuetext=${titleOf(bill, rows[Math.max(at, 0)])}
        @pointerdown=${(/** @type {PointerEvent} */ event) => this.#point(event, rows)}
        @pointermove=${(/** @type {PointerEvent} */ event) => event.buttons && this.#point(event, rows)}
        @keydown=${(/** @type {KeyboardEvent} */ event) => this.#press(event, rows, at)}
      >
        ${levels.map(level)}${rows.map(bar)}
      </div>
      <div class="labels quiet small" aria-hidden="true">${rows.map(label)}</div>
      <p class="keys quiet small">
        ${gaps.includes(true) ? html`<span class="gap-key">${t("Gap in the record")}</span>` : nothing}
        ${before.length ? html`<span class="earlier-key">${t("Compared period")}</span>` : nothing}
      </p>
      <div aria-live="polite">${at < 0 ? nothing : this.#figures(view, bill, rows[at])}</div>
    </figure>`;
  }

  /** @type {(view: View, bill: Bill, row: Row) => unknown} */
  #figures(view, bill, row) {
    const line = (/** @type {Layer} */ layer) => {
      const [value, gap] = [layer.value(row), layer.gap(row)];
      if (!value && !gap) return nothing;
      return html`<li data-colour=${layer.colour}>
        <span class="key">${layer.title}</span><span>${value ? view.written(value) : ""}</span>
        ${gap ? html`<span class="gap-note small">${gap}</span>` : nothing}
      </li>`;
    };
    const open = () => choose({ period: row.period });
    const mayOpen = bill.by !== "hour" && view.layers.some((layer) => typeof layer.value(row) === "number");
    return html`<div class="picked-figures">
      <p><b>${titleOf(bill, row)}</b>${mayOpen ? html`<button @click=${open}>${t("Show")}</button>` : nothing}</p>
      <ul>
        ${view.layers.map(line)}
      </ul>
    </div>`;
  }

  /** @type {(event: PointerEvent, rows: Row[]) => void} */
  #point(event, rows) {
    const box = /** @type {Element} */ (event.currentTarget).getBoundingClientRect();
    this.#pick(rows, Math.floor((rows.length * (event.clientX - box.left)) / box.width));
  }

  /** @type {(event: KeyboardEvent, rows: Row[], at: number) => void} */
  #press(event, rows, at) {
    if (!(event.key in STEPS)) return;
    event.preventDefault();
    this.#pick(rows, at + STEPS[event.key]);
  }

  /** @type {(rows: Row[], at: number) => void} */
  #pick(rows, at) {
    this.#picked = rows[Math.min(Math.max(at, 0), rows.length - 1)].start;
    changed();
  }
}
