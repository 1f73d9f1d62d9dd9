// The large controls of a device's details: a dimmer for a level, or a dial for a temperature.

import { partOf } from "./devices.js";
import { changed, live } from "./live.js";
import { awaited, command, control, href } from "./parts.js";
import { freshValue, setpointsOf } from "./states.js";
import { degreeOf, stepped, toShown, toStored } from "./units.js";
import { about, spoken } from "./values.js";
import { html, nothing, svg } from "./vendor/lit.js";

/** @typedef {import("./devices.js").Device} Device */
/** @typedef {import("./devices.js").Part} Part */
/** @typedef {import("./values.js").About} About */

const LEVELS = /** @type {Record<string, string>} */ ({ light: "brightness", fan: "speed", cover: "position", valve: "position", climate: "setpoint" });
const ROOM_RANGES = { celsius: { min: 5, max: 30 }, fahrenheit: { min: 41, max: 86 } };
const SWEEP_DEGREES = 270;
const RADIUS = 84;
const KEY_STEPS = /** @type {Record<string, number>} */ ({ ArrowUp: 1, ArrowRight: 1, ArrowDown: -1, ArrowLeft: -1 });

/** The value under the finger. It is sent when the finger lifts. @type {{path: string, value: number} | null} */
let dragged = null;

/** @type {(path: string, value?: number) => void} */
function drag(path, value) {
  dragged = value === undefined ? null : { path, value };
  changed();
}

/** @param {string} path */
const shownValue = (path) => (dragged?.path === path ? dragged : (awaited(path) ?? live.get(path)))?.value;

/** The parts that get a large control, as far as the user may set them. @param {Device} device */
export function levelsOf(device) {
  if (device.setpoints) return setpointsOf(device).filter(isAdjustable);
  const part = device.main.kind === "setpoint" ? device.main : partOf(device, LEVELS[device.type]);
  return part && isAdjustable(part) ? [part] : [];
}

/** @param {Part} part */
function isAdjustable(part) {
  if (!about(part.path).writes || about(part.path).options.length) return false;
  if (about(part.path).step === 100) return false; // it only opens and closes
  return typeof live.get(part.path)?.value === "number" || part.kind === "brightness";
}

/** @type {(device: Device, part: Part, measured: string) => unknown} */
export function largeControl(device, part, measured) {
  const hasRival = part.kind === "setpoint" && part.name !== "setpoint" && device.type === "climate";
  const names = part === device.main && !hasRival ? { name: device.name, area: device.room } : { name: part.label, area: device.name };
  const what = { ...about(part.path), ...names };
  return part.kind === "setpoint" ? dial(part.path, what, hasRival ? part.label : "", measured) : dimmer(part, what, freshValue(device.main) === false);
}

/** @type {(part: Part, what: About, isOff: boolean) => unknown} */
function dimmer({ path, label }, what, isOff) {
  const value = shownValue(path);
  const min = what.min ?? 0;
  const share = ((value ?? min) - min) / ((what.max ?? 100) - min);
  const end = () => drag(path);
  return html`<div class="dimmer ${isOff ? "off" : ""}" .style=${`--share: ${share}`} @input=${(/** @type {any} */ event) => drag(path, Number(event.target.value))} @change=${end} @pointercancel=${end} @focusout=${end}>
    <p><span class="quiet">${label}</span><b>${value === undefined ? nothing : spoken(value, what)}</b></p>
    ${control(path, what, { isWide: true })}
  </div>`;
}

/** The place on the dial for a share of its range. @param {number} share */
function onArc(share) {
  const radians = ((share - 0.5) * SWEEP_DEGREES * Math.PI) / 180;
  return [RADIUS * Math.sin(radians), -RADIUS * Math.cos(radians)];
}

/** @param {number} share */
const arcTo = (share) => `M${onArc(0)}A${RADIUS},${RADIUS},0,${Number(share * SWEEP_DEGREES > 180)},1,${onArc(share)}`;

/** The share of the range at which a pointer is. @param {any} event of the knob */
function shareAt({ target, clientX, clientY }) {
  const { x, y, width, height } = target.parentElement.getBoundingClientRect();
  const degrees = (Math.atan2(clientX - x - width / 2, y + height / 2 - clientY) * 180) / Math.PI;
  return degrees / SWEEP_DEGREES + 0.5;
}

/** Only its knob can be dragged, so a finger that scrolls across it changes nothing. @type {(path: string, what: About, caption: string, measured: string) => unknown} */
function dial(path, what, caption, measured) {
  const value = shownValue(path);
  const reported = live.get(path)?.value;
  const usual = what.unit === "°F" ? ROOM_RANGES.fahrenheit : ROOM_RANGES.celsius;
  const min = what.min ?? Math.min(usual.min, reported);
  const max = what.max ?? Math.max(usual.max, reported);
  const step = what.step ?? degreeOf(what.unit) ?? 0.5;
  const snapped = (/** @type {number} */ wanted) => (what.shown ? toStored(toShown(wanted, what), what, reported) : Number((min + Math.round((wanted - min) / step) * step).toFixed(6)));
  const fitted = (/** @type {number} */ wanted) => Math.min(max, Math.max(min, snapped(wanted)));
  const share = (fitted(value) - min) / (max - min || 1);
  const [x, y] = onArc(share);

  const move = (/** @type {any} */ event) => {
    if (event.target.hasPointerCapture(event.pointerId)) drag(path, fitted(min + shareAt(event) * (max - min)));
  };
  const release = () => {
    if (dragged?.path === path) void command(path, what, dragged.value);
    drag(path);
  };
  const press = (/** @type {KeyboardEvent} */ event) => {
    if (!KEY_STEPS[event.key]) return;
    event.preventDefault();
    void command(path, what, fitted(stepped(shownValue(path), KEY_STEPS[event.key], what, step)));
  };
  return html`<div class="dial">
    <svg viewBox="-100 -100 200 200" aria-hidden="true">${svg`<path d=${arcTo(1)} /><path class="filled" d=${arcTo(share)} />`}</svg>
    ${caption ? html`<a class="caption" href=${href(path)}>${caption}</a>` : nothing}
    <b>${spoken(value, what)}</b>
    ${measured ? html`<span class="measured">${measured}</span>` : nothing}
    <span class="knob" role="slider" tabindex="0" aria-label=${what.name} aria-valuemin=${toShown(min, what)} aria-valuemax=${toShown(max, what)} aria-valuenow=${toShown(value, what)} aria-valuetext=${spoken(value, what)}
      .style=${`left: ${50 + x / 2}%; top: ${50 + y / 2}%`} @keydown=${press}
      @pointerdown=${(/** @type {any} */ event) => event.target.setPointerCapture(event.pointerId)} @pointermove=${move} @pointerup=${release} @pointercancel=${() => drag(path)}></span>
    ${control(path, what)}
  </div>`;
}
