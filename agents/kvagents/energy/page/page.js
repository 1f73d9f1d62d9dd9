// For each site: where power flows now, what is planned, and why.

import { Follower } from "../../follower.js"; // web/static; this file is served below pages/NAME

const MODES = { auto: "Follow plan", self: "Self-consumption", charge: "Charge", hold: "Hold", sell: "Sell" };
const ACTIONS = { charge: "Charge from the grid", sell: "Sell from the battery", hold: "Hold the charge", feed: "Feed in first" };
const STALE_MS = 30_000;
const SPAN_MS = 48 * 3600_000;

/** @typedef {Record<string, any>} Entry */

const ms = (/** @type {any} */ time) => Date.parse(time?.$time ?? time);
const clock = (/** @type {number} */ time) => new Date(time).toLocaleString([], { weekday: "short", hour: "2-digit", minute: "2-digit" });
const kw = (/** @type {number | null} */ watts) => (watts === null ? "unknown" : `${(Math.abs(watts) / 1000).toFixed(1)} kW`);
const price = (/** @type {number} */ value) => Number(value).toFixed(2);

/**
 * The stretches in which the plan leaves self-consumption or runs a consumer.
 * @param {Entry[]} slots
 */
function stretches(slots) {
  /** @type {{text: string, start: number, end: number}[]} */
  const found = [];
  for (const { action, grid, loads, step, start: time } of slots) {
    const texts = Object.keys(loads).filter((name) => loads[name] > 0).map((name) => `Run ${name}`);
    const changesNothing = (action === "hold" && grid <= 0) || (action === "feed" && grid >= 0);
    if (action in ACTIONS && !changesNothing) texts.push(/** @type {Entry} */ (ACTIONS)[action]);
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
export default function energy({ api, live, html, nothing, parts, changed }) {
  /** @type {any} */ let config;
  /** @type {any} */ let timer;
  const state = new Follower();

  const sites = () =>
    [...config.rows.values()]
      .map((row) => ({ name: row.path.slice("agent.ems.".length), dest: row.value?.dest?.$path ?? row.value?.dest }))
      .filter(({ dest }) => typeof dest === "string");

  /** @param {Entry} now */
  function flows(now) {
    const tiles = [
      ["Solar", now.pv, now.pv ? "producing" : "idle"],
      ["Grid", now.export || now.import, now.export ? "feeding in" : "importing"],
      [now.soc === null ? "Battery" : `Battery, ${now.soc} %`, now.battery, now.battery < 0 ? "charging" : now.battery ? "discharging" : "idle"],
      ["House", now.load === null ? null : now.load + now.flexible, now.flexible ? `${kw(now.flexible)} of it flexible` : "consuming"],
    ];
    return html`<dl class="flows">
      ${tiles.map(([title, watts, note]) => html`<div class="card"><dt>${title}</dt><dd class="power">${kw(watts)}</dd><dd class="quiet">${watts === null ? "" : note}</dd></div>`)}
    </dl>`;
  }

  /** @param {string} dest */
  function modes(dest) {
    const current = state.whole(`${dest}.mode`) ?? "auto";
    const choose = (/** @type {string} */ mode) =>
      parts.attempt(() => api.ask(`entries/${api.place(`${dest}.mode`)}`, { method: "PUT", body: mode, query: { ttl: "1h" } }));
    return html`<div class="actions modes">
      <span class="quiet">For the next hour:</span>
      ${Object.entries(MODES).map(([mode, title]) => html`<button aria-pressed=${mode === current} @click=${() => choose(mode)}>${title}</button>`)}
    </div>`;
  }

  /** @param {[string, Entry]} entry */
  function reason([name, part]) {
    const tone = part.state === "blocked" ? "bad" : part.state === "released" ? "warn" : "good";
    const row = (/** @type {Entry} */ rule) => html`<tr class=${rule.rule === part.rule ? "decides" : ""}>
      <td>${rule.rule}${rule.rule === part.rule ? " (decides)" : ""}</td>
      <td>${rule.low ?? "any"} to ${rule.high ?? "any"}</td>
      <td>${rule.from ? `${rule.from}, ${rule.age} s old` : ""}</td>
    </tr>`;
    return html`<p><strong>${name}</strong> <span class="tag ${tone}">${part.state}</span> ${part.reason}</p>
      ${part.rules
        ? html`<details><summary>Rules for ${name}</summary><table>
            <thead><tr><th>Rule</th><th>Allows (W)</th><th>Input</th></tr></thead>
            <tbody>${part.rules.map(row)}</tbody>
          </table></details>`
        : nothing}`;
  }

  /** @param {Entry[]} slots @param {string} key @param {string} title @param {(value: number) => string} text */
  function strip(slots, key, title, text) {
    const values = slots.map((slot) => slot[key]);
    const [low, high] = [Math.min(...values), Math.max(...values)];
    const y = (/** @type {number} */ value) => 100 - (96 * (value - Math.min(low, 0))) / (Math.max(high, 0) - Math.min(low, 0) || 1);
    const outline = slots.map((slot) => `V${y(slot[key])}h${(slot.step * 100_000) / SPAN_MS}`).join("");
    return html`<figure class=${key}>
      <figcaption>${title} <span class="quiet small">${text(low)} to ${text(high)}</span></figcaption>
      <svg viewBox="0 0 100 100" preserveAspectRatio="none" aria-hidden="true">
        <path class="ticks" d="M25 0V100M50 0V100M75 0V100"></path><path d=${`M0 ${y(0)}${outline}V${y(0)}`}></path>
      </svg>
    </figure>`;
  }

  /** @param {Entry | undefined} plan */
  function outlook(plan) {
    if (!plan?.slots?.length) return html`<p>There is no plan, so the site runs on self-consumption. The schedule agent makes plans.</p>`;
    const { slots } = plan;
    return html`${ms(plan.until) < live.now() ? html`<p class="notice">This plan has expired and is not followed.</p>` : nothing}
      ${Object.entries(plan.breaches ?? {}).map(([name, energy]) => html`<p class="notice">${name} misses ${energy} kWh</p>`)}
      <p>The next two days cost <strong>${price(plan.cost)}</strong>, against ${price(plan.cost_self)} with self-consumption alone.</p>
      ${strip(slots, "buy", "Price per kWh", price)} ${strip(slots, "pv", "Solar", kw)} ${strip(slots, "load", "House", kw)}
      ${strip(slots, "soc", "Battery", (soc) => `${Math.round(soc)} %`)}
      <div class="axis quiet small">${[0, 1, 2, 3].map((part) => html`<span>${clock(ms(slots[0].start) + (part * SPAN_MS) / 4)}</span>`)}</div>
      <ul>${stretches(slots).map(({ text, start, end }) => html`<li>${text} <span class="quiet">${clock(start)} to ${clock(end)}</span></li>`)}</ul>`;
  }

  /** @param {{name: string, dest: string}} site */
  function section({ name, dest }) {
    const why = state.whole(`${dest}.why`);
    const isLive = why?.flows && live.now() - ms(why.time) < STALE_MS;
    return html`<h2>${name}</h2>
      ${isLive
        ? html`${flows(why.flows)}<section class="card"><h3>Why</h3>${Object.entries(why.parts).map(reason)}${modes(dest)}</section>`
        : html`<p class="notice">No decision in the last 30 seconds. Check that the ems agent is running.</p>`}
      <section class="card"><h3>Plan</h3>${outlook(state.whole(`${dest}.plan`))}</section>`;
  }

  return {
    open() {
      config ??= live.watch({ patterns: ["agent.ems.#"] });
      timer ??= setInterval(changed, STALE_MS / 6); // a silent agent causes no redraw
    },
    close() {
      state.follow([]);
      live.drop(config);
      clearInterval(timer);
      config = timer = null;
    },
    drawn() {
      state.follow(sites().flatMap(({ dest }) => ["why", "plan", "mode"].map((name) => `${dest}.${name}`)));
    },
    draw() {
      return html`<div class="stack">
        <div class="page-head"><h1>Energy</h1></div>
        ${state.isComplete ? sites().map(section) : nothing}
        ${config.isComplete && !sites().length ? html`<p class="card">No site is configured. To see one, run <code>kv demo --energy --keep</code>.</p>` : nothing}
      </div>`;
    },
  };
}
