// Reports of network cuts, for the inbox and the page of nodes.

import { live } from "./live.js";
import { plain, when } from "./values.js";
import { html, nothing } from "./vendor/lit.js";
import { t } from "./words.js";

/** @param {any} report */
const startOf = (report) => new Date(plain(report.from)).getTime();

/** @param {Record<string, number>} counts */
const sum = (counts) => Object.values(counts ?? {}).reduce((all, count) => all + count, 0);

/** @param {number} seconds */
const length = (seconds) => (seconds < 120 ? `${seconds} s` : seconds < 7200 ? `${Math.round(seconds / 60)} min` : `${Math.round(seconds / 3600)} h`);

/** @param {number} most */
export function drawCuts(most) {
  const reports = [...live.house.rows.values()].filter((row) => row.path.startsWith("@.status.partition.") && Array.isArray(row.value?.there)).map((row) => row.value);
  if (!reports.length) return nothing;
  reports.sort((a, b) => startOf(b) - startOf(a));
  return html`<section class="card">
    <h2>${t("Network cuts")}</h2>
    ${reports.slice(0, most).map(
      (cut) => html`<div class="item">
        <span class="dot info"></span>
        <div>
          <h3>${t("{there} cut off from {here} for {time}", { there: cut.there.join(", "), here: [cut.here].flat().join(", "), time: length(cut.seconds) })}</h3>
          <p class="quiet small">${when(startOf(cut))} · ${t("changes on each side: {there} and {here} · conflicts: {count}", { there: sum(cut.wrote_there), here: sum(cut.wrote_here), count: cut.conflicts ?? 0 })}</p>
        </div>
      </div>`,
    )}
  </section>`;
}
