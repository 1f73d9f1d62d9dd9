import assert from "node:assert/strict";
import { test } from "node:test";

import {
  earlier,
  inUnit,
  localOf,
  periodOf,
  stepped,
  titleOf,
  wallOf,
} from "../../../../agents/kvagents/web/static/period.js";

const NOW = wallOf("2027-01-06T09:30");
const period = (text) => periodOf(text, NOW);

test("a period has the bounds of its name", () => {
  for (const [text, start, end] of [
    ["2026-10-25", "2026-10-25T00:00", "2026-10-26T00:00"],
    ["2026-W53", "2026-12-28T00:00", "2027-01-04T00:00"],
    ["2025-W01", "2024-12-30T00:00", "2025-01-06T00:00"],
    ["2024-02", "2024-02-01T00:00", "2024-03-01T00:00"],
    ["2026", "2026-01-01T00:00", "2027-01-01T00:00"],
    ["week", "2027-01-04T00:00", "2027-01-11T00:00"],
    ["2026-12-24..2026-12-26", "2026-12-24T00:00", "2026-12-27T00:00"],
    ["2026-12-24T18:00..2026-12-24", "2026-12-24T18:00", "2026-12-25T00:00"],
    ["24h", "2027-01-05T09:30", "2027-01-06T09:30"],
  ])
    assert.deepEqual([period(text).start, period(text).end].map(localOf), [start, end], text);
});

test("what is not a period is refused", () => {
  for (const text of [
    "",
    "x",
    "2026-02-30",
    "2026-13",
    "2025-W53",
    "2026-02..2026-01",
    "0001",
    "0h",
    "99999d",
    "1..2..3",
  ])
    assert.equal(period(text), undefined, text);
});

test("a step leads to the neighbour, and back again", () => {
  for (const [text, before] of [
    ["2027-01-01", "2026-12-31"],
    ["2027-W01", "2026-W53"],
    ["2026-03", "2026-02"],
    ["2025", "2024"],
    ["2026-12-24..2026-12-26", "2026-12-21..2026-12-23"],
    ["2026-04-01..2026-06-30", "2026-01-01..2026-03-31"],
    ["2026-12-24T18:00..2026-12-24T22:00", "2026-12-24T14:00..2026-12-24T18:00"],
  ]) {
    assert.equal(stepped(period(text), -1).text, before);
    assert.equal(stepped(period(before), 1).text, text);
  }
  assert.equal(stepped(period("1h"), -1).text, "2027-01-06T07:30..2027-01-06T08:30");
});

test("the same period of last year", () => {
  for (const [text, before] of [
    ["2024-02-29", "2023-02-28"],
    ["2025-02", "2024-02"],
    ["2026-W10", "2025-W10"],
    ["2025-02-01..2025-02-28", "2024-02-01..2024-02-29"],
    ["2024-02-28..2024-02-28", "2023-02-28..2023-02-28"],
  ])
    assert.equal(earlier(period(text), "year").text, before);
});

test("another unit keeps the present, or else the start", () => {
  assert.equal(inUnit(period("2027"), "day", NOW).text, "2027-01-06");
  assert.equal(inUnit(period("2026-11"), "day", NOW).text, "2026-11-01");
  assert.equal(inUnit(period("2026-11-17"), "month", NOW).text, "2026-11");
});

test("a title names the last day of a range, not its end", () => {
  assert.equal(titleOf(period("2026-12"), "de"), "Dezember 2026");
  assert.match(titleOf(period("2026-12-24..2026-12-26"), "de"), /^24\.\D+26\. Dez\. 2026$/);
});
