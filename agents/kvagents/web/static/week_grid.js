// The grid of a week: seven bars whose slots a finger drags, and the times of one day as fields.

import { changed, focusSoon } from "./live.js";
import { confirm, icon } from "./parts.js";
import { stepped, toShown } from "./units.js";
import { dayName, number, spoken, withClock } from "./values.js";
import { html, live as bound, nothing, repeat } from "./vendor/lit.js";
import { household, t } from "./words.js";

/** @typedef {import("./week.js").Slot} Slot */
/** @typedef {import("./values.js").About} About */

const DAYS = [0, 1, 2, 3, 4, 5, 6];
const DAY_MIN = 24 * 60;
const SNAP_MIN = 15;
/** A finger takes hold of a slot's beginning from this far away. */
const REACH_PX = 22;
const SLOP_PX = 4;
/** A shorter slot has no room for its label. */
const LABELLED_MIN = 130;

/** @param {string} time */
export const minutesOf = (time) => Number(time.slice(0, 2)) * 60 + Number(time.slice(3, 5));
const timeOf = (/** @type {number} */ minutes) => [Math.floor(minutes / 60), minutes % 60].map((part) => String(part).padStart(2, "0")).join(":");
const share = (/** @type {number} */ minutes) => `${(100 * minutes) / DAY_MIN}%`;
const inOrder = (/** @type {Slot} */ a, /** @type {Slot} */ b) => a.day - b.day || minutesOf(a.time) - minutesOf(b.time);

/**
 * The control for one value of a week.
 * @param {string} label
 * @param {any} value
 * @param {About} what
 * @param {(value: any) => void} give
 */
export function valueControl(label, value, what, give) {
  if (typeof value === "boolean") {
    return html`<span class="slot-value"><b>${spoken(value, what)}</b>
      <input type="checkbox" role="switch" class="switch" aria-label=${label} .checked=${bound(value)} @change=${(/** @type {any} */ event) => give(event.target.checked)} /></span>`;
  }
  if (what.options.length) {
    return html`<select class="slot-value" aria-label=${label} @change=${(/** @type {any} */ event) => give(event.target.value)}>
      ${what.options.map((option) => html`<option value=${option} .selected=${bound(option === String(value))}>${option}</option>`)}</select>`;
  }
  if (typeof value !== "number") return html`<input class="slot-value" aria-label=${label} .value=${value} @change=${(/** @type {any} */ event) => give(event.target.value)} />`;
  const by = (/** @type {number} */ direction) => () => give(stepped(value, direction, what, what.unit === "%" ? 5 : 1));
  return html`<span class="slot-value steps">
    <button aria-label=${t("Lower {name}", { name: label })} @click=${by(-1)}>−</button>
    <b aria-live="polite">${spoken(value, what)}</b>
    <button aria-label=${t("Raise {name}", { name: label })} @click=${by(1)}>+</button>
  </span>`;
}

/** An editable copy of a week's slots. */
export class WeekGrid {
  /** @type {Slot[]} */
  slots = [];
  isEdited = false;
  /** The day whose times are shown as fields. */
  day = 0;
  /** @type {{slot: Slot, x: number, from: number, hasMoved: boolean} | null} */
  #drag = null;

  /** Start again from these slots. @param {Slot[]} slots */
  reset(slots) {
    this.slots = slots.map((slot) => ({ ...slot }));
    this.isEdited = false;
  }

