// The parts of the Energy page for everyday use: cars, accounts, and a house that has only a meter.

import { household } from "../../words.js"; // web/static; this file is served below pages/NAME
import { houseZone, instantOf, localTime } from "../../zone.js";
import { counterOf, deviceCosts, wattsAt } from "./costs.js";
import { flow, money, power } from "./flow.js";
import { DAYS, dailyBars, dayBefore, isoDate } from "./past.js";

/** @typedef {import("../../web/static/kvnode.js").Kv} Kv */
/** @typedef {Record<string, any>} Entry */

const MODES = { off: "Off", pv: "Solar", "min+pv": "Min + solar", fast: "Fast", target: "By departure" };
const ACCOUNTS = { import: "From the grid", export: "Fed in", pv: "Solar", house: "House", charge: "Into the battery", discharge: "From the battery" };
export const PRICE = "web.energy";
const RELOAD_MS = 60_000;

/**
 * @param {Kv} kv
 * @param {string} name
 * @param {Entry} part its row in `why`
 */
export function carCard(kv, name, { car, reason }) {
  const { api, live, html, nothing, parts, values, t } = kv;
  const mayNot = (/** @type {string} */ key) => !kv.may("write", `${car.at}.${key}`);
  const give = (/** @type {string} */ key, /** @type {any} */ value) => parts.attempt(() => api.ask(`commands/${api.place(`${car.at}.${key}`)}`, { method: "POST", body: value }));
  // The decision follows a few seconds after a setting.
  const setting = (/** @type {string} */ key) => live.get(`${car.at}.${key}`)?.value ?? car[key];
  const share = (/** @type {string} */ key, /** @type {string} */ label) => html`<label class="field">
    <span>${label}: <b>${setting(key) ?? "–"} %</b></span>
    <input type="range" min="0" max="100" step="5" .value=${String(setting(key) ?? 100)} ?disabled=${mayNot(key)} @change=${(/** @type {any} */ event) => give(key, Number(event.target.value))} />
  </label>`;
  const by = setting("by");
  const departure = /^\d\d:\d\d$/.test(by) ? by : car.deadline ? localTime(values.plain(car.deadline)).slice(11) : "";
  const figures = [[t("Power"), power(kv, car.power)], [t("Charge level"), typeof car.soc === "number" && `${values.number(car.soc, 0)} %`], [t("Charged"), typeof car.charged === "number" && `${values.number(car.charged, 1)} kWh`]];
  return html`<section class="card car" aria-label=${name}>
    <h2>${parts.icon("car")}${values.title([name])}${typeof car.connected === "boolean" ? html`<span class="tag ${car.connected ? "good" : ""}">${car.connected ? t("plugged in") : t("not plugged in")}</span>` : nothing}</h2>
    <dl class="figures">${figures.map(([title, text]) => (text ? html`<div><dt>${title}</dt><dd>${text}</dd></div>` : nothing))}</dl>
    <p class="quiet small">${reason}</p>
    ${mayNot("mode")
      ? html`<p>${t("Mode")}: <b>${t(MODES[setting("mode")] ?? setting("mode"))}</b></p>`
      : html`<div class="actions modes" role="group" aria-label=${t("Mode")}>
          ${Object.entries(MODES).map(([mode, title]) => html`<button aria-pressed=${mode === setting("mode")} @click=${() => give("mode", mode)}>${t(title)}</button>`)}
        </div>`}
    <div class="settings">
      ${share("max_soc", t("Charge limit"))}
      <label class="field"><span>${t("Departure")}</span>
        <input type="time" .value=${departure} ?disabled=${mayNot("by")} @change=${(/** @type {any} */ event) => event.target.value && give("by", event.target.value)} /></label>
      ${setting("mode") === "target" ? share("target", t("Level at departure")) : nothing}
    </div>
  </section>`;
}

/**
 * Today and this month, side by side.
 * @param {Kv} kv
 * @param {(Entry | undefined)[]} periods each with `currency` and `accounts`
 */
