// What happened in the whole house, newest first, and why.

import { House, byName } from "../devices.js";
import { logbookList } from "../story.js";
import { instantOf } from "../zone.js";

const LOOK_MS = 10_000;

/** @param {import("../kvnode.js").Kv} kv */
export default function logbook(kv) {
  const { api, changed, html, nothing, parts, t } = kv;
  /** @type {House | null} */
  let house = null;
  /** @type {{rows: import("../story.js").Logged[], more: boolean} | null} */
  let found = null;
  let [path, until, problem] = ["", "", ""];
  let loads = 0;
  /** False once older lines are shown, which a reload would drop. */
  let isLive = true;
  let stop = () => {};

  /** @param {import("../story.js").Logged[]} [newer] the lines to continue */
  async function load(newer = []) {
    const mine = ++loads;
    const before = newer.at(-1)?.time ?? (until ? new Date(instantOf(until).getTime() + 60_000).toISOString() : undefined);
    isLive = !before;
    const page = await api.ask("logbook", { query: { path: path || undefined, before } }).catch((error) => error);
    if (mine !== loads) return;
    problem = page instanceof Error ? t(page.message) : "";
    if (!problem) found = { rows: [...newer, ...page.rows], more: page.more };
    changed();
  }

  function filters() {
    const devices = [...(house?.devices ?? [])].filter((device) => device.isEveryday).sort((a, b) => byName(a.name, b.name));
    const option = (/** @type {import("../devices.js").Device} */ one) => html`<option value=${one.path} ?selected=${one.path === path}>${[one.name, one.room].filter(Boolean).join(", ")}</option>`;
    return html`<div class="filters">
      <div class="field"><label for="of">${t("Device")}</label>
        <select id="of" @change=${(/** @type {any} */ event) => kv.go(`#/logbook/${encodeURIComponent(event.target.value)}`)}><option value="">${t("Whole house")}</option>${devices.map(option)}</select></div>
      <div class="field"><label for="until">${t("Until")}</label>
        <input id="until" type="datetime-local" .value=${until} @change=${(/** @type {any} */ event) => ((until = event.target.value), load())} /></div>
    </div>`;
  }

  return {
    /** @param {string} rest */
    open(rest) {
      house ??= new House();
      [path, found, isLive] = [rest, null, true];
      stop();
      stop = kv.poll(async () => isLive && load(), LOOK_MS);
    },
    close() {
      stop();
      house?.close();
      [house, until] = [null, ""];
    },
    draw: () => html`<div class="stack">
      <div class="page-head"><h1>${t("Logbook")}</h1></div>
      ${filters()} ${problem ? html`<p class="notice">${problem}</p>` : nothing}
      ${found?.rows.length === 0 ? parts.empty("logbook", t("Nothing found"), nothing) : nothing}
      ${found?.rows.length && house?.isComplete ? html`<section class="card">${logbookList(found.rows, house.devices)}</section>` : nothing}
      ${found?.more ? html`<p><button @click=${() => load(found?.rows)}>${t("Earlier")}</button></p>` : nothing}
    </div>`,
  };
}
