// What each device has used and cost, on a day or in a month.

import { houseZone, localTime } from "../../zone.js";
import { partOf } from "../../devices.js";
import { money, power } from "./flow.js";

/** @typedef {import("../../web/static/kvnode.js").Kv} Kv */
/** @typedef {import("../../web/static/devices.js").Device} Device */
/** @typedef {{energy: number, cost: number, unpriced: number, is_partial: boolean}} Amounts */
/** @typedef {{device: Device, path: string}} Meter `path` is that of its power, or else of its counter. */
/** @typedef {{price?: number, currency?: string, site?: string}} Tariff */

const RELOAD_MS = 60_000;

/** The counter of the energy that a device has drawn. @param {Device} device */
export function counterOf(device) {
  const counters = device.parts.filter((part) => part.kind === "energy" && part.path !== `${device.path}.exported`);
  return (partOf(device, "energy") ?? counters[0])?.path;
}

/** The present power in W, or null. @type {(kv: Kv, path: string) => number | null} */
export function wattsAt({ live, values }, path) {
  const value = live.get(path)?.value;
  const factor = { W: 1, mW: 1e-3, kW: 1e3, MW: 1e6 }[values.about(path).unit];
  return typeof value === "number" && factor && values.judge(path) === "fresh" ? value * factor : null;
}

// Days are texts such as 2027-03-28, and are calculated in UTC, which has no changes of the clock.
/** @type {(day: string, months: number, days: number) => string} */
function moved(day, months, days) {
  const date = new Date(day);
  date.setUTCMonth(date.getUTCMonth() + months, months ? 1 : date.getUTCDate() + days);
  return date.toISOString().slice(0, 10);
}

/** @param {string} day */
function daysOfMonth(day) {
  const length = Number(moved(moved(day, 1, 0), 0, -1).slice(8));
  return Array.from({ length }, (_, at) => `${day.slice(0, 8)}${String(at + 1).padStart(2, "0")}`);
}

/** @type {(all: (Amounts | undefined)[]) => Amounts | undefined} */
function added(all) {
  const known = all.filter((amounts) => amounts !== undefined);
  if (!known.length) return undefined;
  const sum = (/** @type {"energy" | "cost" | "unpriced"} */ key) =>
    known.reduce((total, amounts) => total + amounts[key], 0);
  return {
    energy: sum("energy"),
    cost: sum("cost"),
    unpriced: sum("unpriced"),
    is_partial: known.some((amounts) => amounts.is_partial),
  };
}

