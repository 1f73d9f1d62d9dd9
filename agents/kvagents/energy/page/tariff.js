// The tariffs of the house, and the form that adds or changes one.

import { read } from "../../api.js"; // web/static; this file is served below pages/NAME
import { entered } from "../../dialogs.js";
import { write } from "../../edits.js";
import { icon } from "../../icons.js";
import { changed, live } from "../../live.js";
import { Refusal, form, perform } from "../../saving.js";
import { may } from "../../session.js";
import { understand } from "../../typed.js";
import { dayName, editable, withClock } from "../../values.js";
import { html, nothing, ref, render, repeat } from "../../vendor/lit.js";
import { locale, t } from "../../words.js";
import { localTime } from "../../zone.js";
import { money, price } from "./amounts.js";
import { SETTINGS, fromCents, inForce, withTariff, withoutCurrency, withoutTariff } from "./settings.js";

/** @typedef {import("./loader.js").Bill} Bill */
/** @typedef {import("./settings.js").Entry} Entry */
/** @typedef {import("./settings.js").Rate} Rate */
/** @typedef {import("./settings.js").Tariff} Tariff */
/** @typedef {Tariff & {isOld?: boolean}} Listed One that `isOld` is the single price that release 1.0 has stored. */
/** @typedef {{id: string, rate: Partial<Rate>}} RateRow */

const DAYS = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"];
const MOST_RATES = 24;
/** In these currencies, a price of that much for a kWh must be meant in cents. */
const DEAR = { currencies: /^(EUR|USD|GBP|CHF|CAD|AUD|NZD|€|\$|£)$/i, price: 5 };
const PATH = /^\p{L}[^\s.]*(\.[^\s.]+)+$/u;

const today = () => localTime(live.now()).slice(0, 10);
/** @param {string} day */
const dateOf = (day) => new Date(day).toLocaleDateString(locale, { dateStyle: "medium", timeZone: "UTC" });
/** @param {number | string | undefined} value */
const textOf = (value) => (typeof value === "number" ? editable(value) : (value ?? ""));

/** Change the entry as it is now, and offer to undo that. @type {(change: (entry: Entry) => Entry, text: string) => Promise<void>} */
export async function changeSettings(change, text) {
  const { value, dots } = live.get(SETTINGS) ? await read(SETTINGS) : { value: {}, dots: [] };
  const entry = value?.constructor === Object ? value : {};
  await write([{ path: SETTINGS, value: change(entry), expect: dots }], text);
}

/** Return the tariffs, the oldest first. @type {(bill: Bill) => Listed[]} */
function listOf({ tariffs }) {
  const old = live.get(SETTINGS)?.value?.price;
  const isReplaced = tariffs.some((tariff) => !tariff.since && tariff.price !== undefined);
  return typeof old === "number" && !isReplaced ? [{ price: old, isOld: true }, ...tariffs] : tariffs;
}

/** @param {Rate} rate */
function timesOf({ from, to, days }) {
  const numbers = days?.split(",").map((day) => DAYS.indexOf(day)) ?? [];
  const isRun = numbers.length > 2 && numbers.every((day, at) => day === numbers[0] + at);
  const names = numbers.map((day) => dayName(day));
  const times = from === to ? "" : withClock(`${from}–${to}`);
  return [isRun ? `${names[0]}–${names.at(-1)}` : names.join(", "), times].filter(Boolean).join(" ");
}

/** @type {(tariff: Tariff, currency: string) => string[]} */
function summaryOf(tariff, currency) {
  const written = (/** @type {number | string} */ value) =>
    typeof value === "number" ? price(value, currency) : t("as recorded at {path}", { path: value });
  const lines = [];
  if (tariff.price !== undefined) lines.push(`${t("From the grid")}: ${written(tariff.price)}`);
  for (const rate of tariff.rates ?? []) lines.push(`${timesOf(rate) || t("Every day")}: ${written(rate.price)}`);
  if (tariff.feed_in !== undefined) lines.push(`${t("Feed-in")}: ${written(tariff.feed_in)}`);
  if (tariff.monthly_fee) lines.push(`${t("Monthly fee")}: ${money(tariff.monthly_fee, currency)}`);
  return lines;
}

/** @type {(id: string, label: string, value: string, hint?: unknown) => unknown} */
const amountField = (id, label, value, hint) =>
  html`<div class="field">
    <label for=${id}>${label}</label>
    <input id=${id} inputmode="decimal" autocomplete="off" value=${value} />
    ${hint ?? nothing}
  </div>`;

/** Read a field that holds money. It may be empty, or name its currency or cents. @type {(id: string, label: string) => Promise<number | undefined>} */
async function amountIn(id, label) {
  const { text, isCents } = withoutCurrency(entered(id), entered("currency"));
  if (!text && !isCents) return undefined;
  const value = await understand(text, { type: "number", min: -1e6, max: 1e6, label });
  return isCents ? fromCents(value) : value;
}