export function accountsTable(kv, periods) {
  const { html, nothing, values, t } = kv;
  const found = new Set(periods.flatMap((period) => Object.keys(period?.accounts ?? {})));
  const names = [...Object.keys(ACCOUNTS).filter((name) => found.has(name)), ...[...found].filter((name) => name.startsWith("car."))];
  if (!names.length) return nothing;
  const cell = (/** @type {Entry | undefined} */ period, /** @type {string} */ name, account = period?.accounts?.[name]) => {
    if (typeof account?.energy !== "number") return html`<td class="number">–</td>`;
    const hasShare = account.solar > 0 && account.energy >= 0.05 && (name === "house" || name.startsWith("car."));
    return html`<td class="number"><b>${values.number(account.energy, 1)} kWh</b>
      ${account.cost ? html`<br />${money(kv, account.cost, period.currency)}` : nothing}
      ${hasShare ? html`<br /><span class="quiet small">${t("{share} % solar", { share: values.number((100 * account.solar) / account.energy, 0) })}</span>` : nothing}
      ${account.unpriced >= 0.05 && account.cost ? html`<br /><span class="quiet small">${t("partly without a price")}</span>` : nothing}
      ${account.isPartial ? html`<br /><span class="quiet small">${t("partly recorded")}</span>` : nothing}</td>`;
  };
  return html`<section class="card"><table>
    <thead><tr><th>${t("Energy")}</th><th class="number">${t("Today")}</th><th class="number">${t("This month")}</th></tr></thead>
    <tbody>${names.map((name) => html`<tr><td>${name in ACCOUNTS ? t(ACCOUNTS[name]) : values.title([name.slice("car.".length)])}</td>${periods.map((period) => cell(period, name))}</tr>`)}</tbody>
  </table></section>`;
}

/** The price that was entered on this page. @param {Kv} kv */
export function fixedTariff({ live }) {
  const { price, currency } = live.get(PRICE)?.value ?? {};
  return typeof price === "number" ? { price, currency: currency ?? "" } : {};
}

/**
 * The page for a house without a site: what measures power and, once the grid's meter is known, the totals from its time series.
 * @param {Kv} kv
 */
