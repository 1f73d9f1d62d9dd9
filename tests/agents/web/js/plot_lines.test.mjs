import assert from "node:assert/strict";
import { test } from "node:test";

import { tableOf } from "../../../../agents/kvagents/web/static/history.js";
import {
  barsOf,
  extentOf,
  isDrawable,
  laidOver,
  lineOf,
  nearest,
  summaryOf,
} from "../../../../agents/kvagents/web/static/plot_lines.js";
import { session } from "../../../../agents/kvagents/web/static/session.js";

const period = { start: 0, end: 100 };
const recorded = (times, mean, options = {}) =>
  lineOf({ times, mean, low: null, high: null, end: 90, source: "history", unit: "°C", period }, options);
const means = () =>
  lineOf({ times: [0, 50], mean: [2, 3], low: [1, 2], high: [4, 9], end: 90, source: "summary", period }, {});

function months(names, values) {
  const edges = names.map((name) => `${name}-01T00:00:00+01:00`);
  const rows = values.map((value, at) => ({ start: edges[at], end: edges[at + 1], value, unit: "kWh", covered: 0.5 }));
  const [start, end] = [edges[0], edges.at(-1)].map((edge) => Date.parse(edge) / 1000);
  return barsOf({ rows, by: "month", period: { start, end } });
}

test("every place has a nearest value, also in a gap and beyond the ends", () => {
  const line = recorded([10, 20, 60], [1, null, 3]);
  assert.deepEqual(
    [0, 25, 40, 89, 100].map((place) => nearest(line, place)),
    [0, 0, 2, 2, 2],
  );
  assert.equal(nearest(recorded([10], [null]), 10), -1);
});

test("the last value holds until now, unless it has ended", () => {
  assert.deepEqual(recorded([10], [1]).places, [10, 90]);
  assert.deepEqual(recorded([10], [1], { hasEnded: true }).places, [10]);
  assert.deepEqual(recorded([10, 20], [1, null]).places, [10, 20]);
});

test("one value is a plot only if it has held since the period began", () => {
  assert.equal(isDrawable(recorded([0], [1])), true);
  assert.equal(isDrawable(recorded([10], [1])), false);
});

test("values are shown in the household's unit, and gains without its offset", () => {
  const shown = { scale: 1.8, offset: 32 };
  assert.deepEqual(recorded([0, 1], [10, null], { shown }).values, [50, null]);
  const row = { start: "2026-01-01T00:00Z", end: "2026-01-02T00:00Z", value: 10, unit: "K", covered: 1 };
  assert.deepEqual(barsOf({ rows: [row], by: "day", period }, shown).values, [18]);
});

test("a summary has the extremes of means, and the sum of bars", () => {
  assert.deepEqual(summaryOf(means()), [1, 9]);
  assert.deepEqual(summaryOf(recorded([0], [5])), [5]);
  assert.deepEqual(summaryOf(months(["2026-01", "2026-02", "2026-03"], [3, null])), [3]);
});

test("an earlier month lies beside its namesake although February was longer", () => {
  const present = months(["2025-02", "2025-03", "2025-04"], [1, 2]);
  const earlier = months(["2024-02", "2024-03", "2024-04"], [3, 4]);
  assert.deepEqual(laidOver(earlier, present).places, present.places);
  assert.deepEqual(laidOver(earlier, present).times, earlier.times);
});

test("a date lies on the same date of the next year, also after a leap day", () => {
  const seconds = (day) => Date.parse(day) / 1000;
  const year = (start, end) => ({ start: seconds(start), end: seconds(end) });
  const places = ["2024-02-28", "2024-02-29T12:00Z", "2024-05-25"].map(seconds);
  const moved = laidOver({ ...means(), places, period: year("2024", "2025") }, { period: year("2025", "2026") });
  assert.deepEqual(moved.places, ["2025-02-28", "2025-03-01", "2025-05-25"].map(seconds));
});

test("bars that the period cuts short have as much room as the others", () => {
  const edges = ["00:50", "01:00", "02:00", "02:10"].map((time) => `1970-01-01T${time}Z`);
  const rows = edges.slice(1).map((end, at) => ({ start: edges[at], end, value: 1, unit: "kWh", covered: 1 }));
  const bars = barsOf({ rows, by: "hour", period: { start: 3000, end: 7800 } });
  assert.deepEqual(bars.places, [1800, 5400, 9000]);
  assert.deepEqual(extentOf([bars]), [0, 10800]);
  assert.deepEqual(extentOf([recorded([10], [1])]), [0, 100]);
});

test("a table has the house's days and times, and the earlier period first", () => {
  session.zone = "Europe/Berlin";
  assert.deepEqual(
    tableOf([months(["2025-12", "2026-01"], [1]), months(["2024-12", "2025-01"], [2])], "Meter", "kWh"),
    [
      ["Time", "Meter (kWh)", "Recorded (%)"],
      [{ day: "2024-12-01" }, 2, 50],
      [{ day: "2025-12-01" }, 1, 50],
    ],
  );
  assert.deepEqual(tableOf([means()], "Hall", "").slice(0, 2), [
    ["Time", "Hall", "Low", "High"],
    [{ time: "1970-01-01 01:00:00" }, 2, 1, 4],
  ]);
});
