// The current user and their rights. Pages use them to hide controls; only the node enforces them.

import { matches, split } from "./paths.js";

/** @typedef {{mode: string, pattern: string, except: string[], everyday?: boolean, devices?: boolean}} Rule One for `everyday` use does not cover settings. */

/** @type {{login: boolean, user: string | null, zone?: string, rules?: Rule[], role?: "child" | "guest"}} */
export const session = { login: false, user: null };

/** The paths at which the device of a point may be. @param {string} path */
export const above = (path) => [-1, -2].map((end) => split(path).slice(0, end).join(".")).filter(Boolean);

/**
 * Mirrors kvnode/security/rights.py, except for statuses and outcomes, which pages show if they arrive.
 * @param {"read" | "write"} mode
 * @param {string} path
 * @param {string[]} [wholes] the point and the device that the path belongs to
 * @returns {boolean}
 */
export function may(mode, path, rules = session.rules, wholes = mode === "read" ? above(path) : []) {
  if (!rules) return true;
  const [first, second, ...rest] = split(path);
  if (session.role && mode === "write" && first === "@") return false;
  // The node sends a guest only the devices of their rooms.
  if (session.role === "guest" && !["@", "agent", "web"].includes(first)) return true;
  const names = [path, ...wholes];
  const excepts = (/** @type {string} */ pattern) => (pattern.endsWith("+") ? matches(pattern, path) : names.some((name) => matches(pattern.endsWith("#") ? pattern : `${pattern}.#`, name)));
  const reaches = (/** @type {Rule} */ rule) => (rule.devices ? names : [path]).some((name) => matches(rule.pattern, name));
  const covers = (/** @type {Rule} */ rule) =>
    rule.mode === mode && (first !== "@" || split(rule.pattern)[0] === "@") && reaches(rule) && !rule.except.some(excepts);
  return rules.some(covers) || (first === "@" && ["sources", "about"].includes(second) && rest.length > 0 && may(mode, rest.join("."), rules));
}

/**
 * Whether the user may command a device's setting.
 * @param {string} path of its commands
 * @param {string[]} [wholes]
 */
export const mayConfigure = (path, wholes) => session.role !== "guest" && may("write", path, session.rules?.filter((rule) => !rule.everyday), wholes);

/** True if the user may add rules, and so scenes and weeks. */
export const mayMakeRules = () => may("write", "agent.rules.house.new");
