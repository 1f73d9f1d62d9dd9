// Groups points into devices, and devices into rooms, from what agents declare and from `@.about`.

import { ask } from "./api.js";
import { changed, live } from "./live.js";
import { parent, pattern, split } from "./paths.js";
import { deviceOf, deviceTypes, kinds, plain, sourceOf, title, words } from "./values.js";
import { locale, t } from "./words.js";

/**
 * @typedef {{path: string, kind: string, source: import("./values.js").Source | null, isEveryday: boolean}} Part
 * @typedef {{type: string, base: string, parts: Part[]}} Group The parts of its type lie below `base`.
 * @typedef {{path: string, type: string, base: string, name: string, room: string, parts: Part[], main: Part}} Device
 *   `parts` is sorted by importance. `type` is empty for a device of no known type, and for a single value.
 * @typedef {{name: string, devices: Device[]}} Room
 */

const [SOURCES, ABOUT] = ["@.sources.", "@.about."];
const [FIRST_SOURCES, FIRST_DEVICES] = [150, 30];
/** The kinds that people look for first. */
const WANTED = ["light", "switch", "lock", "fan", "cover", "setpoint", "climate", "smoke", "leak", "open", "motion", "presence", "temperature", "power", "humidity", "co2"];
const rankOf = (/** @type {Part} */ part) => (part.isEveryday ? WANTED.indexOf(part.kind) + 1 || WANTED.length + 1 : WANTED.length + 2);
const byName = new Intl.Collator(locale, { numeric: true }).compare;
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
    const kind = words(said(path).kind) ?? words(source?.kind) ?? "";
    if (source || isValue || (Object.hasOwn(kinds, kind) && !entry)) found.set(path, { path, kind, source, isEveryday: !source?.category && kind !== "signal" });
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
  return [...groups].map(([path, group]) => describe(path, group));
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
 * @returns {Device}
 */
function describe(path, { type, base, parts: all }) {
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
  return { path, type, base, name, room: roomOf(isOnlyFunction ? above : path, main.path), parts, main };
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
 * Rooms by name, and last the devices without one.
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
  return [...rooms.values()].sort((a, b) => Number(!a.name) - Number(!b.name) || byName(a.name, b.name));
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
 * @param {Part} part
 */
export function labelOf({ path, kind }) {
  const name = title(split(path));
  return words(said(path).name) ?? t(Object.hasOwn(kinds, kind) && name.length > 2 && kind.startsWith(name.toLowerCase()) ? kinds[kind].title : name);
}

/** The devices of the whole house, kept up to date. */
export class House {
  #about = live.watch({ path: "@.about" });
  /** @type {import("./live.js").Watch | null} */
  #sources = null;
  /** The sources for the first screen of a large house. @type {import("./live.js").Watch | null} */
  #preview = null;
  /** @type {string[] | null} */
  #firstSources = null;
  #isClosed = false;
  #version = "";
  #nextAt = 0;
  /** @type {Device[]} */
  #devices = [];
  /** Values that have no description, but belong on the page. @type {string[]} */
  others = [];

  /** With `hasPreview`, a large house loads only its first rooms until {@link loadAll} is called. */
  constructor({ hasPreview = false } = {}) {
    if (!hasPreview) this.loadAll();
    else {
      const take = (/** @type {any} */ { rows, next }) => (next ? (this.#firstSources = rows.map((/** @type {any} */ row) => row.path)) : this.loadAll());
      void ask("entries", { query: { path: "@.sources", keys: true, limit: FIRST_SOURCES } }).then(take, () => this.loadAll()).then(changed);
    }
  }

  loadAll() {
    if (!this.#isClosed) this.#sources ??= live.watch({ path: "@.sources" });
  }

  get isComplete() {
    return this.#about.isComplete && !!this.#sources?.isComplete;
  }

  get isPreviewed() {
    return !!(this.#preview?.isComplete || this.#preview?.problem);
  }

  get problem() {
    return this.#about.problem ?? this.#sources?.problem;
  }

  /** The list is the same object for as long as nothing changes. */
  get devices() {
    if (!this.#about.isComplete) return this.#devices;
    if (this.#firstSources) this.#preview ??= live.watch({ patterns: [...this.#firstSources.map(pattern), ...this.#firstRooms()] });
    // While the sources arrive, a description without one would look like a value of its own.
    const watches = this.isComplete ? [this.#about, this.#sources] : [this.#preview, this.#sources];
    const version = [...watches.map((watch) => watch?.version), this.isComplete, Object.keys(kinds).length, this.others.length].join();
    const start = performance.now();
    if (version === this.#version || (this.#sources && !this.isComplete && start < this.#nextAt)) return this.#devices;
    this.#version = version;
    this.#devices = devicesOf(partsOf(watches.flatMap((watch) => [...(watch?.rows.keys() ?? [])]), this.others));
    this.#nextAt = start + 5 * (performance.now() - start); // leave most of the time for loading
    return this.#devices;
  }

  /** Patterns for the sources of the devices whose `area` comes first. */
  #firstRooms() {
    const placed = [...this.#about.rows.values()].filter((row) => words(row.value?.area)).sort((a, b) => byName(a.value.area, b.value.area));
    return placed.slice(0, FIRST_DEVICES).map((row) => `${pattern(SOURCES + row.path.slice(ABOUT.length))}.#`);
  }

  close() {
    this.#isClosed = true;
    for (const watch of [this.#about, this.#sources, this.#preview]) if (watch) live.drop(watch);
  }
}
