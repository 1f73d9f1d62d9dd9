// What an energy manager is doing: the flow of power, its decisions and their reasons, and its plan.

import { ask, place } from "../../api.js"; // web/static; this file is served below pages/NAME
import { live } from "../../live.js";
import { perform } from "../../saving.js";
import { may } from "../../session.js";
import { clock, number, title, weekday } from "../../values.js";
import { html, nothing } from "../../vendor/lit.js";
import { t } from "../../words.js";
import { instantOf, localTime } from "../../zone.js";
import { money, power } from "./amounts.js";
import { IDLE_W, houseFlow } from "./flow.js";

/** @typedef {Record<string, any>} Entry */

const MODES = { auto: "Follow plan", self: "Self-consumption", charge: "Charge", hold: "Hold", sell: "Sell" };
/** @type {Record<string, string>} */
const ACTIONS = {
  charge: "Charge from the grid",
  sell: "Sell from the battery",
  hold: "Hold the charge",
  feed: "Feed in first",
};
const BATTERY_STATES = ["driving", "released", "blocked"];
const STALE_MS = 30_000;
const HOUR_MS = 3600_000;
const SPAN_MS = 48 * HOUR_MS;
const TICK_HOURS = 12;

const hourOf = (/** @type {number} */ time) => Number(localTime(time).slice(11, 13));
const ms = (/** @type {any} */ time) => Date.parse(time?.$time ?? time);
const dayAndTime = (/** @type {number} */ time) => `${weekday(time)} ${clock(time)}`;

/** @param {Entry | undefined} why */
export const isLive = (why) => !!why?.flows && live.now() - ms(why.time) < STALE_MS;

/** @type {(why: Entry | undefined) => [string, Entry][]} */
export const carsOf = (why) => Object.entries(why?.parts ?? {}).filter(([, part]) => part.car);

/** Draw the flow, below the devices that do not follow the decisions. @param {Entry} why */
export function siteFlow(why) {
  const now = why.flows;
  const cars = carsOf(why).map(([name, { car }]) => ({ title: title([name]), watts: car.power }));
  const charging = cars.reduce((sum, { watts }) => sum + (watts ?? 0), 0);
  const problems = Object.values(why.parts).filter(({ problem }) => problem);
  return html`${problems.map(({ problem }) => html`<p class="notice bad">${problem}</p>`)}
  ${houseFlow({
    grid: now.import === null ? null : now.import - now.export,
    house: now.load === null ? null : Math.max(now.load + now.flexible - charging, 0),
    pv: now.pv,
    battery: now.soc !== null || now.battery !== 0 ? now.battery : undefined,
    soc: now.soc,
    cars,
  })}`;
}

/** @param {number | null} watts */
function batteryFlow(watts) {
  if (watts === null || Math.abs(watts) < IDLE_W) return power(watts);
  return `${power(watts)}, ${watts < 0 ? t("charging") : t("discharging")}`;
}

/** @type {(dest: string, current: string) => unknown} */
function modes(dest, current) {
  const path = `${dest}.mode`;
  if (!may("write", path)) return nothing;
  const choose = (/** @type {string} */ mode) =>
    perform(`${path} ${mode}`, () =>
      ask(`entries/${place(path)}`, { method: "PUT", body: mode, query: { ttl: "1h" } }),
    );
  const button = (/** @type {[string, string]} */ [mode, label]) =>
    html`<button aria-pressed=${mode === current} @click=${() => choose(mode)}>${t(label)}</button>`;
  return html`<div class="actions modes">
    <span class="quiet">${t("The battery, for the next hour:")}</span> ${Object.entries(MODES).map(button)}
  </div>`;
}

/** @type {(name: string, part: Entry) => unknown} */
function rulesOf(name, part) {
  const row = (/** @type {Entry} */ rule) =>
    html`<tr class=${rule.rule === part.rule ? "decides" : ""}>
      <td>${rule.rule}${rule.rule === part.rule ? ` (${t("decides")})` : ""}</td>
      <td>${t("{low} to {high}", { low: rule.low ?? t("any"), high: rule.high ?? t("any") })}</td>
      <td>${rule.from ? `${rule.from}, ${t("{age} old", { age: `${rule.age} s` })}` : ""}</td>
    </tr>`;
  return html`<details>
    <summary>${t("Rules for {name}", { name })}</summary>
    <table>
      <thead>
        <tr>
          <th>${t("Rule")}</th>
          <th>${t("Allows (W)")}</th>
          <th>${t("Input")}</th>
        </tr>
      </thead>
      <tbody>
        ${part.rules.map(row)}
      </tbody>
    </table>
  </details>`;
}

/** @param {[string, Entry]} entry */
function reason([name, part]) {
  let tone = part.state === "released" ? "warn" : "good";
  if (part.problem || part.state === "blocked") tone = "bad";
  const words = BATTERY_STATES.includes(part.state) ? batteryFlow : power;
  const decided = "power" in part ? batteryFlow(part.power) : t(part.state);
  return html`<p>
      <strong>${name}</strong> ${t("Decided")}: <span class="tag ${tone}">${decided}</span> ${part.reason}
    </p>
    ${"measured" in part ? html`<p class="quiet">${t("Measured")}: ${words(part.measured)}</p>` : nothing}
    ${part.rules ? rulesOf(name, part) : nothing}`;
}

