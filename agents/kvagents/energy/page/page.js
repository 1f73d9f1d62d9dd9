// For each site: where power flows now, its cars and accounts, what is planned, and why. Without a site, the meter.

import { House, partOf } from "../../devices.js"; // web/static; this file is served below pages/NAME
import { Follower } from "../../follower.js";
import { instantOf, localTime } from "../../zone.js";
import { counterOf, deviceCosts } from "./costs.js";
import { IDLE_W, flow, money, power } from "./flow.js";
import { PRICE, accountsTable, carCard, fixedTariff, meterView } from "./household.js";
import { sitePast } from "./past.js";

const MODES = { auto: "Follow plan", self: "Self-consumption", charge: "Charge", hold: "Hold", sell: "Sell" };
const ACTIONS = { charge: "Charge from the grid", sell: "Sell from the battery", hold: "Hold the charge", feed: "Feed in first" };
const BATTERY_STATES = ["driving", "released", "blocked"];
const [SITES, TODAY] = ["agent.ems.", ".accounts.today"];
const MOST_METERS = 200;
const STALE_MS = 30_000;
const HOUR_MS = 3600_000;
const SPAN_MS = 48 * HOUR_MS;
const TICK_HOURS = 12;

/** @typedef {Record<string, any>} Entry */

const hourOf = (/** @type {number} */ time) => Number(localTime(time).slice(11, 13));
const ms = (/** @type {any} */ time) => Date.parse(time?.$time ?? time);

/**
 * The stretches in which the plan leaves self-consumption or runs a consumer.
 * @param {Entry[]} slots
 * @param {import("../../web/static/kvnode.js").Kv["t"]} t
 */
function stretches(slots, t) {
  /** @type {{text: string, start: number, end: number}[]} */
  const found = [];
  for (const { action, grid, loads, step, start: time } of slots) {
    const texts = Object.keys(loads).filter((name) => loads[name] > 0).map((name) => t("Run {name}", { name }));
    const changesNothing = (action === "hold" && grid <= 0) || (action === "feed" && grid >= 0);
    if (action in ACTIONS && !changesNothing) texts.push(t(/** @type {Entry} */ (ACTIONS)[action]));
    const start = ms(time);
    for (const text of texts) {
      const open = found.find((one) => one.text === text && one.end === start);
      if (open) open.end += step * 1000;
      else found.push({ text, start, end: start + step * 1000 });
    }
  }
  return found;
}

