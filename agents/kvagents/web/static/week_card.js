// The week on a device's page: its grid, saving it, an absence, and the first week of a device that has none.

import { ask, condition, place } from "./api.js";
import { call, offerUndo, saveDraft } from "./edits.js";
import { focusSoon, live } from "./live.js";
import { entered, icon, lookOf } from "./parts.js";
import { Refusal, form, perform } from "./saving.js";
import { mayMakeRules } from "./session.js";
import { setpointsOf } from "./states.js";
import { about, spoken } from "./values.js";
import { html, nothing, render } from "./vendor/lit.js";
import { localTime } from "./week.js";
import { WeekGrid, minutesOf, valueControl } from "./week_grid.js";
import { TIME_OF_DAY, locale, t } from "./words.js";

/** @typedef {import("./devices.js").Device} Device */
/** @typedef {import("./values.js").About} About */
/** @typedef {import("./week.js").Slot} Slot */

const DAY_MS = 86_400_000;
const DAY_KEYS = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"];
const BACK_AT = "16:00";

/** The day of the week of a local time, Monday being 0. @param {string} local */
const dayOf = (local) => (new Date(`${local}Z`).getUTCDay() + 6) % 7;

/**
 * The part of a device that can follow a week. Among several setpoints, it is the one that is open, or that the mode chooses.
 * @param {Device | undefined} device
 * @param {string} path of the part that is open
 */
function followerOf(device, path) {
  const all = device?.parts.filter((one) => one.kind === "setpoint" && one.isEveryday) ?? [];
  const meant = device?.setpoints ? setpointsOf(device) : all.filter((one) => all.length === 1 || one.name === "setpoint");
  const part = all.find((one) => one.path === path) ?? (meant.length === 1 ? meant[0] : device?.main);
  if (!device?.isEveryday || !part || !["setpoint", "light", "switch", "fan"].includes(part.kind)) return undefined;
  const { writes, letsIn, source } = about(part.path);
  return writes && !letsIn && source?.accepts !== "action" ? part : undefined;
}

/**
 * The times that are proposed for a new week.
 * @param {About} what
 * @param {string} type of the device
 * @returns {Slot[]}
 */
function proposal(what, type) {
  const within = (/** @type {number} */ value) => Math.min(what.max ?? Infinity, Math.max(what.min ?? -Infinity, value));
  const isNumber = what.kind?.type === "number" || !!what.unit;
  /** @type {Record<string, any>} */
  let times = type === "valve" ? { "06:00": true, "06:20": false } : { "18:00": true, "23:00": false };
  if (what.options.length) times = { "06:00": what.options[0], "22:00": what.options.at(-1) };
  else if (isNumber) times = what.unit === "°F" ? { "06:00": within(70), "22:00": within(63) } : { "06:00": within(21), "22:00": within(17) };
  return DAY_KEYS.flatMap((_, day) => Object.entries(times).map(([time, value]) => ({ day, time, value })));
}

export class WeekCard {
  #grid = new WeekGrid();
  /** The path of the week. It is empty while the device has none. */
  #path = "";
  /** The dots of the week that the grid was filled from. @type {string[] | null} */
  #dots = null;
  #isNew = false;
  #follower = "";
  #hasChosenDay = false;

  /** The paths that must be watched. */
  related() {
    return this.#path ? [this.#path] : [];
  }

  /** Fill the grid from the week, unless it has edits. @param {import("./live.js").Row | undefined} row */
  #follow(row) {
    if (this.#grid.isEdited || String(this.#dots) === String(row?.dots ?? [])) return;
    this.#grid.reset(row?.week?.slots ?? []);
    this.#dots = row?.dots ?? [];
  }

  /** @param {Slot[]} slots @param {import("./week.js").Away | undefined} away @param {string[]} dots */
  async #put(slots, away, dots) {
    const written = await ask(`weeks/${place(this.#path)}`, { method: "PUT", body: { slots, away }, headers: condition(dots) });
    if (String(dots) === String(this.#dots) && this.#grid.isEdited) this.#dots = [written.dot];
    offerUndo(t("Changed {name}.", about(this.#path)), written.undo, t("Saved."));
  }

  async #save() {
    const put = () => this.#put(this.#grid.slots, live.get(this.#path)?.week?.away, this.#dots ?? []);
    await saveDraft(this.#path, put, ({ dots }) => (this.#dots = dots));
    this.#grid.isEdited = this.#isNew = false;
    focusSoon(".day-name[aria-pressed=true]");
  }

  /** @param {Device} device @param {string} path of the part that will follow it */
  async #create(device, path) {
    const times = (/** @type {number} */ day) => Object.fromEntries(this.#grid.slots.filter((slot) => slot.day === day).map((slot) => [slot.time, slot.value]));
    const week = Object.fromEntries(DAY_KEYS.map((key, day) => [key, times(day)]).filter(([, own]) => Object.keys(own).length));
    const body = { path, week, name: t("{name} week", device), zone: Intl.DateTimeFormat().resolvedOptions().timeZone };
    this.#path = (await call("rules.week", body, () => t("Created {name}.", body), { toast: t("Saved.") })).path;
    this.#discard();
  }

  /** Drop the week of a setpoint that the thermostat's mode no longer chooses. */
  #forget() {
    this.#path = "";
    this.#dots = null;
    this.#grid.isEdited = this.#isNew = false;
  }

  #discard() {
    this.#grid.isEdited = this.#isNew = false;
    this.#dots = null;
    focusSoon(".week-card button");
  }

  /** @param {About} what @param {string} type */
  #propose(what, type) {
    this.#grid.reset(proposal(what, type));
    this.#grid.isEdited = this.#isNew = true;
    focusSoon(".day-name[aria-pressed=true]");
  }

  /** @param {import("./week.js").Away | undefined} away */
  #setAway(away) {
    const row = live.get(this.#path);
    return this.#put(row?.week?.slots ?? [], away, row?.dots ?? []);
  }

  /** @param {import("./week.js").Week} week @param {About} what */
  async #askAway(week, what) {
    const now = localTime(live.now(), week.zone);
    const sunday = localTime(live.now() + (6 - dayOf(now) || 7) * DAY_MS, week.zone).slice(0, 10);
    const all = week.slots.map((slot) => slot.value);
    let value = typeof all[0] === "number" ? Math.min(...all) : typeof all[0] === "boolean" ? false : all.at(-1);
    const meanwhile = document.createElement("div");
    const drawValue = () => render(valueControl(t("the value meanwhile"), value, what, (next) => ((value = next), drawValue())), meanwhile);
    drawValue();
    const fields = html`<div class="field"><label for="away-end">${t("Back on")}</label><input id="away-end" type="datetime-local" min=${now} value="${sunday}T${BACK_AT}" /></div>
      <div class="field"><b>${t("Meanwhile")}</b>${meanwhile}</div>`;
    const save = async () => {
      const end = entered("away-end");
      if (end <= localTime(live.now(), week.zone)) throw new Refusal(t("Choose a time in the future."));
      await this.#setAway({ begin: now, end, value });
    };
    await form({ title: t("Away"), fields, yes: t("Save"), save });
  }

