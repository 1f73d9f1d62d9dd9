import assert from "node:assert/strict";
import { test } from "node:test";

import { escape, isBelow, matches, parent, shown, split } from "../../../../agents/kvagents/web/static/paths.js";
import { may } from "../../../../agents/kvagents/web/static/session.js";

test("a name with a dot stays one element", () => {
  const path = `web.board.${escape("St. Anne")}`;
  assert.deepEqual(split(path).map(shown), ["web", "board", "St. Anne"]);
  assert.equal(parent(path), "web.board");
});

test("a path is below whole elements only", () => {
  assert.deepEqual([isBelow("home.hall.lamp", "home.hall"), isBelow("home.hallway", "home.hall")], [true, false]);
});

test("a pattern has wildcards for one element and for the rest", () => {
  const fitting = ["home.#", "home.+", "home.+.lamp", "+.hall.#"].map((text) => matches(text, "home.hall.lamp"));
  assert.deepEqual(fitting, [true, false, true, true]);
});

test("a right covers the annotations of its paths, but not its exceptions or the system", () => {
  const rules = [{ mode: "write", pattern: "#", except: ["home.safe"] }];
  const allowed = ["home.lamp", "@.about.home.lamp", "home.safe.lock", "@.locale"].map((path) =>
    may("write", path, rules),
  );
  assert.deepEqual(allowed, [true, true, false, false]);
});