  #edited() {
    this.isEdited = true;
    changed();
  }

  /** @param {number} day */
  #of(day) {
    return this.slots.filter((slot) => slot.day === day).sort(inOrder);
  }

  /** The value with which a day begins, from the last slot before it. @param {number} day */
  #overnight(day) {
    const sorted = [...this.slots].sort(inOrder);
    return (sorted.findLast((slot) => slot.day < day) ?? sorted.at(-1))?.value;
  }

  /** Say what keeps the week from being saved, if anything does. */
  get mistake() {
    const twice = [...this.slots].sort(inOrder).find((slot, at, all) => at && !inOrder(slot, all[at - 1]));
    return twice ? t("{day} has {time} twice.", { day: dayName(twice.day, "long"), time: withClock(twice.time) }) : "";
  }

  // -- dragging --------------------------------------------------------------------------------------------------

  /** @param {any} event @param {number} day */
  #grab(event, day) {
    const { left, width } = event.currentTarget.getBoundingClientRect();
    const distance = (/** @type {Slot} */ slot) => Math.abs(left + (width * minutesOf(slot.time)) / DAY_MIN - event.clientX);
    const [slot] = this.#of(day).sort((a, b) => distance(a) - distance(b));
    if (!slot || distance(slot) > REACH_PX) return;
    this.#drag = { slot, x: event.clientX, from: minutesOf(slot.time), hasMoved: false };
    event.currentTarget.setPointerCapture(event.pointerId);
  }

  /** @param {any} event */
  #move(event) {
    const drag = this.#drag;
    if (!drag || (!drag.hasMoved && Math.abs(event.clientX - drag.x) < SLOP_PX)) return;
    drag.hasMoved = true;
    const wanted = drag.from + ((event.clientX - drag.x) * DAY_MIN) / event.currentTarget.getBoundingClientRect().width;
    const others = this.#of(drag.slot.day).filter((slot) => slot !== drag.slot).map((slot) => minutesOf(slot.time));
    const earliest = Math.min(drag.from, Math.max(-SNAP_MIN, ...others.filter((one) => one < drag.from)) + SNAP_MIN);
    const latest = Math.max(drag.from, Math.min(DAY_MIN, ...others.filter((one) => one > drag.from)) - SNAP_MIN);
    drag.slot.time = timeOf(Math.min(latest, Math.max(earliest, Math.round(wanted / SNAP_MIN) * SNAP_MIN)));
    changed();
  }

  /** @param {number} day */
  #release(day) {
    if (this.#drag && minutesOf(this.#drag.slot.time) !== this.#drag.from) this.isEdited = true;
    this.#drag = null;
    this.day = day;
    changed();
  }

  /** The browser cancels a pointer when the finger scrolls the page instead. */
  #cancel() {
    if (this.#drag) this.#drag.slot.time = timeOf(this.#drag.from);
    this.#drag = null;
    changed();
  }

  // -- editing a day ---------------------------------------------------------------------------------------------

  /** Split the day's longest slot. */
  #add() {
    const own = this.#of(this.day);
    const ends = [0, ...own.map((slot) => minutesOf(slot.time)), DAY_MIN];
    const gaps = ends.slice(1).map((end, at) => ({ middle: (ends[at] + end) / 2, length: end - ends[at], value: own[at - 1]?.value ?? this.#overnight(this.day) }));
    const { middle, value } = gaps.reduce((longest, gap) => (gap.length > longest.length ? gap : longest));
    const slot = { day: this.day, time: timeOf(Math.floor(middle / SNAP_MIN) * SNAP_MIN), value };
    this.slots = [...this.slots, slot].sort(inOrder);
    this.#edited();
    focusSoon(`.day-times li:nth-child(${this.#of(this.day).indexOf(slot) + 1}) input`);
  }

  /** @param {Slot} slot */
  #remove(slot) {
    this.slots = this.slots.filter((one) => one !== slot);
    this.#edited();
    focusSoon(".add-time");
  }

  async #copy() {
    const chosen = new Set();
    const tick = (/** @type {number} */ day) => (/** @type {any} */ event) => chosen[event.target.checked ? "add" : "delete"](day);
    const box = (/** @type {number} */ day) => html`<label><input type="checkbox" @change=${tick(day)} />${dayName(day, "long")}</label>`;
    const title = t("Copy {day} to", { day: dayName(this.day, "long") });
    if (!(await confirm(title, html`<div class="ticks">${DAYS.filter((day) => day !== this.day).map(box)}</div>`, t("Copy"))) || !chosen.size) return;
    const copies = [...chosen].flatMap((day) => this.#of(this.day).map((slot) => ({ ...slot, day })));
    this.slots = [...this.slots.filter((slot) => !chosen.has(slot.day)), ...copies].sort(inOrder);
    this.#edited();
  }

  // -- drawing ---------------------------------------------------------------------------------------------------

  /** How strongly a value is coloured, from 0 to 1. @param {any} value */
  #strength(value) {
    const all = [...new Set(this.slots.map((slot) => slot.value))];
    if (typeof value === "boolean") return Number(value);
    if (typeof value !== "number") return all.sort().indexOf(value) / Math.max(1, all.length - 1);
    const [low, high] = [Math.min(...all), Math.max(...all)];
    return high > low ? (value - low) / (high - low) : 0.5;
  }

  /**
   * @param {number} day
   * @param {About} what
   * @param {boolean} mayEdit
   * @param {{day: number, minutes: number} | null} now
   */
  #bar(day, what, mayEdit, now) {
    const own = this.#of(day);
    const starts = [{ time: "00:00", value: this.#overnight(day) }, ...own];
    const piece = (/** @type {{time: string, value: any}} */ { time, value }, /** @type {number} */ at) => {
      const length = (own[at] ? minutesOf(own[at].time) : DAY_MIN) - minutesOf(time);
      const label = typeof value === "number" ? `${number(toShown(value, what), null)}${what.unit.startsWith("°") ? "°" : ""}` : value === false ? "" : spoken(value, what);
      return html`<span class="piece" .style=${`left: ${share(minutesOf(time))}; width: ${share(length)}; --strength: ${this.#strength(value)}`}>${length >= LABELLED_MIN ? label : nothing}</span>`;
    };
    const handle = (/** @type {Slot} */ slot) =>
      html`<span class="handle" data-time=${slot.time} .style=${`left: ${share(minutesOf(slot.time))}`}>${this.#drag?.hasMoved && this.#drag.slot === slot ? html`<b>${withClock(slot.time)}</b>` : nothing}</span>`;
    return html`<button class="plain day-name" aria-pressed=${day === this.day} @click=${() => this.#release(day)}><span aria-hidden="true">${dayName(day)}</span><span class="hidden-text">${dayName(day, "long")}</span></button>
      <div class="bar ${day === this.day ? "chosen" : ""}" data-day=${day} aria-hidden="true"
        @pointerdown=${(/** @type {any} */ event) => mayEdit && this.#grab(event, day)} @pointermove=${(/** @type {any} */ event) => this.#move(event)}
        @pointerup=${() => this.#release(day)} @pointercancel=${() => this.#cancel()}>
        <div class="pieces">${starts.map(piece)}</div>
        ${now?.day === day ? html`<span class="now" .style=${`left: ${share(now.minutes)}`}></span>` : nothing} ${mayEdit ? own.map(handle) : nothing}
      </div>`;
  }

  /** @param {Slot} slot @param {About} what @param {boolean} mayEdit */
  #row(slot, what, mayEdit) {
    if (!mayEdit) return html`<li><span>${withClock(slot.time)}</span><b>${spoken(slot.value, what)}</b></li>`;
    const give = (/** @type {Partial<Slot>} */ change) => (Object.assign(slot, change), this.#edited());
    const name = t("the value from {time}", { time: withClock(slot.time) });
    return html`<li>
      <input type="time" aria-label=${t("From")} .value=${slot.time} @change=${(/** @type {any} */ { target }) => target.value && give({ time: target.value })}
        @blur=${(/** @type {any} */ { target }) => (target.value = slot.time)} />
      ${valueControl(name, slot.value, what, (value) => give({ value }))}
      <button class="plain icon-only" ?disabled=${this.slots.length < 2} aria-label=${t("Remove {name}", { name: withClock(slot.time) })} @click=${() => this.#remove(slot)}>${icon("remove")}</button>
    </li>`;
  }

  /**
   * @param {About} what describes the values
   * @param {boolean} mayEdit
   * @param {{day: number, minutes: number} | null} now
   */
  draw(what, mayEdit, now) {
    const own = this.slots.filter((slot) => slot.day === this.day); // not sorted, so that a field stays where it is typed in
    return html`<div class="week">
      <div class="week-grid">
        <div class="hours quiet" aria-hidden="true">${[0, 6, 12, 18, 24].map((hour) => html`<span>${household?.twelve_hours ? withClock(`${hour}:00`).replace(":00", "") : hour}</span>`)}</div>
        ${DAYS.map((day) => this.#bar(day, what, mayEdit, now))}
      </div>
      <div class="week-day" role="group" aria-labelledby="week-day">
        <h3 id="week-day">${dayName(this.day, "long")}</h3>
        <ol class="day-times">${repeat(own, (/** @type {Slot} */ slot) => slot, (/** @type {Slot} */ slot) => this.#row(slot, what, mayEdit))}</ol>
        ${mayEdit ? html`<div class="actions"><button class="add-time" @click=${() => this.#add()}>${icon("add")}${t("Add a time")}</button>
          <button @click=${() => this.#copy()}>${icon("copy")}${t("Copy day")}</button></div>` : nothing}
      </div>
    </div>`;
  }
}
