// The plant as a diagram: sources on the left, the buffer in the middle, consumers on the right.

import { SOURCES, degrees, lookOf, nameOf, temperatureOf } from "./wording.js";

const LAYERS = ["water", "heat", "mid", "low"];

/** From blue at 20 °C to red at 65 °C. */
function colour(value) {
  if (typeof value !== "number") return "transparent";
  const share = Math.min(1, Math.max(0, (value - 20) / 45));
  return `rgb(${40 + 215 * share} ${140 - 70 * share} ${255 - 225 * share} / 35%)`;
}

function tank(kv, buffer) {
  const { html, t } = kv;
  const layers = LAYERS.filter((name) => buffer && name in buffer.readings).map((name) => buffer.readings[name]);
  if (!layers.length) return html`<div class="manifold"></div>`;
  const colours = [layers[0], ...layers, layers.at(-1)].map(colour);
  return html`<ul class="tank" aria-label=${t("Buffer")} .style=${`background: linear-gradient(${colours})`}>
    ${layers.map((value) => html`<li>${degrees(kv, value)}</li>`)}
  </ul>`;
}

export function drawing(kv, parts) {
  const { html, classMap } = kv;
  const end = (part) =>
    html`<li class="box" data-colour=${part.problem ? "bad" : lookOf(part).colour}>
      <div class="end">
        <span class="symbol">${kv.parts.icon(lookOf(part).icon)}</span>
        <div><span class="quiet">${nameOf(kv, part, parts)}</span><b>${degrees(kv, temperatureOf(part))}</b></div>
      </div>
      <span class=${classMap({ pipe: true, flows: !!(part.set.pump ?? part.set.on) })}></span>
    </li>`;
  const sources = parts.filter((part) => SOURCES.includes(part.type));
  const consumers = parts.filter((part) => ["water", "circuit"].includes(part.type));
  const buffer = parts.find((part) => part.type === "buffer");
  return html`<div class="plant">
    <ul>
      ${sources.map(end)}
    </ul>
    ${tank(kv, buffer)}
    <ul class="consumers">
      ${consumers.map(end)}
    </ul>
  </div>`;
}
