// The bill of a period: what came from the grid and what it cost, where the energy went, and the same as a file.

import { dayCell, download, timeCell } from "../../download.js"; // web/static; this file is served below pages/NAME
import { changed, live } from "../../live.js";
import { href } from "../../parts.js";
import { control, fixedName, suffix, title } from "../../period_choice.js";
import { inLanguage, number } from "../../values.js";
import { html, nothing } from "../../vendor/lit.js";
import { explained, t } from "../../words.js";
import { energy, gapOf, money, percent, power, wattsAt } from "./amounts.js";
import { Chart } from "./chart.js";
import { USUAL_PERIOD } from "./loader.js";

/** @typedef {import("./loader.js").Amount} Amount */
/** @typedef {import("./loader.js").Bill} Bill */
/** @typedef {import("./loader.js").Loaded} Loaded */
/** @typedef {import("./loader.js").Meter} Meter */
/** @typedef {import("./loader.js").Row} Row */
/** @typedef {import("./chart.js").Layer} Layer */
/** @typedef {{title: string, colour: string, of: (row: Row) => Amount | undefined, sign?: number}} Line */

/** @type {(name: string, title: string, colour: string, sign?: number) => Line} */
const flowLine = (name, title, colour, sign) => ({ title, colour, sign, of: (row) => row.flows[name] });
const IMPORT = flowLine("import", t("From the grid"), "violet", 1);
const FEED_IN = flowLine("feed_in", t("Fed in"), "blue", -1);
const FLOWS = [
  IMPORT,
  FEED_IN,
  flowLine("production", t("Solar"), "yellow", 1),
  flowLine("discharge", t("From the battery"), "good", 1),
  flowLine("charge", t("Into the battery"), "orange", -1),
];
const CONSUMPTION = flowLine("consumption", t("House"), "");
const UNEXPLAINED = flowLine("unexplained", t("Not metered"), "quiet");
/** @type {Amount} */
const NO_AMOUNT = { kwh: null, money: null, unpriced_kwh: 0, missing_s: 0, is_booked: false };
/** The largest consumers get these colours. */
const COLOURS = ["violet", "orange", "blue", "yellow", "good"];

/** @param {Meter} meter */
export const nameOf = ({ name, power }) => inLanguage(name, power.length ? "power" : "energy");

/** Return the flows that a bill shows. A meter that could feed in, but never has, gets no line for it. @param {Loaded} loaded */
function flowsOf({ bill, earlier }) {
  const hasFedIn = [bill, earlier?.bill].some((one) => one && FEED_IN.of(one.total)?.kwh);
  const mayFeedIn = hasFedIn || bill.meters.some(({ role }) => role === "solar");
  return FLOWS.filter((line) => line.of(bill.total) && (line !== FEED_IN || mayFeedIn));
}

/** Return the consumers, the largest first. @type {(bill: Bill) => (Line & {meter: Meter})[]} */
function consumersOf({ meters, total }) {
  const used = (/** @type {Meter} */ { path }) => total.consumers[path]?.kwh ?? -1;
  return meters
    .filter(({ path }) => total.consumers[path])
    .sort((a, b) => used(b) - used(a))
    .map((meter, at) => ({
      meter,
      title: nameOf(meter),
      colour: COLOURS[at] ?? "accent",
      of: (row) => row.consumers[meter.path],
    }));
}

/** @type {(line: Line, key?: "kwh" | "money") => Layer} */
const layerOf = ({ title, colour, of, sign = 1 }, key = "kwh") => ({
  title,
  colour,
  value(row) {
    const value = of(row)?.[key];
    return typeof value === "number" ? sign * value : null;
  },
  gap: (row) => gapOf(of(row)),
});

/** @type {(now: number | null | undefined, then: number | null | undefined, written: (value: number) => string) => unknown} */
function change(now, then, written) {
  if (typeof then !== "number") return t("not recorded");
  if (typeof now !== "number" || then <= 0 || now < 0) return written(then);
  const step = Math.round((100 * (now - then)) / then);
  return `${written(then)} (${step > 0 ? "+" : step < 0 ? "−" : "±"}${number(Math.abs(step), 0)} %)`;
}

