// The fields of the rule editor: a device by its room, one of its parts, a value, a time, days and a duration.

import { colourOf, hexOf, isColour } from "../../colours.js"; // web/static; this file is served below pages/NAME
import { labelOf, roomsOf, spokenNames } from "../../devices.js";
import { ofDifference, toShown, unitOf } from "../../units.js";
import { keypadFor } from "../../words.js";
import { Typed } from "./drafts.js";

/** @typedef {import("../../web/static/devices.js").Device} Device */
/** @typedef {import("../../web/static/devices.js").Part} Part */
/** @typedef {import("../../web/static/devices.js").Room} Room */
/** @typedef {import("./drafts.js").Target} Target */
/** @typedef {(part: Part, device: Device) => boolean} Fits */
/** @typedef {(value: any) => unknown} Give */
/** @typedef {any[]} Option A value and its title. */
/** @typedef {Record<string, any>} Item A part of the form; shapes.py describes them. */

export const EVERY_DAY = [0, 1, 2, 3, 4, 5, 6];
const UNITS = [
  { name: "seconds", symbol: "s", seconds: 1 },
  { name: "minutes", symbol: "min", seconds: 60 },
  { name: "hours", symbol: "h", seconds: 3600 },
];
/** @typedef {(typeof UNITS)[0]} Unit */

/** The largest unit in which a length of time is a whole number. @param {number} seconds */
export function unitFor(seconds) {
  if (!seconds) return UNITS[1];
  return UNITS.filter((unit) => seconds % unit.seconds === 0).at(-1) ?? UNITS[0];
}

/**
 * @param {import("../../web/static/kvnode.js").Kv} kv
 * @param {() => Device[]} devices
 * @param {() => void} edited
 */
