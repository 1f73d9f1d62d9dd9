// Groups points into devices, and devices into rooms, from what agents declare and from `@.about`.

import { ask } from "./api.js";
import { changed, live } from "./live.js";
import { parent, split } from "./paths.js";
import { about, deviceOf, deviceTypes, kinds, plain, sourceOf, title, words } from "./values.js";
import { locale, t } from "./words.js";

/**
 * @typedef {{path: string, kind: string, source: import("./values.js").Source | null, isEveryday: boolean}} Part
 * @typedef {{type: string, base: string, parts: Part[]}} Group The parts of its type lie below `base`.
 * @typedef {{path: string, type: string, base: string, name: string, room: string, parts: Part[], main: Part}} Device
 *   `parts` is sorted by importance. `type` is empty for a device of no known type, and for a single value.
 * @typedef {{name: string, devices: Device[]}} Room
 */

export const ROOM_ORDER = "web.rooms";
/** Imported rules keep their intermediate results here. */
const SCRATCH = "home.automation.";
const [SOURCES, ABOUT] = ["@.sources.", "@.about."];
/** The kinds that people look for first. */
const WANTED = ["light", "switch", "lock", "fan", "cover", "setpoint", "climate", "smoke", "leak", "open", "motion", "presence", "temperature", "power", "humidity", "co2"];
const rankOf = (/** @type {Part} */ part) => (part.isEveryday ? WANTED.indexOf(part.kind) + 1 || WANTED.length + 1 : WANTED.length + 2);
export const byName = new Intl.Collator(locale, { numeric: true }).compare;
const said = (/** @type {string} */ path) => live.get(ABOUT + path)?.value ?? {};

/**
 * Collect the points that these entries of `@.sources` and `@.about` describe, and the `others`.
 * @param {Iterable<string>} entries
 * @param {string[]} [others]
 */
export function partsOf(entries, others = []) {
  /** @type {Map<string, Part>} */
  const found = new Map();
  const add = (/** @type {string} */ path, isValue = false) => {
    if (found.has(path)) return;
    const entry = live.get(SOURCES + path)?.value;
    const source = sourceOf(entry);
    const kind = words(said(path).kind) ?? words(source?.kind) ?? (Array.isArray(said(path).options) ? "choice" : "");
    const isBookkeeping = !kind && !!source?.agent.startsWith("ems/"); // the Energy page has these totals
    const isScratch = !source && path.startsWith(SCRATCH) && !said(path).area;
    if (source || isValue || (Object.hasOwn(kinds, kind) && !entry)) found.set(path, { path, kind, source, isEveryday: !source?.category && kind !== "signal" && !isBookkeeping && !isScratch });
  };
  for (const entry of entries) {
    if (entry.startsWith(SOURCES)) add(entry.slice(SOURCES.length));
    else if (entry.startsWith(ABOUT)) add(entry.slice(ABOUT.length));
  }
  for (const path of others) add(path, true);
  return found;
}

/**
 * @param {Map<string, Part>} parts
 * @returns {Device[]}
 */
export function devicesOf(parts) {
  // Only a device has diagnostics, or stands in a room, so the values beside them are its parts.
  const withDiagnostics = new Set([...parts.values()].filter((part) => !part.isEveryday && !part.source?.device).map((part) => parent(part.path)));
  const isDevice = (/** @type {string} */ path) => split(path).length > 1 && (withDiagnostics.has(path) || !!words(said(path).area));
  const sourceAt = (/** @type {string} */ path) => ({ device: parts.get(path)?.source?.device, kind: parts.get(path)?.kind ?? words(said(path).kind) });
  /** @type {Map<string, Group>} */
  const groups = new Map();
  for (const part of parts.values()) {
    const typed = deviceOf(part.path, sourceAt);
    const above = parent(part.path) ?? ":";
    const path = typed?.path ?? words(plain(part.source?.device?.path)) ?? (isDevice(above) ? above : part.path);
    const group = groups.get(path) ?? { type: "", base: path, parts: [] };
    groups.set(path, group);
    group.type ||= typed?.type ?? "";
    group.parts.push(part);
  }
  mergeFunctions(groups);
  return [...groups].map(([path, group]) => describe(path, group, groups.get(parent(path) ?? ":")));
}

/**
 * A lamp at `home.lamp.light` and the diagnostics in `home.lamp` are one device. Two lamps there keep a card each.
 * @param {Map<string, Group>} groups
 */
function mergeFunctions(groups) {
  /** @type {Map<string, string[]>} */
  const typedBelow = new Map();
  for (const [path, { type }] of groups) {
    const above = parent(path) ?? ":";
    if (type && groups.get(above)?.type === "") typedBelow.set(above, [...(typedBelow.get(above) ?? []), path]);
  }
  for (const [above, [path, ...others]] of typedBelow) {
    const [whole, typed] = [groups.get(above), groups.get(path)];
    if (others.length || !whole || !typed) continue;
    groups.set(above, { ...typed, parts: [...typed.parts, ...whole.parts] });
    groups.delete(path);
  }
}

/**
 * @param {string} path
 * @param {Group} group
 * @param {Group} [whole] the device one level above it, such as the switch that it is a channel of
 * @returns {Device}
 */
