// The fields of the rule editor: a device by its room, one of its parts, a value, a time, days and a duration.

import { colourOf, hexOf, isColour } from "../../colours.js"; // web/static; this file is served below pages/NAME
import { labelOf, roomsOf, spokenNames } from "../../devices.js";
import { toShown, toStored, unitOf } from "../../units.js";
import { keypadFor } from "../../words.js";

export const EVERY_DAY = [0, 1, 2, 3, 4, 5, 6];
const UNITS = { 1: "seconds", 60: "minutes", 3600: "hours" };

/**
 * @param {import("../../web/static/kvnode.js").Kv} kv
 * @param {() => import("../../web/static/devices.js").Device[]} devices
 * @param {() => void} edited
 */
export function choices(kv, devices, edited) {
  const { html, nothing, repeat, values, t } = kv;
  const on = (act) => (event) => (act(event.target.value, event.target), edited());
  let known = { devices: null, rooms: [], owners: new Map() };

  function house() {
    if (known.devices === devices()) return known;
    const owners = new Map(devices().flatMap((device) => device.parts.map((part) => [part.path, { device, part }])));
    known = { devices: devices(), rooms: roomsOf(devices().filter((device) => device.isEveryday)), owners };
    return known;
  }

  /** A list of `[value, title]`. */
  function select(label, options, chosen, give) {
    const option = ([value, title], at) => html`<option value=${at} .selected=${kv.bound(value === chosen)}>${title}</option>`;
    return html`<select aria-label=${label} @change=${on((at) => give(options[at][0]))}>${options.map(option)}</select>`;
  }

  /**
   * The devices that have a part that `fits`, room by room. Nothing is chosen at first.
   * `extra` returns further `[value, title]` for a room, and `ofHouse` has those for the whole house.
   */
  function deviceList({ id, name, label, fits, chosen, give, extra = () => [], ofHouse = [] }) {
    const names = spokenNames(devices());
    const owner = house().owners.get(chosen)?.device;
    const optionOf = (device) => {
      const first = device === owner ? { path: chosen } : device.parts.find((part) => part.isEveryday && fits(part, device));
      return first ? [[first.path, names.get(device.path)]] : [];
    };
    const ofRooms = house().rooms.map((room) => ({ room, options: [...room.devices.flatMap(optionOf), ...extra(room)] }));
    const groups = [{ room: { name: t("Whole house") }, options: ofHouse }, ...ofRooms].filter(({ options }) => options.length);
    const isListed = groups.some(({ options }) => options.some(([value]) => value === chosen));
    const option = ([value, title]) => html`<option value=${value} .selected=${kv.bound(value === chosen)}>${title}</option>`;
    return html`<select class="device" id=${id ?? nothing} name=${name ?? nothing} aria-label=${label ?? nothing} required @change=${on(give)}>
      ${isListed ? nothing : option([chosen ?? "", chosen ? (names.get(chosen) ?? chosen) : groups.length ? t("Choose …") : t("The house has no such device.")])}
      ${repeat(groups, ({ room }) => room.name, ({ room, options }) => html`<optgroup label=${room.name || t("No room yet")}>${options.map(option)}</optgroup>`)}
    </select>`;
  }

  /** The parts of the chosen device that fit, if there is a choice. */
  function partList(chosen, fits, give) {
    const { device } = house().owners.get(chosen) ?? {};
    const parts = device?.parts.filter((part) => part.path === chosen || (part.isEveryday && fits(part, device))) ?? [];
    return parts.length > 1 ? select(t("Part"), parts.map((part) => [part.path, labelOf(part)]), chosen, give) : nothing;
  }

  /** A list of the parts that fit, which returns to its `label` after each choice. `give` gets a path and its title. */
  function partMenu(label, fits, give) {
    const names = spokenNames(devices());
    const optionsOf = (device) => {
      const parts = device.parts.filter((part) => part.isEveryday && fits(part, device));
      const titleOf = (part) => (device.parts.length > 1 ? `${names.get(device.path)}: ${labelOf(part)}` : names.get(device.path));
      return parts.map((part) => html`<option value=${part.path}>${titleOf(part)}</option>`);
    };
    const groups = house().rooms.map((room) => ({ room, options: room.devices.flatMap(optionsOf) })).filter(({ options }) => options.length);
    const choose = (path, list) => {
      const title = list.selectedOptions[0].text;
      list.value = "";
      if (path) give(path, title);
    };
    if (!groups.length) return nothing;
    return html`<select class="menu" aria-label=${label} @change=${on(choose)}><option value="">${label} …</option>
      ${groups.map(({ room, options }) => html`<optgroup label=${room.name || t("No room yet")}>${options}</optgroup>`)}</select>`;
  }

  /** The sort of values that a point has. */
  function sortOf(path) {
    const { kind, options, unit, step, part, isEvent } = values.about(path);
    if (kind?.type === "event") return "press";
    if (options.length) return "choice";
    if (kind?.type === "boolean") return "boolean";
    if (kind?.type === "number" || unit || step !== undefined) return "number";
    return part === "colour" ? "colour" : isEvent ? "event" : "text";
  }

  /** The words for false and true. */
  const statesOf = (path) => (values.about(path).kind?.states ?? ["off", "on"]).map((state) => t(state));

  /** `min` chooses the keypad. It is null for a number without a lower limit. */
  function numberField(label, value, give, unit = "", min = 0) {
    const take = (typed, field) => {
      const number = kv.numberOf(typed);
      field.setCustomValidity(number === undefined ? t("{text} is not a number.", { text: typed }) : "");
      if (number !== undefined) give(number);
    };
    return html`<span class="amount"><input required inputmode=${keypadFor(min)} aria-label=${label} value=${typeof value === "number" ? values.number(value, null) : ""} @input=${on(take)} />${unit}</span>`;
  }

  /** The field for a number that `what` describes, in the unit that people are shown. */
  const amountField = (label, value, give, what) => numberField(label, typeof value === "number" ? toShown(value, what) : value, (typed) => give(toStored(typed, what)), unitOf(what), what.min ?? null);

  const textField = (label, value, give) => html`<input class="text" required aria-label=${label} value=${value ?? ""} @input=${on(give)} />`;

  /** The field for a value of a point, other than on or off. Another point gets a new field. */
  function valueField(path, value, give) {
    const { options, kindName } = values.about(path);
    const field = () => {
      if (isColour(value)) return html`<input type="color" aria-label=${t("Colour")} value=${hexOf(value)} @input=${on((hex) => give(colourOf(hex)))} />`;
      if (options.length) return select(t("Value"), [...new Set([String(value), ...options])].map((option) => [option, option.replaceAll("_", " ")]), String(value), give);
      if (kindName === "cover") return numberField(t("Value"), value, give, `% ${t("open")}`);
      if (sortOf(path) === "number" || typeof value === "number") return amountField(t("Value"), value, give, values.about(path));
      return textField(t("Value"), value, give);
    };
    return repeat([path], (one) => one, field);
  }

  /** A value that suits a newly chosen point. A number or a text is left for the user to fill in. */
  const firstValue = (path) => ({ boolean: true, press: true, choice: values.about(path).options[0], colour: colourOf("#ffffff") })[sortOf(path)] ?? null;

  /** The field for `holder[key]`, in seconds. The unit stays as the user has chosen it. */
  const units = new WeakMap();
  function duration(label, holder, key) {
    if (!units.has(holder)) units.set(holder, {});
    const chosen = units.get(holder);
    const unit = (chosen[key] ??= [3600, 60].find((size) => holder[key] >= size && holder[key] % size === 0) ?? (holder[key] ? 1 : 60));
    const changeUnit = (next) => {
      holder[key] = (holder[key] / unit) * next;
      chosen[key] = next;
    };
    return html`<span class="duration">${numberField(label, holder[key] / unit, (amount) => (holder[key] = amount * chosen[key]))}
      ${select(`${label}: ${t("Unit")}`, Object.entries(UNITS).map(([size, name]) => [Number(size), t(name)]), unit, changeUnit)}</span>`;
  }

  const clock = (label, value, give) => html`<input type="time" required aria-label=${label} value=${value} @input=${on((typed) => typed && give(typed))} />`;

  /** A time on the clock, or around sunrise or sunset. With `takesHelpers`, also around the time in a helper. */
  function time(label, given, takesHelpers = false) {
    const isTime = ({ main, isEveryday }) => isEveryday && ["time_of_day", "time"].includes(main.kind);
    const offered = takesHelpers ? devices().filter(isTime).map((device) => device.main.path) : [];
    const helpers = [...new Set([...offered, given.path].filter(Boolean))];
    const sorts = [[null, label], ["sunrise", t("Sunrise")], ["sunset", t("Sunset")], ...helpers.map((path) => [path, spokenNames(devices()).get(path) ?? path])];
    const base = given.path || given.sun;
    const setBase = (chosen) => Object.assign(given, { name: "" }, helpers.includes(chosen) ? { sun: null, path: chosen } : { sun: chosen, path: "" });
    const offsets = [...new Set([-120, -60, -45, -30, -20, -10, 0, 10, 20, 30, 45, 60, 120, given.minutes])].sort((a, b) => a - b);
    const offset = (minutes) => [minutes, !minutes ? t("on the dot") : minutes < 0 ? t("{count} min before", { count: -minutes }) : t("{count} min after", { count: minutes })];
    return html`<span class="time">${select(`${label}: ${t("Kind")}`, sorts, base, setBase)}
      ${base ? select(label, offsets.map(offset), given.minutes, (minutes) => (given.minutes = minutes)) : clock(label, given.clock, (typed) => (given.clock = typed))}</span>`;
  }

  /** Days to tick. The last one cannot be unticked. */
  function days(holder) {
    const toggle = (day) => (_, box) => {
      const next = EVERY_DAY.filter((one) => (one === day ? box.checked : holder.days.includes(one)));
      if (next.length) holder.days = next;
    };
    const box = (day) => html`<label><input type="checkbox" aria-label=${values.dayName(day, "long")} .checked=${kv.bound(holder.days.includes(day))} @change=${on(toggle(day))} /><span>${values.dayName(day).slice(0, 2)}</span></label>`;
    return html`<div class="days" role="group" aria-label=${t("Days")}>${EVERY_DAY.map(box)}</div>`;
  }

  const hasPeople = () => devices().some((device) => device.path.startsWith("home.people."));

  return { on, hasPeople, numberField, amountField, allDevices: devices, select, deviceList, partList, partMenu, sortOf, statesOf, textField, valueField, firstValue, duration, clock, time, days };
}
