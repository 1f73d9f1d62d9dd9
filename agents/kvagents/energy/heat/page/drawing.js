// The plant as a diagram: sources on the left, the buffer in the middle, consumers on the right.

const WIDTH = 420;
const BOX = { width: 132, height: 82 };
const ROW = 96;
const TANK = 76;
const SOURCES = ["heat_pump", "boiler", "sg_ready"];
const LAYERS = ["water", "heat", "mid", "low"];
const STATES = {
  wait_time: "resting", wait_flow: "waiting for flow", wait_power: "starting", wait_temp: "warming up",
  run: "running", ice: "defrosting", down: "cooling down",
};

export const stateOf = ({ t }, part) => t(STATES[part.state] ?? part.state);
export const degrees = ({ values, t }, value) => (typeof value === "number" ? values.degrees(value) : t("unknown"));

/** From blue at 20 °C to red at 65 °C. */
function colour(value) {
  if (typeof value !== "number") return "transparent";
  const share = Math.min(1, Math.max(0, (value - 20) / 45));
  return `rgb(${40 + 215 * share} ${140 - 70 * share} ${255 - 225 * share} / 40%)`;
}

function linesOf(kv, part) {
  const { t } = kv;
  const labels = { room: t("room"), supply: t("supply"), out: t("outlet"), in: t("inlet") };
  const measured = (...names) =>
    names.filter((name) => name in part.readings).map((name) => `${labels[name]} ${degrees(kv, part.readings[name])}`);
  if (part.type === "water") return [part.state === "on" ? t("wants heat") : t("hot water"), degrees(kv, part.temp)];
  if (part.type === "circuit") return [`${t("target")} ${degrees(kv, part.target)}`, ...measured("room", "supply")];
  return [part.state === "run" ? t("running at {load} %", part.set) : stateOf(kv, part), ...measured("out", "in")];
}

export function drawing(kv, parts) {
  const { html, svg } = kv;
  const left = parts.filter((part) => SOURCES.includes(part.type));
  const right = parts.filter((part) => ["water", "circuit"].includes(part.type));
  const buffer = parts.find((part) => part.type === "buffer");
  const height = ROW * Math.max(left.length, right.length, buffer ? 2 : 1);
  const middle = WIDTH / 2;
  const half = buffer ? TANK / 2 : 4;

  const box = (x, from, to) => (part, index, column) => {
    const y = (height * (index + 0.5)) / column.length - BOX.height / 2;
    const flows = part.set.pump ? "flows" : "";
    return svg`
      <path class="pipe supply ${flows}" d="M${from} ${y + 28}H${to}" />
      <path class="pipe return ${flows}" d="M${to} ${y + 54}H${from}" />
      <rect class="box ${part.problem ? "faulty" : part.set.on ? "firing" : ""}"
        x=${x} y=${y} width=${BOX.width} height=${BOX.height} rx="8" />
      <text class="name" x=${x + 9} y=${y + 20}>${part.name.length > 13 ? `${part.name.slice(0, 12)}…` : part.name}</text>
      ${linesOf(kv, part).map((line, n) => svg`<text x=${x + 9} y=${y + 38 + 17 * n}>${line}</text>`)}`;
  };
  const layers = LAYERS.filter((name) => buffer && name in buffer.readings).map((name) => buffer.readings[name]);
  const layer = (value, index) => {
    const size = (height - 8) / layers.length;
    return svg`<rect x=${middle - half} y=${4 + index * size} width=${TANK} height=${size} fill=${colour(value)} />
      <text x=${middle} y=${9 + (index + 0.5) * size} text-anchor="middle">${degrees(kv, value)}</text>`;
  };
  const label = parts.map((part) => `${part.name}: ${(part === buffer ? layers.map((value) => degrees(kv, value)) : linesOf(kv, part)).join(", ")}`);

  return html`<svg class="plant" viewBox="-2 0 ${WIDTH + 4} ${height}" role="img" aria-label=${label.join(". ")}>
    ${left.map(box(0, BOX.width, middle - half))}
    ${right.map(box(WIDTH - BOX.width, middle + half, WIDTH - BOX.width))}
    ${layers.map(layer)}
    <rect class="tank ${buffer?.problem ? "faulty" : ""}" x=${middle - half} y="4" width=${2 * half} height=${height - 8} rx="3" />
  </svg>`;
}
