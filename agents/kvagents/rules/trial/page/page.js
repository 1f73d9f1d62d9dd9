// The report of a trial: how often each rule has agreed with the old controller.

const POLL_MS = 5000;

/** @param {import("../../../web/static/kvnode.js").Kv} kv */
export default function trial(kv) {
  const { api, changed, html, nothing, values, t } = kv;
  /** @type {any} */
  let report = null;
  let stop = () => {};

  async function load() {
    report = await api.ask("calls/trial.report", { method: "POST", body: {} }).catch((error) => ({ problem: error.message }));
    changed();
  }

  /** @param {any} difference */
  function drawDifference({ time, cause, path, house, would }) {
    const spoken = (/** @type {any} */ value) => (value === null ? t("no change") : values.spoken(value, values.about(path)));
    return html`<li>
      <time class="quiet">${values.when(values.plain(time))}</time>
      <span>
        <span class="mono">${path}</span><br />
        ${t("The house: {house}. kvnode: {would}.", { house: spoken(house), would: spoken(would) })}<br />
        <span class="quiet small">${cause}</span>
      </span>
    </li>`;
  }

  /** @param {[string, any]} output */
  function drawDuration([path, seconds]) {
    const duration = values.age(new Date(0).toISOString(), seconds * 1000);
    return html`<p>${t("{path} would have differed for {duration} in all.", { path, duration })}</p>`;
  }

  /** @param {any} result */
  function drawRule({ rule, agreed, differed, idle, unseen, others, differences, apart_s, handed_over, problem }) {
    const total = agreed + differed;
    const verdict = agreed === 1 ? t("Agreed 1 time of {total}", { total }) : t("Agreed {agreed} times of {total}", { agreed, total });
    return html`<section class="card" aria-label=${rule}>
      <h2>${rule}</h2>
      <p>${total ? verdict : t("Untested")}</p>
      ${problem ? html`<p class="notice bad">${problem}</p>` : nothing}
      ${Object.entries(apart_s).map(drawDuration)}
      ${differences.length ? html`<ol class="logbook">${differences.map(drawDifference)}</ol>` : nothing}
      ${idle ? html`<p class="quiet small">${t("Steps that would have changed nothing: {count}", { count: idle })}</p>` : nothing}
      ${unseen ? html`<p class="quiet small">${t("Runs that could not be compared: {count}", { count: unseen })}</p>` : nothing}
      ${others ? html`<p class="quiet small">${t("Other changes of its devices: {count}", { count: others })}</p>` : nothing}
      ${handed_over ? html`<p>${t("Handed over")}</p>` : nothing}
    </section>`;
  }

  function drawReport() {
    if (report.problem) return html`<p class="notice bad" role="alert">${report.problem}</p>`;
    if (!report.trial) return html`<p>${t("There is no trial.")}</p>`;
    return html`<p>${t("To let a rule act, run:")} <code>kv trial hand-over RULE</code></p>
      ${report.rules.map(drawRule)}
      ${report.handed_over.length ? html`<p>${t("Handed over")}: <span class="mono">${report.handed_over.join(", ")}</span></p>` : nothing}
      <p class="quiet">${t("Control loops, such as heating and energy, cannot be compared.")}</p>`;
  }

  return {
    open() {
      stop();
      stop = kv.poll(load, POLL_MS);
    },
    close: () => stop(),
    draw: () => html`<div class="stack">
      <div class="page-head"><h1>${t("Trial")}</h1></div>
      ${report ? drawReport() : nothing}
    </div>`,
  };
}
