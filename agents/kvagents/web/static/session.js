// The current user and their rights. Pages use them to hide controls; only the node enforces them.

import { matches, split } from "./paths.js";

/** @typedef {{mode: string, pattern: string, except: string[], everyday?: boolean}} Rule One for `everyday` use does not cover settings. */

/** @type {{login: boolean, user: string | null, zone?: string, rules?: Rule[], role?: "child" | "guest"}} */
export const session = { login: false, user: null };

/**
 * Mirrors kvnode/security/rights.py, except for statuses and outcomes, which pages show if they arrive.
 * @param {"read" | "write"} mode
 * @param {string} path
 * @returns {boolean}
 */
export function may(mode, path, rules = session.rules) {
  if (!rules) return true;
  const [first, second, ...rest] = split(path);
  if (session.role && mode === "write" && first === "@") return false;
  // The node sends a guest only the devices of their rooms.
  if (session.role === "guest" && !["@", "agent", "web"].includes(first)) return true;
  const covers = (/** @type {Rule} */ rule) =>
    rule.mode === mode && (first !== "@" || split(rule.pattern)[0] === "@") && matches(rule.pattern, path) && !rule.except.some((one) => matches(one, path));
  return rules.some(covers) || (first === "@" && ["sources", "about"].includes(second) && rest.length > 0 && may(mode, rest.join("."), rules));
}

/**
 * Whether the user may command a device's setting.
 * @param {string} path of its commands
 */
export const mayConfigure = (path) => session.role !== "guest" && may("write", path, session.rules?.filter((rule) => !rule.everyday));

/** True if the user may add rules, and so scenes and weeks. */
export const mayMakeRules = () => may("write", "agent.rules.house.new");
