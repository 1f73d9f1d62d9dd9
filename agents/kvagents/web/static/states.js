// The state of a device in a few words.

import { partOf } from "./devices.js";
import { live } from "./live.js";
import { split } from "./paths.js";
import { about, ago, isOfStoppedAgent, plain, spoken, verdict, when, withUnit } from "./values.js";
import { weekSummary } from "./week.js";
import { t } from "./words.js";

/** @typedef {import("./devices.js").Device} Device */
/** @typedef {import("./devices.js").Part} Part */

/** The parts that the state of each type needs beside the main one. Other types show their second reading. */
const BESIDES = /** @type {Record<string, string[]>} */ ({
  light: ["brightness"],
  fan: ["speed"],
  cover: ["movement"],
  door: ["movement", "contact"],
  climate: ["setpoint", "setpoint_low", "setpoint_high", "temperature", "mode"],
  meter: ["energy"],
  charger: ["power"],
  switch: ["power"],
  plug: ["power"],
  valve: [],
  lock: [],
  remote: [],
  person: [],
});
export const ALARMS = ["leak", "smoke", "problem"];

/** A scene that a gateway keeps, a button that rules wait for, or a choice of scenes. @param {Part} part */
export const isScene = (part) =>
  part.source ? part.source.device_class === "scene" : part.kind === "button" || (part.kind === "choice" && /s[cz]ene/i.test(split(part.path).at(-1) ?? ""));

/** A blind or a door with a motor. @param {Device} device */
export const isMovable = (device) => ["cover", "door"].includes(device.type) && ["cover", "move"].includes(device.main.kind);

/** A garage door or a gate that can be told to open and close. @param {Device} device */
export const isDoor = (device) => device.type === "door" && isMovable(device);

/** A part that does something once, and has no state. @param {Part} part */
export const isAction = (part) => part.source?.accepts === "action" || part.isEvent;

/** @type {WeakMap<Device, Part[]>} */
const shownByDevice = new WeakMap();

/**
 * The parts that make up a device's state, the main one first.
 * @param {Device} device
 * @returns {Part[]}
 */
export function shownParts(device) {
  const parts = shownByDevice.get(device) ?? findShownParts(device);
  shownByDevice.set(device, parts);
  return parts;
}

/** @param {Device} device */
function findShownParts(device) {
  const everyday = device.parts.filter((part) => part.isEveryday && !isScene(part));
  if (!BESIDES[device.type]) {
    const readings = everyday.slice(1).filter((part) => ["temperature", "humidity", "power"].includes(part.kind));
    return [...everyday.slice(0, 1), ...readings.slice(0, 1)];
  }
  const typed = [device.main, ...BESIDES[device.type].flatMap((name) => partOf(device, name) ?? [])];
  return [...new Set(typed.filter((part) => everyday.includes(part)))];
}

/** The part that says what a device does. The relay of a door does not say whether it is open. @param {Device} device */
export function statePart(device) {
  const contact = device.main.name === "trigger" ? partOf(device, "contact") : undefined;
  const mode = device.setpoints ? partOf(device, "mode") : undefined;
  return contact ?? mode ?? shownParts(device)[0] ?? device.main;
}

/** The value of a part, if it can be trusted. @param {Part | undefined} part */
export function freshValue(part) {
  const row = part && live.get(part.path);
  return row?.quality === "fresh" ? plain(row.value) : undefined;
}

/**
 * The setpoints that count in the present mode of a thermostat that heats and cools.
 * @param {Device} device
 * @returns {Part[]}
 */
export function setpointsOf(device) {
  const names = device.setpoints?.[freshValue(partOf(device, "mode"))] ?? device.setpoints?.other ?? [];
  return names.flatMap((name) => partOf(device, name) ?? []);
}

/**
 * The verdict to draw for a part. It is normal for an action or a helper to have no value.
 * @param {Part} part
 * @param {boolean} isLoaded false while its value is still on its way
 */
export function verdictOn(part, isLoaded) {
  const given = verdict(part.path);
  const mayBeEmpty = !isLoaded || live.preview.size > 0 || isAction(part) || !part.source || about(part.path).isSiren;
  return given.quality === "missing" && mayBeEmpty ? { quality: "fresh", reason: "" } : given;
}

/** True for a device that is on, open, unlocked or counting down. @param {Device} device */
export function isActive(device) {
  const part = statePart(device);
  const value = freshValue(part);
  if (isAction(part) || about(part.path).isSiren) return false;
  if (part.kind === "lock") return value === false;
  return part.kind === "cover" ? value > 0 : value === true || value === "active";
}

/** The time until a waiting rule sets a value, such as "4:32 left". @param {string} path */
export function timeLeft(path) {
  const seconds = Math.ceil((Date.parse(live.judged(path)?.timer ?? "") - live.now()) / 1000);
  if (!(seconds > 0)) return "";
  const minutes = Math.floor(seconds / 60);
  const time = minutes < 60 ? `${minutes}:${String(seconds % 60).padStart(2, "0")}` : `${Math.floor(minutes / 60)} h ${minutes % 60} min`;
  return t("{time} left", { time });
}

