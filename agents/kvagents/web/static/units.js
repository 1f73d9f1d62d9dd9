// Numbers in the unit that people are shown. What is stored, sent and written into rules stays in the value's own unit.

import { household } from "./words.js";

/** @typedef {{unit: string, scale: number, offset: number, digits: number | null}} Shown */
/** @typedef {import("./values.js").About} About */

const FAHRENHEIT = { unit: "°F", scale: 1.8, offset: 32 };
/** A value in °C without such a kind may be a difference. */
const TEMPERATURES = ["temperature", "setpoint", "week"];
const HALF_DEGREE = 0.5;

/** @param {number} value */
const withoutNoise = (value) => Number(value.toPrecision(12));

/**
 * The unit for a point, if that is not the stored one. The point's own choice comes before the household's.
 * @param {{kind?: string, unit?: string, digits?: number, shown?: Omit<Shown, "digits">} | undefined} point
 * @returns {Shown | undefined}
 */
export function shownAs(point) {
  const isTemperature = TEMPERATURES.includes(point?.kind ?? "");
  const isChosen = point?.kind !== "week" || point.shown?.unit !== point.unit; // a week has to name the unit that it stores
  const usual = household?.fahrenheit && isTemperature && point?.unit === "°C" ? FAHRENHEIT : undefined;
  const shown = (isChosen ? point?.shown : undefined) ?? usual;
  if (!shown || shown.unit === point?.unit) return undefined;
  if (!isTemperature) return { ...shown, digits: null };
  return { ...shown, digits: shown.unit === "°F" && point?.kind !== "temperature" ? 0 : 1 };
}

/** @param {About} what */
export const unitOf = (what) => what.shown?.unit ?? what.unit;

/** The same description for the difference of two values. @param {About} what @returns {About} */
export const ofDifference = (what) =>
  what.shown ? { ...what, step: undefined, kindName: "", shown: { ...what.shown, offset: 0, digits: 1 } } : what;

/** @type {(value: number, what: Pick<About, "shown">) => number} */
export function toShown(value, { shown }) {
  if (!shown) return value;
  const exact = value * shown.scale + shown.offset;
  return shown.digits === null ? withoutNoise(exact) : Number(exact.toFixed(shown.digits));
}

/**
 * The value to store for one that a person has chosen.
 *
 * Most thermostats take half degrees Celsius, and each whole degree Fahrenheit has one that is shown as it. A thermostat
 * whose `present` value lies between them counts in Fahrenheit itself, and gets the exact value.
 * @param {number} chosen
 * @param {About} what
 * @param {number} [present]
 */
export function toStored(chosen, what, present = 0) {
  if (!what.shown) return chosen;
  const exact = (chosen - what.shown.offset) / what.shown.scale;
  const isTarget = what.unit === "°C" && ["setpoint", "week"].includes(what.kindName);
  const step = what.step ?? (isTarget && present % HALF_DEGREE === 0 ? HALF_DEGREE : 0);
  const start = what.step ? (what.min ?? 0) : 0;
  if (step) return withoutNoise(start + Math.round((exact - start) / step) * step);
  return isTarget ? withoutNoise(exact) : Number(exact.toPrecision(5));
}

/**
 * The next value up or down, within the limits.
 * @param {number} value
 * @param {number} direction 1 or -1
 * @param {About} what
 * @param {number} usual the step of a value that is not a temperature, and has none of its own
 */
export function stepped(value, direction, what, usual) {
  const step = what.step ?? degreeOf(what.unit) ?? usual;
  let next = Number((value + direction * step).toFixed(6));
  if (what.shown?.unit.startsWith("°")) {
    const size = degreeOf(what.shown.unit) ?? 1;
    const wanted = toStored((Math.round(toShown(value, what) / size) + direction) * size, what, value);
    if (wanted !== value) next = wanted;
  }
  return Math.min(what.max ?? Infinity, Math.max(what.min ?? -Infinity, next));
}

/** The step by which people change a temperature. @param {string} unit */
export const degreeOf = (unit) => ({ "°C": HALF_DEGREE, "°F": 1 })[unit];
