// Icons, and the icon and colour of each kind of value.

import { html, svg } from "./vendor/lit.js";

/** @type {Record<string, string>} */
const ICONS = {
  board: "M4 4h7v7H4zM13 4h7v4h-7zM13 10h7v10h-7zM4 13h7v7H4z",
  tree: "M5 4v14h5M5 9h5M12 7h8v4h-8zM12 16h8v4h-8z",
  inbox: "M4 13 7 5h10l3 8v6H4zM4 13h5l1 3h4l1-3h5",
  agents: "M9 3v5M15 3v5M6 8h12v4a6 6 0 0 1-12 0zM12 18v3",
  nodes: "M4 4h16v6H4zM4 14h16v6H4zM8 7h.01M8 17h.01",
  page: "M6 3h8l4 4v14H6zM14 3v4h4",
  rules: "M4 6h5l6 12h5M4 18h5l6-12h5M18 3l3 3-3 3M18 15l3 3-3 3",
  energy: "M13 3 5 14h6l-1 7 9-12h-7z",
  heat: "M12 3c1 4 6 6 6 12a6 6 0 0 1-12 0c0-2 1-4 2-5 1 1 1 2 2 2 1-3 0-6 2-9z",
  inv: "M9 3h6v5H9zM3 16h6v5H3zM15 16h6v5h-6zM12 8v4M6 16v-4h12v4",
  cal: "M4 6h16v14H4zM4 10h16M8 3v4M16 3v4",
  thermometer: "M10 14V5a2 2 0 0 1 4 0v9a4 4 0 1 1-4 0z",
  bulb: "M9 17c0-3-3-4-3-8a6 6 0 0 1 12 0c0 4-3 5-3 8zM10 21h4",
  drop: "M12 3c3 4 6 7 6 12a6 6 0 0 1-12 0c0-5 3-8 6-12z",
  air: "M3 9h11a3 3 0 1 0-3-3M3 14h15a3 3 0 1 1-3 3",
  power: "M12 3v9M7 6a8 8 0 1 0 10 0",
  battery: "M3 8h16v9H3zM22 11v3M7 11v3M11 11v3",
  window: "M5 4h14v16H5zM12 4v16M5 12h14",
  lock: "M5 11h14v9H5zM8 11V8a4 4 0 0 1 8 0v3",
  person: "M12 4a4 4 0 1 0 0 8 4 4 0 0 0 0-8zM4 21c1-7 15-7 16 0",
  alert: "M12 4 2 20h20zM12 10v4M12 17h.01",
  gauge: "M5 19a9 9 0 1 1 14 0M12 14l4-5",
  text: "M5 7h14M5 12h14M5 17h8",
  search: "M11 4a7 7 0 1 0 0 14 7 7 0 0 0 0-14zM16 16l5 5",
  light: "M12 8a4 4 0 1 0 0 8 4 4 0 0 0 0-8zM12 2v2M12 20v2M2 12h2M20 12h2M5 5l1.4 1.4M17.6 17.6 19 19M19 5l-1.4 1.4M6.4 17.6 5 19",
  dark: "M20 14A8.5 8.5 0 0 1 10 4a8.5 8.5 0 1 0 10 10z",
  left: "M15 5l-7 7 7 7",
  right: "M9 5l7 7-7 7",
  size: "M4 9V4h5M20 15v5h-5M4 4l6 6M20 20l-6-6",
  add: "M12 5v14M5 12h14",
  remove: "M6 6l12 12M18 6 6 18",
  more: "M4 12h2M11 12h2M18 12h2",
  trash: "M5 7h14M10 7V4h4v3M7 7l1 13h8l1-13",
  undo: "M9 4 4 9l5 5M4 9h10a5.5 5.5 0 0 1 0 11h-3",
  pin: "M9 3h6l-1 7 4 4H6l4-4zM12 14v7",
  edit: "M4 20l1-5L16 4l4 4L9 19zM14 6l4 4",
  out: "M10 4H5v16h5M14 8l4 4-4 4M18 12H9",
  up: "M5 15l7-7 7 7",
  down: "M5 9l7 7 7-7",
  stop: "M7 7h10v10H7z",
  rooms: "M3 11 12 3l9 8M5 10v10h14V10M10 20v-6h4v6",
  setup: "M4 7h9M17 7h3M4 17h3M11 17h9M15 5v4M9 15v4",
  grid: "M12 3 7 21M12 3l5 18M5 8h14M6 13h12M8.5 16l8.5 5",
  car: "M4 16v-4l2-6h12l2 6v4zM4 12h16M7 16v3M17 16v3",
  logbook: "M12 4a8 8 0 1 0 0 16 8 8 0 0 0 0-16zM12 8v4l3 2",
  play: "M8 5v14l11-7z",
  copy: "M9 9h11v11H9zM15 5V4H4v11h1",
  away: "M4 8h16v11H4zM9 8V5h6v3M8 8v11M16 8v11",
  good: "M5 12.5l4.5 4.5L19 7",
};

/** @param {string} name */
export const icon = (name) =>
  html`<svg class="icon" viewBox="0 0 24 24" aria-hidden="true">${svg`<path d=${ICONS[name] ?? ICONS.page} />`}</svg>`;

const WHILE_OPEN = /** @type {Record<string, string>} */ ({ lock: "lock-open", "door-closed": "door-open" });
const LUCIDE = new URL("icons/", import.meta.url).href;

const RETRY_MS = 10_000;
/** The address of each icon in use. A browser requests a failed one again only under a new address. @type {Map<string, string>} */
const addresses = new Map();

/** @param {string} name */
function loadIcon(name, tries = 0) {
  const image = new Image();
  image.onerror = () => setTimeout(() => loadIcon(name, tries + 1), RETRY_MS);
  image.crossOrigin = "anonymous"; // as for a mask, so that both share one request
  image.src = `${LUCIDE}${name}.svg${tries ? `?${tries}` : ""}`;
  addresses.set(name, image.src);
  return image.src;
}

/**
 * The icon of a device, which the server takes from the Lucide set.
 * @param {string} name
 */
export function deviceIcon(name, isActive = false) {
  const shown = (isActive && WHILE_OPEN[name]) || name;
  return html`<span class="glyph" data-icon=${shown} .style=${`--glyph: url("${addresses.get(shown) ?? loadIcon(shown)}")`}></span>`;
}

const LOOKS = new Map(
  [
    ["thermometer", "orange", "temperature"],
    ["heat", "orange", "setpoint climate gas"],
    ["bulb", "yellow", "light brightness colour_temp"],
    ["light", "yellow", "illuminance irradiance"],
    ["energy", "violet", "power energy voltage current frequency power_factor"],
    ["drop", "blue", "humidity rain water flow volume leak"],
    ["air", "blue", "co2 dust wind_speed wind_direction fan air_pressure"],
    ["window", "blue", "open cover move"],
    ["power", "accent", "switch running"],
    ["battery", "good", "battery"],
    ["lock", "accent", "lock"],
    ["person", "accent", "motion presence"],
    ["alert", "bad", "smoke problem"],
    ["text", "accent", "text choice"],
    ["logbook", "accent", "time time_of_day week duration"],
    ["play", "accent", "button"],
  ].flatMap(([icon, colour, kinds]) => kinds.split(" ").map((kind) => [kind, { icon, colour }])),
);

/**
 * `colour` is the name of a variable in style.css.
 * @param {string} kind
 */
export const lookOf = (kind) => LOOKS.get(kind) ?? { icon: "gauge", colour: "accent" };
