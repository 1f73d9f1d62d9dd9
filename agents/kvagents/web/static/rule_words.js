// Words for a rule and its runs, wherever they appear. The server says what they mean.

import { Answers } from "./answers.js";
import { load } from "./api.js";
import { inSentence } from "./devices.js";
import { changed, live } from "./live.js";
import { split } from "./paths.js";
import { inWords } from "./phrases.js";
import { ofDifference, shownAs } from "./units.js";
import { about, dayName, kinds, number, spoken, title, withClock } from "./values.js";
import { t } from "./words.js";

/** @typedef {import("./phrases.js").Phrase} Phrase */
/** @typedef {{of: string, value?: any, trouble?: string, is_answer?: boolean}} Input */
/** @typedef {{why?: string, inputs?: Record<string, Input> | Input[], chose?: string[], wrote?: object, sent?: object}} Run */
/** @typedef {(path: string) => string | undefined} Called */

const AUTHOR = "rules/";

/** The name of the rule that is the author of a write, if a rule is. @param {string | undefined} author */
export const ruleName = (author) =>
  author?.startsWith(AUTHOR) ? title(split(author.slice(AUTHOR.length).split(" [")[0])) : undefined;

/** A rule's own numbers keep all their decimals. @param {import("./phrases.js").Value} given */
function valueInWords({ value, of = "", kind, unit, is_difference }) {
  const declared = { kind: kind ?? undefined, unit: unit ?? "" };
  const fallback = {
    ...about(""),
    kind: kinds[kind ?? ""] ?? null,
    kindName: kind ?? "",
    unit: declared.unit,
    shown: shownAs(declared),
  };
  const described = live.described(of) ? about(of) : fallback;
  return spoken(value, { ...(is_difference ? ofDifference(described) : described), digits: null });
}

/** @type {(called: Called) => import("./phrases.js").Speaker} */
export const speaker = (called) => ({
  t,
  name: called,
  value: valueInWords,
  number: (value) => number(value, null),
  clock: withClock,
  day: (day) => dayName(day),
  title: (english) => inSentence(t(english)),
});

/** @typedef {{path?: string, says: Phrase}} Line */
/** @type {Answers<Run, {reason: Phrase, inputs: Line[], outputs: Line[]}>} */
const runs = new Answers(
  async (asked) => (await load("calls/rules.runs", { method: "POST", isReading: true, body: { runs: asked } })).runs,
  changed,
);

/**
 * The reason for a run, its inputs, and what it has set or sent. It is undefined until the server has answered.
 * @param {Run} run as it is stored
 * @param {Called} called
 */
export function runInWords({ why, inputs, chose, wrote, sent }, called) {
  const answer = runs.get({ why, inputs, chose, wrote, sent }, live.losses);
  if (!answer) return undefined;
  const words = speaker(called);
  const line = (/** @type {Line} */ { path, says }) => ({ path, text: inWords(says, words) });
  return { reason: inWords(answer.reason, words), inputs: answer.inputs.map(line), outputs: answer.outputs.map(line) };
}
