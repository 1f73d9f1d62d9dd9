// One card for each device, with the controls of its type.

import { partOf } from "./devices.js";
import { live } from "./live.js";
import { awaited, big, command, control, href, icon, lookOf, trouble } from "./parts.js";
import { split } from "./paths.js";
import { about, ago, plain, title, verdict, withUnit } from "./values.js";
import { html, nothing } from "./vendor/lit.js";
import { nextOf, weekSummary } from "./week.js";
import { t } from "./words.js";

/** @typedef {import("./devices.js").Device} Device */
/** @typedef {import("./devices.js").Part} Part */

/** The parts that a card of each type shows beside the main one. The device's page has the others. */
const SHOWN = /** @type {Record<string, string[]>} */ ({
  light: ["brightness", "colour_temp", "colour"],
  fan: ["speed"],
  cover: ["move", "stop", "movement"],
  door: ["move", "stop", "movement", "contact"],
  climate: ["setpoint", "temperature", "mode", "action"],
  meter: ["power", "energy"],
  charger: ["power", "enabled", "soc"],
  switch: ["power"],
  plug: ["power"],
  valve: ["position"],
  lock: [],
  remote: [],
});
const MOST_PARTS = 4;
/** Kinds of numbers that are measured or computed, so a card does not offer to raise or lower them. */
const MEASURED = ["temperature", "humidity", "power", "energy", "voltage", "illuminance", "co2", "battery"];
const MOST_READINGS = 2;
const MOST_NAMED = 2;

/** A value that people set, and no device has. @param {Part} part */
const isHelper = (part) => !part.source && !!part.kind && !MEASURED.includes(part.kind);

/** A scene that a gateway keeps, a button that rules wait for, or a choice of scenes. @param {Part} part */
export const isScene = (part) =>
  part.source ? part.source.device_class === "scene" : part.kind === "button" || (part.kind === "choice" && /s[cz]ene/i.test(split(part.path).at(-1) ?? ""));

/** A sensor that needs no card of its own. @param {Device} device */
export function isSmall(device) {
  const shown = shownParts(device);
  return !SHOWN[device.type] && shown.length <= MOST_READINGS && shown.every((part) => (part.source ? !part.source.set && part.kind !== "text" : MEASURED.includes(part.kind)));
}

/** A blind or a door with a motor. @param {Device} device */
export const isMovable = (device) => ["cover", "door"].includes(device.type) && ["cover", "move"].includes(device.main.kind);

/**
 * The parts on a device's card, the main one first.
 * @param {Device} device
 * @returns {Part[]}
 */
export function shownParts(device) {
  const everyday = device.parts.filter((part) => part.isEveryday && !isScene(part));
  if (!SHOWN[device.type]) return [...new Set([...everyday.slice(0, MOST_PARTS), ...everyday.filter(isHelper)])];
  const typed = [device.main, ...SHOWN[device.type].flatMap((name) => partOf(device, name) ?? [])];
  return [...new Set(typed.filter((part) => everyday.includes(part)))];
}

/**
 * @param {Device} device
 * @param {Part} part
 * @param {boolean} isMain
 */
function described(device, part, isMain) {
  const what = about(part.path);
  return isMain ? { ...what, name: device.name, area: device.room } : { ...what, name: part.label, area: device.name };
}

/** @param {import("./values.js").About} what */
const isAction = (what) => what.source?.accepts === "action" || what.isEvent;

/**
 * The verdict to draw for a part. It is normal for an action or a helper to have no value.
 * @param {Part} part
 * @param {boolean} isLoaded false while its value is still on its way
 */
