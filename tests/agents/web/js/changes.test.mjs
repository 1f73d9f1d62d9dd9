import assert from "node:assert/strict";
import { test } from "node:test";

import { holdInWords } from "../../../../agents/kvagents/web/static/holds.js";
import { freePath, hasNamesake } from "../../../../agents/kvagents/web/static/new_names.js";
import { Cancelled, Refusal, Saving } from "../../../../agents/kvagents/web/static/saving.js";
import { afterOwnWrite, laterChange, withoutUndone } from "../../../../agents/kvagents/web/static/undo_list.js";
import { textOf, typeOf } from "../../../../agents/kvagents/web/static/value_editor.js";
import { about } from "../../../../agents/kvagents/web/static/values.js";

globalThis.requestAnimationFrame = () => {};

const first = { text: "first", time: "1", steps: [{ path: "a", expect: ["n:2"], to: "n:1" }] };
const other = { text: "other", time: "2", steps: [{ path: "b", expect: ["n:3"] }] };
const second = { text: "second", time: "3", steps: [{ path: "a", expect: ["n:4"], to: "n:2" }] };

test("an earlier change expects the version that an undo has restored", () => {
  const left = withoutUndone([second, other, first], second, [{ path: "a", expect: ["n:5"] }]);
  assert.deepEqual(left, [other, { ...first, steps: [{ path: "a", expect: ["n:5"], to: "n:1" }] }]);
});

test("only a later change of the same entry is in the way of an undo", () => {
  const changes = [second, other, first];
  assert.deepEqual(
    changes.map((change) => laterChange(changes, change)),
    [undefined, undefined, second],
  );
});

test("a change expects what the user's own control has written since", () => {
  const [renewed, untouched] = afterOwnWrite([other, first], ["n:3"], "n:9");
  assert.deepEqual([renewed.steps[0].expect, untouched], [["n:9"], first]);
});

test("a form ignores a second tap, and keeps the reason of a refusal until the next try", async () => {
  const saving = new Saving();
  const refuse = () => Promise.reject(new Refusal("No."));
  const taps = [saving.run(refuse), saving.run(() => assert.fail("it ran twice"))];
  assert.deepEqual([await Promise.all(taps), saving.problem], [[false, false], "No."]);
  assert.deepEqual([await saving.run(() => Promise.reject(new Cancelled())), saving.problem], [false, ""]);
  assert.equal(await saving.run(async () => {}), true);
});

test("a new helper gets a free path, and a namesake counts only in the same room", () => {
  const devices = [{ path: "home.helpers.guests", name: "Guests", room: "Den" }];
  assert.equal(freePath("home.helpers", "Guests", "helper", devices), "home.helpers.guests_2");
  assert.equal(freePath("home.helpers", "!!", "helper", devices), "home.helpers.helper");
  assert.equal(hasNamesake("home.helpers", { name: "guests", area: "den" }, devices), true);
  assert.equal(hasNamesake("home.helpers", { name: "Guests", area: "Hall" }, devices), false);
});

test("the editor shows a value as a text that means the same", () => {
  const values = [1234.5, true, "12", '"a"', [1], null];
  assert.deepEqual(values.map(typeOf), ["number", "boolean", "text", "text", "json", "any"]);
  assert.deepEqual(
    values.map((value) => textOf(value, about("home.it"))),
    ["1234.5", "on", "12", '"\\"a\\""', "[\n  1\n]", "null"],
  );
});

test("a tile names a safety hold first, and no hold that has run out", () => {
  const until = "2027-01-05T12:00:00Z";
  const byHand = { hold: 60, until: { $time: until } };
  assert.match(holdInWords([undefined, byHand], Date.parse(until) - 1), /^Held until .*\d\d:\d\d$/);
  assert.equal(holdInWords([byHand, { safety: "rules/house.fire" }], 0), "Held for safety");
  assert.equal(holdInWords([byHand, {}], Date.parse(until)), "");
});