/** @type {(id: string, label: string) => Promise<number | undefined>} */
async function priceIn(id, label) {
  const value = await amountIn(id, label);
  const currency = entered("currency").trim();
  if (value !== undefined && value >= DEAR.price && DEAR.currencies.test(currency)) {
    const gaps = { label, price: price(value, currency), cents: editable(fromCents(value)) };
    throw new Refusal(t("{label}: {price} is too much for one kWh. If you mean cents, write {cents}.", gaps));
  }
  return value;
}

/** @type {(id: string, label: string) => Promise<number | string | undefined>} */
const priceOrPathIn = async (id, label) => (PATH.test(entered(id).trim()) ? entered(id).trim() : priceIn(id, label));

/** The rates of the form. The fields hold what is typed, and this only which rows there are. */
class Rates {
  /** @type {RateRow[]} */
  #rows = [];
  #count = 0;
  /** @type {HTMLElement | undefined} */
  #box;

  /** @param {Rate[]} rates */
  constructor(rates) {
    for (const rate of rates) this.#add(rate);
  }

  draw() {
    return html`<div ${ref(this.#attach)}></div>`;
  }

  /** @returns {Promise<Rate[]>} */
  async read() {
    const rates = [];
    for (const { id } of this.#rows) {
      const [from, to] = [entered(`${id}-from`), entered(`${id}-to`)];
      if (![from, to].every((time) => /:(00|15|30|45)$/.test(time))) {
        throw new Refusal(t("A rate begins and ends on a quarter hour, such as 22:00 or 22:15."));
      }
      const days = DAYS.filter((day) => this.#box?.querySelector(`#${id}-${day}:checked`));
      if (!days.length) throw new Refusal(t("Choose at least one day for each rate."));
      const value = await priceIn(`${id}-price`, t("Price in this time"));
      if (value === undefined) throw new Refusal(t("Give each rate a price."));
      rates.push({ from, to, price: value, ...(days.length < DAYS.length && { days: days.join(",") }) });
    }
    return rates;
  }

  /** @param {Partial<Rate>} rate */
  #add(rate) {
    this.#rows.push({ id: `rate-${this.#count++}`, rate });
  }

  /** @param {Element | undefined} box */
  #attach = (box) => {
    if (!(box instanceof HTMLElement)) return;
    this.#box = box;
    this.#redraw();
  };

  #redraw() {
    const add = () => {
      this.#add(this.#rows.length ? { from: "00:00", to: "00:00", days: "sat,sun" } : { from: "22:00", to: "06:00" });
      this.#redraw();
      document.getElementById(`${this.#rows.at(-1)?.id}-price`)?.focus();
    };
    const rows = repeat(
      this.#rows,
      (/** @type {RateRow} */ { id }) => id,
      (/** @type {RateRow} */ { id, rate }) => this.#row(id, rate),
    );
    render(
      html`${rows}
        ${this.#rows.length > 1 ? html`<p class="quiet small">${t("Where rates overlap, the last one counts.")}</p>` : nothing}
        <p>
          <button type="button" ?disabled=${this.#rows.length >= MOST_RATES} @click=${add}>
            ${icon("add")}${this.#rows.length ? t("Add another rate") : t("Add a night rate")}
          </button>
        </p>`,
      this.#box,
    );
  }

  /** @type {(id: string, rate: Partial<Rate>) => unknown} */
  #row(id, rate) {
    const time = (/** @type {"from" | "to"} */ end, /** @type {string} */ label) =>
      html`<div class="field">
        <label for="${id}-${end}">${label}</label><input id="${id}-${end}" type="time" value=${rate[end]} />
      </div>`;
    const day = (/** @type {string} */ name, /** @type {number} */ at) =>
      html`<label
        ><input id="${id}-${name}" type="checkbox" ?checked=${rate.days?.includes(name) ?? true} />${dayName(at)}</label
      >`;
    const remove = () => {
      this.#rows = this.#rows.filter((row) => row.id !== id);
      this.#redraw();
    };
    return html`<fieldset class="energy-rate">
      <legend>${t("Rate")}</legend>
      ${time("from", t("From"))} ${time("to", t("Until"))}
      <div class="days">${DAYS.map(day)}</div>
      ${amountField(`${id}-price`, t("Price in this time"), textOf(rate.price))}
      <button type="button" @click=${remove}>${icon("trash")}${t("Remove")}</button>
    </fieldset>`;
  }
}

/** @param {Bill} bill */
function recordedChoices({ price_paths: paths }) {
  const use = (/** @type {string} */ path) => () => {
    const field = /** @type {HTMLInputElement} */ (document.getElementById("price"));
    field.value = path;
    field.dispatchEvent(new Event("input", { bubbles: true }));
  };
  const button = (/** @type {string} */ path) =>
    html`<button type="button" @click=${use(path)}>${t("Use the prices recorded at {path}", { path })}</button>`;
  return paths.slice(0, 4).map(button);
}

/**
 * Show the form for a new tariff, or for the one that is `edited`.
 * @param {Bill} bill
 * @param {Listed} [edited]
 */
