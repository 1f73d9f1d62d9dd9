// The card with the past of one value: the choice of period, the plot, and its download.

import { load, place } from "./api.js";
import { dayCell, download, timeCell } from "./download.js";
import { changed, live } from "./live.js";
import { chosen, control, fixedName } from "./period_choice.js";
import { plot, plotted, unitOfLine } from "./plot.js";
import { about } from "./values.js";
import { html, nothing } from "./vendor/lit.js";
import { t } from "./words.js";

/** @typedef {import("./plot_lines.js").Line} Line */
/** @typedef {import("./download.js").Cell} Cell */

/** The periods in which a path without a value is looked for. */
const SEARCHED = ["day", "7d", "31d", "365d", "3653d"];

/**
 * Return the lines of one value as a table, in order of time. A gap is a row without a value.
 * @param {Line[]} lines that of the period, and perhaps that of an earlier one
 * @param {string} name
 * @param {string} unit
 * @returns {Cell[][]}
 */
export function tableOf(lines, name, unit) {
  const titled = (/** @type {string} */ text) => (unit ? `${text} (${unit})` : text);
  const { by } = lines[0];
  const hasExtremes = lines.some((line) => line.low);
  const titles = [t("Time"), titled(name)];
  if (by) titles.push(t("Recorded (%)"));
  if (hasExtremes) titles.push(titled(t("Low")), titled(t("High")));
  const cell = by && by !== "hour" ? dayCell : timeCell;
  const rowsOf = (/** @type {Line} */ { times, values, low, high, covered }) =>
    times.map((time, at) => {
      const row = [cell(time * 1000), values[at]];
      if (covered) row.push(Math.round(covered[at] * 100));
      if (hasExtremes) row.push((low ?? values)[at], (high ?? values)[at]);
      return row;
    });
  return [titles, ...[...lines].reverse().flatMap(rowsOf)];
}

export class HistoryCard {
  /** The period that has points although the path has no value, as after an import. */
  #found = "";

  /** @param {string} path */
  constructor(path) {
    this.path = path;
  }

  /** Look for the past of a path that has no value. */
  async search() {
    for (const period of this.#found ? [] : SEARCHED) {
      const points = await load(`series/${place(this.path)}`, { query: { period } }).catch(() => null);
      if (!points) return;
      if (points.mean.filter((/** @type {number | null} */ value) => value !== null).length < 2) continue;
      this.#found = period;
      return changed();
    }
  }

  draw() {
    const row = live.get(this.path);
    if (!this.#found && !["number", "boolean"].includes(typeof row?.value)) return nothing;
    const usual = this.#found || "day";
    const options = () => ({ ...chosen(usual), hasEnded: !row });
    return html`<section class="card">
      <h2>${t("History")}</h2>
      ${control({ usual, compares: true, hasTimes: true, download: () => this.#download(options()) })}
      ${plot(this.path, options())}
    </section>`;
  }

  /** @param {import("./period_choice.js").Choice} options */
  async #download(options) {
    const shown = await plotted(this.path, options);
    const lines = shown.map(({ line }) => line);
    const name = [about(this.path).area, about(this.path).name].filter(Boolean).join(", ");
    await download(
      `${name} ${fixedName(options.period)}`,
      lines.length ? tableOf(lines, name, unitOfLine(shown[0])) : [],
    );
  }
}
