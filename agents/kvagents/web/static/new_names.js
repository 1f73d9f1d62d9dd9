// Where a new helper or group goes. Pure.

import { slug } from "./paths.js";

/** @typedef {{path: string, name: string, room: string}} Named */

/**
 * A path below `parent` that no device has.
 * @param {string} parent
 * @param {string} name
 * @param {string} fallback for a name without letters
 * @param {Named[]} devices
 */
export function freePath(parent, name, fallback, devices) {
  const taken = new Set(devices.map((device) => device.path));
  const wanted = `${parent}.${slug(name) || fallback}`;
  let path = wanted;
  for (let number = 2; taken.has(path); number++) path = `${wanted}_${number}`;
  return path;
}

/**
 * True if something below `parent` has this name in this room, so that nobody could tell the two apart.
 * @param {string} parent
 * @param {{name: string, area: string}} wanted
 * @param {Named[]} devices
 */
export function hasNamesake(parent, { name, area }, devices) {
  const isSame = (/** @type {string} */ a, /** @type {string} */ b) => a.toLowerCase() === b.toLowerCase();
  return devices.some(
    (device) => device.path.startsWith(`${parent}.`) && isSame(device.name, name) && isSame(device.room, area),
  );
}
