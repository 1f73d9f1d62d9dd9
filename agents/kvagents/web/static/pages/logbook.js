// What happened in the whole house, newest first, and why.

import { House, byName } from "../devices.js";
import { download, timeCell } from "../download.js";
import { linesInWords, logbookList } from "../logbook_lines.js";
import { chosen, control, fixedName, isPresent, queryOf, suffix, title } from "../period_choice.js";

/** @typedef {import("../period.js").Period} Period */
/** @typedef {import("../logbook_lines.js").Logged} Logged */
/**
 * @typedef {object} List the lines of one period
 * @property {string} key
 * @property {Period} period
 * @property {Logged[] | null} rows
 * @property {boolean} more
 * @property {boolean} isLive false once older lines are shown, which a reload would drop
 * @property {number} loads
 * @property {string} problem
 */

const LOOK_MS = 10_000;
/** All that the logbook keeps. */
const USUAL = "31d";
const KEPT_MS = 31 * 86_400_000;
const LARGEST_PAGE = 1000;
const MOST_DOWNLOADED = 30_000;

/** @param {import("../kvnode.js").Kv} kv */
export default function logbook(kv) {
  const { api, changed, html, live, nothing, parts, t, values } = kv;
  /** @type {House | null} */
  let house = null;
  let path = "";
  /** The chosen period, and the one that it is compared with. @type {List[]} */
  let lists = [];
  let stop = () => {};

  /** Return the page that follows some lines. @type {(period: Period, newer: Logged[], limit?: number) => Promise<{rows: Logged[], more: boolean}>} */
  const pageAfter = (period, newer, limit) =>
    api.ask("logbook", { query: { ...queryOf(period), path: path || undefined, before: newer.at(-1)?.time, limit } });

  /** @type {(list: List, newer?: Logged[]) => Promise<void>} */
  async function load(list, newer = []) {
    const mine = ++list.loads;
    list.isLive = !newer.length;
    const page = await pageAfter(list.period, newer).catch((error) => error);
    if (mine !== list.loads) return;
    list.problem = page instanceof Error ? values.explained(page.message) : "";
    if (!list.problem) Object.assign(list, { rows: [...newer, ...page.rows], more: page.more });
    changed();
  }

  /** @param {Period} period @returns {List} */
  function listOf(period) {
    const key = JSON.stringify([path, queryOf(period)]);
    const known = lists.find((list) => list.key === key);
    if (known) return Object.assign(known, { period });
    const list = { key, period, rows: null, more: false, isLive: true, loads: 0, problem: "" };
    void load(list);
    return list;
  }

  async function refresh() {
    const due = lists.filter((list) => list.isLive && (list.problem || (list.rows && isPresent(list.period))));
    await Promise.all(due.map((list) => load(list)));
  }

  /** Return all lines of a period, or more than a file may have. @param {Period} period */
  async function allLines(period) {
    /** @type {Logged[]} */
    const rows = [];
    for (let more = true; more && rows.length <= MOST_DOWNLOADED;) {
      const page = await pageAfter(period, rows, LARGEST_PAGE);
      rows.push(...page.rows);
      more = page.more;
    }
    return rows;
  }

  async function save() {
    const periods = lists.map((list) => list.period);
    const lines = (await Promise.all(periods.map(allLines))).flat();
    if (lines.length > MOST_DOWNLOADED) return parts.say(t("This is too much for one file. Choose a shorter period."));
    const words = await linesInWords(lines, house?.devices ?? []);
    const rows = words.map(({ name, value, cause }, at) => [timeCell(lines[at].time), name, value, cause]);
    const titles = [t("Time"), t("Device"), t("Value"), t("Cause")];
    await download(`${t("Logbook")} ${fixedName(periods[0])}`, [titles, ...rows]);
  }

  function deviceField() {
    const devices = [...(house?.devices ?? [])].filter((one) => one.isEveryday).sort((a, b) => byName(a.name, b.name));
    const option = (/** @type {import("../devices.js").Device} */ one) =>
      html`<option value=${one.path} ?selected=${one.path === path}>
        ${[one.name, one.room].filter(Boolean).join(", ")}
      </option>`;
    const show = (/** @type {any} */ event) => kv.go(`#/logbook/${encodeURIComponent(event.target.value)}${suffix()}`);
    return html`<div class="filters">
      <div class="field">
        <label for="of">${t("Device")}</label>
        <select id="of" @change=${show}>
          <option value="">${t("Whole house")}</option>
          ${devices.map(option)}
        </select>
      </div>
    </div>`;
  }

  /** @param {List} list */
  function drawList(list) {
    const { period, rows, more, problem } = list;
    const isPartlyGone = period.unit !== "last" && period.start < live.now() - KEPT_MS && rows && !more;
    return html`<div class="stack">
      ${lists.length > 1 ? html`<h2>${title(period)}</h2>` : nothing}
      ${problem ? html`<p class="notice">${problem}</p>` : nothing}
      ${rows?.length === 0 ? parts.empty("logbook", t("Nothing found"), nothing) : nothing}
      ${
        rows?.length && house?.isComplete
          ? html`<section class="card">${logbookList(rows, house.devices)}</section>`
          : nothing
      }
      ${more ? html`<p><button @click=${() => load(list, list.rows ?? [])}>${t("Earlier")}</button></p>` : nothing}
      ${isPartlyGone ? html`<p class="quiet">${t("The logbook keeps 31 days.")}</p>` : nothing}
    </div>`;
  }

  return {
    /** @param {string} rest */
    open(rest) {
      house ??= new House();
      path = rest;
      stop();
      stop = kv.poll(refresh, LOOK_MS);
    },
    close() {
      stop();
      house?.close();
      house = null;
      lists = [];
    },
    draw() {
      const { period, earlier } = chosen(USUAL);
      lists = (earlier ? [period, earlier] : [period]).map(listOf);
      return html`<div class="stack">
        <div class="page-head"><h1>${t("Logbook")}</h1></div>
        ${deviceField()}
        ${control({ usual: USUAL, compares: true, hasTimes: true, download: () => parts.attempt(save) })}
        <div class="compared">${lists.map(drawList)}</div>
      </div>`;
    },
  };
}
