// The cars of a site: their settings, and their last charging sessions.

import { ask, place } from "../../api.js"; // web/static; this file is served below pages/NAME
import { icon } from "../../icons.js";
import { changed, live } from "../../live.js";
import { escape } from "../../paths.js";
import { perform } from "../../saving.js";
import { may } from "../../session.js";
import { clock, number, plain, title } from "../../values.js";
import { html, nothing } from "../../vendor/lit.js";
import { locale, t } from "../../words.js";
import { formatted, localTime } from "../../zone.js";
import { money, power } from "./amounts.js";

/** @typedef {Record<string, any>} Entry */

/** @type {Record<string, string>} */
const MODES = { off: "Off", pv: "Solar", "min+pv": "Min + solar", fast: "Fast", target: "By departure" };
const RELOAD_MS = 60_000;
const MOST_SESSIONS = 10;
const SESSIONS_MS = 92 * 86_400_000;

/** @param {Event} event */
const valueOf = (event) => /** @type {HTMLInputElement} */ (event.target).value;

/**
 * @param {string} name
 * @param {Entry} part its row in `why`
 */
export function carCard(name, { car, reason }) {
  const mayNot = (/** @type {string} */ key) => !may("write", `${car.at}.${key}`);
  const give = (/** @type {string} */ key, /** @type {string | number} */ value) =>
    perform(`${car.at}.${key} ${value}`, () =>
      ask(`commands/${place(`${car.at}.${key}`)}`, { method: "POST", body: value }),
    );
  /** A field that was refused shows the stored value again. @type {(event: Event, key: string, value: string | number, stored: string) => Promise<void>} */
  const enter = async ({ target }, key, value, stored) => {
    if (!(await give(key, value))) /** @type {HTMLInputElement} */ (target).value = stored;
  };
  // The decision follows a few seconds after a setting.
  const setting = (/** @type {string} */ key) => live.get(`${car.at}.${key}`)?.value ?? car[key];
  const share = (/** @type {string} */ key, /** @type {string} */ label) => {
    const stored = String(setting(key) ?? 100);
    const onChange = (/** @type {Event} */ event) => enter(event, key, Number(valueOf(event)), stored);
    return html`<label class="field">
      <span>${label}: <b>${setting(key) ?? "–"} %</b></span>
      <input type="range" min="0" max="100" step="5" .value=${stored} ?disabled=${mayNot(key)} @change=${onChange} />
    </label>`;
  };
  const deadline = car.deadline ? localTime(plain(car.deadline)).slice(11) : "";
  const departure = /^\d\d:\d\d$/.test(setting("by")) ? setting("by") : deadline;
  const onDeparture = (/** @type {Event} */ event) => valueOf(event) && enter(event, "by", valueOf(event), departure);
  const figure = (/** @type {string} */ label, /** @type {string | false} */ text) =>
    text
      ? html`<div>
          <dt>${label}</dt>
          <dd>${text}</dd>
        </div>`
      : nothing;
  const modeButton = (/** @type {[string, string]} */ [mode, label]) =>
    html`<button aria-pressed=${mode === setting("mode")} @click=${() => give("mode", mode)}>${t(label)}</button>`;
  const plug = html`<span class="tag ${car.connected ? "good" : ""}"
    >${car.connected ? t("plugged in") : t("not plugged in")}</span
  >`;
  return html`<section class="card car" aria-label=${name}>
    <h2>${icon("car")}${title([name])}${typeof car.connected === "boolean" ? plug : nothing}</h2>
    <dl class="figures">
      ${figure(t("Power"), power(car.power))}
      ${figure(t("Charge level"), typeof car.soc === "number" && `${number(car.soc, 0)} %`)}
      ${figure(t("Charged"), typeof car.charged === "number" && `${number(car.charged, 1)} kWh`)}
    </dl>
    <p class="quiet small">${reason}</p>
    ${
      mayNot("mode")
        ? html`<p>${t("Mode")}: <b>${t(MODES[setting("mode")] ?? setting("mode"))}</b></p>`
        : html`<div class="actions modes" role="group" aria-label=${t("Mode")}>
            ${Object.entries(MODES).map(modeButton)}
          </div>`
    }
    <div class="settings">
      ${share("max_soc", t("Charge limit"))}
      <label class="field">
        <span>${t("Departure")}</span>
        <input type="time" .value=${departure} ?disabled=${mayNot("by")} @change=${onDeparture} />
      </label>
      ${setting("mode") === "target" ? share("target", t("Level at departure")) : nothing}
    </div>
  </section>`;
}

/** @param {Entry} session */
function sessionRow({ car, start, end, energy, solar = 0, cost = 0, currency }) {
  const day = formatted(start, locale, { weekday: "short", day: "numeric", month: "short" });
  const share = t("{share} % solar", { share: number((100 * solar) / energy, 0) });
  return html`<tr>
    <td>
      ${day}, ${clock(start)} – ${end ? clock(plain(end)) : t("now")}<br /><span class="quiet small"
        >${title([car])}</span
      >
    </td>
    <td class="number"><b>${number(energy, 1)} kWh</b><br /><span class="quiet small">${share}</span></td>
    <td class="number">${money(cost, currency)}</td>
  </tr>`;
}

/** The charging sessions that energy managers have booked. */
export class Sessions {
  /** @type {Map<string, {at: number, rows: Entry[]}>} */
  #loaded = new Map();

  /** @type {(dest: string, cars: string[]) => unknown} */
  draw(dest, cars) {
    /** @type {Entry[]} */
    const all = cars.flatMap((car) =>
      this.#recent(`${dest}.sessions.${escape(car)}`).map(({ value }) => ({
        ...value,
        car,
        start: Date.parse(plain(value?.start)),
      })),
    );
    const shown = all.filter(({ start, energy }) => start && energy > 0).sort((a, b) => b.start - a.start);
    if (!shown.length) return nothing;
    return html`<section class="card sessions">
      <h2>${t("Charging sessions")}</h2>
      <table>
        <tbody>
          ${shown.slice(0, MOST_SESSIONS).map(sessionRow)}
        </tbody>
      </table>
    </section>`;
  }

  /** Return the last entries directly below `path`, whose names begin with a date. @param {string} path */
  #recent(path) {
    const known = this.#loaded.get(path);
    if (live.node && (!known || live.now() - known.at > RELOAD_MS)) {
      const entry = { at: live.now(), rows: known?.rows ?? [] };
      this.#loaded.set(path, entry);
      const since = new Date(live.now() - SESSIONS_MS).toISOString().slice(0, 10);
      const take = (/** @type {{rows: Entry[]}} */ { rows }) => {
        entry.rows = rows;
        changed();
      };
      ask("entries", { query: { path, after: `${path}.${escape(since)}` } }).then(take, () => {});
    }
    return known?.rows ?? [];
  }
}