/** Return the cells for the energy and the money of a line. @type {(line: Pick<Line, "of">, loaded: Loaded) => unknown} */
function figures({ of }, { bill, earlier }) {
  const amount = of(bill.total);
  const then = earlier && of(earlier.bill.total);
  const inMoney = (/** @type {Amount | undefined} */ one) =>
    typeof one?.money === "number" ? money(one.money, bill.currency) : nothing;
  const before = amount?.kwh === null && !amount.missing_s ? "" : change(amount?.kwh, then?.kwh, energy);
  const compared = html`<td class="number earlier small then">${before}</td>
    <td class="number earlier small">${inMoney(then)}</td>`;
  return html`<td class="number">${typeof amount?.kwh === "number" ? html`<b>${energy(amount.kwh)}</b>` : nothing}</td>
    <td class="number">${inMoney(amount)}</td>
    ${earlier ? compared : nothing}`;
}

/** Return what is missing of an amount. @param {Amount | undefined} amount */
function remarks(amount) {
  const lacksPrice = amount?.unpriced_kwh && amount.money !== null && t("partly without a price");
  return [gapOf(amount), lacksPrice].filter(Boolean).join(", ");
}

/** Say what the amount to pay leaves out. @param {Row} total */
function omissions(total) {
  const [bought, sold] = [IMPORT.of(total), FEED_IN.of(total)];
  const lacksEarnings =
    sold?.unpriced_kwh && t("{energy} fed in without a price", { energy: energy(sold.unpriced_kwh) });
  return [remarks(bought), lacksEarnings].filter(Boolean).join(", ");
}

/** @type {(line: Line, loaded: Loaded, name?: unknown, detail?: string) => unknown} */
function tableRow(line, loaded, name = line.title, detail = "") {
  const then = loaded.earlier && line.of(loaded.earlier.bill.total);
  const gapThen = typeof then?.kwh === "number" && then.missing_s && `${t("Compared period")}: ${gapOf(then)}`;
  const remark = [remarks(line.of(loaded.bill.total)), gapThen].filter(Boolean).join("; ");
  return html`<tr>
    <th scope="row" data-colour=${line.colour || "none"}><span class="key">${name}</span></th>
    ${figures(line, loaded)}
    ${
      detail || remark
        ? html`<td class="remark small">
            <span class="quiet">${detail}</span> <span class="gap-note">${remark}</span>
          </td>`
        : nothing
    }
  </tr>`;
}

/** @param {Loaded} loaded */
function headline({ bill: { total, currency, tariffs }, earlier }) {
  const then = earlier?.bill.total;
  /** @type {(label: string, text: string, before?: unknown) => unknown} */
  const figure = (label, text, before) =>
    html`<div>
      <dt>${label}</dt>
      <dd>${text}${before ? html`<span class="earlier small">${before}</span>` : nothing}</dd>
    </div>`;
  const { balance, self_sufficiency: share } = total;
  const lacksPrice = balance === null && tariffs.length && IMPORT.of(total)?.kwh;
  const omitted = balance !== null && omissions(total);
  const note = lacksPrice ? t("No price is known for this period.") : omitted && `${t("Incomplete")}: ${omitted}`;
  const remark = note ? html`<p class="gap-note small omitted">${note}</p>` : nothing;
  if (balance === null && share === null) return remark;
  const sign = (balance ?? 0) < 0 ? -1 : 1;
  const inMoney = (/** @type {number} */ value) => money(value, currency);
  const before = typeof then?.balance === "number" && change(sign * (balance ?? 0), sign * then.balance, inMoney);
  const shareBefore = typeof then?.self_sufficiency === "number" && percent(then.self_sufficiency);
  return html`<dl class="figures headline">
      ${balance === null ? nothing : figure(sign < 0 ? t("In credit") : t("To pay"), inMoney(sign * balance), before)}
      ${share === null ? nothing : figure(t("Self-sufficiency"), percent(share), shareBefore)}
    </dl>
    ${remark}`;
}

