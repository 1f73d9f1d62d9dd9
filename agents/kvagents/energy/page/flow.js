// The live flow: sources on the left, consumers on the right, and lines that move with the power.

import { icon } from "../../icons.js"; // web/static; this file is served below pages/NAME
import { html, nothing, svg } from "../../vendor/lit.js";
import { t } from "../../words.js";
import { power } from "./amounts.js";

/** @typedef {{icon: string, colour: string, title: string, watts: number | null, note?: string}} End */
/**
 * @typedef {object} Powers In W. One that is null is unknown, and one that is left out does not exist.
 * @property {number | null} grid
 * @property {number | null} house
 * @property {number | null} [pv]
 * @property {number | null} [battery]
 * @property {number | null} [soc]
 * @property {{title: string, watts: number | null}[]} [cars]
 */

/** Less than this counts as idle. */
export const IDLE_W = 10;

/** Word the direction of a power. @type {(watts: number | null, inward: string, outward: string, idle?: string) => string} */
function direction(watts, inward, outward, idle = "") {
  if (watts === null || Math.abs(watts) < IDLE_W) return idle;
  return watts > 0 ? inward : outward;
}

/** The grid and the battery change sides with the direction of their power. @param {Powers} powers */
export function houseFlow({ grid, house, pv, battery, soc, cars = [] }) {
  const note = direction(grid, t("importing"), t("feeding in"));
  /** @type {End[]} */
  const twoWay = [{ icon: "grid", colour: "violet", title: t("Grid"), watts: grid, note }];
  if (battery !== undefined) {
    const doing = direction(battery, t("discharging"), t("charging"), t("idle"));
    const state = typeof soc === "number" ? `${soc} %, ${doing}` : doing;
    twoWay.push({ icon: "battery", colour: "good", title: t("Battery"), watts: battery, note: state });
  }
  const takes = (/** @type {End} */ { watts }) => (watts ?? 0) <= -IDLE_W;
  const sources = twoWay.filter((end) => !takes(end));
  if (pv !== undefined) sources.unshift({ icon: "light", colour: "yellow", title: t("Solar"), watts: pv });
  const home = { icon: "rooms", colour: "accent", title: t("House"), watts: house };
  const outward = twoWay.filter(takes).map((end) => ({ ...end, watts: -(end.watts ?? 0) }));
  if (!sources.length) return flow([{ ...home, watts: outward[0].watts, note: t("surplus") }], outward);
  return flow(sources, [home, ...cars.map((car) => ({ icon: "car", colour: "blue", ...car })), ...outward]);
}

/** @param {End} end */
const listed = (end) =>
  html`<li data-colour=${end.colour}>
    <span class="symbol">${icon(end.icon)}</span>
    <div>
      <span class="quiet">${end.title}</span><b class="power">${power(end.watts)}</b>
      ${end.note && end.watts !== null ? html`<span class="quiet small">${end.note}</span>` : nothing}
    </div>
  </li>`;

/** @type {(ends: End[], course: (y: number) => string) => unknown} */
const lines = (ends, course) =>
  ends.map(({ watts, colour }, at) => {
    const d = course((100 * (at + 0.5)) / ends.length);
    const width = Math.min(10, 3 + Math.abs(watts ?? 0) / 1000);
    return svg`<g data-colour=${colour} class=${direction(watts, "forward", "backward", "idle")} stroke-width=${width}>
      <path d=${d} /><path class="dots" d=${d} />
    </g>`;
  });

/** Positive power flows from left to right. @type {(sources: End[], consumers: End[]) => unknown} */
const flow = (sources, consumers) =>
  html`<section class="card flow">
    <ul>
      ${sources.map(listed)}
    </ul>
    <svg viewBox="0 0 100 100" preserveAspectRatio="none" aria-hidden="true">
      ${lines(sources, (y) => `M0 ${y}C30 ${y} 20 50 50 50`)}
      ${lines(consumers, (y) => `M50 50C80 50 70 ${y} 100 ${y}`)}
    </svg>
    <ul>
      ${consumers.map(listed)}
    </ul>
  </section>`;
