// Authors, causes and logged values in everyday words.

import { inSentence } from "./devices.js";
import { live } from "./live.js";
import { ruleName } from "./rule_words.js";
import { STATES } from "./states.js";
import { about, ago, spoken } from "./values.js";
import { t } from "./words.js";

/** @typedef {{reason: string, value?: any, time?: string, by?: string, user?: string, program?: boolean}} Origin */

/** The agents that pass on commands or give their own, by kind. @type {Record<string, string>} */
const PROGRAMS = {
  homekit: "Apple Home",
  hass: "Home Assistant",
  mqtt: "an MQTT device",
  knx: "a KNX device",
  ems: "the energy manager",
  battery: "the battery control",
  heat: "the heating control",
  schedule: "the energy planner",
  pid: "a control loop",
  cal: "the calendar",
  job: "a scheduled job",
  alarm: "a step of an alarm",
};
/** The authors that clients have without a login. @type {Record<string, string>} */
const CLIENTS = { "": "someone", web: "someone on this page", kv: "someone at the command line" };

/**
 * The author of a write, in everyday words. An agent is `KIND/NAME` as an author, and `KIND-NAME` as a user.
 * @param {string | undefined} author
 */
export function who(author) {
  const rule = ruleName(author);
  if (rule !== undefined) return t("the rule {name}", { name: inSentence(rule) });
  const [name] = (author ?? "").split(" [");
  const kind = Object.keys(PROGRAMS).find((one) => name.startsWith(`${one}/`) || isUserOf(one, name));
  if (kind) return t(PROGRAMS[kind]);
  return Object.hasOwn(CLIENTS, name) ? t(CLIENTS[name]) : name;
}

/** @type {(kind: string, user: string) => boolean} */
function isUserOf(kind, user) {
  if (!user.startsWith(`${kind}-`)) return false;
  const name = user.slice(kind.length + 1);
  return name === "house" || live.house.rows.has(`@.status.agent.${kind}.${name}`);
}

/**
 * A recorded cause in words. `by` is empty for a write that nobody has asked for.
 * @param {string} reason
 * @param {string} by
 */
export function causeInWords(reason, by) {
  const gaps = { who: who(by) };
  /** @type {Record<string, string>} */
  const words = {
    command: t("by {who}", gaps),
    hold: t("by {who}, with a hold", gaps),
    safety: t("by {who}, for safety", gaps),
    limit: t("by {who}, as far as the device goes", gaps),
    hold_ended: by
      ? t("by {who}, at the end of a hold", gaps)
      : t("back to its earlier value, at the end of a safety hold"),
    restore: by ? t("restored to what {who} had asked for", gaps) : t("restored to its earlier value"),
    fail_safe_stop: t("its fail-safe value, because its agent stopped"),
    fail_safe_node: t("its fail-safe value, because its agent had lost its node"),
    fail_safe_writer: t("its fail-safe value, because its last command had run out or lost its writer"),
    fail_safe_trial: t("its fail-safe value, because a trial began"),
    members: t("it follows its members"),
    outage: t("found like this after a power cut or another outage"),
    device: t("at the device, or by another controller"),
  };
  return Object.hasOwn(words, reason) ? words[reason] : t("the cause is unknown");
}

/**
 * The sentence that says how a value has come about.
 * @param {Origin} origin
 * @param {{value?: any, time?: string, happened?: string}} row
 * @param {import("./values.js").About} what
 */
export function originInWords(origin, row, what) {
  const by = (origin.program ? origin.by : (origin.user ?? origin.by)) ?? "";
  const gaps = { value: settingOf(row.value, what), ago: ago(origin.time ?? row.happened ?? row.time) };
  if (origin.reason === "unknown") return t("It reports {value}, and the cause is unknown.", gaps);
  if (origin.reason === "command" || origin.reason === "hold")
    return t("Set to {value} by {who}, {ago}.", {
      ...gaps,
      who: who(by),
      value: settingOf(origin.value ?? row.value, what),
    });
  return t("Changed to {value}, {ago}: {cause}.", { ...gaps, cause: causeInWords(origin.reason, by) });
}

/**
 * A value within a sentence. A door is open or closed, rather than at some percent.
 * @param {any} value
 * @param {import("./values.js").About} what
 */
export function settingOf(value, what) {
  if (what.kindName === "cover" && what.step === 100) return positionInWords(value, what);
  return what.source && STATES.includes(value) ? t(value) : spoken(value, what);
}

/** A value of the logbook in words. @param {string} path @param {any} value */
export function valueOf(path, value) {
  const what = about(path);
  if (what.kind?.type === "event" && value === true) return t("pressed");
  if (what.kindName === "week" && typeof value === "string")
    return value.includes("away ") ? t("new times, with an absence") : t("new times");
  return what.kindName === "cover" ? positionInWords(value, what) : settingOf(value, what);
}

/** @type {(value: any, what: import("./values.js").About) => string} */
function positionInWords(value, what) {
  if (typeof value !== "number") return spoken(value, what);
  if (value === 0) return t("closed");
  return value === 100 ? t("open") : `${spoken(value, what)} ${t("open")}`;
}

/** The name of a value within a sentence. @param {string} path */
export function spokenName(path) {
  const { area, name } = about(path);
  const namesItsPlace = name.toLowerCase().split(" ").includes(area.toLowerCase().split(" ")[0]);
  return area && !namesItsPlace ? `${area} ${inSentence(name)}` : name;
}
