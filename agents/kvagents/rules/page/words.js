// The server's phrases about rules, with the names of this house.

import { Answers } from "../../answers.js"; // web/static; this file is served below pages/NAME
import { spokenNames } from "../../devices.js";
import { inSentences, inWords } from "../../phrases.js";
import { runInWords, speaker } from "../../rule_words.js";

/** @typedef {import("../../web/static/phrases.js").Phrase} Phrase */
/** @typedef {import("../../web/static/devices.js").Device} Device */
/** @typedef {{sentences: Phrase[], inputs: string[], outputs: string[], follower: Phrase | null}} Meaning */
/** @typedef {{sentences: Phrase[], detail: Phrase}} Complaint `detail` is in English. */

/** With this in place of its meaning, a rule can still be paused and edited. @type {Meaning} */
const UNDESCRIBED = {
  sentences: [{ say: "Its description could not be loaded." }],
  inputs: [],
  outputs: [],
  follower: null,
};

/**
 * @param {import("../../web/static/kvnode.js").Kv} kv
 * @param {() => Device[]} devices
 */
export function wordsFor({ api, changed, html, language, live, nothing, paths, t, values }, devices) {
  /** @type {(call: string, body: object) => Promise<any>} */
  const ask = (call, body) => api.load(`calls/rules.${call}`, { method: "POST", isReading: true, body });
  /** @type {Answers<string, Meaning>} */
  const meanings = new Answers(
    (listed) =>
      ask("describe", { paths: listed }).then(
        (answer) => answer.rules,
        () => listed.map(() => UNDESCRIBED),
      ),
    changed,
  );
  /** @type {Answers<string, Complaint>} */
  const complaints = new Answers(async (messages) => (await ask("complaints", { messages })).complaints, changed);

  const called = (/** @type {string} */ path) => spokenNames(devices()).get(path);
  const speaking = speaker(called);
  const sentences = (/** @type {Phrase[]} */ phrases) => inSentences(phrases, speaking);

  /** A complaint as one line in the page's language. @param {Complaint} complaint */
  function gist(complaint) {
    if (complaint.sentences.length) return sentences(complaint.sentences);
    return language === "en" ? sentences([complaint.detail]) : t("Something in this rule is not right.");
  }

  /** The check's own message, folded away, unless the gist is that already. @param {Complaint} complaint */
  function drawDetail(complaint) {
    if (language === "en" && !complaint.sentences.length) return nothing;
    return html`<details class="small">
      <summary>${t("Technical details")}</summary>
      <p lang="en">${inWords(complaint.detail, speaking)}</p>
    </details>`;
  }

  return {
    sentences,
    gist,
    drawDetail,
    phrase: (/** @type {Phrase} */ phrase) => inWords(phrase, speaking),
    name: (/** @type {string} */ path) => called(path) ?? values.title(paths.split(path)),
    run: (/** @type {import("../../web/static/rule_words.js").Run} */ run) => runInWords(run, called),

    /** A stored rule's meaning, once the server has said it. @type {(path: string, version: string) => Meaning | undefined} */
    meaning: (path, version) => meanings.get(path, version, devices(), live.losses),

    /** The message of an error, once the server has worded it. @type {(message: string) => Complaint | undefined} */
    complaint: (message) => complaints.get(message, live.losses),

    drawComplaint: (/** @type {Complaint} */ complaint) =>
      html`<p>${gist(complaint)}</p>
        ${drawDetail(complaint)}`,
  };
}

/** @typedef {ReturnType<typeof wordsFor>} Words */
