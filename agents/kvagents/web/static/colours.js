// The colours of lamps. In the tree they are maps of red, green and blue up to 255.

const CHANNELS = ["red", "green", "blue"];
/** Names, each with the hue at which it ends. */
const HUES = /** @type {const} */ ([["red", 15], ["orange", 45], ["yellow", 70], ["green", 160], ["turquoise", 195], ["blue", 255], ["violet", 290], ["pink", 345], ["red", 361]]);
const PALE = 0.2;

/** @param {any} value */
export const isColour = (value) => CHANNELS.every((name) => typeof value?.[name] === "number");

/** The form for `<input type="color">`. @param {any} value */
export function hexOf(value) {
  if (!isColour(value)) return /^#[0-9a-f]{6}$/i.test(value) ? value : "#ffffff";
  return `#${CHANNELS.map((name) => Math.round(Math.min(255, Math.max(0, value[name]))).toString(16).padStart(2, "0")).join("")}`;
}

/** @param {string} hex */
export const colourOf = (hex) => Object.fromEntries(CHANNELS.map((name, at) => [name, parseInt(hex.slice(1 + 2 * at, 3 + 2 * at), 16)]));

/** The nearest everyday name, in English. @param {{red: number, green: number, blue: number}} colour */
export function colourName({ red, green, blue }) {
  const most = Math.max(red, green, blue);
  if (most - Math.min(red, green, blue) <= PALE * most) return "white";
  const hue = ((Math.atan2(Math.sqrt(3) * (green - blue), 2 * red - green - blue) * 180) / Math.PI + 360) % 360;
  return HUES.find(([, end]) => hue < end)?.[0] ?? "red";
}
