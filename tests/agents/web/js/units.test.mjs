import assert from "node:assert/strict";
import { test } from "node:test";

localStorage.setItem("locale", JSON.stringify({ tag: "", fahrenheit: true, twelve_hours: true }));
const { shownAs, stepped, toShown, toStored } = await import("../../../../agents/kvagents/web/static/units.js");
const { age, spoken, withClock } = await import("../../../../agents/kvagents/web/static/values.js");
const { locale } = await import("../../../../agents/kvagents/web/static/words.js");

const shown = shownAs({ kind: "setpoint", unit: "°C" });
const setpoint = { kindName: "setpoint", unit: "°C", shown, max: 22, digits: null };

test("a household that has chosen only units keeps the browser's language", () => {
  assert.equal(locale, "en-GB");
  assert.equal(spoken(20, setpoint), "68 °F");
  assert.match(withClock("from 18:30"), /^from 6:30\spm$/);
});

test("a value in °C without a kind may be a difference, and stays as it is", () => {
  assert.equal(shownAs({ unit: "°C" }), undefined);
});

test("each whole degree Fahrenheit is stored as a half degree Celsius that is shown as it", () => {
  for (let degrees = 41; degrees <= 86; degrees++) {
    const stored = toStored(degrees, setpoint);
    assert.deepEqual([stored % 0.5, toShown(stored, setpoint)], [0, degrees]);
  }
});

test("a step is one shown degree, within the limits", () => {
  assert.equal(toShown(stepped(20, 1, setpoint, 1), setpoint), 69);
  assert.equal(stepped(22, 1, setpoint, 1), 22);
});

test("an age has its largest unit", () => {
  const ages = [0.5, 59, 61, 7200].map((seconds) => age(new Date(0).toISOString(), seconds * 1000));
  assert.deepEqual(ages, ["now", "59 s", "1 min", "2 h"]);
});
