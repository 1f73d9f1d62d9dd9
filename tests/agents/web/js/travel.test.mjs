import assert from "node:assert/strict";
import { test } from "node:test";

import { Travel } from "../../../../agents/kvagents/web/static/travel.js";

function sentDown() {
  const travel = new Travel();
  travel.reported(100, 0);
  travel.sent(0, 60_000);
  return travel;
}

test("a blind that reports only its end moves from the command until then", () => {
  const travel = sentDown();
  assert.equal(travel.movement(80_000), "closing");
  travel.reported(0, 85_000);
  assert.equal(travel.movement(85_001), "");
});

test("a blind that never answers does not move for ever", () => {
  assert.equal(sentDown().movement(200_000), "");
});

test("a blind rests once its reports have ceased on the way", () => {
  const travel = sentDown();
  travel.reported(90, 61_000);
  assert.equal(travel.movement(62_000), "closing");
  assert.equal(travel.movement(70_000), "");
});

test("the reports that follow a stop are no movement", () => {
  const travel = sentDown();
  travel.reported(90, 61_000);
  travel.stopped(61_500);
  travel.reported(80, 62_000);
  assert.equal(travel.movement(62_100), "");
});

test("a refused command moves nothing", () => {
  const travel = sentDown();
  travel.refused();
  assert.equal(travel.movement(61_000), "");
});

test("two reports in a row show a movement that another has started, and one does not", () => {
  const travel = new Travel();
  travel.reported(0, 0);
  travel.reported(10, 60_000);
  assert.equal(travel.movement(60_100), "");
  travel.reported(20, 61_000);
  assert.equal(travel.movement(61_100), "opening");
  travel.reported(100, 62_000);
  assert.equal(travel.movement(62_100), "");
});
