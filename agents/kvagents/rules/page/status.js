// The state of a rule in the list, and the entries that pause it or switch it. Pure.

/** @typedef {Record<string, any>} Entry */
/** @typedef {"disabled" | "paused" | "not running" | "error" | "new" | "ready" | "active" | "waiting"} Word */

const MARKS_A_RULE = ["during", "while", "when", "at", "do", "else", "compute"];

/** False for an entry that only has attributes for the rules below it. @param {any} entry */
export const isRule = (entry) => MARKS_A_RULE.some((key) => Object.hasOwn(entry ?? {}, key));

/** The nearest entry that says so decides. @param {(Entry | undefined)[]} chain a rule's entry, and those above it */
export const isEnabled = (chain) => chain.map((entry) => entry?.enabled).find((given) => given !== undefined) !== false;

/**
 * @param {object} facts
 * @param {(Entry | undefined)[]} facts.chain
 * @param {boolean} facts.isPaused
 * @param {boolean} facts.isAgentDown
 * @param {boolean} facts.hasError
 * @param {{active?: boolean} | undefined} facts.state what the agent has stored
 * @returns {Word}
 */
export function wordFor({ chain, isPaused, isAgentDown, hasError, state }) {
  const entry = chain[0] ?? {};
  if (!isEnabled(chain)) return "disabled";
  if (isPaused) return "paused";
  if (isAgentDown) return "not running";
  if (hasError) return "error";
  if ("compute" in entry) return "ready";
  if (!state) return "new";
  if ("when" in entry || "at" in entry) return "ready";
  return state.active ? "active" : "waiting";
}

/** The entry with a pause, or without one. @type {(entry: Entry, until?: string) => Entry} */
export const pausedUntil = ({ paused, ...entry }, until) => (until ? { ...entry, paused: until } : entry);

/**
 * The entry switched on or off. Either ends a pause.
 * @param {Entry} entry
 * @param {boolean} isOn
 * @param {(Entry | undefined)[]} above the entries from which it inherits, the nearest first
 */
export function switched({ enabled, paused, ...entry }, isOn, above) {
  return isOn && isEnabled(above) ? entry : { ...entry, enabled: isOn };
}

/**
 * The room that a rule names, or the one whose devices it sets, or else reads. It has none if it sets several.
 * @param {unknown} place its `in`
 * @param {{inputs: string[], outputs: string[]}} paths
 * @param {(path: string) => string | undefined} roomAt
 */
export function roomOf(place, { inputs, outputs }, roomAt) {
  if (typeof place === "string" && /^\p{Lu}[^.]*$/u.test(place)) return place;
  const roomsAt = (/** @type {string[]} */ paths) => [...new Set(paths.flatMap((path) => roomAt(path) || []))];
  const rooms = roomsAt(outputs).length ? roomsAt(outputs) : roomsAt(inputs);
  return rooms.length === 1 ? rooms[0] : "";
}