/** @param {Device} device */
export function movementOf(device) {
  const movement = freshValue(partOf(device, "movement"));
  return ["opening", "closing"].includes(movement) ? t(movement) : "";
}

/** The texts that devices report, and that the page can translate. */
export const STATES = ["active", "idle", "opening", "closing", "stopped", "off", "heat", "cool", "auto"];

/** When a value came about. For a late report, that is before its arrival. @param {{time?: string, happened?: string}} row */
export const reportedAt = (row) => row.happened ?? row.time;

/**
 * Say how long a quality has lasted, as the end of its words. Other than for a loss or a fault, that is the value's age.
 * @param {string} path
 */
export function qualityAge(path) {
  /** @type {{quality?: string, since?: string, time?: string} | undefined} */
  const row = live.judged(path);
  if (isOfStoppedAgent(path) || row?.quality === "lost" || row?.quality === "fault") return row?.since ? ` ${t("since {time}", { time: when(row.since, false) })} (${ago(row.since)})` : "";
  return row?.time ? `, ${ago(reportedAt(row))}` : "";
}

/** @param {import("./live.js").Row | undefined} row */
export const sirenWords = (row) => (row?.value === true ? t("set off {ago}", { ago: ago(reportedAt(row)) }) : t("silent"));

/** @type {(device: Device, part: Part) => string} */
function mainWords(device, part) {
  const row = live.get(part.path);
  const what = about(part.path);
  const value = plain(row?.value);
  if (part.kind === "week") return weekSummary(row, what);
  if (!row) return "";
  if (isAction(part)) return t("pressed {ago}", { ago: ago(reportedAt(row)) });
  if (what.isSiren) return sirenWords(row);
  if (device.type === "person") return value ? t("at home") : t("not at home");
  if (["motion", "presence"].includes(part.kind) && part.source) return value ? t("motion") : t("no motion");
  if (part.kind === "cover" && value === 0) return t("closed");
  if (part.kind === "cover" && what.step === 100 && value !== 100) return t("half open");
  if (part.kind === "cover") return value === 100 ? t("open") : `${withUnit(row, what)} ${t("open")}`;
  if (part.kind === "setpoint") return spoken(value, what);
  return STATES.includes(value) ? t(value) : withUnit(row, what);
}

/** @type {(device: Device, part: Part) => string} */
function furtherWords(device, part) {
  const value = freshValue(part);
  if (part.name === "mode") return value === "off" ? t("off") : "";
  const isOff = device.type !== "sensor" && freshValue(device.main) === false;
  if (typeof value !== "number" || isOff) return "";
  const text = withUnit(live.get(part.path), about(part.path));
  return device.type === "climate" && part.name === "temperature" ? t("now {value}", { value: text }) : text;
}

/** The mode of a thermostat that heats and cools, the setpoints that count in it, and its temperature. @param {Device} device */
function rangeWords(device) {
  const mode = partOf(device, "mode");
  const temperature = partOf(device, "temperature");
  const setpoints = freshValue(mode) === "off" ? [] : setpointsOf(device);
  const targets = setpoints.map((part) => (freshValue(part) === undefined ? "?" : mainWords(device, part)));
  return [mode ? mainWords(device, mode) : "", targets.join(" – "), temperature ? furtherWords(device, temperature) : ""].filter(Boolean);
}

/**
 * The phrases that describe a device now. Further readings are left out unless they are fresh.
 * @param {Device} device
 */
export function stateWords(device) {
  if (device.setpoints) return rangeWords(device);
  const main = statePart(device);
  const countdown = isActive(device) ? timeLeft(main.path) : "";
  const further = shownParts(device).filter((part) => part !== main).map((part) => furtherWords(device, part));
  return [movementOf(device) || mainWords(device, main), ...(countdown ? [countdown] : further)].filter(Boolean);
}

/** True for a thermostat that has no thermometer, or one that gives no reading. @param {Device} device */
export function lacksThermometer(device) {
  if (device.main.kind !== "setpoint" || !device.room) return false;
  const own = partOf(device, "temperature");
  return !own || (live.judged(own.path)?.quality ?? "fresh") !== "fresh";
}

/** A probe that is named after a thing, such as the freezer, does not measure its room. @param {Device} device */
function measuresItsRoom({ main, name, room }) {
  if (main.kind !== "temperature") return false;
  const rest = name.toLowerCase().replace(room.toLowerCase(), "").trim();
  return /^(room|raum)? ?(temp|temperature?|thermometer|climate|klima|sensor)? ?(sensor)?$/.test(rest);
}

/**
 * The temperature of a thermostat's room, from its own thermometer or else from the room's. It is empty unless fresh.
 * @param {Device} device
 * @param {Device[]} neighbours
 * @returns {{path?: string, text: string}}
 */
export function roomTemperature(device, neighbours) {
  const sensor = neighbours.find((other) => other.room.toLowerCase() === device.room.toLowerCase() && measuresItsRoom(other));
  const own = partOf(device, "temperature");
  const part = lacksThermometer(device) ? sensor?.main : own;
  if (!part || typeof freshValue(part) !== "number") return { path: part?.path, text: "" };
  const value = withUnit(live.get(part.path), about(part.path));
  return { path: part.path, text: part === own ? t("now {value}", { value }) : t("room {value}", { value }) };
}
