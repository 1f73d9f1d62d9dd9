// Holds on the tiles. The agent of an output notes them in its record below `@.commands`.

import { say } from "./dialogs.js";
import { live } from "./live.js";
import { about, commandPaths, plain, when } from "./values.js";
import { t } from "./words.js";

/** @typedef {{safety?: string, hold?: number, until?: any}} OutputRecord */

/** The answers to the commands of one tap arrive within this time. */
const GATHER_MS = 500;

/** The path of the record of an output that can be held, in a list. @param {import("./values.js").Source | null} source */
export const recordPaths = (source) => (source?.accepts === "level" ? commandPaths(source).slice(1) : []);

/** @param {string} path of a point whose record is watched @returns {OutputRecord | undefined} */
const recordOf = (path) => live.get(recordPaths(about(path).source)[0] ?? "")?.value;

/** A record outlasts its hold while the agent is away. @type {(record: OutputRecord | undefined, now: number) => boolean} */
const isHeldByHand = (record, now) => typeof record?.hold === "number" && Date.parse(plain(record.until)) > now;

/**
 * Say what holds a device, if anything does. A safety rule comes first.
 * @param {(OutputRecord | undefined)[]} records of its parts
 * @param {number} now
 */
export function holdInWords(records, now) {
  if (records.some((record) => record?.safety)) return t("Held for safety");
  const held = records.find((record) => isHeldByHand(record, now));
  return held ? t("Held until {time}", { time: when(plain(held.until), false) }) : "";
}

/** @param {{path: string}[]} parts */
export function holdOn(parts) {
  const records = parts.map(({ path }) => recordOf(path));
  return holdInWords(records, live.now());
}

/** True if a person holds the point, so that the next command ends that. @param {string} path */
export const hasHandHold = (path) => isHeldByHand(recordOf(path), live.now());

/** @type {Set<string>} */
const released = new Set();

/** Say that a command has ended a hold, in one toast for all lamps of an "All off". @param {string} name */
export function sayHoldEnded(name) {
  if (!released.size) {
    setTimeout(() => {
      say(t("No longer held: {names}.", { names: [...released].join(", ") }));
      released.clear();
    }, GATHER_MS);
  }
  released.add(name);
}