/** @param {Kv} kv */
export function deviceCosts(kv) {
  const { api, live, changed, html, nothing, parts, values, t } = kv;
  const today = () => localTime(live.now()).slice(0, 10);
  /** @type {(day: string, options: Intl.DateTimeFormatOptions) => string} */
  const written = (day, options) => new Date(day).toLocaleDateString(kv.locale, { ...options, timeZone: "UTC" });
  let isMonth = true;
  /** Empty while the page follows today. */
  let chosen = "";
  /** @type {{key: string, at: number, devices?: Record<string, Record<string, Amounts>>, problem?: string}} */
  let loaded = { key: "", at: 0 };

  /** @type {(paths: string[], day: string, tariff: Tariff) => void} */
  function load(paths, day, { price, site }) {
    const body = { paths, day: `${day.slice(0, 8)}01`, zone: houseZone(), price, site };
    const key = JSON.stringify(body);
    if (!live.node || (key === loaded.key && live.now() - loaded.at < RELOAD_MS)) return;
    const mine = { ...(key === loaded.key && loaded), key, at: live.now() };
    loaded = mine;
    const asked = api.ask("calls/energy.costs", { method: "POST", body });
    asked
      .then(
        ({ devices }) => Object.assign(mine, { devices, problem: "" }),
        (error) => (mine.problem = error.message),
      )
      .finally(changed);
  }

  /** @type {(day: string, month?: boolean) => void} */
  function show(day, month = isMonth) {
    isMonth = month;
    const isPresent = month ? day.slice(0, 7) === today().slice(0, 7) : day === today();
    chosen = isPresent ? "" : day;
    changed();
  }

  /** @param {string} day */
  function period(day) {
    const step = (/** @type {number} */ by) => show(isMonth ? moved(day, by, 0) : moved(day, 0, by));
    const title = isMonth
      ? written(day, { month: "long", year: "numeric" })
      : written(day, { weekday: "short", day: "numeric", month: "long" });
    return html`<div class="period">
      <button class="icon-only back" aria-label=${t("Earlier")} @click=${() => step(-1)}>${parts.icon("right")}</button>
      <b aria-live="polite">${title}</b>
      <button class="icon-only" aria-label=${t("Later")} ?disabled=${!chosen} @click=${() => step(1)}>
        ${parts.icon("right")}
      </button>
    </div>`;
  }

  /** @type {(amounts: Amounts | undefined, currency: string | undefined) => unknown} */
  function figures(amounts, currency) {
    if (!amounts) return html`<td class="number quiet" colspan="2">${loaded.devices ? t("not recorded") : "…"}</td>`;
    const hasPrice = amounts.cost !== 0 || amounts.unpriced === 0;
    const energy = `${values.number(amounts.energy, 2)} kWh`;
    return html`<td class="number">
        ${energy}${amounts.is_partial ? html`<br /><span class="quiet small">${t("partly recorded")}</span>` : nothing}
      </td>
      <td class="number">
        <b>${hasPrice && currency !== undefined ? money(kv, amounts.cost, currency) : "–"}</b>
        ${hasPrice && amounts.unpriced ? html`<br /><span class="quiet small">${t("partly without a price")}</span>` : nothing}
      </td>`;
  }

  /** All devices together, with a bar for each day of the month. @type {(day: string, days: Record<string, Amounts>[]) => unknown} */
  function bars(day, days) {
    const columns = daysOfMonth(day).map((date) => ({
      date,
      energy: Math.max(0, added(days.map((own) => own[date]))?.energy ?? 0),
    }));
    const highest = Math.max(...columns.map(({ energy }) => energy));
    if (!highest) return nothing;
    const bar = (/** @type {{date: string, energy: number}} */ { date, energy }) =>
      html`<i
        data-colour="violet"
        class=${isMonth || date === day ? "" : "other"}
        title="${written(date, { day: "numeric", month: "short" })}: ${values.number(energy, 2)} kWh"
        .style=${`height: ${(100 * energy) / highest}%`}
        @click=${() => show(date, false)}
      ></i>`;
    const scale = t("up to {energy} kWh", { energy: values.number(highest, 1) });
    return html`<div class="month" role="img" aria-label="${t("By day")}: ${scale}">${columns.map(bar)}</div>
      <div class="ends quiet small">
        <span>1</span><span>${t("By day")}: ${scale}</span><span>${columns.length}</span>
      </div>`;
  }

  /** @type {(meters: Meter[], tariff: Tariff) => unknown} */
  return (meters, tariff) => {
    if (!meters.length) return nothing;
    const day = chosen || today();
    const recordOf = (/** @type {Meter} */ { device, path }) => counterOf(device) ?? path;
    load(meters.map(recordOf), day, tariff);
    const rows = meters.map((meter) => {
      const days = loaded.devices?.[recordOf(meter)] ?? {};
      return { ...meter, days, amounts: added(isMonth ? Object.values(days) : [days[day]]) };
    });
    rows.sort((a, b) => (b.amounts?.energy ?? -1) - (a.amounts?.energy ?? -1));
    const row = (/** @type {(typeof rows)[0]} */ { device, path, amounts }) => {
      const watts = wattsAt(kv, path);
      const note = [device.room, watts === null ? "" : power(kv, watts)].filter(Boolean).join(", ");
      return html`<tr>
        <td>
          <a href=${parts.href(counterOf(device) ?? path)}>${device.name}</a><br /><span class="quiet small"
            >${note}</span
          >
        </td>
        ${figures(amounts, tariff.currency)}
      </tr>`;
    };
    const together = added(rows.map(({ amounts }) => amounts));
    const choice = (/** @type {boolean} */ month) =>
      html`<button aria-pressed=${isMonth === month} @click=${() => show(day, month)}>
        ${month ? t("Month") : t("Day")}
      </button>`;
    return html`<section class="card costs" aria-label=${t("Devices")}>
      <h2>
        ${t("Devices")}<span class="fill"></span><span class="actions modes">${choice(false)}${choice(true)}</span>
      </h2>
      ${period(day)}
      ${bars(
        day,
        rows.map(({ days }) => days),
      )}
      ${loaded.problem ? html`<p class="notice">${loaded.problem}</p>` : nothing}
      <table>
        <tbody>
          ${rows.map(row)}
        </tbody>
        ${
          rows.length > 1 && together
            ? html`<tfoot>
                <tr>
                  <th>${t("Together")}</th>
                  ${figures(together, tariff.currency)}
                </tr>
              </tfoot>`
            : nothing
        }
      </table>
      ${tariff.site ? html`<p class="quiet small">${t("At the price of power from the grid, also while the sun shines.")}</p>` : nothing}
    </section>`;
  };
}
