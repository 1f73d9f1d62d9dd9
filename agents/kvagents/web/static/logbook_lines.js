// The lines of the series agent's logbook, as a list and as plain texts.

import { load } from "./api.js";
import { causeInWords, spokenName, valueOf, who } from "./cause_words.js";
import { spokenNames } from "./devices.js";
import { live } from "./live.js";
import { href } from "./parts.js";
import { inWords } from "./phrases.js";
import { runInWords, speaker } from "./rule_words.js";
import { about, clock } from "./values.js";
import { html, nothing } from "./vendor/lit.js";
import { locale, t } from "./words.js";
import { formatted, localTime } from "./zone.js";

/** @typedef {import("./devices.js").Device} Device */
/**
 * @typedef {object} Logged
 * @property {string} time
 * @property {string} path
 * @property {any} value
 * @property {string} sort
 * @property {string} cause
 * @property {string} by
 * @property {string} why
 * @property {{of: string, value: any}[]} inputs
 */

const RUNS_AT_ONCE = 200;

/** @type {(devices: Device[]) => (path: string) => string} */
const namesAmong = (devices) => (path) => spokenNames(devices).get(path) ?? spokenName(path);

const hasRun = (/** @type {Logged} */ line) => !!line.why || line.inputs.length > 0;

/** Who or what has caused a line. It is empty for a sensor, whose reports need no cause. @param {Logged} line */
export function causeOf({ path, sort, cause, by }) {
  const { source } = about(path);
  if (cause === "unknown" && !source?.set) return "";
  if (sort === "asked" && source?.accepts === "action") return t("requested by {who}", { who: who(by) });
  return causeInWords(cause, by === "kvnode" ? "" : by);
}

/**
 * Leave out a door's own pulses, unless `own` is their relay. The door's position has their cause.
 * @param {Logged[]} lines
 * @param {string} own
 */
export const withoutPulses = (lines, own) =>
  lines.filter(({ path, cause }) => path === own || cause !== "unknown" || !about(path).source?.set);

/** The heading of a day. It has a year unless that is the one of `now`. @param {string} time @param {number} now */
export function dayInWords(time, now) {
  const isThisYear = localTime(time).slice(0, 4) === localTime(now).slice(0, 4);
  return formatted(time, locale, {
    weekday: "long",
    day: "numeric",
    month: "long",
    year: isThisYear ? undefined : "numeric",
  });
}

/** An input of a rule's run, with a link to its value. @param {{path?: string, text: string}} input */
export const drawInput = ({ path, text }) => (path ? html`<a href=${href(path)}>${text}</a>` : text);

/**
 * Draw lines by day. With `own`, that path is not named.
 * @param {Logged[]} lines
 * @param {Device[]} devices
 * @param {string} [own]
 */
export function logbookList(lines, devices, own) {
  const called = namesAmong(devices);
  const dayOf = (/** @type {Logged | undefined} */ line) => line && localTime(line.time).slice(0, 10);
  /** @type {(line: Logged, at: number) => unknown} */
  const item = (line, at) => {
    const isNewDay = dayOf(line) !== dayOf(lines[at - 1]);
    const name = line.path === own ? nothing : html`<a href=${href(line.path)}>${called(line.path)}</a>: `;
    const limit = t("It changed too often, so the rest of this hour is left out.");
    return html`${isNewDay ? html`<li class="day">${dayInWords(line.time, live.now())}</li>` : nothing}
      <li>
        <time class="quiet">${clock(line.time, true)}</time>
        <div>
          ${name}<b>${valueOf(line.path, line.value)}</b> ${drawCause(line, called)}
          ${line.sort === "busy" ? html`<div class="quiet small">${limit}</div>` : nothing}
        </div>
      </li>`;
  };
  return html`<ol class="logbook">
    ${lines.map(item)}
  </ol>`;
}

/** A rule's inputs say more than its reason, which therefore only stands in for them. @type {(line: Logged, called: (path: string) => string) => unknown} */
function drawCause(line, called) {
  const cause = causeOf(line);
  if (!cause) return nothing;
  const run = hasRun(line) ? runInWords(line, called) : undefined;
  const reason = run?.reason && !run.inputs.length ? `: ${run.reason}` : nothing;
  return html`<div class="quiet small">
    ${cause}${reason}${run?.inputs.map((input) => html`<br />${drawInput(input)}`)}
  </div>`;
}

/**
 * Turn lines into plain texts, as for a spreadsheet. Rejects if the server does not word the rules' reasons.
 * @param {Logged[]} lines
 * @param {Device[]} devices
 * @returns {Promise<{name: string, value: string, cause: string}[]>}
 */
export async function linesInWords(lines, devices) {
  const called = namesAmong(devices);
  const words = speaker(called);
  const keyOf = (/** @type {Logged} */ { why, inputs }) => JSON.stringify({ why, inputs });
  const keys = [...new Set(lines.filter(hasRun).map(keyOf))];
  /** @type {Map<string, string[]>} */
  const grounds = new Map();
  for (let at = 0; at < keys.length; at += RUNS_AT_ONCE) {
    const batch = keys.slice(at, at + RUNS_AT_ONCE);
    const body = { runs: batch.map((key) => JSON.parse(key)) };
    const { runs } = await load("calls/rules.runs", { method: "POST", body });
    batch.forEach((key, place) => {
      const phrases = [runs[place].reason, ...runs[place].inputs.map((/** @type {any} */ input) => input.says)];
      grounds.set(
        key,
        phrases.map((phrase) => inWords(phrase, words)),
      );
    });
  }
  return lines.map((line) => ({
    name: called(line.path),
    value: valueOf(line.path, line.value),
    cause: [causeOf(line), ...(grounds.get(keyOf(line)) ?? [])].filter(Boolean).join("; "),
  }));
}
