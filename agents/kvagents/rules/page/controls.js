// Pausing, switching and deleting a stored rule. Each is one change, which is listed for Undo.

import { pausedUntil, switched } from "./status.js";

/** @typedef {import("./status.js").Entry} Entry */
/** @typedef {{path: string, title: string, chain: (Entry | undefined)[]}} Target */

const PAUSE_HOURS = { "1 hour": 1, "2 hours": 2, "8 hours": 8, "1 day": 24, "1 week": 168 };
const HOUR_MS = 3_600_000;

/**
 * The writes for the rules that belong to a rule, such as the second one of a thermostat.
 * @param {import("../../web/static/kvnode.js").Kv} kv
 * @param {{path: string, entry: Entry, is_recipe?: boolean}} body The entry is empty for a deletion.
 * @returns {Promise<import("../../web/static/edits.js").Writes>}
 */
export const companions = async ({ api }, body) =>
  (await api.ask("calls/rules.companions", { method: "POST", isReading: true, body })).writes;

/** @param {import("../../web/static/kvnode.js").Kv} kv */
export function controls(kv) {
  const { api, changes, html, live, nothing, parts, t } = kv;
  const safetyNotice = () => html`<p>${t("This is a safety rule. While it is off, it protects nothing.")}</p>`;

  /**
   * Change the entry as it is now, with its exact numbers. Throws like any change.
   * @param {string} path
   * @param {(entry: Entry) => Entry} change
   * @param {string} text
   * @param {import("../../web/static/edits.js").Question} [question]
   */
  async function rewrite(path, change, text, question) {
    const { value, dots } = await api.read(path);
    if (!value) throw new changes.Refusal(t("This rule has been deleted."));
    const entry = change(value);
    await changes.write([{ path, value: entry, expect: dots }, ...(await companions(kv, { path, entry }))], text, {
      question,
    });
  }

  return {
    /** @param {Target} rule */
    pause({ path, title: name, chain: [own] }) {
      const options = Object.entries(PAUSE_HOURS).map(
        ([label, hours]) => html`<option value=${hours}>${t(label)}</option>`,
      );
      const fields = html`<div class="field">
          <label for="pause">${t("For")}</label
          ><select id="pause">
            ${options}
          </select>
        </div>
        ${own?.level === "safety" ? safetyNotice() : nothing}`;
      function save() {
        const until = new Date(live.now() + Number(parts.entered("pause")) * HOUR_MS).toISOString();
        return rewrite(path, (entry) => pausedUntil(entry, until), t("Paused {name}.", { name }));
      }
      return changes.form({ title: name, fields, yes: t("Pause"), save });
    },

    /** @param {Target} rule */
    resume: ({ path, title: name }) =>
      changes.perform(path, () => rewrite(path, pausedUntil, t("Resumed {name}.", { name }))),

    /** @type {(rule: Target, isOn: boolean) => Promise<boolean>} */
    setEnabled({ path, title: name, chain: [own, ...above] }, isOn) {
      const text = isOn ? t("Switched on the rule {name}.", { name }) : t("Switched off the rule {name}.", { name });
      const question = { title: t("Switch off {name}?", { name }), body: safetyNotice(), yes: t("Switch off") };
      const asks = !isOn && own?.level === "safety";
      return changes.perform(path, () =>
        rewrite(path, (entry) => switched(entry, isOn, above), text, asks ? question : undefined),
      );
    },
  };
}
