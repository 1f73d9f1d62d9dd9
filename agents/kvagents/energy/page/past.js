// The last days as bars, and the last charging sessions.

import { formatted, localTime } from "../../zone.js"; // web/static; this file is served below pages/NAME
import { money } from "./flow.js";

/** @typedef {import("../../web/static/kvnode.js").Kv} Kv */
/** @typedef {{date: Date, accounts: Record<string, {energy?: number}>}} Day */

export const DAYS = 14;
const RELOAD_MS = 60_000;
const MOST_SESSIONS = 10;
/** Accounts with their titles and colours, from top to bottom. */
const BARS = [["pv", "Solar", "yellow"], ["import", "From the grid", "violet"], ["export", "Fed in", "accent"]];

/** A day of the house's calendar, as its midnight in UTC. @type {(kv: Kv, back: number) => Date} */
export function dayBefore({ live }, back) {
  const day = new Date(localTime(live.now()).slice(0, 10));
  day.setUTCDate(day.getUTCDate() - back);
  return day;
}

/** @param {Date} date */
export const isoDate = (date) => date.toISOString().slice(0, 10);

/**
 * Energy that came in rises above the line, and energy that was fed in hangs below it.
 * @param {Kv} kv
 * @param {Day[]} days
 */
export function dailyBars(kv, days) {
  const { html, nothing, values, t } = kv;
  const energy = (/** @type {Day} */ day, /** @type {string} */ name) => Math.max(0, Number(day.accounts[name]?.energy) || 0);
  const above = Math.max(0, ...days.map((day) => energy(day, "pv") + energy(day, "import")));
  const below = Math.max(0, ...days.map((day) => energy(day, "export")));
  if (!above && !below) return nothing;
  const used = BARS.filter(([name]) => days.some((day) => energy(day, name)));
  const height = (/** @type {number} */ kwh) => `height: ${(100 * kwh) / (above + below)}%`;
  const column = (/** @type {Day} */ day) => {
    const figures = used.map(([name, title]) => `${t(title)} ${values.number(energy(day, name), 1)} kWh`);
    const label = `${formatted(day.date, kv.locale, { timeZone: "UTC", weekday: "short", day: "numeric", month: "short" })}: ${figures.join(", ")}`;
    return html`<button title=${label} aria-label=${label} @click=${() => kv.parts.say(label)}>
      <span class="column"><i .style=${height(above - energy(day, "pv") - energy(day, "import"))}></i>${used.map(([name, , colour]) => html`<i data-colour=${colour} .style=${height(energy(day, name))}></i>`)}</span>
      <span class="quiet small">${day.date.getUTCDate()}</span>
    </button>`;
  };
  return html`<section class="card"><h2>${t("By day")}<span class="fill"></span><span class="quiet small">${t("up to {energy} kWh", { energy: values.number(above || below, 1) })}</span></h2>
    <div class="bars">${days.map(column)}</div>
    <p class="legend small">${used.map(([, title, colour]) => html`<span data-colour=${colour}>${t(title)}</span>`)}</p>
  </section>`;
}

/**
 * The days and sessions that an energy manager has booked below `dest`.
 * @param {Kv} kv
 */
export function sitePast(kv) {
  const { api, live, changed, html, nothing, paths, values, t } = kv;
  /** @type {Map<string, {at: number, rows: any[]}>} */
  const loaded = new Map();

  /** @type {(path: string, since: Date) => any[]} The entries directly below `path`, whose names begin with a date. */
  function rowsSince(path, since) {
    const known = loaded.get(path);
    if (live.node && (!known || live.now() - known.at > RELOAD_MS)) {
      const mine = { at: live.now(), rows: known?.rows ?? [] };
      loaded.set(path, mine);
      api.ask("entries", { query: { path, after: `${path}.${paths.escape(isoDate(since))}` } }).then(({ rows }) => ((mine.rows = rows), changed()), () => {});
    }
    return known?.rows ?? [];
  }

  /** @param {string} dest */
  function days(dest) {
    const booked = new Map(rowsSince(`${dest}.accounts.day`, dayBefore(kv, DAYS)).map((row) => [paths.shown(paths.split(row.path).at(-1) ?? ""), row.value?.accounts]));
    const dates = Array.from({ length: DAYS }, (_, at) => dayBefore(kv, DAYS - 1 - at));
    return dailyBars(kv, dates.map((date) => ({ date, accounts: booked.get(isoDate(date)) ?? {} })));
  }

  /** @type {(dest: string, cars: string[]) => any} */
  function sessions(dest, cars) {
    const ofCar = (/** @type {string} */ car) => rowsSince(`${dest}.sessions.${paths.escape(car)}`, dayBefore(kv, 92)).map(({ value }) => ({ ...value, car, start: Date.parse(values.plain(value?.start)) }));
    const found = cars.flatMap(ofCar).filter((one) => one.start && one.energy > 0).sort((a, b) => b.start - a.start).slice(0, MOST_SESSIONS);
    if (!found.length) return nothing;
    const row = (/** @type {any} */ { car, start, end, energy, solar, cost, currency }) => html`<tr>
      <td>${formatted(start, kv.locale, { weekday: "short", day: "numeric", month: "short" })}, ${values.clock(start)} – ${end ? values.clock(values.plain(end)) : t("now")}<br /><span class="quiet small">${values.title([car])}</span></td>
      <td class="number"><b>${values.number(energy, 1)} kWh</b><br /><span class="quiet small">${t("{share} % solar", { share: values.number((100 * (solar ?? 0)) / energy, 0) })}</span></td>
      <td class="number">${money(kv, cost ?? 0, currency)}</td>
    </tr>`;
    return html`<section class="card sessions"><h2>${t("Charging sessions")}</h2><table><tbody>${found.map(row)}</tbody></table></section>`;
  }

  return { days, sessions };
}
