// The report of a trial: how often each rule has agreed with the old controller.

import { House, spokenNames } from "../../devices.js"; // web/static; this file is served below pages/NAME
import { runInWords } from "../../rule_words.js";

const POLL_MS = 5000;

/** @param {import("../../../web/static/kvnode.js").Kv} kv */
export default function trial(kv) {
  const { api, changed, html, nothing, paths, values, t } = kv;
  /** @type {any} */
  let report = null;
  let stop = () => {};
  /** @type {House | null} */
  let house = null;
  const called = (/** @type {string} */ path) => spokenNames(house?.devices ?? []).get(path);
  const lastWord = (/** @type {string} */ path) => values.title(paths.split(path));

  async function load() {
    report = await api
      .ask("calls/trial.report", { method: "POST", isReading: true, body: {} })
      .catch((error) => ({ problem: values.explained(error.message) }));
    changed();
  }

  /** @param {any} difference */
  function drawDifference({ time, cause, path, house: did, would }) {
    const spoken = (/** @type {any} */ value) =>
      value === null ? t("no change") : values.spoken(value, values.about(path));
    return html`<li>
      <time class="quiet">${values.when(values.plain(time))}</time>
      <span>
        <b>${called(path) ?? lastWord(path)}</b><br />
        ${t("The house: {house}. kvnode: {would}.", { house: spoken(did), would: spoken(would) })}<br />
        <span class="quiet small">${runInWords({ why: cause }, called)?.reason}</span>
      </span>
    </li>`;
  }

  /** @param {[string, any]} output */
  function drawDuration([path, seconds]) {
    const duration = values.age(new Date(0).toISOString(), seconds * 1000);
    return html`<p>
      ${t("{path} would have differed for {duration} in all.", { path: called(path) ?? lastWord(path), duration })}
    </p>`;
  }

  /** @param {any} result */
  function drawRule({ rule, agreed, differed, idle, unseen, others, differences, apart_s, handed_over, problem }) {
    const total = agreed + differed;
    const verdict =
      agreed === 1
        ? t("Agreed 1 time of {total}", { total })
        : t("Agreed {agreed} times of {total}", { agreed, total });
    return html`<section class="card" aria-label=${rule}>
      <h2>${lastWord(rule)}</h2>
      <p>${total ? verdict : t("Untested")}</p>
      ${problem ? html`<p class="notice bad"><a href="#/rules/${encodeURIComponent(rule)}">${t("Something in this rule is not right.")}</a></p>` : nothing}
      ${Object.entries(apart_s).map(drawDuration)}
      ${
        differences.length
          ? html`<ol class="logbook">
              ${differences.map(drawDifference)}
            </ol>`
          : nothing
      }
      ${idle ? html`<p class="quiet small">${t("Steps that would have changed nothing: {count}", { count: idle })}</p>` : nothing}
      ${unseen ? html`<p class="quiet small">${t("Runs that could not be compared: {count}", { count: unseen })}</p>` : nothing}
      ${others ? html`<p class="quiet small">${t("Other changes of its devices: {count}", { count: others })}</p>` : nothing}
      ${handed_over ? html`<p>${t("Handed over")}</p>` : html`<p class="small">${t("To let it act, run:")} <code>kv trial hand-over ${rule}</code></p>`}
    </section>`;
  }

  function drawReport() {
    if (report.problem) return html`<p class="notice bad" role="alert">${report.problem}</p>`;
    if (!report.trial) return html`<p>${t("There is no trial.")}</p>`;
    return html`${report.rules.map(drawRule)}
      ${report.handed_over.length ? html`<p>${t("Handed over")}: ${report.handed_over.map(lastWord).join(", ")}</p>` : nothing}
      <p class="quiet">${t("Control loops, such as heating and energy, cannot be compared.")}</p>`;
  }

  return {
    open() {
      stop();
      house ??= new House();
      stop = kv.poll(load, POLL_MS);
    },
    close() {
      stop();
      house?.close();
      house = null;
    },
    draw: () =>
      html`<div class="stack">
        <div class="page-head"><h1>${t("Trial")}</h1></div>
        ${report ? drawReport() : nothing}
      </div>`,
  };
}
