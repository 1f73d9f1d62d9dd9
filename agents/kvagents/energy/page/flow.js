// The live flow: sources on the left, consumers on the right, and lines that move with the power.

/** @typedef {{icon: string, colour: string, title: string, watts: number | null, note?: string}} End */

/** Less than this counts as idle. */
export const IDLE_W = 10;

/**
 * @param {import("../../web/static/kvnode.js").Kv} kv
 * @param {number | null} watts
 */
export function power({ values, t }, watts) {
  if (typeof watts !== "number") return t("unknown");
  return Math.abs(watts) < 1000 ? `${values.number(Math.abs(watts), 0)} W` : `${values.number(Math.abs(watts) / 1000, 1)} kW`;
}

/** @type {(kv: import("../../web/static/kvnode.js").Kv, amount: number, currency: any) => string} */
export const money = ({ locale, values }, amount, currency) =>
  /^[A-Za-z]{3}$/.test(currency ?? "") ? amount.toLocaleString(locale, { style: "currency", currency, signDisplay: "negative" }) : `${values.number(amount, 2)} ${currency ?? ""}`.trim();

/**
 * Positive power flows from left to right.
 * @param {import("../../web/static/kvnode.js").Kv} kv
 * @param {End[]} sources
 * @param {End[]} consumers
 */
export function flow(kv, sources, consumers) {
  const { html, svg, nothing, parts } = kv;
  const column = (/** @type {End[]} */ ends) => html`<ul>
    ${ends.map((end) => html`<li data-colour=${end.colour}>
      <span class="symbol">${parts.icon(end.icon)}</span>
      <div><span class="quiet">${end.title}</span><b class="power">${power(kv, end.watts)}</b>${end.note && end.watts !== null ? html`<span class="quiet small">${end.note}</span>` : nothing}</div>
    </li>`)}
  </ul>`;
  const lines = (/** @type {End[]} */ ends, /** @type {(y: number) => string} */ course) =>
    ends.map(({ watts, colour }, at) => {
      const way = Math.abs(watts ?? 0) < IDLE_W ? "idle" : watts > 0 ? "forward" : "backward";
      const d = course((100 * (at + 0.5)) / ends.length);
      return svg`<g data-colour=${colour} class=${way} stroke-width=${Math.min(10, 3 + Math.abs(watts ?? 0) / 1000)}><path d=${d} /><path class="dots" d=${d} /></g>`;
    });
  return html`<section class="card flow">
    ${column(sources)}
    <svg viewBox="0 0 100 100" preserveAspectRatio="none" aria-hidden="true">
      ${lines(sources, (y) => `M0 ${y}C30 ${y} 20 50 50 50`)}${lines(consumers, (y) => `M50 50C80 50 70 ${y} 100 ${y}`)}
    </svg>
    ${column(consumers)}
  </section>`;
}