/** @param {import("../../web/static/kvnode.js").Kv} kv */
export default function energy(kv) {
  const { api, live, html, nothing, parts, paths, values, t } = kv;
  /** @type {any} */ let config;
  /** @type {House | null} */ let house = null;
  const [state, settings] = [new Follower(), new Follower()];
  const drawMeter = meterView(kv);
  const costs = deviceCosts(kv);
  const past = sitePast(kv);
  const clock = (/** @type {number} */ time) => `${values.weekday(time)} ${values.clock(time)}`;
  const kw = (/** @type {number} */ watts) => power(kv, watts);
  const price = (/** @type {number} */ value) => values.number(value, 2);

  /** @param {number | null} watts */
  function batteryFlow(watts) {
    if (watts === null || Math.abs(watts) < IDLE_W) return kw(watts);
    return `${kw(watts)}, ${watts < 0 ? t("charging") : t("discharging")}`;
  }

  /** The devices that do not follow the decisions. @param {Entry} why */
  const problems = (why) => Object.values(why.parts).map(({ problem }) => (problem ? html`<p class="notice bad">${problem}</p>` : nothing));

  /** The configured sites. A user who may not read the configuration finds them by their accounts. */
  function sites() {
    const found = new Map();
    for (const { path, value } of config.rows.values()) {
      const dest = values.plain(value?.dest);
      if (path.startsWith(SITES) && typeof dest === "string") found.set(dest, path.slice(SITES.length));
      else if (path.endsWith(TODAY) && !found.has(path.slice(0, -TODAY.length))) found.set(path.slice(0, -TODAY.length), paths.split(path)[0]);
    }
    return [...found].map(([dest, name]) => ({ name, dest }));
  }

  /** A helper that holds some kWh is not a meter. @param {import("../../web/static/devices.js").Device} device */
  const meteredBy = (device) => (device.main.source ? counterOf(device) : undefined);

  /** The devices that measure power or count energy, those that are nothing but a meter first. */
  function meters() {
    const rank = (/** @type {any} */ { device }) => Number(device.type === "meter");
    const found = (house?.devices ?? []).map((device) => ({ device, path: (partOf(device, "power") ?? device.parts.find((part) => part.kind === "power"))?.path ?? meteredBy(device) }));
    return found.filter(({ path }) => path).sort((a, b) => rank(b) - rank(a)).slice(0, MOST_METERS);
  }

  const switchedMeters = () => meters().filter(({ device }) => ["switch", "light"].includes(device.main.kind));

  const carsOf = (/** @type {Entry | undefined} */ why) => Object.entries(why?.parts ?? {}).filter(([, part]) => part.car);

  /** @param {Entry} why */
  function flows(why) {
    const [now, cars] = [why.flows, carsOf(why)];
    const grid = now.import === null ? null : now.import - now.export;
    const charging = cars.reduce((sum, [, { car }]) => sum + (car.power ?? 0), 0);
    const doing = Math.abs(now.battery) < IDLE_W ? t("idle") : now.battery < 0 ? t("charging") : t("discharging");
    const hasBattery = now.soc !== null || now.battery !== 0;
    /** These two change sides with the direction of their power. */
    const both = [
      { icon: "grid", colour: "violet", title: t("Grid"), watts: grid, note: Math.abs(grid) < IDLE_W ? "" : grid < 0 ? t("feeding in") : t("importing") },
      ...(hasBattery ? [{ icon: "battery", colour: "good", title: t("Battery"), watts: now.battery, note: now.soc === null ? doing : `${now.soc} %, ${doing}` }] : []),
    ];
    const takes = (/** @type {Entry} */ end) => end.watts <= -IDLE_W;
    return flow(
      kv,
      [{ icon: "light", colour: "yellow", title: t("Solar"), watts: now.pv }, ...both.filter((end) => !takes(end))],
      [
        { icon: "rooms", colour: "accent", title: t("House"), watts: now.load === null ? null : Math.max(now.load + now.flexible - charging, 0) },
        ...cars.map(([name, { car }]) => ({ icon: "car", colour: "blue", title: values.title([name]), watts: car.power })),
        ...both.filter(takes).map((end) => ({ ...end, watts: -end.watts })),
      ],
    );
  }

  /** @param {string} dest */
  function modes(dest) {
    if (!kv.may("write", `${dest}.mode`)) return nothing;
    const current = state.whole(`${dest}.mode`) ?? "auto";
    const choose = (/** @type {string} */ mode) =>
      parts.attempt(() => api.ask(`entries/${api.place(`${dest}.mode`)}`, { method: "PUT", body: mode, query: { ttl: "1h" } }));
    return html`<div class="actions modes">
      <span class="quiet">${t("The battery, for the next hour:")}</span>
      ${Object.entries(MODES).map(([mode, title]) => html`<button aria-pressed=${mode === current} @click=${() => choose(mode)}>${t(title)}</button>`)}
    </div>`;
  }

  /** @param {[string, Entry]} entry */
  function reason([name, part]) {
    const tone = part.problem || part.state === "blocked" ? "bad" : part.state === "released" ? "warn" : "good";
    const row = (/** @type {Entry} */ rule) => html`<tr class=${rule.rule === part.rule ? "decides" : ""}>
      <td>${rule.rule}${rule.rule === part.rule ? ` (${t("decides")})` : ""}</td>
      <td>${t("{low} to {high}", { low: rule.low ?? t("any"), high: rule.high ?? t("any") })}</td>
      <td>${rule.from ? `${rule.from}, ${t("{age} old", { age: `${rule.age} s` })}` : ""}</td>
    </tr>`;
    const words = BATTERY_STATES.includes(part.state) ? batteryFlow : kw;
    const decided = "power" in part ? batteryFlow(part.power) : t(part.state);
    return html`<p><strong>${name}</strong> ${t("Decided")}: <span class="tag ${tone}">${decided}</span> ${part.reason}</p>
      ${"measured" in part ? html`<p class="quiet">${t("Measured")}: ${words(part.measured)}</p>` : nothing}
      ${part.rules
        ? html`<details><summary>${t("Rules for {name}", { name })}</summary><table>
            <thead><tr><th>${t("Rule")}</th><th>${t("Allows (W)")}</th><th>${t("Input")}</th></tr></thead>
            <tbody>${part.rules.map(row)}</tbody>
          </table></details>`
        : nothing}`;
  }

  /** Midnight and noon within the plan, each with its place in percent. @param {Entry[]} slots */
  function ticks(slots) {
    const start = ms(slots[0].start);
    const fullHour = instantOf(`${localTime(start).slice(0, 13)}:00`).getTime();
    const hours = Array.from({ length: SPAN_MS / HOUR_MS }, (_, at) => fullHour + (at + 1) * HOUR_MS);
    return hours.filter((time) => hourOf(time) % TICK_HOURS === 0).map((time) => ({ time, x: (100 * (time - start)) / SPAN_MS }));
  }

  /** @param {Entry[]} slots @param {string} key @param {string} title @param {(value: number) => string} text */
  function strip(slots, key, title, text) {
    const figures = slots.map((slot) => slot[key]);
    const [low, high] = [Math.min(...figures), Math.max(...figures)];
    const y = (/** @type {number} */ value) => 100 - (96 * (value - Math.min(low, 0))) / (Math.max(high, 0) - Math.min(low, 0) || 1);
    const outline = slots.map((slot) => `V${y(slot[key])}h${(slot.step * 100_000) / SPAN_MS}`).join("");
    return html`<figure class=${key}>
      <figcaption>${t(title)} <span class="quiet small">${text(low)} – ${text(high)}</span></figcaption>
      <svg viewBox="0 0 100 100" preserveAspectRatio="none" aria-hidden="true">
        <path class="ticks" d=${ticks(slots).map(({ x }) => `M${x} 0V100`).join("")}></path><path d=${`M0 ${y(0)}${outline}V${y(0)}`}></path>
      </svg>
      <div class="axis quiet small">${ticks(slots).map(({ time, x }) => html`<span .style=${`left: ${x}%; translate: ${x < 5 ? 0 : x > 95 ? -100 : -50}%`}>${hourOf(time) ? values.clock(time) : values.weekday(time)}</span>`)}</div>
    </figure>`;
  }

  /** @param {Entry | undefined} plan @param {string | undefined} currency */
  function outlook(plan, currency) {
    if (!plan?.slots?.length) return html`<p>${t("There is no plan, so the site runs on self-consumption. The schedule agent makes plans.")}</p>`;
    const { slots } = plan;
    return html`${ms(plan.until) < live.now() ? html`<p class="notice">${t("This plan has expired and is not followed.")}</p>` : nothing}
      ${Object.entries(plan.breaches ?? {}).map(([name, energy]) => html`<p class="notice">${t("{name} misses {energy} kWh", { name, energy: values.number(energy, null) })}</p>`)}
      <p>${t("The next two days cost {cost}, against {other} with self-consumption alone.", { cost: money(kv, plan.cost, currency), other: money(kv, plan.cost_self, currency) })}</p>
      ${strip(slots, "buy", "Price per kWh", price)} ${strip(slots, "pv", "Solar", kw)} ${strip(slots, "load", "House", kw)}
      ${strip(slots, "soc", "Battery", (soc) => `${Math.round(soc)} %`)}
      <ul>${stretches(slots, t).map(({ text, start, end }) => html`<li>${text} <span class="quiet">${clock(start)} – ${clock(end)}</span></li>`)}</ul>`;
  }

  /** @type {(site: {name: string, dest: string}, at: number, all: unknown[]) => any} */
  function section({ name, dest }, _, all) {
    const why = state.whole(`${dest}.why`);
    const isLive = why?.flows && live.now() - ms(why.time) < STALE_MS;
    return html`${all.length > 1 ? html`<h2>${name}</h2>` : nothing}
      ${isLive ? html`${problems(why)}${flows(why)}${carsOf(why).map(([name, part]) => carCard(kv, name, part))}` : html`<p class="notice">${t("No decision in the last 30 seconds. Check that the ems agent is running.")}</p>`}
      ${accountsTable(kv, ["today", "this_month"].map((period) => state.whole(`${dest}.accounts.${period}`)))}
      ${past.days(dest)} ${past.sessions(dest, carsOf(why).map(([car]) => car))}
      ${isLive ? html`<section class="card"><h2>${t("Why")}</h2>${Object.entries(why.parts).map(reason)}${modes(dest)}</section>` : nothing}
      <section class="card"><h2>${t("Plan")}</h2>${outlook(state.whole(`${dest}.plan`), why?.currency)}</section>`;
  }

  /** A site's own meters are in its accounts, so this lists what can be switched. */
  function withSites() {
    const { dest } = sites()[0];
    const { price, currency } = fixedTariff(kv);
    const tariff = { price, site: dest, currency: state.whole(`${dest}${TODAY}`)?.currency ?? currency ?? "" };
    return html`${sites().map(section)}${costs(switchedMeters(), tariff)}`;
  }

  function withoutSite() {
    if (meters().length) return state.isComplete ? drawMeter(meters()) : nothing;
    return house?.isComplete ? html`<p class="card">${t("No site is configured, and no device measures power.")}</p>` : nothing;
  }

  return {
    open() {
      config ??= live.watch({ patterns: [`${SITES}+`, `+.+${TODAY}`, PRICE] });
      house ??= new House();
    },
    close() {
      state.follow([]);
      settings.follow([]);
      live.drop(config);
      house?.close();
      config = house = null;
    },
    drawn() {
      const ofSite = (/** @type {string} */ dest) => ["why", "plan", "mode", "accounts.today", "accounts.this_month"].map((name) => `${dest}.${name}`);
      const metered = sites().length ? switchedMeters() : meters();
      const wanted = [...sites().flatMap(({ dest }) => ofSite(dest)), ...metered.map(({ path }) => path)];
      state.follow(wanted.map(paths.pattern));
      settings.follow(sites().flatMap(({ dest }) => carsOf(state.whole(`${dest}.why`)).map(([, { car }]) => `${paths.pattern(car.at)}.+`)));
    },
    draw() {
      return html`<div class="stack">
        <div class="page-head"><h1>${t("Energy")}</h1></div>
        ${!config.isComplete ? nothing : !sites().length ? withoutSite() : state.isComplete ? withSites() : nothing}
      </div>`;
    },
  };
}
