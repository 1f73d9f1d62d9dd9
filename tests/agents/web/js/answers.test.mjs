import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate as settled } from "node:timers/promises";

import { Answers } from "../../../../agents/kvagents/web/static/answers.js";

function doubling() {
  const server = { batches: [], isDown: false };
  const ask = async (numbers) => {
    server.batches.push(numbers);
    if (server.isDown) throw new Error("down");
    return numbers.map((number) => number * 2 + server.batches.length / 10);
  };
  return { server, answers: new Answers(ask, () => {}) };
}

test("the questions of one frame are sent together, and once", async () => {
  const { server, answers } = doubling();
  assert.deepEqual([answers.get(1), answers.get(2), answers.get(1)], [undefined, undefined, undefined]);
  await settled();
  assert.deepEqual([answers.get(1), answers.get(2)], [2.1, 4.1]);
  await settled();
  assert.deepEqual(server.batches, [[1, 2]]);
});

test("the former answer serves until that for a new version has come", async () => {
  const { answers } = doubling();
  answers.get(1, "old");
  await settled();
  assert.equal(answers.get(1, "new"), 2.1);
  await settled();
  assert.equal(answers.get(1, "new"), 2.2);
});

test("a failed question is repeated only for a new version", async () => {
  const { server, answers } = doubling();
  server.isDown = true;
  for (const version of [0, 0, 1]) {
    answers.get(1, version);
    await settled();
    server.isDown = false;
  }
  assert.equal(answers.get(1, 1), 2.2);
});
