import assert from "node:assert/strict";
import { test } from "node:test";

localStorage.setItem("locale", JSON.stringify({ tag: "de-DE", fahrenheit: true, twelve_hours: false }));
const { duration, inSentences, inWords } = await import("../../../../agents/kvagents/web/static/phrases.js");
const { ruleName, speaker } = await import("../../../../agents/kvagents/web/static/rule_words.js");

const german = speaker((path) => ({ "home.temp": "Bad" })[path]);
const degrees = (value, is_difference = false) => ({
  value,
  of: "home.temp",
  kind: "temperature",
  unit: "°C",
  is_difference,
});

test("a phrase gets the page's language, names and units", () => {
  const cold = { say: "{a} is below {b}", with: { a: { name: "home.temp", called: "temp" }, b: degrees(21) } };
  const weak = {
    say: "{a} is below {b}",
    with: { a: { name: "home.pv", called: "pv" }, b: { amount: 1.5, unit: "kW" } },
  };
  const sentence = { say: "while {condition}", with: { condition: { join: [cold, weak], by: "or" } } };
  assert.equal(inSentences([sentence], german), "Solange Bad unter 69,8 °F liegt oder pv unter 1,5 kW liegt");
  assert.equal(inWords(degrees(5, true), german), "9 °F");
});

test("the user's own text is neither translated nor filled in", () => {
  assert.equal(
    inWords({ say: "send {message}", with: { message: "and {message} $&" } }, german),
    "and {message} $& senden",
  );
});

test("a length of time has the largest unit that is exact", () => {
  assert.deepEqual(
    [0, 0.4, 90, 5400, 7200].map((seconds) => duration(seconds, german)),
    ["0 s", "0,4 s", "90 s", "90 min", "2 h"],
  );
});

test("a rule is named without its agent", () => {
  assert.deepEqual(["rules/house.fire [hold]", "rules/house.bath.warm_floor", "web", undefined].map(ruleName), [
    "Fire",
    "Warm floor",
    undefined,
    undefined,
  ]);
});