function editTariff(bill, edited) {
  const listed = listOf(bill);
  // The price of release 1.0 only stands in for that of an energy manager, so it is no start for a new tariff there.
  const start = edited ?? inForce(bill.site ? bill.tariffs : listed, today());
  const since = edited ? (edited.since ?? "") : listed.length || bill.site ? today() : "";
  const rates = new Rates(start.rates ?? []);
  const fields = html`<div class="energy-tariff">
    ${amountField("price", t("Price per kWh"), textOf(start.price), recordedChoices(bill))} ${rates.draw()}
    <div class="pair">
      ${amountField("feed-in", t("Feed-in, for each kWh"), textOf(start.feed_in))}
      ${amountField("monthly-fee", t("Fee for each month"), textOf(start.monthly_fee))}
      <div class="field">
        <label for="since">${t("Valid from")}</label>
        <input id="since" type="date" min="1971-01-01" max="2199-12-31" value=${since} />
      </div>
      <div class="field">
        <label for="currency">${t("Currency")}</label><input id="currency" value=${bill.currency} />
      </div>
    </div>
    <p class="quiet small">${t("Earlier days keep their prices. Without a date, these apply from the beginning.")}</p>
  </div>`;

  async function save() {
    /** An amount that was filled in and has been cleared ends. @type {<T>(value: T, before: unknown) => T | number} */
    const orZero = (value, before) => value ?? (before !== undefined && !edited ? 0 : value);
    /** @type {Tariff} */
    const tariff = {
      since: entered("since") || undefined,
      price: await priceOrPathIn("price", t("Price per kWh")),
      rates: await rates.read(),
      feed_in: orZero(await priceOrPathIn("feed-in", t("Feed-in")), start.feed_in),
      monthly_fee: orZero(await amountIn("monthly-fee", t("Monthly fee")), start.monthly_fee),
    };
    if (tariff.rates?.length && typeof tariff.price !== "number") {
      throw new Refusal(t("A rate needs a fixed price per kWh for the other times."));
    }
    const stated = [tariff.price, tariff.feed_in, tariff.monthly_fee].filter((value) => value !== undefined);
    if (!stated.length) throw new Refusal(t("Enter a price."));
    const isTaken = bill.tariffs.some((other) => other !== edited && other.since === tariff.since);
    const staysOld =
      edited?.isOld &&
      !tariff.since &&
      !tariff.rates?.length &&
      stated.length === 1 &&
      typeof tariff.price === "number";
    if (edited && isTaken && !staysOld) throw new Refusal(t("Another tariff begins on that date."));
    const currency = entered("currency").trim() || bill.currency;
    const change = (/** @type {Entry} */ entry) => {
      if (staysOld) return { ...entry, price: tariff.price, currency };
      return { ...withTariff(edited && !edited.isOld ? withoutTariff(entry, since) : entry, tariff), currency };
    };
    await changeSettings(change, t("Saved the tariff."));
    changed();
  }

  return form({ title: t("Tariff"), fields, yes: t("Save"), save });
}

/** @param {Listed} tariff */
function removeTariff({ since = "", isOld }) {
  const change = (/** @type {Entry} */ entry) => (isOld ? { ...entry, price: undefined } : withoutTariff(entry, since));
  return perform(SETTINGS, () => changeSettings(change, t("Removed the tariff.")));
}

/** @param {Bill} bill */
export function tariffCard(bill) {
  const listed = listOf(bill);
  const mayEdit = may("write", SETTINGS);
  if (!mayEdit && !listed.length) return nothing;
  const item = (/** @type {Listed} */ tariff) => {
    const name = tariff.since ? t("From {date}", { date: dateOf(tariff.since) }) : t("From the beginning");
    return html`<li>
      <div><b>${name}</b>${summaryOf(tariff, bill.currency).map((line) => html`<span>${line}</span>`)}</div>
      ${
        mayEdit
          ? html`<button class="icon-only" aria-label="${t("Edit")}: ${name}" @click=${() => editTariff(bill, tariff)}>
                ${icon("edit")}
              </button>
              <button class="icon-only" aria-label="${t("Remove")}: ${name}" @click=${() => removeTariff(tariff)}>
                ${icon("trash")}
              </button>`
          : nothing
      }
    </li>`;
  };
  const present = inForce(bill.site ? bill.tariffs : listed, today()).price;
  const label = `${t("Price per kWh")}${typeof present === "number" ? `: ${price(present, bill.currency)}` : ""}`;
  return html`<section class="card tariffs" aria-label=${t("Tariff")}>
    <h2>${t("Tariff")}</h2>
    ${
      listed.length
        ? html`<ul>
            ${[...listed].reverse().map(item)}
          </ul>`
        : nothing
    }
    ${bill.site ? html`<p class="quiet small">${t("From its date on, a tariff replaces the energy manager's prices, also in the plan.")}</p>` : nothing}
    ${mayEdit ? html`<p><button @click=${() => editTariff(bill)}>${icon(listed.length ? "edit" : "add")}${label}</button></p>` : nothing}
  </section>`;
}