function verdictOn(part, isLoaded) {
  const given = verdict(part.path);
  const isNormal = given.quality === "missing" && (!isLoaded || !!live.preview.size || isAction(about(part.path)) || isHelper(part));
  return isNormal ? { quality: "fresh", reason: "" } : given;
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
  const isNumber = typeof plain(row?.value) === "number";
  const isSlider = !!what.writes && (what.kind?.part_of === "light" || (part.kind === "percent" && isNumber));
  const isReading = part.source ? isNumber && !isSlider : MEASURED.includes(part.kind);
  const given = isReading ? nothing : control(part.path, what, { isWide: isSlider });
  const state = row?.quality ?? "fresh";
  return html`<div class="line ${state === "fresh" ? "" : "doubtful"}">
    <span class="quiet">${part.kind === "colour_temp" ? t("Warmth") : what.name}</span>
    ${given === nothing || isSlider || isNumber ? html`<b>${part.kind === "week" ? weekSummary(row, what) : withUnit(row, what)}${state === "fresh" ? nothing : html` <span class="small">(${trouble(state, row)})</span>`}</b>` : nothing}${given}
  </div>`;
}

/** The words that say that a blind or a door is on its way, if it is. @param {Device} device */
function movementOf(device) {
  const movement = live.get(partOf(device, "movement")?.path ?? "")?.value;
  return movement === "opening" ? `, ${t("opening")}` : movement === "closing" ? `, ${t("closing")}` : "";
}

/** A reading that its device has never sent would only be a dash. @param {Part} part */
const isUnreported = (part) => !!part.source && !part.source.set && live.judged(part.path)?.quality === "missing";

/** What comes next for a device that follows a week. @param {Device} device */
function upcoming(device) {
  const next = device.parts.map((part) => nextOf(part.path)).find(Boolean);
  return next ? html`<div class="next quiet small">${icon("logbook")}${next}</div>` : nothing;
}

/** A remote has no state, so its card says when it was last used. @param {Device} device */
function lastPress(device) {
  const row = live.get(device.main.path);
  if (!row) return nothing;
  return html`<span class="quiet">${typeof row.value === "string" ? row.value.replaceAll("_", " ") : t("pressed")}, ${ago(row.time)}</span>`;
}

/**
 * @param {Device} device
 * @param {boolean} isLoaded false while its values are still on their way
 */
export function card(device, isLoaded) {
  const [main, ...others] = shownParts(device);
  const [row, what] = [live.get(main.path), described(device, main, true)];
  const isBlind = isMovable(device);
  const { quality: state, reason } = verdictOn(main, isLoaded);
  const isWaiting = [main, ...others].some((part) => part.source && awaited(part.path));
  const note = isWaiting ? t("waiting") : row?.conflict ? t("conflict") : state === "fresh" ? "" : trouble(state, row);
  const isList = !SHOWN[device.type] && isHelper(main) && others.length > 0; // the card's name is that of none of them
  const look = lookOf(device.type === "remote" ? "button" : main.kind);
  const hasValue = !isAction(what) && (main.kind === "week" || !(what.writes && (what.options.length || ["text", "time", "time_of_day"].includes(main.kind) || (!row && isHelper(main)))));
  return html`<li class="tile device ${state} ${row?.value === true && !isList && !what.isEvent ? "on" : ""}" data-colour=${look.colour} data-device=${device.path} data-quality=${live.judged(main.path) || isLoaded && !live.preview.size ? state : nothing}>
    <div class="label">
      <span class="symbol">${icon(look.icon)}</span>
      <a class="name" href=${href(main.path)}>${device.name}</a>
      ${note ? html`<span class="area note" title=${reason || nothing}>${note}</span>` : nothing}
    </div>
    ${isList ? line(device, main) : html`<div class="bottom">${hasValue ? big(row, isBlind ? { ...what, unit: `% ${t("open")}${movementOf(device)}` } : what) : device.type === "remote" ? lastPress(device) : nothing}${isBlind || !isLoaded || (!main.source && MEASURED.includes(main.kind)) ? nothing : control(main.path, what)}</div>`}
    ${upcoming(device)}
    ${isBlind ? blindButtons(device) : others.filter((part) => !isUnreported(part)).map((part) => line(device, part))}
  </li>`;
}

/**
 * One card for several sensors.
 * @param {Device[]} devices
 * @param {(path: string) => boolean} isLoaded
 */
