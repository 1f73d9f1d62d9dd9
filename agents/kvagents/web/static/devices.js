// The devices of the house, as the server finds them, and the order of their rooms.

import { ask } from "./api.js";
import { changed, live } from "./live.js";
import { about, inLanguage, sourceOf } from "./values.js";
import { language, locale, t } from "./words.js";

/**
 * @typedef {{path: string, name: string, label: string, kind: string, source: import("./values.js").Source | null, isEveryday: boolean, isEvent: boolean}} Part
 *   `name` is the one that the device's type gives it, and `label` the one for people.
 * @typedef {{path: string, type: string, name: string, icon: string, room: string, parts: Part[], main: Part, members: string[], setpoints?: Record<string, string[]>, isEveryday: boolean, isSample: boolean, isHidden: boolean}} Device
 *   `parts` is sorted by importance, and `main` is the first. A device that is not for everyday use has only settings and diagnostics.
 *   For a thermostat that heats and cools, `setpoints` has the names of the parts that count in each mode.
 * @typedef {{name: string, devices: Device[]}} Room
 */

export const ROOM_ORDER = "web.rooms";
/** The order of cards within a room, by the kind of their main part. */
const WANTED = ["light", "switch", "lock", "fan", "cover", "setpoint", "climate", "smoke", "leak", "open", "motion", "presence", "temperature", "power", "humidity", "co2"];
const rankOf = (/** @type {Part} */ part) => WANTED.indexOf(part.kind) + 1 || WANTED.length + 1;
export const byName = new Intl.Collator(locale, { numeric: true }).compare;

/** @type {WeakMap<object, Device>} */
const parsed = new WeakMap();

/**
 * Read a row of a watch of devices.
 * @param {any} row
 * @returns {Device}
 */
export function deviceOf(row) {
  const known = parsed.get(row);
  if (known) return known;
  /** @type {Part[]} */
  const parts = row.parts.map((/** @type {any} */ { path, name, label, role, kind, point }) => ({
    path,
    name,
    label: t(label),
    kind: kind ?? "",
    source: sourceOf(point.source),
    isEveryday: ["control", "reading"].includes(role),
    isEvent: !!point.event,
  }));
  const { path, type, icon, members, setpoints } = row;
  const device = { path, type, icon, name: inLanguage(row.name, parts[0].kind), room: row.room ?? "", parts, main: parts[0], members, setpoints, isEveryday: row.main !== null, isSample: !!row.sample, isHidden: !!row.hidden };
  parsed.set(row, device);
  return device;
}

/** @param {Device} device */
const warnsOfDanger = (device) => device.parts.some((part) => ["smoke", "leak"].includes(part.kind));

/**
 * The devices that the home screen counts. The samples of `kv init` give way to the first real one. Hiding never silences an alarm.
 * @param {Device[]} devices
 */
export function onHomeScreen(devices) {
  const everyday = devices.filter((device) => device.isEveryday && (!device.isHidden || warnsOfDanger(device)));
  return everyday.some((device) => device.main.source) ? everyday.filter((device) => !device.isSample) : everyday;
}

/**
 * Rooms in the order of `web.rooms`, then by name, and last the devices without one.
 * @param {Device[]} devices
 * @returns {Room[]}
 */
export function roomsOf(devices) {
  /** @type {Map<string, Room>} */
  const rooms = new Map();
  for (const device of devices) {
    const key = device.room.toLowerCase();
    if (!rooms.has(key)) rooms.set(key, { name: device.room, devices: [] });
    rooms.get(key)?.devices.push(device);
  }
  for (const room of rooms.values()) room.devices.sort((a, b) => rankOf(a.main) - rankOf(b.main) || byName(a.name, b.name));
  const order = [live.get(ROOM_ORDER)?.value ?? []].flat().map((name) => String(name).toLowerCase());
  const rank = (/** @type {Room} */ room) => order.indexOf(room.name.toLowerCase()) + 1 || order.length + 1;
  return [...rooms.values()].sort((a, b) => Number(!a.name) - Number(!b.name) || rank(a) - rank(b) || byName(a.name, b.name));
}

/**
 * Find a part of a device by its name in the device's type.
 * @param {Device} device
 * @param {string} name
 */
export const partOf = (device, name) => device.parts.find((part) => part.name === name);

/**
 * Write a name as it stands inside a sentence. German nouns and names such as "TV" keep their capitals.
 * @param {string} name
 */
export const inSentence = (name) => (language === "en" && /^\p{Lu}\p{Ll}+( \p{Ll}.*)?$/u.test(name) ? name[0].toLowerCase() + name.slice(1) : name);

/** The label of a part. The keys of a remote are called after their gesture alone. @param {Part} part */
export const labelOf = (part) => (part.isEvent ? part.label.replace(/^Action (.)/, (_, first) => first.toUpperCase()) : part.label);