/** Return the rows of a file with all that the page shows. @param {Loaded} loaded */
export function sheetOf(loaded) {
  const { bill, earlier } = loaded;
  const consumers = consumersOf(bill).map((line) => ({
    ...line,
    title: [line.title, line.meter.room].filter(Boolean).join(", "),
  }));
  const lines = [...flowsOf(loaded), CONSUMPTION, ...consumers, UNEXPLAINED].filter((line) => line.of(bill.total));
  const totals = [bill.total, ...(earlier ? [earlier.bill.total] : [])];
  /** @type {[string, (row: Row) => number | string | null | undefined][]} */
  const columns = [];
  for (const { title, of } of lines) {
    columns.push([`${title} (kWh)`, (row) => of(row)?.kwh]);
    const hasMoney = totals.some((total) => typeof of(total)?.money === "number");
    if (hasMoney) columns.push([`${title} (${bill.currency})`, (row) => of(row)?.money]);
  }
  if (totals.some(({ fee }) => fee)) columns.push([`${t("Monthly fee")} (${bill.currency})`, (row) => row.fee]);
  if (totals.some(({ balance }) => balance !== null)) {
    columns.push([`${t("To pay")} (${bill.currency})`, (row) => row.balance]);
  }
  const measured = lines.filter((line) => line !== CONSUMPTION && line !== UNEXPLAINED);
  const notes = (/** @type {Row} */ row) =>
    measured.flatMap(({ title, of }) => (remarks(of(row)) ? [`${title}: ${remarks(of(row))}`] : [])).join("; ");
  columns.push([t("Gaps"), notes]);
  const cells = (/** @type {Row} */ row) => columns.map(([, value]) => value(row));
  const rowsOf = (/** @type {Bill} */ { by, rows, total }) => [
    ...rows
      .filter(({ start }) => Date.parse(start) <= live.now())
      .map((row) => [(by === "hour" ? timeCell : dayCell)(row.start), ...cells(row)]),
    [t("Together"), ...cells(total)],
  ];
  return [[t("From"), ...columns.map(([name]) => name)], ...rowsOf(bill), ...(earlier ? rowsOf(earlier.bill) : [])];
}

/** The two cards of a bill, below the choice of its period. */
export class BillView {
  #loader;
  #sources = new Chart();
  #devices = new Chart();
  #showsMoney = false;

  /** @param {import("./loader.js").Loader} loader */
  constructor(loader) {
    this.#loader = loader;
  }

  /** @param {Loaded} loaded */
  draw(loaded) {
    const { bill, earlier } = loaded;
    const { problem, isBehind } = this.#loader;
    const notices = [problem, ...bill.problems.map((text) => explained(t(text)))].filter(Boolean);
    const comparison = earlier?.isCut
      ? t("In small print: {period}, up to the same time.", { period: title(earlier.period) })
      : earlier && t("In small print: {period}.", { period: title(earlier.period) });
    return html`<div class="card period-card">
        ${control({ usual: USUAL_PERIOD, compares: true, download: () => this.#download() })}
        ${comparison ? html`<p class="quiet small">${comparison}</p>` : nothing}
      </div>
      ${notices.map((text) => html`<p class="notice">${text}</p>`)}
      <div class="stack bill" aria-busy=${isBehind} ?hidden=${isBehind && !!problem}>
        ${this.#flows(loaded)} ${this.#consumers(loaded)}
      </div>`;
  }