/** @type {(dest: string, why: Entry, mode: string) => unknown} */
export const whyCard = (dest, why, mode) =>
  html`<section class="card">
    <h2>${t("Why")}</h2>
    ${Object.entries(why.parts).map(reason)}${modes(dest, mode)}
  </section>`;

/** Return the stretches in which the plan leaves self-consumption or runs a consumer. @param {Entry[]} slots */
function stretches(slots) {
  /** @type {{text: string, start: number, end: number}[]} */
  const found = [];
  for (const { action, grid, loads, step, start: time } of slots) {
    const texts = Object.keys(loads)
      .filter((name) => loads[name] > 0)
      .map((name) => t("Run {name}", { name }));
    const changesNothing = (action === "hold" && grid <= 0) || (action === "feed" && grid >= 0);
    if (action in ACTIONS && !changesNothing) texts.push(t(ACTIONS[action]));
    const start = ms(time);
    for (const text of texts) {
      const open = found.find((one) => one.text === text && one.end === start);
      if (open) open.end += step * 1000;
      else found.push({ text, start, end: start + step * 1000 });
    }
  }
  return found;
}

/** Return midnight and noon within the plan, each with its place in percent. @param {Entry[]} slots */
function ticks(slots) {
  const start = ms(slots[0].start);
  const fullHour = instantOf(`${localTime(start).slice(0, 13)}:00`).getTime();
  const hours = Array.from({ length: SPAN_MS / HOUR_MS }, (_, at) => fullHour + (at + 1) * HOUR_MS);
  return hours
    .filter((time) => hourOf(time) % TICK_HOURS === 0)
    .map((time) => ({ time, x: (100 * (time - start)) / SPAN_MS }));
}

/** @type {(slots: Entry[], key: string, label: string, text: (value: number) => string) => unknown} */
function strip(slots, key, label, text) {
  const figures = slots.map((slot) => slot[key]);
  const [low, high] = [Math.min(...figures), Math.max(...figures)];
  const floor = Math.min(low, 0);
  const y = (/** @type {number} */ value) => 100 - (96 * (value - floor)) / (Math.max(high, 0) - floor || 1);
  const outline = slots.map((slot) => `V${y(slot[key])}h${(slot.step * 100_000) / SPAN_MS}`).join("");
  const tick = (/** @type {{time: number, x: number}} */ { time, x }) => {
    const style = `left: ${x}%; translate: ${x < 5 ? 0 : x > 95 ? -100 : -50}%`;
    const name = hourOf(time) ? clock(time) : weekday(time);
    return html`<span .style=${style}>${name}</span>`;
  };
  const marks = ticks(slots);
  return html`<figure class=${key}>
    <figcaption>${t(label)} <span class="quiet small">${text(low)} – ${text(high)}</span></figcaption>
    <svg viewBox="0 0 100 100" preserveAspectRatio="none" aria-hidden="true">
      <path class="ticks" d=${marks.map(({ x }) => `M${x} 0V100`).join("")}></path>
      <path d=${`M0 ${y(0)}${outline}V${y(0)}`}></path>
    </svg>
    <div class="axis quiet small">${marks.map(tick)}</div>
  </figure>`;
}

/** @type {(plan: Entry | undefined, currency: string | undefined) => unknown} */
function outlook(plan, currency) {
  if (!plan?.slots?.length) {
    return html`<p>${t("There is no plan, so the site runs on self-consumption. The schedule agent makes plans.")}</p>`;
  }
  const { slots } = plan;
  const notices = Object.entries(plan.breaches ?? {}).map(([name, energy]) =>
    t("{name} misses {energy} kWh", { name, energy: number(energy, null) }),
  );
  if (ms(plan.until) < live.now()) notices.unshift(t("This plan has expired and is not followed."));
  const costs = { cost: money(plan.cost, currency), other: money(plan.cost_self, currency) };
  const price = (/** @type {number} */ value) => number(value, Number(value.toFixed(2)) === value ? 2 : 4);
  const item = (/** @type {{text: string, start: number, end: number}} */ { text, start, end }) =>
    html`<li>${text} <span class="quiet">${dayAndTime(start)} – ${dayAndTime(end)}</span></li>`;
  return html`${notices.map((text) => html`<p class="notice">${text}</p>`)}
    <p>${t("The next two days cost {cost}, against {other} with self-consumption alone.", costs)}</p>
    ${strip(slots, "buy", "Price per kWh", price)} ${strip(slots, "pv", "Solar", power)}
    ${strip(slots, "load", "House", power)} ${strip(slots, "soc", "Battery", (soc) => `${Math.round(soc)} %`)}
    <ul>
      ${stretches(slots).map(item)}
    </ul>`;
}

/** @type {(plan: Entry | undefined, currency: string | undefined) => unknown} */
export const planCard = (plan, currency) =>
  html`<section class="card">
    <h2>${t("Plan")}</h2>
    ${outlook(plan, currency)}
  </section>`;
