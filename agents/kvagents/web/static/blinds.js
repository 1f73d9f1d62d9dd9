// Up, stop and down for blinds and doors, and what a tap on a blind's tile does.

import { partOf } from "./devices.js";
import { changed, live } from "./live.js";
import { command } from "./parts.js";
import { freshValue, isDoor, movementOf } from "./states.js";
import { Travel } from "./travel.js";
import { about } from "./values.js";
import { t } from "./words.js";

/** @typedef {import("./devices.js").Device} Device */
/** @typedef {{name: string, label: string, act: () => void}} Move */

const OPEN = 100;
const CLOSED = 0;

/** By the path of the device. @type {Map<string, Travel>} */
const travels = new Map();

/** The travel of a blind, with its latest report. @param {Device} device */
function travelOf(device) {
  const travel = travels.get(device.path) ?? new Travel();
  travels.set(device.path, travel);
  const position = freshValue(device.main);
  if (typeof position === "number") travel.reported(position, Date.parse(live.get(device.main.path)?.time ?? ""));
  return travel;
}

/** The word for the movement of a blind that does not report that itself. @param {Device} device */
export function inferredMovement(device) {
  if (partOf(device, "movement") || isDoor(device) || freshValue(device.main) === undefined) return "";
  return t(travelOf(device).movement(live.now()));
}

/** A part, if the user may command it. @param {Device} device @param {string} name */
function controlOf(device, name) {
  const part = partOf(device, name);
  return part && about(part.path).writes ? part : undefined;
}

/**
 * Command a part, and expect the blind to do so until that turns out wrong.
 * @param {Device} device
 * @param {import("./devices.js").Part} part
 * @param {unknown} value
 * @param {number} [target] the position that it leads to; none for a stop
 */
async function send(device, part, value, target) {
  const travel = travelOf(device);
  if (target === undefined) travel.stopped(live.now());
  else travel.sent(target, live.now());
  const what = { ...about(part.path), name: device.name, area: device.room };
  if (!(await command(part.path, what, value))) travel.refused();
  changed();
}

/** Up, stop and down, with whichever parts the blind has. @param {Device} device @returns {Move[]} */
export function movesOf(device) {
  const [position, move, stop] = ["position", "move", "stop"].map((name) => controlOf(device, name));
  const stops = stop ? [{ name: "stop", label: t("Stop"), act: () => void send(device, stop, true) }] : [];
  const part = move ?? position;
  if (!part) return stops;
  const goTo = (/** @type {number} */ end) => () => void send(device, part, move ? end === CLOSED : end, end);
  const [up, down] = isDoor(device) ? [t("Open"), t("Close")] : [t("Up"), t("Down")];
  return [{ name: "up", label: up, act: goTo(OPEN) }, ...stops, { name: "down", label: down, act: goTo(CLOSED) }];
}

/**
 * A tap stops a blind, or sends it to its other end. A door is too heavy for a stray tap.
 * @param {Device} device
 * @returns {Move | undefined}
 */
export function moveOnTap(device) {
  const position = freshValue(device.main);
  if (typeof position !== "number" || about(device.main.path).letsIn) return undefined;
  const named = (/** @type {string} */ wanted) => movesOf(device).find(({ name }) => name === wanted);
  if (!movementOf(device) && !inferredMovement(device)) return named(position > CLOSED ? "down" : "up");
  const part = controlOf(device, "position");
  const stay = part && { name: "stop", label: t("Stop"), act: () => void send(device, part, position) };
  return named("stop") ?? stay;
}
