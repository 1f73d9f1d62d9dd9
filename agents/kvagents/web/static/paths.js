// Paths in their text form, `home.attic.temp`. docs/reference/paths.md has the rules; a test compares this module with
// Python's on tests/agents/web/examples.json.

/** @typedef {string | bigint} Element  An integer is a bigint: paths may hold 64 bits. */

/** @type {Record<string, string>} */
const UNESCAPES = { ".": ".", ":": ":", _: " ", "+": "+", "#": "#" };

/**
 * Split at unescaped dots. The parts keep their escapes.
 * @param {string} path
 * @returns {string[]}
 */
export function split(path) {
  if (path === ":") return [];
  if (!path.includes(":")) return path.split(".");
  const parts = [];
  let start = 0;
  for (let at = 0; at < path.length; at++) {
    if (path[at] === ":") at++;
    else if (path[at] === ".") {
      parts.push(path.slice(start, at));
      start = at + 1;
    }
  }
  parts.push(path.slice(start));
  return parts;
}

/**
 * Decode a part into an element.
 * @param {string} part
 * @returns {Element}
 */
export function element(part) {
  if (!part.includes(":")) return part;
  if (part === ":e") return "";
  if (/^:-?\d{1,19}$/.test(part)) return BigInt(part.slice(1));
  const hex = /^:x(-?)([0-9a-fA-F]{1,16})$/.exec(part);
  if (hex) return BigInt(`0x${hex[2]}`) * (hex[1] ? -1n : 1n);
  return part.replace(/:u([0-9a-fA-F]{4})|:(.)/g, (_, code, char) =>
    code ? String.fromCharCode(parseInt(code, 16)) : (UNESCAPES[char] ?? char),
  );
}

/**
 * Format a part for display.
 * @param {string} part
 */
export function shown(part) {
  const found = element(part);
  return found === "" ? "“”" : String(found);
}

/**
 * Compare elements: integers numerically, then strings by code point.
 * @param {Element} a
 * @param {Element} b
 */
export function compare(a, b) {
  if (a === b) return 0;
  if (typeof a === "bigint") return typeof b === "bigint" && a > b ? 1 : -1;
  if (typeof b === "bigint") return 1;
  const length = Math.min(a.length, b.length);
  for (let at = 0; at < length; at++) {
    if (a[at] !== b[at]) return /** @type {number} */ (a.codePointAt(at)) < /** @type {number} */ (b.codePointAt(at)) ? -1 : 1;
  }
  return a.length - b.length;
}

/**
 * Return the parent path, or null for the root.
 * @param {string} path
 */
export function parent(path) {
  const parts = split(path);
  return parts.length ? parts.slice(0, -1).join(".") || ":" : null;
}

/**
 * @param {string} above
 * @param {string} path
 */
export function below(above, path) {
  return above === ":" ? path : path === ":" ? above : `${above}.${path}`;
}

/**
 * Return true if `path` is `above` or lies below it.
 * @param {string} path
 * @param {string} above
 */
export function isBelow(path, above) {
  return above === ":" || path === above || path.startsWith(`${above}.`);
}

/**
 * Return a pattern that matches only `path`.
 * @param {string} path
 */
export function pattern(path) {
  return split(path)
    .map((part) => (part === "+" || part === "#" ? `:${part}` : part))
    .join(".");
}

/**
 * Return true if a pattern with `+` and `#` matches a path.
 * @param {string} pattern
 * @param {string} path
 */
export function matches(pattern, path) {
  const elements = split(path).map(element);
  // reached[n]: the pattern so far matches the first n elements
  let reached = [true, ...elements.map(() => false)];
  for (const part of split(pattern)) {
    const [before, first, wanted] = [reached, reached.indexOf(true), element(part)];
    if (first < 0) return false;
    reached = before.map((_, n) => (part === "#" ? n >= first : n > 0 && before[n - 1] && (part === "+" || wanted === elements[n - 1])));
  }
  return reached[elements.length];
}

/**
 * Escape text as a single path element.
 * @param {string} text
 */
export function escape(text) {
  return text === "" ? ":e" : text.replace(/[:. ]/g, (char) => ({ ":": "::", ".": ":.", " ": ":_" })[char] ?? char);
}

/** Turn a name into an element that rules can use in an expression. It may be empty. @param {string} name */
export const slug = (name) => name.normalize().toLowerCase().slice(0, 60).replace(/[^\p{L}\p{N}]+/gu, "_").replace(/^_|_$/g, "");
