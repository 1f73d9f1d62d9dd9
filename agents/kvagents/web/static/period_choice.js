// The one choice of period, for plots, the logbook and Energy. The address holds it, as in
// #/logbook?period=2026-12&compare=year, so that a reload or a link keeps it.

import { icon } from "./icons.js";
import { changed, live } from "./live.js";
import { UNITS, around, earlier, inUnit, localOf, periodOf, range, stepped, titleOf, wallOf } from "./period.js";
import { html, live as bound, nothing } from "./vendor/lit.js";
import { TIME_OF_DAY, locale, t } from "./words.js";
import { houseZone, localTime } from "./zone.js";

/** @typedef {import("./period.js").Period} Period */
/** @typedef {import("./period.js").Comparison} Comparison */
/** @typedef {{period: Period, comparison: Comparison, earlier: Period | undefined, isPresent: boolean}} Choice */
/**
 * @typedef {object} Options
 * @property {string} [usual] the period if the address names none
 * @property {boolean} [compares] offer a comparison
 * @property {boolean} [hasTimes] a range may have times of day
 * @property {() => unknown} [download] offer a download
 */

const DAY_MS = 86_400_000;
const UNIT_NAMES = { day: t("Day"), week: t("Week"), month: t("Month"), year: t("Year") };
/** @type {Record<string, string>} */
const LENGTH_NAMES = {
  "1h": t("Last hour"),
  "24h": t("Last 24 hours"),
  "7d": t("Last 7 days"),
  "31d": t("Last 31 days"),
  "3653d": t("Last 10 years"),
};
const COMPARISONS = { "": t("No comparison"), before: t("Period before"), year: t("A year earlier") };

/** The address, without its choice, at which the form for a range is open. */
let formAt = "";
let isDownloading = false;

const wallNow = () => wallOf(localTime(live.now()));
const place = () => location.hash.split("?")[0] || "#/";
const parameters = () => new URLSearchParams(location.hash.split("?")[1]);

/** Parse a period. Anything else stands for today. @param {string} text */
export const parsed = (text) => periodOf(text, wallNow()) ?? around("day", wallNow());

/** Return true if a period has not ended yet. @param {Period} period */
export const isPresent = (period) => period.unit === "last" || period.end > wallNow();

/** Return the choice in the address. @param {string} [usual] the period if it names none @returns {Choice} */
export function chosen(usual = "day") {
  const given = parameters();
  const period = periodOf(given.get("period") ?? "", wallNow()) ?? parsed(usual);
  const comparison = /** @type {const} */ (["before", "year"]).find((one) => one === given.get("compare")) ?? "";
  const other = earlier(period, comparison);
  return { period, comparison, earlier: other && other.start > 0 ? other : undefined, isPresent: isPresent(period) };
}

/** Change the choice. Back leaves the page instead of undoing each step. @param {{period?: string, compare?: string}} changes */
export function choose(changes) {
  const given = parameters();
  for (const [name, value] of Object.entries(changes)) {
    if (value) given.set(name, value);
    else given.delete(name);
  }
  const query = given.toString().replaceAll("%3A", ":");
  history.replaceState(history.state, "", place() + (query && `?${query}`));
  changed();
}

/** Return the choice as the end of an address, for a link that keeps it. */
export const suffix = () => /\?.*/.exec(location.hash)?.[0] ?? "";

/** Return the name of a period that means the same tomorrow, unless it is a length until now. @param {Period} period */
export const fixedName = (period) => (period.unit === "last" ? period.text : stepped(period, 0).text);

/** Return the query that names a period to the server. @param {Period} period */
export const queryOf = (period) => ({ period: fixedName(period), zone: houseZone() });

/** Return the title of a period in the page's language. @param {Period} period */
export function title(period) {
  const daysAgo = period.unit === "day" ? Math.floor((wallNow() - period.start) / DAY_MS) : -1;
  return [t("Today"), t("Yesterday")][daysAgo] ?? LENGTH_NAMES[period.text] ?? titleOf(period, locale, TIME_OF_DAY);
}

/** @param {Period} period */
function show(period) {
  formAt = "";
  choose({ period: period.text });
}