  /** @param {import("./week.js").Away} away @param {About} what @param {boolean} mayEdit */
  #absence(away, what, mayEdit) {
    const time = new Date(`${away.end}Z`).toLocaleString(locale, { weekday: "long", day: "numeric", month: "short", ...TIME_OF_DAY, timeZone: "UTC" });
    return html`<p class="notice absence">${icon("away")}<span>${t("Away until {time}: {value}", { time, value: spoken(away.value, what) })}</span>
      ${mayEdit ? html`<button @click=${() => perform("week", () => this.#setAway(undefined))}>${t("We are back")}</button>` : nothing}</p>`;
  }

  /**
   * @param {string} path of the page
   * @param {Device | undefined} device
   */
  draw(path, device) {
    const following = device?.parts.find((part) => live.judged(part.path)?.follows);
    const follower = device?.setpoints ? (followerOf(device, path) ?? following) : (following ?? followerOf(device, path));
    if (device?.setpoints && this.#follower && follower?.path !== this.#follower) this.#forget();
    this.#follower = follower?.path ?? "";
    const isOwnPage = about(path).kindName === "week";
    this.#path = isOwnPage ? path : (live.judged(follower?.path ?? "")?.follows ?? this.#path);
    const row = live.get(this.#path);
    const [own, target] = [about(this.#path || path), about(follower?.path ?? path)];
    const hasOtherUnit = own.unit && target.unit && own.unit !== target.unit; // its rule converts
    const what = hasOtherUnit ? { ...own, kind: target.kind, kindName: target.kindName } : { ...target, min: own.min ?? target.min, max: own.max ?? target.max, step: own.step ?? target.step };
    const mayEdit = this.#isNew || !!own.writes;
    if (this.#path && !live.judged(this.#path)) return nothing;
    if (this.#path) this.#follow(row);
    if (!this.#isNew && !row?.week?.slots.length) {
      if (this.#path ? !mayEdit : !follower || !mayMakeRules()) return nothing;
      return html`<section class="card week-card"><h2>${t("Week")}<span class="fill"></span>
        <button @click=${() => this.#propose(what, device?.type ?? "")}>${icon("add")}${t("Set times")}</button></h2>
        <p class="quiet">${row?.week?.problem ?? t("Let it follow times for each day. Everyone in the family can move them.")}</p></section>`;
    }
    const week = row?.week;
    const local = localTime(live.now(), week?.zone);
    if (!this.#hasChosenDay) this.#grid.day = dayOf(local);
    this.#hasChosenDay = true;
    const save = () => perform("week", async () => this.#grid.isEdited && (!this.#path && device && follower ? this.#create(device, follower.path) : this.#save()));
    const colour = what.unit.startsWith("°") ? "orange" : lookOf(what.kindName).colour;
    return html`<section class="card week-card" data-colour=${colour}>
      <h2>${t("Week")}<span class="fill"></span>
        ${mayEdit && week?.zone && !week.away ? html`<button @click=${() => this.#askAway(week, what)}>${icon("away")}${t("Away until …")}</button>` : nothing}</h2>
      ${week?.away ? this.#absence(week.away, what, mayEdit) : nothing}
      ${week && !week.zone && !this.#isNew ? html`<p class="quiet small unfollowed">${t("No running rule follows this week at present.")}</p>` : nothing}
      ${this.#grid.draw(what, mayEdit, week?.zone ? { day: dayOf(local), minutes: minutesOf(local.slice(11)) } : null)}
      ${this.#grid.isEdited
        ? html`<div class="actions unsaved"><span class="fill" role="status">${this.#grid.mistake || t("Not saved yet")}</span>
            <button @click=${() => this.#discard()}>${t("Cancel")}</button><button class="main" ?disabled=${!!this.#grid.mistake} @click=${save}>${t("Save")}</button></div>`
        : nothing}
    </section>`;
  }
}
