// One small tile for each device: its icon, name and state. A tap switches it, or else opens its details.

import { inferredMovement, moveOnTap } from "./blinds.js";
import { holdOn } from "./holds.js";
import { deviceIcon } from "./icons.js";
import { live } from "./live.js";
import { awaited, command, control, href, icon, lookOf, trouble } from "./parts.js";
import { reasonAt } from "./refusals.js";
import {
  ALARMS,
  freshValue,
  isAction,
  isActive,
  isMovable,
  isScene,
  lacksThermometer,
  roomTemperature,
  shownParts,
  statePart,
  stateWords,
  verdictOn,
} from "./states.js";
import { about, isDisabled, isOfStoppedAgent, title } from "./values.js";
import { classMap, html, nothing } from "./vendor/lit.js";
import { nextOf } from "./week.js";
import { t } from "./words.js";

/** @typedef {import("./devices.js").Device} Device */
/** @typedef {import("./devices.js").Part} Part */

/** The description of a part that stands for its device. @type {(device: Device, part: Part) => import("./values.js").About} */
export const described = (device, part) => ({ ...about(part.path), name: device.name, area: device.room });

/** @param {Device} device */
function blindTap(device) {
  const move = moveOnTap(device);
  return move ? html`<button aria-label="${move.label}: ${device.name}" @click=${move.act}></button>` : nothing;
}

/** The control that lies over a tile, if one tap can operate its device. @param {Device} device */
function tapOf(device) {
  if (isMovable(device)) return blindTap(device);
  const { main } = device;
  const what = described(device, main);
  const row = live.get(main.path);
  const isSwitch = row ? typeof row.value === "boolean" : what.kind?.type === "boolean";
  return isSwitch && !isAction(main) && !what.isSiren ? control(main.path, what) : nothing;
}

/** @type {(device: Device, quality: string) => string} */
function noteOn(device, quality) {
  const row = live.get(statePart(device).path);
  if (device.parts.some((part) => part.source && awaited(part.path))) return t("waiting");
  if (row?.conflict) return t("conflict");
  if (quality === "missing") return isDisabled(statePart(device).path) ? t("disabled") : t("no report yet");
  return quality === "fresh" ? "" : trouble(quality, row);
}

/**
 * @param {Device} device
 * @param {boolean} isLoaded false while its values are still on their way
 * @param {{remark?: string, neighbours?: Device[]}} [options] `remark` is a further line, in place of what its week does next
 */
export function tile(device, isLoaded, { remark, neighbours = [] } = {}) {
  const main = statePart(device);
  const quality = isOfStoppedAgent(main.path) ? "lost" : verdictOn(main, isLoaded).quality;
  const isJudged = !!live.judged(main.path) || (isLoaded && !live.preview.size);
  const isOn = isActive(device);
  const colour =
    isOn && ALARMS.includes(main.kind) ? "bad" : lookOf(device.type === "light" ? "light" : main.kind).colour;
  const tap = isLoaded ? tapOf(device) : nothing;
  const note = noteOn(device, quality);
  const ofRoom = lacksThermometer(device) ? roomTemperature(device, neighbours).text : "";
  const words = [isMovable(device) && inferredMovement(device), ...stateWords(device), ofRoom]
    .filter(Boolean)
    .slice(0, note ? 1 : undefined);
  const hold = holdOn(shownParts(device));
  const next = remark ?? (hold ? "" : device.parts.map((part) => nextOf(part.path)).find(Boolean));
  const isMeasured = typeof freshValue(main) === "number" && main.kind !== "cover";
  const classes = { tile: true, device: true, [quality]: true, on: isOn, measured: isMeasured, taps: tap !== nothing };
  return html`<li
    class=${classMap(classes)}
    data-colour=${colour}
    data-device=${device.path}
    data-quality=${isJudged ? quality : nothing}
    title=${(quality !== "fresh" && reasonAt(main.path)) || nothing}
  >
    <span class="symbol">${deviceIcon(device.icon, isOn)}</span>
    <div>
      <p class="name">${device.name}</p>
      <p class="status">
        ${words.map((phrase) => html`<span>${phrase}</span> `)}${note ? html`<span class="note">${note}</span>` : nothing}
      </p>
      ${hold ? html`<p class="next held">${icon("lock")}${hold}</p>` : nothing}
      ${next ? html`<p class="next">${next}</p>` : nothing}
    </div>
    ${tap}
    <a href=${href(device.main.path)} aria-label=${device.name}>${tap === nothing ? nothing : icon("right")}</a>
  </li>`;
}

/**
 * A button for each scene of a device.
 * @param {Device} device
 */
export function sceneButtons(device) {
  return device.parts.filter(isScene).map((part) => {
    const what = { ...about(part.path), name: part.path === device.path ? device.name : part.label, area: device.room };
    const button = (/** @type {string} */ label, /** @type {any} */ value) =>
      html`<button
        ?disabled=${!what.writes}
        aria-pressed=${value === true ? nothing : value === live.get(part.path)?.value}
        @click=${() => command(part.path, what, value)}
      >
        ${icon("play")}${label}
      </button>`;
    return part.kind === "choice"
      ? what.options.map((option) => button(title([option]), option))
      : button(what.name, true);
  });
}