  async #download() {
    const loaded = await this.#loader.settled();
    if (loaded) await download(`${t("Energy")} ${fixedName(loaded.period)}`, sheetOf(loaded));
  }

  /** @param {Loaded} loaded */
  #flows(loaded) {
    const { bill, earlier } = loaded;
    const lines = flowsOf(loaded);
    if (!lines.length) return nothing;
    const { total, currency } = bill;
    const inMoney = (/** @type {number} */ value) => money(Math.abs(value), currency);
    /** @type {Layer} */
    const fee = { title: t("Monthly fee"), colour: "quiet", value: (row) => row.fee, gap: () => "" };
    const paid = lines.filter((line) => line === IMPORT || line === FEED_IN).map((line) => layerOf(line, "money"));
    const hasMoney = total.balance !== null;
    const view =
      this.#showsMoney && hasMoney
        ? { title: t("Cost over time"), layers: [fee, ...paid], unit: currency, written: inMoney }
        : {
            title: t("Energy over time"),
            layers: lines.map((line) => layerOf(line)),
            unit: "kWh",
            written: (/** @type {number} */ value) => energy(Math.abs(value)),
          };
    const grid = bill.meters.find(({ role }) => role === "meter");
    const link = grid && html`<a href=${href(grid.path) + suffix()}>${IMPORT.title}</a>`;
    const amounts = lines.map((line) => line.of(total));
    const feeOf = (/** @type {Row} */ row) => ({ ...NO_AMOUNT, money: row.fee });
    return html`<section class="card" aria-label=${t("Bill")}>
      <h2>${t("Bill")}<span class="fill"></span>${hasMoney ? this.#switch() : nothing}</h2>
      ${headline(loaded)} ${this.#sources.draw(view, bill, earlier?.bill)}
      <table class="lines">
        <tbody>
          ${lines.map((line) => tableRow(line, loaded, line === IMPORT ? link : undefined))}
          ${CONSUMPTION.of(total) ? tableRow(CONSUMPTION, loaded) : nothing}
          ${total.fee ? tableRow({ ...fee, of: feeOf }, loaded) : nothing}
        </tbody>
      </table>
      ${this.#footnote(bill, amounts)}
    </section>`;
  }

  /** @type {(bill: Bill, amounts: (Amount | undefined)[]) => unknown} */
  #footnote({ total }, amounts) {
    let text = "";
    if (amounts.every((amount) => amount?.kwh === null)) {
      text = t("Nothing is recorded in this period. Totals need the series agent.");
    } else if (amounts.some((amount) => amount?.is_booked)) {
      text = t("Where nothing was recorded yet, these are the energy manager's own sums, which do not show gaps.");
    } else if (FEED_IN.of(total)?.kwh && !CONSUMPTION.of(total)) {
      text = t("The house's own use is unknown, because no meter measures what it produces.");
    }
    return text ? html`<p class="quiet small">${text}</p>` : nothing;
  }

  #switch() {
    const button = (/** @type {boolean} */ showsMoney, /** @type {string} */ label) => {
      const show = () => {
        this.#showsMoney = showsMoney;
        changed();
      };
      return html`<button aria-pressed=${showsMoney === this.#showsMoney} @click=${show}>${label}</button>`;
    };
    return html`<span class="group">${button(false, "kWh")}${button(true, t("Cost"))}</span>`;
  }

  /** @param {Loaded} loaded */
  #consumers(loaded) {
    const { bill, earlier } = loaded;
    const lines = consumersOf(bill);
    if (!lines.length) return nothing;
    const { total } = bill;
    const rest = UNEXPLAINED.of(total);
    const recorded = lines.filter((line) => typeof line.of(total)?.kwh === "number");
    const layers = [...recorded, ...(rest ? [UNEXPLAINED] : [])].map((line) => layerOf(line));
    const view = { title: t("Devices over time"), layers, unit: "kWh", written: energy };
    const row = (/** @type {(typeof lines)[0]} */ line) => {
      const { path, counter, room, power: paths } = line.meter;
      const watts = wattsAt(paths);
      const detail = [room, watts === null ? "" : power(watts)].filter(Boolean).join(", ");
      return tableRow(line, loaded, html`<a href=${href(counter ?? path) + suffix()}>${line.title}</a>`, detail);
    };
    const together = { title: t("Together"), colour: "", of: (/** @type {Row} */ { flows }) => flows.metered };
    const isTooMuch = (rest?.kwh ?? 0) < -0.005 && !rest?.missing_s;
    const hasSun = bill.meters.some(({ role }) => role === "solar") && typeof together.of(total)?.money === "number";
    return html`<section class="card costs" aria-label=${t("Devices")}>
      <h2>${t("Devices")}</h2>
      ${this.#devices.draw(view, bill, earlier?.bill)}
      <table class="lines">
        <tbody>
          ${lines.map(row)}
        </tbody>
        <tfoot>
          ${lines.length > 1 && recorded.length ? tableRow(together, loaded) : nothing}
          ${rest ? tableRow(UNEXPLAINED, loaded) : nothing}
        </tfoot>
      </table>
      ${
        isTooMuch
          ? html`<p class="quiet small">
              ${t("The devices add up to more than the house. If one meter includes another, leave it out under Meters.")}
            </p>`
          : nothing
      }
      ${hasSun ? html`<p class="quiet small">${t("At the price of power from the grid, also while the sun shines.")}</p>` : nothing}
      ${recorded.length || IMPORT.of(total) ? nothing : this.#footnote(bill, [])}
    </section>`;
  }
}
