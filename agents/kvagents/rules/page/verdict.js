// What the editor says about a rule before it is saved: its sentence, its rivals, its warnings, and its replay.

/** @typedef {import("./words.js").Complaint} Complaint */
/** @typedef {string | null} Rival The name of a rule. Null is the one that is being edited. */
/** @typedef {{path: string, others: string[], tiers: Rival[][], keepers: Rival[], is_guess: boolean}} Rivalry */
/**
 * @typedef {object} Checked The answer of `rules.check`. It has either a `problem`, or a `meaning`.
 * @property {Record<string, any>} [entry] is missing if the text is no rule at all
 * @property {Complaint} [problem]
 * @property {boolean} [is_unfinished]
 * @property {boolean} [needs_place]
 * @property {import("./words.js").Meaning} [meaning]
 * @property {Complaint[]} [warnings]
 * @property {Rivalry[]} [rivals]
 */
/** @typedef {{count: number, not_recorded: string[], changes: {time: any, path: string, value: any}[]}} Replay */

const LISTED = 10;

/**
 * @param {import("../../web/static/kvnode.js").Kv} kv
 * @param {import("./words.js").Words} words
 */
export function verdicts({ html, language, nothing, paths, t, values }, words) {
  const ruleName = (/** @type {Rival} */ name) =>
    name === null ? t("this rule") : t("“{text}”", { text: values.title([paths.escape(name)]) });
  const list = (/** @type {Rival[]} */ names) => new Intl.ListFormat(language).format(names.map(ruleName));
  const tier = (/** @type {Rival[]} */ names) =>
    names.length > 1 ? t("whichever of {names} began last", { names: list(names) }) : list(names);

  /** Say which other rules set a device, and which wins. @param {Rivalry} rivalry */
  function rivalry({ path, others, tiers, keepers, is_guess }) {
    const sentences = [t("{name} is also set by {rules}.", { name: words.name(path), rules: list(others) })];
    if (tiers.length)
      sentences.push(
        t("While several are active, it follows {rules}.", { rules: tiers.map(tier).join(`, ${t("then")} `) }),
      );
    else if (keepers.length)
      sentences.push(
        t("It follows {rule} while that is active, and otherwise the last one to act.", { rule: ruleName(keepers[0]) }),
      );
    else sentences.push(t("The last one to act wins."));
    if (is_guess) sentences.push(t("If that is wrong, let one rule outrank the others."));
    return sentences.join(" ");
  }

  return {
    /** The rivals and warnings of a rule, for the message that says it is saved. @param {Checked} checked */
    remarks: ({ rivals = [], warnings = [] }) => [...rivals.map(rivalry), ...warnings.map(words.gist)],

    /** @param {Checked} checked */
    drawFindings: ({ meaning, rivals = [], warnings = [] }) =>
      html`<p class="sentence">${words.sentences(meaning?.sentences ?? [])}</p>
        ${rivals.map((one) => html`<p class=${one.is_guess ? "notice" : ""}>${rivalry(one)}</p>`)}
        ${warnings.map((warning) => html`<div class="notice complaint">${words.drawComplaint(warning)}</div>`)}`,

    /** @param {Replay} replay */
    drawReplay({ count, not_recorded, changes }) {
      const line = (/** @type {Replay["changes"][0]} */ { time, path, value }) =>
        html`<li>
          <time class="quiet">${values.when(values.plain(time))}</time>
          <span>${words.name(path)}: ${values.spoken(value, values.about(path))}</span>
        </li>`;
      const gaps = t("Nothing was recorded for {names}.", { names: not_recorded.map(words.name).join(", ") });
      return html`<p>${t("Changes that it would have made in the last 7 days: {count}", { count })}</p>
        ${not_recorded.length ? html`<p class="notice">${gaps}</p>` : nothing}
        <ol class="logbook">
          ${changes.slice(-LISTED).map(line)}
        </ol>`;
    },
  };
}
