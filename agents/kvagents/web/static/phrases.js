// Turns the server's phrases into text. rules/page/wording/phrases.py describes them. Pure.

/**
 * @typedef {{value: any, of?: string, kind?: string | null, unit?: string | null, is_difference?: boolean}} Value
 * @typedef {string | {say: string, with?: {[gap: string]: Phrase}} | {join: Phrase[], by: string} | {name: string, called: string}
 *   | Value | {amount: number, unit: string | null} | {seconds: number} | {clock: string} | {day: number} | {title: string}} Phrase
 *
 * @typedef {object} Speaker The page's language, names and units.
 * @property {(english: string, gaps?: Record<string, string>) => string} t
 * @property {(path: string) => string | undefined} name
 * @property {(value: Value) => string} value
 * @property {(number: number) => string} number
 * @property {(time: string) => string} clock
 * @property {(day: number) => string} day Monday is 0.
 * @property {(english: string) => string} title of a kind or a type, within a sentence
 */

/** @type {[string, number][]} */
const UNITS = [
  ["d", 86_400],
  ["h", 3600],
  ["min", 60],
];

/** A length of time, in the largest unit that gives a whole number. @type {(seconds: number, speaker: Speaker) => string} */
export function duration(seconds, { t, number }) {
  const [unit, size] = UNITS.find(([, size]) => seconds >= size && seconds % size === 0) ?? ["s", 1];
  return `${number(seconds / size)} ${unit === "d" ? t("d") : unit}`;
}

/** @type {(phrase: Phrase, speaker: Speaker) => string} */
export function inWords(phrase, speaker) {
  if (typeof phrase === "string") return phrase;
  const { t } = speaker;
  if ("say" in phrase) {
    const gaps = Object.entries(phrase.with ?? {}).map(([gap, inner]) => [gap, inWords(inner, speaker)]);
    return t(phrase.say, Object.fromEntries(gaps));
  }
  if ("join" in phrase) {
    const separator = { and: ` ${t("and")} `, or: ` ${t("or")} ` }[phrase.by] ?? phrase.by;
    return phrase.join.map((inner) => inWords(inner, speaker)).join(separator);
  }
  if ("name" in phrase) return speaker.name(phrase.name) ?? phrase.called;
  if ("amount" in phrase) {
    const space = phrase.unit && phrase.unit !== "°" ? " " : "";
    return `${speaker.number(phrase.amount)}${space}${phrase.unit ?? ""}`;
  }
  if ("seconds" in phrase) return duration(phrase.seconds, speaker);
  if ("clock" in phrase) return speaker.clock(phrase.clock);
  if ("day" in phrase) return speaker.day(phrase.day);
  if ("title" in phrase) return speaker.title(phrase.title);
  return speaker.value(phrase);
}

/** @type {(sentences: Phrase[], speaker: Speaker) => string} */
export function inSentences(sentences, speaker) {
  const texts = sentences.map((sentence) => inWords(sentence, speaker));
  return texts.map((text) => text.charAt(0).toUpperCase() + text.slice(1)).join(" ");
}
