// The meters of the house: their present power, and the owner's choice of what each measures.

import { changed, live } from "../../live.js"; // web/static; this file is served below pages/NAME
import { perform } from "../../saving.js";
import { may } from "../../session.js";
import { html, live as bound, nothing } from "../../vendor/lit.js";
import { t } from "../../words.js";
import { wattsAt } from "./amounts.js";
import { nameOf } from "./bill.js";
import { houseFlow } from "./flow.js";
import { SETTINGS, withRole } from "./settings.js";
import { changeSettings } from "./tariff.js";

/** @typedef {import("./loader.js").Bill} Bill */
/** @typedef {import("./loader.js").Meter} Meter */
/** @typedef {import("./settings.js").Entry} Entry */
/** @typedef {import("./settings.js").Role} Role */

const ROLES = { consumers: t("Consumer"), solar: t("Solar"), battery: t("Battery"), ignored: t("Leave out") };

/** @param {Meter} meter */
const fullName = (meter) => [nameOf(meter), meter.room].filter(Boolean).join(", ");

/** Draw the present flow of a house that has no energy manager. @param {Bill} bill */
export function presentFlow({ meters }) {
  const powersOf = (/** @type {Role} */ role) => meters.filter((one) => one.role === role).flatMap((one) => one.power);
  const [grid, solar, battery] = [powersOf("meter"), powersOf("solar"), powersOf("battery")];
  if (!grid.length) return nothing;
  const sun = solar.length ? wattsAt(solar) : undefined;
  const now = {
    grid: wattsAt(grid),
    pv: typeof sun === "number" ? Math.abs(sun) : sun,
    battery: battery.length ? wattsAt(battery) : undefined,
  };
  const sum = (now.grid ?? 0) + (now.pv ?? 0) + (now.battery ?? 0);
  return houseFlow({ ...now, house: Object.values(now).includes(null) || sum < 0 ? null : sum });
}

/** The choices that are being saved, by the id of their field. @type {Map<string, string>} */
const saving = new Map();

/** @type {(id: string, value: string, change: (entry: Entry) => Entry) => Promise<void>} */
async function choose(id, value, change) {
  saving.set(id, value);
  if (!(await perform(id, () => changeSettings(change, t("Saved the meters."))))) saving.delete(id);
  changed();
}

/**
 * Draw a list that keeps a new choice until the bill has followed, and goes back if it is not saved.
 * @param {string} id
 * @param {[string, string][]} options each value with its title
 * @param {string} stored
 * @param {(value: string, entry: Entry) => Entry} change
 */
function select(id, options, stored, change) {
  if (saving.get(id) === stored) saving.delete(id);
  const shown = saving.get(id) ?? stored;
  const option = (/** @type {[string, string]} */ [value, title]) =>
    html`<option value=${value} ?selected=${value === shown} .selected=${bound(value === shown)} ?disabled=${!value}>
      ${title}
    </option>`;
  const onChange = (/** @type {Event} */ event) => {
    const { value } = /** @type {HTMLSelectElement} */ (event.target);
    return choose(id, value, (entry) => change(value, entry));
  };
  return html`<select id=${id} @change=${onChange}>
    ${options.map(option)}
  </select>`;
}

/** Ask which meter is the grid's. @param {Bill} bill */
export function gridQuestion({ meters }) {
  const grid = meters.find((meter) => meter.role === "meter" && !meter.is_assumed);
  const stored = grid?.path ?? (live.get(SETTINGS)?.value?.meter === false ? "none" : "");
  /** @type {[string, string][]} */
  const options = [["none", t("The house has no such meter")]];
  for (const meter of meters) options.push([meter.path, fullName(meter)]);
  if (!stored) options.unshift(["", t("Choose …")]);
  const change = (/** @type {string} */ path, /** @type {Entry} */ entry) => {
    const meter = meters.find((one) => one.path === path);
    return meter ? withRole(entry, meter, "meter") : { ...entry, meter: false };
  };
  return html`<div class="field meter-question">
    <label for="grid-meter">${t("Which meter measures the whole house?")}</label>
    ${select("grid-meter", options, stored, change)}
  </div>`;
}

/** Draw the choices for all meters. That of the grid is left out unless it `asksForGrid`. @type {(bill: Bill, asksForGrid: boolean) => unknown} */
export function metersCard(bill, asksForGrid) {
  const others = bill.meters.filter(({ role }) => role !== "meter");
  if (!may("write", SETTINGS) || !(asksForGrid || others.length)) return nothing;
  const item = (/** @type {Meter} */ meter) => {
    const id = `role-${meter.path}`;
    const change = (/** @type {string} */ role, /** @type {Entry} */ entry) =>
      withRole(entry, meter, /** @type {Role} */ (role));
    return html`<li>
      <label for=${id}>${fullName(meter)}</label>${select(id, Object.entries(ROLES), meter.role, change)}
    </li>`;
  };
  return html`<section class="card meters" aria-label=${t("Meters")}>
    <h2>${t("Meters")}</h2>
    ${asksForGrid ? gridQuestion(bill) : nothing}
    ${
      others.length
        ? html`<details>
            <summary>${t("What the other meters measure")}</summary>
            <ul>
              ${others.map(item)}
            </ul>
          </details>`
        : nothing
    }
  </section>`;
}