export function choices(kv, devices, edited) {
  const { html, nothing, repeat, values, t } = kv;
  /** A listener that edits the draft. @param {(value: string, field: any) => unknown} act */
  const on = (act) => (/** @type {any} */ event) => {
    act(event.target.value, event.target);
    edited();
  };
  /** @type {{devices: Device[] | null, rooms: Room[], owners: Map<string, {device: Device, part: Part}>}} */
  let known = { devices: null, rooms: [], owners: new Map() };

  function house() {
    if (known.devices === devices()) return known;
    const owners = new Map(devices().flatMap((device) => device.parts.map((part) => [part.path, { device, part }])));
    known = { devices: devices(), rooms: roomsOf(devices().filter((device) => device.isEveryday)), owners };
    return known;
  }

  /** @type {(label: string, options: Option[], chosen: unknown, give: Give) => unknown} */
  function select(label, options, chosen, give) {
    const option = (/** @type {Option} */ [value, title], /** @type {number} */ at) =>
      html`<option value=${at} .selected=${kv.bound(value === chosen)}>${title}</option>`;
    return html`<select aria-label=${label} @change=${on((at) => give(options[Number(at)][0]))}>
      ${options.map(option)}
    </select>`;
  }

  /**
   * The devices that have a part that `fits`, room by room. Nothing is chosen at first.
   * `extra` returns further `[value, title]` for a room, and `ofHouse` has those for the whole house.
   * @param {{id?: string, label?: string, fits: Fits, chosen: string, give: Give, extra?: (room: Room) => Option[], ofHouse?: Option[]}} list
   */
  function deviceList({ id, label, fits, chosen, give, extra = () => [], ofHouse = [] }) {
    const names = spokenNames(devices());
    const owner = house().owners.get(chosen)?.device;
    const optionOf = (/** @type {Device} */ device) => {
      const first =
        device === owner ? { path: chosen } : device.parts.find((part) => part.isEveryday && fits(part, device));
      return first ? [[first.path, names.get(device.path)]] : [];
    };
    const ofRooms = house().rooms.map((room) => ({
      room,
      options: [...room.devices.flatMap(optionOf), ...extra(room)],
    }));
    const groups = [{ room: { name: t("Whole house") }, options: ofHouse }, ...ofRooms].filter(
      ({ options }) => options.length,
    );
    const isListed = groups.some(({ options }) => options.some(([value]) => value === chosen));
    const option = (/** @type {Option} */ [value, title]) =>
      html`<option value=${value} .selected=${kv.bound(value === chosen)}>${title}</option>`;
    return html`<select class="device" id=${id ?? nothing} aria-label=${label ?? nothing} required @change=${on(give)}>
      ${isListed ? nothing : option([chosen ?? "", chosen ? (names.get(chosen) ?? values.title(kv.paths.split(chosen))) : groups.length ? t("Choose …") : t("The house has no such device.")])}
      ${repeat(
        groups,
        (/** @type {Item} */ { room }) => room.name,
        (/** @type {Item} */ { room, options }) =>
          html`<optgroup label=${room.name || t("No room yet")}>${options.map(option)}</optgroup>`,
      )}
    </select>`;
  }

  /** The parts of the chosen device that fit, if there is a choice. @type {(chosen: string, fits: Fits, give: Give) => unknown} */
  function partList(chosen, fits, give) {
    const { device } = house().owners.get(chosen) ?? {};
    const parts = device?.parts.filter((part) => part.path === chosen || (part.isEveryday && fits(part, device))) ?? [];
    return parts.length > 1
      ? select(
          t("Part"),
          parts.map((part) => [part.path, labelOf(part)]),
          chosen,
          give,
        )
      : nothing;
  }

  /**
   * A list of the parts that fit, which returns to its `label` after each choice.
   * @type {(label: string, fits: Fits, give: (path: string, title: string) => void) => unknown}
   */
  function partMenu(label, fits, give) {
    const names = spokenNames(devices());
    const optionsOf = (/** @type {Device} */ device) => {
      const parts = device.parts.filter((part) => part.isEveryday && fits(part, device));
      const titleOf = (/** @type {Part} */ part) =>
        device.parts.length > 1 ? `${names.get(device.path)}: ${labelOf(part)}` : names.get(device.path);
      return parts.map((part) => html`<option value=${part.path}>${titleOf(part)}</option>`);
    };
    const groups = house()
      .rooms.map((room) => ({ room, options: room.devices.flatMap(optionsOf) }))
      .filter(({ options }) => options.length);
    const choose = (/** @type {string} */ path, /** @type {HTMLSelectElement} */ list) => {
      const title = list.selectedOptions[0].text;
      list.value = "";
      if (path) give(path, title);
    };
    if (!groups.length) return nothing;
    return html`<select class="menu" aria-label=${label} @change=${on(choose)}>
      <option value="">${label} …</option>
      ${groups.map(({ room, options }) => html`<optgroup label=${room.name || t("No room yet")}>${options}</optgroup>`)}
    </select>`;
  }

  /** The sort of values that a point has. @param {string} path */
  function sortOf(path) {
    const { kind, options, unit, step, part, isEvent } = values.about(path);
    if (kind?.type === "event") return "press";
    if (options.length) return "choice";
    if (kind?.type === "boolean") return "boolean";
    if (kind?.type === "number" || unit || step !== undefined) return "number";
    return part === "colour" ? "colour" : isEvent ? "event" : "text";
  }

  /** The words for false and true. @param {string} path */
  const statesOf = (path) => (values.about(path).kind?.states ?? ["off", "on"]).map((state) => t(state));

  /** The text for the field of a value. @param {any} value */
  function textOf(value) {
    if (value instanceof Typed) return value.text;
    return typeof value === "number" ? values.editable(value) : String(value ?? "");
  }

  /**
   * A field whose text is given as {@link Typed}. The `min` of its target chooses the keypad.
   * @param {{value: any, give: Give, target: Target, unit?: string, convert?: (value: any) => any}} field
   */
  function numberField({ value, give, target, unit = "", convert }) {
    const take = on((text) => give(new Typed(text, target, convert)));
    return html`<span class="amount"
      ><input
        required
        inputmode=${keypadFor(target.min)}
        aria-label=${target.label}
        value=${textOf(value)}
        @input=${take}
      />${unit}</span
    >`;
  }

  /** @type {(value: any, give: Give) => unknown} */
  function percentField(value, give) {
    return numberField({
      value,
      give,
      target: { type: "number", unit: "%", min: 0, max: 100, label: t("Value") },
      unit: `% ${t("open")}`,
    });
  }

  /** The field for a number of a point, in the unit that people are shown. @type {(target: Target & {path: string}, value: any, give: Give) => unknown} */
  function amountField(target, value, give) {
    const what = target.isDifference ? ofDifference(values.about(target.path)) : values.about(target.path);
    const shown = typeof value === "number" ? toShown(value, what) : value;
    const convert = target.isDifference ? Math.abs : undefined;
    return numberField({
      value: shown,
      give,
      convert,
      unit: unitOf(what),
      target: { ...target, type: "number", min: what.min, label: t("Value") },
    });
  }

  /** The field for the amount by which a point rises or falls. @type {(path: string, value: any, give: Give) => unknown} */
  const differenceField = (path, value, give) =>
    repeat([path], String, () => amountField({ path, isDifference: true }, value, give));

  /** @type {(label: string, value: any, give: Give) => unknown} */
  const textField = (label, value, give) =>
    html`<input class="text" required aria-label=${label} value=${textOf(value)} @input=${on(give)} />`;

  /**
   * The field for a value of a point, other than on or off. Another point gets a new field.
   * @param {string} path
   * @param {any} value
   * @param {Give} give
   * @param {{isThreshold?: boolean}} [use]
   */
  function valueField(path, value, give, use = {}) {
    const { options, kindName } = values.about(path);
    const isNumber = sortOf(path) === "number" || typeof value === "number" || value?.target?.type === "number";
    const field = () => {
      if (isColour(value))
        return html`<input
          type="color"
          aria-label=${t("Colour")}
          value=${hexOf(value)}
          @input=${on((hex) => give(colourOf(hex)))}
        />`;
      if (options.length)
        return select(
          t("Value"),
          [...new Set([String(value), ...options])].map((option) => [option, option.replaceAll("_", " ")]),
          String(value),
          give,
        );
      if (kindName === "cover") return percentField(value, give);
      if (isNumber) return amountField({ path, ...use }, value, give);
      return textField(t("Value"), value, (text) => give(new Typed(text, { path, label: t("Value") })));
    };
    return repeat([path], String, field);
  }

  /** A value that suits a newly chosen point. A number or a text is left for the user to fill in. @param {string} path */
  function firstValue(path) {
    /** @type {Record<string, unknown>} */
    const first = { boolean: true, press: true, choice: values.about(path).options[0], colour: colourOf("#ffffff") };
    return first[sortOf(path)] ?? null;
  }

  /** The unit of each duration stays as the user has chosen it. @type {WeakMap<Item, Record<string, Unit>>} */
  const units = new WeakMap();

  /** The field for `holder[key]`, in seconds. @type {(label: string, holder: Item, key: string) => unknown} */
  function duration(label, holder, key) {
    const chosen = units.get(holder) ?? {};
    units.set(holder, chosen);
    const unit = (chosen[key] ??= unitFor(holder[key]));
    const value = holder[key] instanceof Typed ? holder[key] : holder[key] / unit.seconds;
    /** @type {(next: Unit) => {target: Target, convert: (amount: number) => number}} */
    const reading = (next) => ({
      target: { type: "number", unit: next.symbol, min: 0, label },
      convert: (amount) => amount * next.seconds,
    });
    const changeUnit = (/** @type {Unit} */ next) => {
      const { target, convert } = reading(next);
      holder[key] = value instanceof Typed ? new Typed(value.text, target, convert) : convert(value);
      chosen[key] = next;
    };
    const amount = numberField({ value, give: (typed) => (holder[key] = typed), ...reading(unit) });
    return html`<span class="duration"
      >${amount}
      ${select(
        `${label}: ${t("Unit")}`,
        UNITS.map((one) => [one, t(one.name)]),
        unit,
        changeUnit,
      )}</span
    >`;
  }

  /** @type {(label: string, value: string, give: Give) => unknown} */
  const clock = (label, value, give) =>
    html`<input
      type="time"
      required
      aria-label=${label}
      value=${value}
      @input=${on((typed) => typed && give(typed))}
    />`;

  /**
   * A time on the clock, or around sunrise or sunset. With `takesHelpers`, also around the time in a helper.
   * @param {string} label
   * @param {Item} given
   */
  function time(label, given, takesHelpers = false) {
    const isTime = (/** @type {Device} */ { main, isEveryday }) =>
      isEveryday && ["time_of_day", "time"].includes(main.kind);
    const offered = takesHelpers
      ? devices()
          .filter(isTime)
          .map((device) => device.main.path)
      : [];
    const helpers = [...new Set([...offered, given.path].filter(Boolean))];
    const sorts = [
      [null, label],
      ["sunrise", t("Sunrise")],
      ["sunset", t("Sunset")],
      ...helpers.map((path) => [path, spokenNames(devices()).get(path) ?? values.title(kv.paths.split(path))]),
    ];
    const base = given.path || given.sun;
    const setBase = (/** @type {string} */ chosen) =>
      Object.assign(
        given,
        { name: "" },
        helpers.includes(chosen) ? { sun: null, path: chosen } : { sun: chosen, path: "" },
      );
    const offsets = [...new Set([-120, -60, -45, -30, -20, -10, 0, 10, 20, 30, 45, 60, 120, given.minutes])].sort(
      (a, b) => a - b,
    );
    const offset = (/** @type {number} */ minutes) => [
      minutes,
      !minutes
        ? t("on the dot")
        : minutes < 0
          ? t("{count} min before", { count: -minutes })
          : t("{count} min after", { count: minutes }),
    ];
    return html`<span class="time"
      >${select(`${label}: ${t("Kind")}`, sorts, base, setBase)}
      ${base ? select(label, offsets.map(offset), given.minutes, (minutes) => (given.minutes = minutes)) : clock(label, given.clock, (typed) => (given.clock = typed))}</span
    >`;
  }

  /** Days to tick. The last one cannot be unticked. @param {Item} holder */
  function days(holder) {
    /** @type {(day: number) => (value: string, box: HTMLInputElement) => void} */
    const toggle = (day) => (_, box) => {
      const next = EVERY_DAY.filter((one) => (one === day ? box.checked : holder.days.includes(one)));
      if (next.length) holder.days = next;
    };
    const box = (/** @type {number} */ day) =>
      html`<label
        ><input
          type="checkbox"
          aria-label=${values.dayName(day, "long")}
          .checked=${kv.bound(holder.days.includes(day))}
          @change=${on(toggle(day))}
        /><span>${values.dayName(day).slice(0, 2)}</span></label
      >`;
    return html`<div class="days" role="group" aria-label=${t("Days")}>${EVERY_DAY.map(box)}</div>`;
  }

  const hasPeople = () => devices().some((device) => device.path.startsWith("home.people."));

  return {
    on,
    textOf,
    hasPeople,
    percentField,
    differenceField,
    allDevices: devices,
    select,
    deviceList,
    partList,
    partMenu,
    sortOf,
    statesOf,
    textField,
    valueField,
    firstValue,
    duration,
    clock,
    time,
    days,
  };
}

/** @typedef {ReturnType<typeof choices>} Fields */
