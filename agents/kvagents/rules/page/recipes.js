// Recipes for common rules, and the fields for their blanks.

import { household, keypadFor } from "../../words.js"; // web/static; this file is served below pages/NAME

const SWITCHES = ["light", "switch", "fan"];
const NOTIFY = "home.notify";
const scale = () => (household?.fahrenheit ? { unit: " °F", band: 0.5, usual: 70 } : { unit: "", band: 0.3, usual: 21 });
/** The temperature at which a thermostat switches, on one side of its goal. */
const limit = (goal, side) => `${+(goal + side * scale().band).toFixed(2)}${scale().unit}`;
/** After this time, a thermostat takes its heater back from a manual change. */
const AGAIN = "10 min";
/** Attributes that a rule may have beside those of its recipe. */
const EXTRAS = ["zone", "rank", "paused", "enabled"];
const input = (label, kinds) => ({ label, kinds });
const output = (label, kinds) => ({ label, kinds, isOutput: true });

/** A blank with `kinds` is a point; the others have an `initial` number or text. `read` guesses those from a rule. */
export const RECIPES = [
  {
    title: "Light on motion",
    blanks: { sensor: input("Sensor", ["motion", "presence", "open"]), lamp: output("Light", ["light", "switch"]), minutes: { label: "Minutes until off", initial: 5, min: 0 } },
    rule: ({ sensor, lamp, minutes }) => ({ use: { sensor, lamp }, while: "sensor", linger: `${minutes} min`, do: { lamp: true }, else: { lamp: false } }),
    read: (rule) => ({ minutes: parseFloat(rule.linger) }),
  },
  {
    title: "Thermostat",
    blanks: { temp: input("Sensor", ["temperature"]), heater: output("Heater", SWITCHES), goal: { label: "Target temperature", get initial() { return scale().usual; } } },
    rule: ({ temp, heater, goal }) => ({ use: { temp, heater }, while: `temp < ${limit(goal, -1)}`, until: `temp > ${limit(goal, 1)}`, repeat: AGAIN, do: { heater: true }, else: { heater: false } }),
    read: (rule) => ({ goal: +(parseFloat(String(rule.while).split("<")[1]) + scale().band).toFixed(2) }),
  },
  {
    title: "Time switch",
    blanks: { device: output("Device", SWITCHES), from: { label: "From", initial: "18:00", type: "time" }, to: { label: "Until", initial: "23:00", type: "time" } },
    rule: ({ device, from, to }) => ({ use: { device }, during: `${from}..${to}`, do: { device: true }, else: { device: false } }),
    read: (rule) => /^(?<from>\d\d:\d\d)\.\.(?<to>\d\d:\d\d)$/.exec(rule.during)?.groups,
  },
  {
    title: "Move a blind every day",
    blanks: { blind: output("Cover", ["cover"]), time: { label: "Time", initial: "07:00", type: "time" }, position: { label: "Percent open", initial: 100, min: 0 } },
    rule: ({ blind, time, position }) => ({ use: { blind }, at: time, do: { blind: position } }),
    read: (rule) => ({ time: /^\d\d:\d\d$/.exec(rule.at)?.[0], position: Number(rule.do?.blind) }),
  },
  {
    title: "Message if left open",
    blanks: { door: input("Window or door", ["open"]), minutes: { label: "After minutes", initial: 10, min: 0 }, message: { label: "Message", initial: "" } },
    rule: ({ door, minutes, message }) => ({ use: { door }, while: "door", for: `${minutes} min`, do: { event: { [NOTIFY]: message } } }),
    read: (rule) => ({ minutes: parseFloat(rule.for), message: String(rule.do?.event?.[NOTIFY]) }),
  },
  {
    title: "Shut off at a leak",
    blanks: { leak: input("Sensor", ["leak"]), valve: output("Valve", ["switch"]), message: { label: "Message", initial: "" } },
    rule: ({ leak, valve, message }) => ({ use: { leak, valve }, level: "safety", while: "leak", do: { valve: false, event: { [NOTIFY]: { message, priority: "urgent" } } }, else: { valve: false } }),
    read: (rule) => ({ message: String(rule.do?.event?.[NOTIFY]?.message) }),
  },
];

const sorted = (_, value) => (value?.constructor === Object ? Object.fromEntries(Object.entries(value).sort()) : value);

export const isSame = (rule, other) => JSON.stringify(rule, sorted) === JSON.stringify(other, sorted);

/** Return the second rule of a thermostat, for a heater that was switched on by hand. Any other rule has none. */
export function limitOf({ use, until, enabled, do: actions }) {
  if (!use?.temp || !use.heater || !/^temp >=? [-\d.]+( ?°[CF])?$/.test(until) || actions?.heater !== true) return undefined;
  return { use: { temp: use.temp, heater: use.heater }, while: ["heater", until].join(" and "), for: AGAIN, repeat: AGAIN, do: { heater: false }, enabled };
}

/** Return the recipe that makes exactly this rule, with the values of its blanks, or undefined. */
export function recognise(rule) {
  const own = Object.fromEntries(Object.entries(rule).filter(([key]) => !EXTRAS.includes(key)));
  if (limitOf(own)) own.repeat ??= AGAIN; // saving mends a thermostat of release 0.7
  const guesses = RECIPES.map((recipe) => ({ recipe, given: { ...rule.use, ...recipe.read(rule) } }));
  return guesses.find(({ recipe, given }) => Object.keys(recipe.blanks).every((key) => key in given) && isSame(recipe.rule(given), own));
}

/**
 * The fields of a recipe. `build` returns the attributes of the rule, or throws what is wrong.
 * @param {import("../../web/static/kvnode.js").Kv} kv
 * @param {(typeof RECIPES)[0]} recipe
 * @param {Record<string, any>} given
 * @param {ReturnType<typeof import("./choices.js").choices>} fields
 */
export function recipeFields(kv, recipe, given, fields) {
  const { html, nothing, values, t } = kv;
  const chosen = Object.fromEntries(Object.entries(given).map(([key, value]) => [key, values.plain(value)]));

  function field([key, blank]) {
    const [id, initial] = [`blank-${key}`, given[key] ?? blank.initial];
    const fits = (part) => blank.kinds.includes(part.kind) && (!blank.isOutput || !part.source || !!part.source.set);
    const isNumber = typeof blank.initial === "number";
    return html`<div class="field">
      <label for=${id}>${t(blank.label)}</label>
      ${blank.kinds
        ? fields.deviceList({ id, name: key, fits, chosen: chosen[key], give: (path) => (chosen[key] = path) })
        : html`<input id=${id} name=${key} required type=${blank.type ?? "text"} inputmode=${isNumber ? keypadFor(blank.min) : nothing} value=${isNumber ? values.number(initial, null) : initial} />`}
    </div>`;
  }

  return {
    draw: () => kv.repeat(Object.entries(recipe.blanks), ([key]) => `${recipe.title} ${key}`, field),
    /** @param {FormData} form */
    build(form) {
      const entered = Object.entries(recipe.blanks).map(([key, blank]) => {
        const value = typeof blank.initial === "number" ? kv.numberOf(form.get(key)) : form.get(key);
        if (value === undefined) throw new Error(t("{text} is not a number.", { text: form.get(key) }));
        return [key, value];
      });
      return recipe.rule(Object.fromEntries(entered));
    },
  };
}
