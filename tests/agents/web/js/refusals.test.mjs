import assert from "node:assert/strict";
import { readFileSync, readdirSync } from "node:fs";
import { test } from "node:test";

localStorage.setItem("locale", JSON.stringify({ tag: "de-DE" }));
const { live } = await import("../../../../agents/kvagents/web/static/live.js");
const { wordingOf } = await import("../../../../agents/kvagents/web/static/refusals.js");

const source = { agent: "knx/house", config: "agent.knx.house.lamp", set: "home.lamp.set" };
live.previewPoints.set("home.lamp", { name: "Lampe", area: "Flur", source });

test("a refusal is German, and has the names of rules, devices and agents", () => {
  const words = {
    "the safety rule rules/house.fire_alarm holds it": "die Sicherheitsregel „Fire alarm“ hält es fest",
    "you may not write home.lamp.set": "Keine Berechtigung, „Flur, Lampe“ zu ändern",
    "the agent knx/house is not running": "der Agent knx läuft nicht",
    "it is held by homekit/house": "Apple Home hält es fest",
    "home.lamp: expected at most 30, not 31": "„Flur, Lampe“: Erlaubt ist höchstens 30, nicht 31",
  };
  for (const [english, text] of Object.entries(words)) assert.deepEqual(wordingOf(english), { text });
});

test("a typed text is quoted as it was typed", () => {
  assert.equal(wordingOf("expected JSON, not “{a: home.lamp”").text, "Erwartet wird JSON, nicht “{a: home.lamp”");
});

test("a text without a translation has a stand-in, and is kept for the details", () => {
  for (const original of ["the moon is in the way", "you may not touch the moon", "home.lamp: no moon"]) {
    assert.deepEqual(wordingOf(original, "denied"), { text: "Dafür fehlt die Berechtigung.", original });
  }
});

test("no text of a page is filed among the server's reasons, where the page would not find it", async () => {
  const folder = new URL("../../../../agents/kvagents/web/static/", import.meta.url);
  const { GERMAN_REASONS } = await import(new URL("german.js", folder));
  const names = readdirSync(folder, { recursive: true }).filter((name) => name.endsWith(".js"));
  const sources = names.map((name) => readFileSync(new URL(name, folder), "utf8")).join("");
  const asked = [...sources.matchAll(/\bt\(\s*"([^"]+)"/g)].map(([, text]) => text);
  const misfiled = asked.filter((text) => Object.hasOwn(GERMAN_REASONS, text));
  assert.deepEqual(misfiled, []);
});
