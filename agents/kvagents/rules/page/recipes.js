// The fields for the blanks of each recipe. recipes.py makes the rules.

import { shownAs, unitOf } from "../../units.js"; // web/static; this file is served below pages/NAME
import { keypadFor } from "../../words.js";
import { Typed } from "./drafts.js";

/**
 * @typedef {object} Blank One with `kinds` is a point. The others have an `initial` number or text.
 * @property {string} label
 * @property {string[]} [kinds]
 * @property {boolean} [isOutput]
 * @property {number | string} [initial]
 * @property {string} [type] of its input element
 * @property {{unit?: string, min?: number, max?: number}} [range] of a number
 */

const SWITCHES = ["light", "switch", "fan"];
const usualDegrees = () => shownAs({ kind: "temperature", unit: "°C" })?.unit ?? "°C";
/** @type {(label: string, kinds: string[]) => Blank} */
const input = (label, kinds) => ({ label, kinds });
/** @type {(label: string, kinds: string[]) => Blank} */
const output = (label, kinds) => ({ label, kinds, isOutput: true });
/** @type {(label: string, initial: number) => Blank} */
const minutes = (label, initial) => ({ label, initial, range: { unit: "min", min: 0 } });
/** @type {(label: string, initial: string) => Blank} */
const clock = (label, initial) => ({ label, initial, type: "time" });
const MESSAGE = { label: "Message", initial: "" };

/** @type {Record<string, {title: string, blanks: Record<string, Blank>}>} */
export const RECIPES = {
  light: {
    title: "Light on motion",
    blanks: {
      sensor: input("Sensor", ["motion", "presence", "open"]),
      lamp: output("Light", ["light", "switch"]),
      minutes: minutes("Minutes until off", 5),
    },
  },
  thermostat: {
    title: "Thermostat",
    blanks: {
      temp: input("Sensor", ["temperature"]),
      heater: output("Heater", SWITCHES),
      goal: { label: "Target temperature", range: {} },
    },
  },
  time_switch: {
    title: "Time switch",
    blanks: { device: output("Device", SWITCHES), begin: clock("From", "18:00"), end: clock("Until", "23:00") },
  },
  blind: {
    title: "Move a blind every day",
    blanks: {
      blind: output("Cover", ["cover"]),
      time: clock("Time", "07:00"),
      position: { label: "Percent open", initial: 100, range: { unit: "%", min: 0, max: 100 } },
    },
  },
  left_open: {
    title: "Message if left open",
    blanks: { door: input("Window or door", ["open"]), minutes: minutes("After minutes", 10), message: MESSAGE },
  },
  leak: {
    title: "Shut off at a leak",
    blanks: { leak: input("Sensor", ["leak"]), valve: output("Valve", ["switch"]), message: MESSAGE },
  },
};

/**
 * The degrees in which a thermometer is shown, and their spelling in a thermostat's rule, where plain °C are left out.
 * @param {import("../../web/static/kvnode.js").Kv} kv
 * @param {string} [thermometer]
 */
function degreesOf({ values }, thermometer = "") {
  const what = values.about(thermometer);
  const shown = ["°C", "°F"].includes(unitOf(what)) ? unitOf(what) : usualDegrees();
  return { shown, written: shown === "°C" && !what.shown ? "" : shown };
}

/**
 * False for a thermostat whose rule has other degrees than its field would.
 * @param {import("../../web/static/kvnode.js").Kv} kv
 * @param {Record<string, any>} blanks
 */
export const canShow = (kv, blanks) => !("goal" in blanks) || blanks.unit === degreesOf(kv, blanks.temp).written;

/**
 * The fields of a recipe. `filled` returns it for the server, with its numbers as they were typed.
 * @param {import("../../web/static/kvnode.js").Kv} kv
 * @param {string} name
 * @param {Record<string, any>} given
 * @param {import("./choices.js").Fields} fields
 */
export function recipeFields(kv, name, given, fields) {
  const { html, nothing, t } = kv;
  const blanks = Object.entries(RECIPES[name].blanks);
  const usualGoal = usualDegrees() === "°F" ? 70 : 21;
  const chosen = Object.fromEntries(
    blanks.map(([key, blank]) => [key, given[key] ?? (key === "goal" ? usualGoal : blank.initial)]),
  );

  /** @param {[string, Blank]} entry */
  function field([key, { label, kinds, isOutput, type, range }]) {
    const id = `blank-${key}`;
    const degrees = key === "goal" ? degreesOf(kv, chosen.temp).shown : undefined;
    const give = (/** @type {string} */ text) => {
      chosen[key] = range ? new Typed(text, { type: "number", label: t(label), unit: degrees, ...range }) : text;
    };
    /** @type {import("./choices.js").Fits} */
    const fits = (part) => !!kinds?.includes(part.kind) && (!isOutput || !part.source || !!part.source.set);
    const control = kinds
      ? fields.deviceList({ id, fits, chosen: chosen[key], give })
      : html`<input
          id=${id}
          required
          type=${type ?? "text"}
          inputmode=${range ? keypadFor(range.min) : nothing}
          value=${fields.textOf(chosen[key])}
          @input=${fields.on(give)}
        />`;
    return html`<div class="field">
      <label for=${id}>${t(label)}${degrees ? ` (${degrees})` : nothing}</label>${control}
    </div>`;
  }

  return {
    draw: () => kv.repeat(blanks, (/** @type {[string]} */ [key]) => `${name} ${key}`, field),
    filled: () => ({
      name,
      blanks: "goal" in chosen ? { ...chosen, unit: degreesOf(kv, chosen.temp).written } : chosen,
    }),
  };
}