const wasMadeOnThePage = (/** @type {Device} */ device) => ["helpers", "scenes"].includes(device.path.split(".")[1]);

/** @type {WeakMap<object, Map<string, string>>} */
const namesByHouse = new WeakMap();

/**
 * The names by which people speak of devices and their parts, by path. A room is added only where it is needed.
 * @param {Device[]} devices
 */
export function spokenNames(devices) {
  const known = namesByHouse.get(devices);
  if (known) return known;
  /** @type {Map<string, number>} */
  const namesakes = new Map();
  for (const { name } of devices) namesakes.set(name, (namesakes.get(name) ?? 0) + 1);
  /** @type {Map<string, string>} */
  const names = new Map();
  for (const device of devices) {
    const words = device.name.toLowerCase().split(/\s+/);
    const namesItsRoom = words.includes(device.room.toLowerCase().split(/\s+/)[0]);
    const isDistinct = namesakes.get(device.name) === 1 && (words.length > 1 || wasMadeOnThePage(device));
    const name = !device.room || namesItsRoom || isDistinct ? device.name : `${device.room} ${inSentence(device.name)}`;
    names.set(device.path, name);
    for (const part of device.parts) {
      const standsForIt = part === device.main || (device.type === "climate" && part.name === "setpoint");
      const isKey = part.kind === "button" && device.type === "remote";
      if (isKey && device.parts.filter((one) => one.kind === "button").length > 1) names.set(part.path, `${name} “${labelOf(part)}”`);
      else names.set(part.path, standsForIt ? name : `${name} ${inSentence(part.label)}`);
    }
  }
  namesByHouse.set(devices, names);
  return names;
}

/**
 * The name of a single value that a watch covers, with its device or room.
 * @param {string} path
 */
export function nameOf(path) {
  const { area, name } = about(path);
  return [area, name].filter(Boolean).join(", ");
}

/** @typedef {{rows: import("./live.js").Row[], devices?: any[]}} FirstView */

/** @returns {Promise<FirstView>} */
const askFirstView = () => ask("first-view").catch(() => ({ rows: [] }));

/** The index page has requested the first view already. */
let early = { view: askFirstView(), at: Date.now() };
const EARLY_MS = 3000;

/** The first screen of the rooms. With `isNew`, one from before a login is not used. */
export function firstView(isNew = false) {
  if (isNew || Date.now() - early.at > EARLY_MS) early = { view: askFirstView(), at: Date.now() };
  return early.view;
}

/** The devices of the whole house, kept up to date. */
export class House {
  /** The watch in use, and the one that will replace it once it is complete. @type {import("./live.js").Watch[]} */
  #watches = [];
  #isClosed = false;
  #version = "";
  /** @type {Device[]} */
  #devices = [];
  isPreviewed = false;

  /** With `hasPreview`, only the first rooms are loaded until {@link loadAll} is called. */
  constructor({ hasPreview = false } = {}) {
    if (hasPreview) void firstView().then((view) => this.#preview(view));
    else this.loadAll();
  }

  /** @param {FirstView} view */
  #preview({ rows, devices = [] }) {
    if (this.#isClosed) return;
    live.preview = new Map(rows.map((row) => [row.path, row]));
    live.previewPoints = new Map(devices.flatMap((row) => row.parts.map((/** @type {any} */ part) => [part.path, part.point])));
    this.#devices = devices.map(deviceOf);
    this.isPreviewed = true;
    changed();
  }

  endPreview() {
    if (!this.isPreviewed) return;
    live.preview.clear();
    live.previewPoints.clear();
  }

  loadAll() {
    if (!this.#isClosed && !this.#watches.length) this.#watches = [live.watch({ devices: true, others: [] })];
  }

  /**
   * Count these values as devices too, although nothing describes them.
   * @param {string[]} others
   */
  include(others) {
    if (this.#isClosed || String(this.#watches.at(-1)?.scope.others) === String(others)) return;
    for (const pending of this.#watches.splice(1)) live.drop(pending);
    this.#watches.push(live.watch({ devices: true, others }));
  }

  get isComplete() {
    return this.#watches[0]?.isComplete ?? false;
  }

  /** True while the devices that {@link include} has asked for are on their way. */
  get isChanging() {
    return this.#watches.length > 1;
  }

  get problem() {
    return this.#watches.find((watch) => watch.problem)?.problem;
  }

  /** The list is the same object for as long as nothing changes. */
  get devices() {
    if (this.#watches[1]?.isComplete) this.#watches.splice(0, 1).forEach((former) => live.drop(former));
    if (!this.isComplete) return this.#devices;
    const [{ number, version, rows }] = this.#watches;
    if (`${number} ${version}` !== this.#version) this.#devices = [...rows.values()].map(deviceOf);
    this.#version = `${number} ${version}`;
    return this.#devices;
  }

  close() {
    this.#isClosed = true;
    this.endPreview();
    for (const watch of this.#watches) live.drop(watch);
  }
}
