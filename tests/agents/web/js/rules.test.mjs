import assert from "node:assert/strict";
import { test } from "node:test";

import { unitFor } from "../../../../agents/kvagents/rules/page/choices.js";
import { Typed, understood } from "../../../../agents/kvagents/rules/page/drafts.js";
import { emptyForm, visiblePart } from "../../../../agents/kvagents/rules/page/editor.js";
import { isRule, pausedUntil, roomOf, switched, wordFor } from "../../../../agents/kvagents/rules/page/status.js";

const RULE = { while: "door", do: { lamp: true } };

test("a typed text is understood once, and the draft keeps it", async () => {
  const asked = [];
  const understand = async (text) => asked.push(text) && Number(text);
  const wait = new Typed("2", {}, (minutes) => minutes * 60);
  const draft = { do: [{ seconds: wait }, { text: "2" }], value: null };
  const meant = { do: [{ seconds: 120 }, { text: "2" }], value: null };
  assert.deepEqual([await understood(draft, understand), await understood(draft, understand)], [meant, meant]);
  assert.deepEqual(asked, ["2"]);
  assert.equal(draft.do[0].seconds, wait);
});

test("a text that was refused is asked about again", async () => {
  const draft = [new Typed("1.500", {})];
  await assert.rejects(understood(draft, () => Promise.reject(new Error("ambiguous"))));
  assert.deepEqual(await understood(draft, async () => 1500), [1500]);
});

test("the hidden half of a form is not sent", () => {
  const form = { ...emptyForm(), causes: [{ type: "every" }], for_s: new Typed("x", {}) };
  assert.deepEqual(visiblePart(form), { ...form, for_s: 0 });
  assert.deepEqual(visiblePart({ ...form, is_state: true }).causes, []);
});

test("a duration is shown as a whole number", () => {
  assert.deepEqual(
    [0, 0.5, 90, 5400, 7200].map((seconds) => unitFor(seconds).symbol),
    ["min", "s", "s", "min", "h"],
  );
});

test("switching a rule on leaves no trace, unless its group is off", () => {
  const off = switched({ ...RULE, paused: "2030" }, false, []);
  assert.deepEqual(off, { ...RULE, enabled: false });
  assert.deepEqual(switched(off, true, [undefined, {}]), RULE);
  assert.deepEqual(switched(RULE, true, [{ enabled: false }, {}]), { ...RULE, enabled: true });
  assert.deepEqual(pausedUntil(pausedUntil(RULE, "2030")), RULE);
});

test("the strongest cause names the state of a rule", () => {
  const all = {
    chain: [RULE, { enabled: false }],
    isPaused: true,
    isAgentDown: true,
    hasError: true,
    state: { active: true },
  };
  const steps = [
    {},
    { chain: [RULE] },
    { isPaused: false },
    { isAgentDown: false },
    { hasError: false },
    { state: {} },
    { state: undefined },
  ];
  assert.deepEqual(
    steps.map((step) => wordFor(Object.assign(all, step))),
    ["disabled", "paused", "not running", "error", "active", "waiting", "new"],
  );
  assert.deepEqual([RULE, { zone: "UTC" }, null].map(isRule), [true, false, false]);
});

test("a rule is in the room that it names, sets or reads", () => {
  const room = (place, inputs, outputs) =>
    roomOf(place, { inputs, outputs }, (path) => ({ a: "Hall", b: "Den" })[path]);
  assert.deepEqual(
    [room("Bath", ["a"], ["b"]), room("home", ["a"], ["b"]), room("home", ["a"], ["x"]), room("home", [], ["a", "b"])],
    ["Bath", "Den", "Hall", ""],
  );
});