export function readingsCard(devices, isLoaded) {
  const reading = (/** @type {Part} */ part) => {
    const row = live.get(part.path);
    const { quality, reason } = verdictOn(part, isLoaded(part.path));
    const note = quality === "fresh" || !row ? nothing : html` <span class="small">(${trouble(quality, row)})</span>`;
    const shown = row || quality === "fresh" ? withUnit(row, about(part.path)) : trouble(quality, row);
    return html`<b class="${quality === "fresh" ? "" : "doubtful"} ${row?.value === true ? "active" : ""}" title=${reason || part.label}>${shown}${note}</b>`;
  };
  const sensor = (/** @type {Device} */ device, /** @type {number} */ _, /** @type {unknown} */ __, shown = shownParts(device)) =>
    html`<a href=${href(shown[0].path)} data-colour=${lookOf(shown[0].kind).colour} data-device=${device.path} data-quality=${live.judged(shown[0].path)?.quality ?? nothing}>${icon(lookOf(shown[0].kind).icon)}<span class="fill">${device.name}</span>${shown.map(reading)}</a>`;
  return html`<li class="tile readings">${devices.map(sensor)}</li>`;
}

/**
 * A button for each scene of a device.
 * @param {Device} device
 */
export function sceneButtons(device) {
  return device.parts.filter(isScene).map((part) => {
    const what = { ...about(part.path), name: part.path === device.path ? device.name : part.label, area: device.room };
    const button = (/** @type {string} */ label, /** @type {any} */ value) =>
      html`<button ?disabled=${!what.writes} aria-pressed=${value === true ? nothing : value === live.get(part.path)?.value} @click=${() => command(part.path, what, value)}>${icon("play")}${label}</button>`;
    return part.kind === "choice" ? what.options.map((option) => button(title([option]), option)) : button(what.name, true);
  });
}

/**
 * The lamps, windows and doors among some devices. A group is left out, since its members count.
 * @param {Device[]} devices
 */
export function summarised(devices) {
  const counts = (/** @type {Device} */ device, /** @type {Part} */ part) => part.isEveryday && (["light", "open"].includes(part.kind) || (device.type === "door" && part.kind === "cover"));
  const isRepeated = (/** @type {Device} */ device) => device.members.length > 0 && device.members.every((member) => devices.some((one) => one.path === member));
  return devices.filter((device) => !isRepeated(device)).flatMap((device) => device.parts.filter((part) => counts(device, part)).map((part) => ({ device, ...part })));
}

/**
 * What is on or open in a room, and the button that switches its lamps off. Plugs stay on: one may feed the freezer.
 * @param {string} room
 * @param {ReturnType<typeof summarised>} parts
 */
export function summary(room, parts) {
  const qualityOf = (/** @type {Part} */ part) => live.judged(part.path)?.quality;
  const active = parts.filter((part) => qualityOf(part) === "fresh" && Number(live.get(part.path)?.value) > 0);
  const isUnknown = (/** @type {Part} */ part) => !["fresh", undefined].includes(qualityOf(part)) && (!!part.source || qualityOf(part) !== "missing");
  const unknown = [...new Set(parts.filter(isUnknown).map((part) => part.device))];
  const lamps = active.filter((part) => part.kind === "light").length;
  const open = [...new Set(active.filter((part) => part.kind !== "light").map((part) => part.device))];
  const said = [
    ...(lamps ? [lamps === 1 ? t("1 light on") : t("{count} lights on", { count: lamps })] : []),
    ...(open.length > MOST_NAMED ? [t("{count} windows and doors open", { count: open.length })] : open.map((device) => t("{name} open", device))),
    ...(unknown.length > MOST_NAMED ? [t("{count} devices unknown", { count: unknown.length })] : unknown.map((device) => t("{name} unknown", device))),
  ];
  const switchable = parts.filter((part) => part.kind === "light" && about(part.path).writes);
  const allOff = () => switchable.filter((part) => live.get(part.path)?.value !== false || qualityOf(part) !== "fresh").forEach((part) => command(part.path, described(part.device, part, true), false));
  return html`<span class="quiet small fill">${said.join(", ")}</span>
    ${switchable.length ? html`<button class="plain" aria-label="${t("All off")}: ${room}" @click=${allOff}>${icon("power")}${t("All off")}</button>` : nothing}`;
}
