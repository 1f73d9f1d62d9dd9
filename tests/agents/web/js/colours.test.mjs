import assert from "node:assert/strict";
import { test } from "node:test";

import { colourName, colourOf, hexOf } from "../../../../agents/kvagents/web/static/colours.js";

test("a colour survives the colour field", () => {
  const colour = { red: 255, green: 8, blue: 0 };
  assert.equal(hexOf(colour), "#ff0800");
  assert.deepEqual(colourOf(hexOf(colour)), colour);
});

test("red lies at both ends of the hues, and a pale colour is white", () => {
  assert.equal(colourName({ red: 255, green: 8, blue: 0 }), "red");
  assert.equal(colourName({ red: 255, green: 0, blue: 8 }), "red");
  assert.equal(colourName({ red: 255, green: 240, blue: 220 }), "white");
});