/** @param {SubmitEvent} event */
function showRange(event) {
  event.preventDefault();
  const form = /** @type {HTMLFormElement} */ (event.currentTarget);
  const fields = Object.fromEntries(new FormData(form));
  const ends = [
    [fields.from, fields.fromTime],
    [fields.until, fields.untilTime],
  ].map((parts) => parts.filter(Boolean).join("T"));
  const period = periodOf(ends.join(".."), wallNow()) ?? periodOf(ends.reverse().join(".."), wallNow());
  if (period) return show(period);
  const field = /** @type {HTMLInputElement} */ (form.elements.namedItem("until"));
  field.setCustomValidity(t("The period must end after it begins."));
  field.reportValidity();
  field.setCustomValidity("");
}

/** @type {(period: Period, hasTimes: boolean) => unknown} */
function rangeForm(period, hasTimes) {
  const isWhole = !range(period.start, period.end).text.includes("T");
  const end = (/** @type {string} */ name, /** @type {string} */ label, /** @type {number} */ wall) => {
    const [day, time] = localOf(wall).split("T");
    const timeLabel = `${label}, ${t("time of day (optional)")}`;
    const shownTime = period.unit === "range" && !isWhole ? time : "";
    return html`<div class="field">
      <label for="period-${name}">${label}</label>
      <input id="period-${name}" name=${name} type="date" min="1970-01-02" max="2199-12-31" required value=${day} />
      ${hasTimes ? html`<input name="${name}Time" type="time" aria-label=${timeLabel} value=${shownTime} />` : nothing}
    </div>`;
  };
  const length = (/** @type {[string, string]} */ [text, name]) =>
    html`<button type="button" @click=${() => show({ ...period, text })}>${name}</button>`;
  return html`<form class="period-range" @submit=${showRange}>
    ${end("from", t("From"), period.start)} ${end("until", t("Until"), period.end - (isWhole ? DAY_MS : 0))}
    <div class="actions">
      <button class="main">${t("Show")}</button>${hasTimes ? Object.entries(LENGTH_NAMES).map(length) : nothing}
    </div>
  </form>`;
}

/** @param {Choice} choice */
function units({ period }) {
  const isOpen = formAt === place();
  const button = (/** @type {import("./period.js").Unit} */ unit) =>
    html`<button
      aria-pressed=${period.unit === unit && !isOpen}
      @click=${() => show(period.unit === unit && !isOpen ? around(unit, wallNow()) : inUnit(period, unit, wallNow()))}
    >
      ${UNIT_NAMES[unit]}
    </button>`;
  const toggle = () => {
    formAt = isOpen ? "" : place();
    changed();
  };
  return html`<span class="group" role="group" aria-label=${t("Time span")}>
    ${UNITS.map(button)}
    <button aria-pressed=${isOpen || ["range", "last"].includes(period.unit)} @click=${toggle}>${t("Range")}</button>
  </span>`;
}

/** @param {Choice} choice */
function steps({ period }) {
  // A quick second tap comes before the next frame, so the period is read again.
  const step = (/** @type {number} */ count) => () => show(stepped(chosen(period.text).period, count));
  return html`<span class="period-steps">
    <button aria-label=${t("Previous period")} @click=${step(-1)}>${icon("left")}</button>
    <strong aria-live="polite">${title(period)}</strong>
    <button aria-label=${t("Next period")} ?disabled=${isPresent(period)} @click=${step(1)}>${icon("right")}</button>
  </span>`;
}

/** @param {Choice} choice */
function comparisons({ comparison }) {
  const option = (/** @type {[string, string]} */ [value, name]) =>
    html`<option value=${value} .selected=${bound(value === comparison)}>${name}</option>`;
  const change = (/** @type {any} */ event) => choose({ compare: event.target.value });
  return html`<select aria-label=${t("Compare with")} @change=${change}>
    ${Object.entries(COMPARISONS).map(option)}
  </select>`;
}

/** @param {() => unknown} download */
function downloadButton(download) {
  const start = async () => {
    if (isDownloading) return;
    isDownloading = true;
    changed();
    try {
      await download();
    } finally {
      isDownloading = false;
      changed();
    }
  };
  return html`<button ?disabled=${isDownloading} @click=${start}>${t("Download CSV")}</button>`;
}

/** Draw the control. @param {Options} [options] */
export function control({ usual, compares = false, hasTimes = false, download } = {}) {
  const choice = chosen(usual);
  return html`<div class="period">
    ${units(choice)} ${formAt === place() ? rangeForm(choice.period, hasTimes) : nothing} ${steps(choice)}
    <span class="period-tools">
      ${compares ? comparisons(choice) : nothing} ${download ? downloadButton(download) : nothing}
    </span>
  </div>`;
}