function describe(path, { type, base, parts: all }, whole) {
  const isGroup = all.length > 1 && !all[0].source && all[0].path === path && !live.get(path); // a kind that only groups values
  const parts = all.filter((part) => !(isGroup && part.path === path)).sort((a, b) => rankOf(a) - rankOf(b) || byName(a.path, b.path));
  const main = parts[0];
  const elements = split(path);
  const kind = Object.hasOwn(kinds, main.kind) && main.path === path ? kinds[main.kind] : null;
  const plainName = title(elements);
  // `home.attic.temp` is the temperature in the attic.
  const ownName = kind && plainName.length > 2 && main.kind.startsWith(plainName.toLowerCase()) ? t(kind.title) : plainName;
  const above = parent(path) ?? ":";
  const isOnlyFunction = !!type && plainName.toLowerCase() === type && !!main.source?.device?.name;
  const name = words(said(path).name) ?? (isOnlyFunction ? words(said(above).name) : undefined) ?? words(main.source?.device?.name) ?? ownName;
  const isChannel = !isOnlyFunction && !!main.source?.device?.name && whole?.parts[0].source?.device?.name === main.source.device.name;
  const channelName = isChannel ? (words(said(path).name) ?? `${words(said(above).name) ?? name} ${plainName}`) : name;
  return { path, type, base, name: channelName, room: roomOf(isOnlyFunction || isChannel ? above : path, main.path), parts, main };
}

/**
 * The nearest `area` at or above a device. Without one, the level above it names the room, as in `home.hall.lamp`.
 * @param {string} path
 * @param {string} main
 */
function roomOf(path, main) {
  const elements = split(path);
  const places = [path, main, ...elements.map((_, at) => elements.slice(0, elements.length - 1 - at).join("."))];
  for (const place of places) {
    const area = words(said(place).area);
    if (area) return area;
  }
  return elements.length > 2 ? (words(said(elements.slice(0, -1).join(".")).name) ?? title(elements.slice(0, -1))) : "";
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
 * Find a part of a device by its name in the device's type, or else by that part's kind.
 * @param {Device} device
 * @param {string} name
 */
export function partOf(device, name) {
  const kind = deviceTypes[device.type]?.parts[name];
  return device.parts.find((part) => part.path === `${device.base}.${name}`) ?? device.parts.find((part) => part.isEveryday && part.kind === kind);
}

/**
 * The name of a part, within its device.
 * @param {{path: string, kind: string}} part
 */
export function labelOf({ path, kind }) {
  const name = title(split(path));
  return words(said(path).name) ?? t(Object.hasOwn(kinds, kind) && name.length > 2 && kind.startsWith(name.toLowerCase()) ? kinds[kind].title : name);
}

/**
 * The name of a single point with its device or room. A watch must cover the entries `around` it.
 * @param {string} path
 */
export function nameOf(path) {
  const { source, kindName, area } = about(path);
  const device = words(said(parent(path) ?? ":").name) ?? words(source?.device?.name) ?? area;
  return [device, labelOf({ path, kind: kindName })].filter(Boolean).join(", ");
}

/** The index page has requested the first view already. */
let early = { rows: firstRows(), at: Date.now() };
const EARLY_MS = 3000;

/** @returns {Promise<import("./live.js").Row[]>} */
function firstRows() {
  return ask("first-view").then(({ rows }) => rows, () => []);
}

/** The rows for the first screen of the rooms. With `isNew`, those from before a login are not used. */
export function firstView(isNew = false) {
  if (isNew || Date.now() - early.at > EARLY_MS) early = { rows: firstRows(), at: Date.now() };
  return early.rows;
}

/** The devices of the whole house, kept up to date. */
export class House {
  /** @type {import("./live.js").Watch[]} */
  #watches = [];
  #isClosed = false;
  #version = "";
  /** @type {Device[]} */
  #devices = [];
  /** Values that have no description, but belong on the page. @type {string[]} */
  others = [];
  isPreviewed = false;

  /** With `hasPreview`, only the first rooms are loaded until {@link loadAll} is called. */
  constructor({ hasPreview = false } = {}) {
    if (hasPreview) void firstView().then((rows) => this.#preview(rows));
    else this.loadAll();
  }

  /** @param {import("./live.js").Row[]} rows */
  #preview(rows) {
    if (this.#isClosed) return;
    live.preview = new Map(rows.map((row) => [row.path, row]));
    this.#devices = devicesOf(partsOf(live.preview.keys()));
    this.isPreviewed = true;
    changed();
  }

  loadAll() {
    if (!this.#isClosed && !this.#watches.length) this.#watches = [live.watch({ path: "@.about" }), live.watch({ path: "@.sources" })];
  }

  get isComplete() {
    return this.#watches.length > 0 && this.#watches.every((watch) => watch.isComplete);
  }

  get problem() {
    return this.#watches.find((watch) => watch.problem)?.problem;
  }

  /** The list is the same object for as long as nothing changes. */
  get devices() {
    if (!this.isComplete) return this.#devices;
    const version = [...this.#watches.map((watch) => watch.version), this.others.length].join();
    if (version !== this.#version) this.#devices = devicesOf(partsOf(this.#watches.flatMap((watch) => [...watch.rows.keys()]), this.others));
    this.#version = version;
    return this.#devices;
  }

  close() {
    this.#isClosed = true;
    if (this.isPreviewed) live.preview.clear();
    for (const watch of this.#watches) live.drop(watch);
  }
}
