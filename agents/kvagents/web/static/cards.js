// One card for each device, with the controls of its type.

import { labelOf, partOf } from "./devices.js";
import { live } from "./live.js";
import { awaited, big, command, control, href, icon, lookOf, trouble } from "./parts.js";
import { about, plain, verdict, withUnit } from "./values.js";
import { html, nothing } from "./vendor/lit.js";
import { t } from "./words.js";

/** @typedef {import("./devices.js").Device} Device */
/** @typedef {import("./devices.js").Part} Part */

/** The parts that a card of each type shows. The device's page has the others. */
const SHOWN = /** @type {Record<string, string[]>} */ ({
  light: ["switch", "brightness"],
  fan: ["switch", "speed"],
  cover: ["position", "move", "stop"],
  climate: ["setpoint", "temperature", "mode"],
  meter: ["power", "energy"],
  charger: ["power", "state", "enabled", "soc"],
});
const MOST_PARTS = 4;
/** Kinds of numbers that are measured or computed, so a card does not offer to raise or lower them. */
const MEASURED = ["temperature", "humidity", "power", "energy", "voltage", "illuminance", "co2", "battery"];

/**
 * The parts on a device's card, the main one first.
 * @param {Device} device
 * @returns {Part[]}
 */
export function shownParts(device) {
  const everyday = device.parts.filter((part) => part.isEveryday);
  const typed = (SHOWN[device.type] ?? []).flatMap((name) => partOf(device, name) ?? []);
  // A plug that measures is a switch first, and a lamp with two channels has both switches.
  const switches = everyday.filter((part) => part.source?.set && ["light", "switch"].includes(part.kind) && device.type !== "charger");
  const isControlled = ["light", "fan", "cover", "climate"].includes(device.type);
  const chosen = !typed.length ? everyday : isControlled ? [...typed, ...switches.filter((part) => part.kind === typed[0].kind)] : [...switches, ...typed];
  return [...new Set(chosen)].slice(0, MOST_PARTS);
}

/**
 * @param {Device} device
 * @param {Part} part
 * @param {boolean} isMain
 */
function described(device, part, isMain) {
  const what = about(part.path);
  return isMain ? { ...what, name: device.name, area: device.room } : { ...what, name: labelOf(part), area: device.name };
}

/**
 * Up, stop and down, with whichever parts the blind has.
 * @param {Device} device
 */
export function blindButtons(device) {
  const [position, move, stop] = ["position", "move", "stop"].map((name) => partOf(device, name)).map((part) => (part && about(part.path).writes ? part : undefined));
  const button = (/** @type {string} */ name, /** @type {string} */ label, /** @type {Part | undefined} */ part, /** @type {any} */ value) =>
    part ? html`<button aria-label="${label}: ${device.name}" title=${label} @click=${() => command(part.path, described(device, part, true), value)}>${icon(name)}</button>` : nothing;
  if (!position && !move && !stop) return nothing;
  return html`<div class="blind">
    ${button("up", t("Up"), move ?? position, move ? false : 100)} ${button("stop", t("Stop"), stop, true)} ${button("down", t("Down"), move ?? position, move ? true : 0)}
  </div>`;
}

/**
 * @param {Device} device
 * @param {Part} part
 */
function line(device, part) {
  const what = described(device, part, false);
  const row = live.get(part.path);
  const isSlider = ["brightness", "percent"].includes(part.kind) && what.writes && typeof row?.value === "number";
  const given = typeof plain(row?.value) === "number" && !isSlider ? nothing : control(part.path, what, { isWide: true });
  const state = live.house.isComplete && row ? verdict(part.path).quality : "fresh";
  return html`<div class="line ${state === "fresh" ? "" : "doubtful"}">
    <span class="quiet">${what.name}</span>
    ${given === nothing || isSlider ? html`<b>${withUnit(row, what)}${state === "fresh" ? nothing : html` <span class="small">(${trouble(state, row)})</span>`}</b>` : nothing}${given}
  </div>`;
}

/**
 * @param {Device} device
 * @param {boolean} isLoaded false while its values are still on their way
 */
export function card(device, isLoaded) {
  const [main, ...others] = shownParts(device);
  const [row, what] = [live.get(main.path), described(device, main, true)];
  const isBlind = device.type === "cover";
  const isAction = what.source?.accepts === "action" || what.kind?.type === "event";
  const { quality, reason } = isLoaded && live.house.isComplete ? verdict(main.path) : { quality: "fresh", reason: "" };
  const state = quality === "missing" && isAction ? "fresh" : quality;
  const isWaiting = [main, ...others].some((part) => part.source && awaited(part.path));
  const note = isWaiting ? t("waiting") : row?.conflict ? t("conflict") : state === "fresh" ? "" : trouble(state, row);
  const look = lookOf(main.kind);
  const hasValue = !isAction && !(what.writes && what.options.length);
  return html`<li class="tile device ${state} ${row?.value === true ? "on" : ""}" data-colour=${look.colour}>
    <div class="label">
      <span class="symbol">${icon(look.icon)}</span>
      <a class="name" href=${href(main.path)}>${device.name}</a>
      ${note ? html`<span class="area note" title=${reason || nothing}>${note}</span>` : nothing}
    </div>
    <div class="bottom">${hasValue ? big(row, isBlind ? { ...what, unit: `% ${t("open")}` } : what) : nothing}${isBlind || !isLoaded || (!main.source && MEASURED.includes(main.kind)) ? nothing : control(main.path, what)}</div>
    ${isBlind ? blindButtons(device) : others.map((part) => line(device, part))}
  </li>`;
}