export function meterView(kv) {
  const { api, live, changed, html, nothing, parts, values, t } = kv;
  /** @type {Map<string, {at: number, days: Entry[]}>} */
  const totals = new Map();
  const costs = deviceCosts(kv);

  /** @param {string} path */
  function daysOf(path) {
    const known = totals.get(path);
    if (live.node && (!known || live.now() - known.at > RELOAD_MS)) {
      const mine = { at: live.now(), days: known?.days ?? [] };
      const firstDay = dayBefore(kv, Math.max(DAYS, dayBefore(kv, 0).getUTCDate()) - 1);
      const start = instantOf(`${isoDate(firstDay)}T00:00:01`).toISOString();
      totals.set(path, mine);
      api.ask(`totals/${api.place(path)}`, { query: { start, zone: houseZone() } }).then(({ rows }) => ((mine.days = rows), changed()), () => {});
    }
    return known?.days ?? [];
  }

  /** @type {(days: Entry[], name: string, price: any) => Entry} */
  function account(days, name, price) {
    const known = days.filter((day) => day.value !== null);
    if (!known.length) return {};
    const energy = known.reduce((sum, day) => sum + day.value * ({ Wh: 1e-3, MWh: 1e3 }[day.unit] ?? 1), 0);
    return { [name]: { energy, cost: typeof price === "number" ? energy * price : 0, isPartial: days.slice(0, -1).some((day) => day.covered < 0.9) } };
  }

  async function askPrice() {
    const row = live.get(PRICE);
    const fields = html`<div class="field"><label for="price">${t("Price per kWh")}</label><input id="price" inputmode="decimal" .value=${typeof row?.value?.price === "number" ? values.number(row.value.price, 4) : ""} /></div>
      <div class="field"><label for="currency">${t("Currency")}</label><input id="currency" .value=${row?.value?.currency ?? household?.currency ?? "EUR"} /></div>`;
    if (!(await parts.confirm(t("Price"), fields, t("Save")))) return;
    const price = kv.numberOf(parts.entered("price"));
    if (price === undefined) parts.say(t("{text} is not a number.", { text: parts.entered("price") }));
    else await parts.attempt(() => api.set(PRICE, { ...row?.value, price, currency: parts.entered("currency") }, row?.dots ?? []));
  }

  /** @typedef {{device: import("../../web/static/devices.js").Device, path: string}} Meter */

  /** The meter that someone has chosen, or the only one that its owner has called "grid". @param {Meter[]} meters */
  function gridMeter(meters) {
    const chosen = values.plain(live.get(PRICE)?.value?.meter);
    if (chosen !== undefined) return meters.find(({ device, path }) => [path, device.path].includes(chosen));
    const named = meters.filter(({ path }) => kv.paths.split(path).includes("grid"));
    return named.length === 1 ? named[0] : undefined;
  }

  /** While nobody has chosen: the only device that its agent declares to be a meter and nothing else. @param {Meter[]} meters */
  function likelyMeter(meters) {
    const declared = meters.filter(({ device, path }) => device.main.source?.device?.type === "meter" && path !== counterOf(device));
    return live.get(PRICE)?.value?.meter === undefined && declared.length === 1 ? declared[0] : undefined;
  }

  /** @type {(meters: Meter[], grid: Meter | undefined) => any} */
  function question(meters, grid) {
    if (!kv.may("write", PRICE)) return nothing;
    const row = live.get(PRICE);
    const hasNone = row?.value?.meter === false;
    const choose = (/** @type {any} */ { target }) => parts.attempt(() => api.set(PRICE, { ...row?.value, meter: target.value === "none" ? false : target.value }, row?.dots ?? []));
    return html`<section class="card"><div class="field meter-question">
      <label for="grid-meter">${t("Which meter measures the whole house?")}</label>
      <select id="grid-meter" @change=${choose}>
        ${grid || hasNone ? nothing : html`<option value="" selected disabled>${t("Choose …")}</option>`}
        <option value="none" ?selected=${hasNone}>${t("The house has no such meter")}</option>
        ${meters.map((one) => html`<option value=${one.path} ?selected=${one === grid}>${[one.device.name, one.device.room].filter(Boolean).join(", ")}</option>`)}
      </select>
    </div></section>`;
  }

  function priceButton() {
    const { price, currency } = live.get(PRICE)?.value ?? {};
    if (!kv.may("write", PRICE)) return nothing;
    return html`<p><button @click=${askPrice}>${parts.icon("edit")}${t("Price per kWh")}${typeof price === "number" ? `: ${money(kv, price, currency)}` : ""}</button></p>`;
  }

  /** @param {Meter} meter @param {string} title */
  function totalsOf({ device, path }, title) {
    const partAt = (/** @type {string} */ name) => device.parts.find((part) => part.path === `${device.path}.${name}`)?.path;
    const exported = partAt("exported");
    const counter = counterOf(device);
    const { price, currency } = live.get(PRICE)?.value ?? {};
    /** Some days, counted back from today. @type {(first: number, last?: number) => Entry} */
    const period = (first, last) => ({
      currency,
      accounts: { ...account(daysOf(counter ?? path).slice(first, last), "import", price), ...(exported && account(daysOf(exported).slice(first, last), "export", null)) },
    });
    const [watts, table] = [wattsAt(kv, path), accountsTable(kv, [period(-1), period(-dayBefore(kv, 0).getUTCDate())])];
    const days = Array.from({ length: DAYS }, (_, at) => ({ date: dayBefore(kv, DAYS - 1 - at), ...period(at - DAYS, at + 1 - DAYS || undefined) }));
    const grid = { icon: "grid", colour: "violet", title, watts, note: watts < 0 ? t("feeding in") : t("importing") };
    return html`${flow(kv, [grid], [{ icon: "rooms", colour: "accent", title: t("House"), watts, note: watts < 0 ? t("surplus") : "" }])}
      ${table === nothing ? html`<p class="card quiet">${t("Totals appear once the series agent records the meter.")}</p>` : table} ${dailyBars(kv, days)}
      <section class="card"><h2><a href=${parts.href(path)}>${device.name}</a></h2>${parts.plot(path, { span: "24h" })}</section>`;
  }

  /** @param {Meter[]} meters */
  return (meters) => {
    const grid = gridMeter(meters);
    const likely = grid ? undefined : likelyMeter(meters);
    const others = html`${costs(meters.filter((one) => one !== (grid ?? likely)), fixedTariff(kv))}${priceButton()}`;
    if (grid) return html`${totalsOf(grid, t("Grid"))}${others}${question(meters, grid)}`;
    if (live.get(PRICE)?.value?.meter === false) return html`${others}${question(meters, grid)}`;
    const assumption = likely && html`<p class="notice">${t("This assumes that {name} measures the whole house.", likely.device)}</p>${totalsOf(likely, likely.device.name)}`;
    return assumption ? html`${question(meters, grid)}${assumption}${others}` : html`${others}${question(meters, grid)}`;
  };
}
