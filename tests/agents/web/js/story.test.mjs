import assert from "node:assert/strict";
import { test } from "node:test";

import { causeInWords, originInWords, valueOf, who } from "../../../../agents/kvagents/web/static/cause_words.js";
import { live } from "../../../../agents/kvagents/web/static/live.js";
import { causeOf, dayInWords, withoutPulses } from "../../../../agents/kvagents/web/static/logbook_lines.js";
import { qualityAge } from "../../../../agents/kvagents/web/static/states.js";
import { happenings } from "../../../../agents/kvagents/web/static/story.js";
import { about } from "../../../../agents/kvagents/web/static/values.js";

const minutesAgo = (minutes) => new Date(live.now() - minutes * 60_000 - 1000).toISOString();
const source = { agent: "knx/house", config: "agent.knx.house" };
live.previewPoints.set("blind", { name: "Blind", kind: "cover", unit: "%", source: { ...source, set: "blind.set" } });
live.previewPoints.set("door", { name: "Door", kind: "open", source });
live.previewPoints.set("bell", { name: "Bell", source: { ...source, set: "bell.set", accepts: "action" } });

test("an author has no internal name", () => {
  for (const [author, words] of [
    ["rules/house.night_light [wish after 12ab]", "the rule night light"],
    ["job/backup [program]", "a scheduled job"],
    ["alarm/home.cal/1", "a step of an alarm"],
    ["homekit-house", "Apple Home"],
    ["knx/house [late 12.0 s]", "a KNX device"],
    ["web", "someone on this page"],
    [undefined, "someone"],
    ["cal-eb", "cal-eb"],
    ["constructor", "constructor"],
  ])
    assert.equal(who(author), words);
});

test("a cause of a later version is unknown", () => {
  assert.equal(causeInWords("safety", "rules/house.storm"), "by the rule storm, for safety");
  assert.equal(causeInWords("toString", "eva"), "the cause is unknown");
});

test("a blind on its way is explained by where it was sent", () => {
  const origin = { reason: "command", value: 100, by: "web", user: "eva", time: minutesAgo(1) };
  assert.equal(originInWords(origin, { value: 60 }, about("blind")), "Set to 100 % by eva, 1 min ago.");
  assert.deepEqual(
    [0, 60, 100].map((value) => valueOf("blind", value)),
    ["closed", "60 % open", "open"],
  );
});

test("a door is not set to a percentage", () => {
  const gate = { ...about("blind"), step: 100 };
  const origin = { reason: "command", by: "eva", time: minutesAgo(1) };
  assert.equal(originInWords(origin, { value: 0 }, gate), "Set to closed by eva, 1 min ago.");
});

test("a sensor's line has no cause, and an action's is a request", () => {
  assert.equal(causeOf({ path: "door", sort: "changed", cause: "unknown", by: "" }), "");
  assert.equal(causeOf({ path: "blind", sort: "changed", cause: "unknown", by: "" }), "the cause is unknown");
  assert.equal(causeOf({ path: "bell", sort: "asked", cause: "command", by: "eva" }), "requested by eva");
});

test("a door's page keeps its contact and a person's pulse, but not its own pulses", () => {
  const [pulse, ...others] = [
    { path: "bell", cause: "unknown" },
    { path: "bell", cause: "command" },
    { path: "door", cause: "unknown" },
    { path: "blind", cause: "unknown" },
  ];
  assert.deepEqual(withoutPulses([pulse, ...others], "blind"), others);
});

test("a day has its year only if that is another one", () => {
  const now = Date.parse("2027-06-01T12:00Z");
  assert.doesNotMatch(dayInWords("2027-03-01T12:00Z", now), /2027/);
  assert.match(dayInWords("2026-03-01T12:00Z", now), /2026/);
});

test("no contact lasts since its loss, and a late report is as old as its event", () => {
  const ageOf = (row) => (live.preview.set("door", { path: "door", time: minutesAgo(50), ...row }), qualityAge("door"));
  assert.match(ageOf({ quality: "lost", since: minutesAgo(2) }), /^ since .* \(2 min ago\)$/);
  assert.equal(ageOf({ quality: "lost" }), "");
  assert.equal(ageOf({ quality: "stale", since: minutesAgo(2) }), ", 50 min ago");
  assert.equal(ageOf({ quality: "fresh", happened: minutesAgo(55) }), ", 55 min ago");
});

test("a late report takes its place among the commands by when it happened", () => {
  const late = { value: true, time: minutesAgo(1), happened: minutesAgo(9) };
  const command = { value: false, time: minutesAgo(5) };
  const lines = happenings({ current: [late], past: [] }, { current: [command], past: [] }, null);
  assert.deepEqual(
    lines.map(({ time }) => time),
    [command.time, late.happened],
  );
});
