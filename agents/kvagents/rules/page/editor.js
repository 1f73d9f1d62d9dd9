// The form of a rule: when, if and then. shapes.py describes its items, and the server turns them into the rule's text.

import { unitOf } from "../../units.js"; // web/static; this file is served below pages/NAME
import { EVERY_DAY } from "./choices.js";

/** @typedef {import("./choices.js").Item} Item */
/** @typedef {import("./choices.js").Part} Part */
/** @typedef {import("./choices.js").Device} Device */
/** @typedef {import("./choices.js").Fits} Fits */
/** @typedef {[label: string, make: () => Item, to?: Item[]]} Adder */

const SIGNS = { ">": "is above", "<": "is below", ">=": "is at least", "<=": "is at most", "==": "is", "!=": "is not" };
const HOME = "home";
/** The actions for all devices of a type in a place, each with its titles and its first value. @type {Record<string, Item>} */
const ALL = {
  lamps: { type: "light", everywhere: "All lights", inPlace: "All lights in {place}", value: false },
  blinds: { type: "cover", everywhere: "All blinds", inPlace: "All blinds in {place}", value: 100 },
};
/** By the sort of a point. @type {Record<string, string>} */
const FIRST_CHANGES = { boolean: "becomes", press: "becomes", choice: "becomes", number: "rises" };
const MOST_BUTTONS = 3;

const newTime = (/** @type {string} */ clock) => ({ clock, sun: null, minutes: 0 });
const newCondition = (/** @type {Item[]} */ ...tests) => ({ tests, join: "and" });
const newComparison = () => ({ type: "device", path: "", sign: "==", value: null });
const newTrend = () => ({ type: "trend", path: "", how: "rises", amount: null, within_s: 600 });
const newPeople = () => ({ type: "people", is_home: false });
const newAction = () => ({ type: "set", path: "", how: "set", value: null });

/** These actions, and those in their branches. @type {(list: Item[]) => Item[]} */
const allActions = (list) =>
  list.flatMap((action) =>
    action.type === "branch"
      ? [
          action,
          ...allActions([...action.cases.flatMap((/** @type {Item} */ one) => one.actions), ...action.otherwise]),
        ]
      : [action],
  );

/** The form of a new rule. */
export const emptyForm = () => ({
  is_state: false,
  causes: [],
  state: newCondition(),
  spans: [],
  until: newCondition(),
  for_s: 0,
  linger_s: 0,
  random_s: 0,
  repeat_s: 0,
  only_if: newCondition(),
  do: [],
  otherwise: [],
});

/** A form without the fields of the other sort of rule, which it keeps in case the user switches back. @param {Item} form */
export function visiblePart(form) {
  const { causes, state, spans, for_s, linger_s, otherwise } = emptyForm();
  return form.is_state ? { ...form, causes } : { ...form, state, spans, for_s, linger_s, otherwise };
}

/**
 * Return a function that draws the fields of `form`, and changes it in place.
 * @param {import("../../web/static/kvnode.js").Kv} kv
 * @param {Item} form
 * @param {import("./choices.js").Fields} fields
 * @param {import("./words.js").Words["sentences"]} inWords
 */
export function ruleFields(kv, form, fields, inWords) {
  const { html, nothing, parts, repeat, values, t } = kv;
  const { on, select, deviceList, partList, sortOf, statesOf, valueField, firstValue, duration } = fields;
  /** @type {WeakMap<object, string>} */
  const ids = new WeakMap();
  let count = 0;
  const idOf = (/** @type {Item} */ item) => ids.get(item) ?? ids.set(item, `item-${++count}`).get(item);

  /**
   * The items of a list, each in a box with a button that removes it.
   * @param {Item[]} list
   * @param {(item: Item) => unknown} draw
   */
  function listed(list, draw) {
    const remove = (/** @type {Item} */ item) => {
      list.splice(list.indexOf(item), 1);
      kv.focusSoon(`#${idOf(list)} button`);
    };
    const box = (/** @type {Item} */ item) =>
      html`<div class="piece-of-rule" id=${idOf(item)}>
        <div class="fields">${draw(item)}</div>
        <button type="button" class="plain icon-only" aria-label=${t("Remove")} @click=${on(() => remove(item))}>
          ${parts.icon("remove")}
        </button>
      </div>`;
    return repeat(list, idOf, box);
  }

  /**
   * Buttons that add to a list. Each is a label and a function that makes the item.
   * @param {Item[]} list
   * @param {Adder[]} sorts
   */
  function adders(list, sorts) {
    const add = (/** @type {Item} */ item, /** @type {Item[]} */ to) => {
      to.push(item);
      kv.focusSoon(`#${idOf(item)} :is(select, input)`);
    };
    const button = (/** @type {Adder} */ [label, make, to = list]) =>
      html`<button type="button" @click=${on(() => add(make(), to))}>${parts.icon("add")}${label}</button>`;
    return html`<div class="actions adders" id=${idOf(list)}>${sorts.map(button)}</div>`;
  }

  const group = (/** @type {string} */ title, /** @type {unknown} */ content) =>
    html`<fieldset>
      <legend>${title}</legend>
      ${content}
    </fieldset>`;
  const word = (/** @type {string} */ text) => html`<span class="word">${text}</span>`;
  const kept = (/** @type {string} */ text) =>
    html`<span class="word">${text} <span class="quiet small">${t("This part can be changed as text.")}</span></span>`;

  /**
   * The device of an item and its part. A new point gets the fields that `start` returns.
   * @param {Item} item
   * @param {Fits} fits
   * @param {(path: string) => Item} start
   */
  function point(item, fits, start) {
    const give = (/** @type {string} */ path) => Object.assign(item, { path, name: "" }, start(path));
    return html`${deviceList({ label: t("Device"), fits, chosen: item.path, give })}${partList(item.path, fits, give)}`;
  }

  // -- causes ----------------------------------------------------------------------------------------------------

  const isReadable = (/** @type {Part} */ part) =>
    part.source?.accepts !== "action" && part.kind !== "week" && !values.about(part.path).isGroup;
  const hasKeys = (/** @type {Device} */ device) => device.parts.some((part) => part.kind === "button" && part.isEvent);
  /** @type {Fits} */
  const canTrigger = (part, device) =>
    isReadable(part) && (device.type !== "remote" || !hasKeys(device) || part.kind === "button");

  /** @param {string} path */
  function firstChange(path) {
    const how = FIRST_CHANGES[sortOf(path)] ?? "changes";
    return { how, value: how === "becomes" ? firstValue(path) : null, for_s: 0, is_edge: false };
  }

  /** @param {Item} cause */
  function change(cause) {
    const sort = sortOf(cause.path);
    if (!cause.path) return nothing;
    if (sort === "press" && cause.value !== false) return word(t("is pressed"));
    const changes = ["changes", t("changes")];
    const setHow = (/** @type {string} */ how) =>
      Object.assign(cause, { how, value: how === "changes" ? null : (cause.value ?? firstValue(cause.path)) });
    const lasting =
      cause.how === "changes" || values.about(cause.path).isEvent
        ? nothing
        : optionalDuration(t("for at least"), cause, "for_s");
    if (sort === "boolean" || sort === "press") {
      const states = statesOf(cause.path)
        .map((state, at) => [!!at, t("becomes {state}", { state })])
        .reverse();
      const give = (/** @type {any} */ value) =>
        Object.assign(cause, value === "changes" ? { how: value, value: null } : { how: "becomes", value });
      return html`${select(t("Change"), [...states, changes], cause.how === "changes" ? "changes" : cause.value, give)}${lasting}`;
    }
    const crossings =
      sort === "number"
        ? [
            ["rises", t("rises above")],
            ["falls", t("falls below")],
          ]
        : [];
    const hows = [
      ...crossings,
      ["becomes", values.about(cause.path).isEvent ? t("reports") : t("changes to")],
      changes,
    ];
    return html`${select(t("Change"), hows, cause.how, setHow)}${cause.how === "changes" ? nothing : valueField(cause.path, cause.value, (value) => (cause.value = value), { isThreshold: true })}${lasting}`;
  }

  /** A duration that is left out until its button is pressed. */
  const opened = new Set();
  /** @param {string} label @param {Item} holder @param {string} key */
  function optionalDuration(label, holder, key) {
    const id = `${idOf(holder)}-${key}`;
    if (holder[key] || opened.has(id))
      return (
        opened.add(id),
        html`<span class="lasting" id=${id}>${word(label)}${duration(label, holder, key)}</span>`
      );
    const open = () => ((holder[key] = 300), kv.focusSoon(`#${id} input`));
    return html`<button type="button" class="plain optional" @click=${on(open)}>
      ${parts.icon("add")}${label} …
    </button>`;
  }

  /** @param {Item} item */
  function trend(item) {
    const device = point(
      item,
      (part) => isReadable(part) && sortOf(part.path) === "number",
      () => ({}),
    );
    return html`${device}${select(
        t("Change"),
        [
          ["rises", t("rises by")],
          ["falls", t("falls by")],
        ],
        item.how,
        (how) => (item.how = how),
      )}
      ${fields.differenceField(item.path, item.amount, (amount) => (item.amount = amount))}
      <span class="lasting">${word(t("within"))}${duration(t("within"), item, "within_s")}</span>`;
  }

  const people = (/** @type {Item} */ item, /** @type {string} */ nobody, /** @type {string} */ someone) =>
    select(
      t("People"),
      [
        [false, nobody],
        [true, someone],
      ],
      item.is_home,
      (isHome) => (item.is_home = isHome),
    );

  /** The adders for the items that are both causes and tests. @type {() => Adder[]} */
  function trendAndPeople() {
    /** @type {Adder} */
    const trending = [t("Rise or fall"), newTrend];
    return fields.hasPeople() ? [trending, [t("People"), newPeople]] : [trending];
  }

  /** Only times on the clock and of the sun can vary. @param {Item[]} items */
  function randomOffset(items) {
    const canVary = items.some((item) => item.type === "span" || (item.type === "time" && !item.time.path));
    return canVary || form.random_s
      ? html`<div>${optionalDuration(t("vary randomly by up to"), form, "random_s")}</div>`
      : nothing;
  }

  /** @param {Item} item */
  function cause(item) {
    if (item.type === "trend") return trend(item);
    if (item.type === "people") return people(item, t("The last person leaves"), t("The first person comes home"));
    if (item.type === "device") return html`${point(item, canTrigger, firstChange)}${change(item)}`;
    if (item.type === "time") return html`${fields.time(t("Time of day"), item.time, true)}${fields.days(item)}`;
    if (item.type === "span")
      return html`${fields.time(t("From"), item.begin)}${fields.time(t("Until"), item.end)}${fields.days(item)}`;
    if (item.type === "every") return html`${word(t("Every"))}${duration(t("Every"), item, "seconds")}`;
    return kept(inWords(item.sentences));
  }

  // -- conditions ------------------------------------------------------------------------------------------------

  const canBeTested = (/** @type {Part} */ part) => isReadable(part) && !part.isEvent;
  const firstTest = (/** @type {string} */ path) => ({
    sign: sortOf(path) === "number" ? ">" : "==",
    value: firstValue(path),
  });

  /** @param {Item} test */
  function comparison(test) {
    if (!test.path) return nothing;
    const give = (/** @type {any} */ value) => (test.value = value);
    if (typeof test.value === "boolean")
      return select(
        t("State"),
        statesOf(test.path)
          .map((state, at) => [!!at, t("is {state}", { state })])
          .reverse(),
        test.value,
        give,
      );
    const signs = Object.entries(SIGNS).filter(
      ([sign]) => sortOf(test.path) === "number" || ["==", "!=", test.sign].includes(sign),
    );
    return html`${select(
      t("Comparison"),
      signs.map(([sign, title]) => [sign, t(title)]),
      test.sign,
      (sign) => (test.sign = sign),
    )}${valueField(test.path, test.value, give, { isThreshold: true })}`;
  }

  const everyAction = () => allActions([...form.do, ...form.otherwise]);
  const allButtons = () => everyAction().flatMap((action) => action.buttons ?? []);

  /** @param {Item} item */
  function answer(item) {
    const options = [...new Set([...allButtons(), item.button, ""])].map((button) => [
      button,
      button ? t("The answer is “{button}”", { button }) : t("Nobody has answered"),
    ]);
    return select(t("Answer"), options, item.button, (button) => (item.button = button));
  }

  /** @param {Item} item */
  function test(item) {
    if (item.type === "trend") return trend(item);
    if (item.type === "people") return people(item, t("Nobody is at home"), t("Someone is at home"));
    if (item.type === "answer") return answer(item);
    if (item.type === "device") return html`${point(item, canBeTested, firstTest)}${comparison(item)}`;
    if (item.type === "days") return fields.days(item);
    if (item.type === "daylight")
      return select(
        t("Daylight"),
        [
          [false, t("It is dark outside")],
          [true, t("It is light outside")],
        ],
        item.is_up,
        (isUp) => (item.is_up = isUp),
      );
    if (item.type === "formula") return fields.textField(t("Formula"), item.text, (text) => (item.text = text));
    return html`${word(t("Between"))}${fields.clock(t("From"), item.begin, (clock) => (item.begin = clock))}${word(t("and"))}${fields.clock(t("Until"), item.end, (clock) => (item.end = clock))}`;
  }

  /** @type {() => Adder[]} */
  const TESTS = () => [
    [t("Device"), newComparison],
    [t("Time"), () => ({ type: "hours", begin: "22:00", end: "06:00" })],
    [t("Days"), () => ({ type: "days", days: EVERY_DAY.slice(0, 5) })],
    ...trendAndPeople(),
    [t("Daylight"), () => ({ type: "daylight", is_up: false })],
  ];

  /** @param {Item} given @param {Adder[]} sorts */
  function condition(given, sorts = TESTS()) {
    const joins = [
      ["and", t("All of these")],
      ["or", t("Any of these")],
    ];
    return html`${given.tests.length > 1 ? select(t("How they combine"), joins, given.join, (join) => (given.join = join)) : nothing}${listed(given.tests, test)}${adders(given.tests, sorts)}`;
  }

  // -- actions ---------------------------------------------------------------------------------------------------

  const canBeSet = (/** @type {Part} */ part) => (part.source ? !!part.source.set : part.kind !== "week");

  /** @param {Item} action @param {any} chosen */
  function aim(action, chosen) {
    const { begins_step } = action;
    for (const key of Object.keys(action)) delete action[key];
    const [, type, place] = /^(lamps|blinds): (.+)$/s.exec(chosen) ?? [];
    if (type) return Object.assign(action, { type, begins_step, place, value: ALL[type].value });
    const isHelperButton = sortOf(chosen) === "press" && !values.about(chosen).source;
    return Object.assign(action, {
      type: "set",
      begins_step,
      path: chosen,
      how: isHelperButton ? "press" : "set",
      value: firstValue(chosen),
    });
  }

  /** @param {Item} action */
  function target(action) {
    const give = (/** @type {any} */ chosen) => aim(action, chosen);
    const chosen = ALL[action.type] ? `${action.type}: ${action.place}` : action.path;
    const ofHouse = allOf(
      fields.allDevices().filter((device) => device.path.startsWith(`${HOME}.`)),
      HOME,
    );
    const list = deviceList({
      label: t("Device"),
      fits: canBeSet,
      chosen,
      give,
      extra: (room) => (room.name ? allOf(room.devices, room.name) : []),
      ofHouse,
    });
    return html`${list}${ALL[action.type] ? nothing : partList(action.path, canBeSet, give)}`;
  }

  /**
   * The choices "all lights" and "all blinds", for a place that has several.
   * @param {Device[]} devices
   * @param {string} place
   */
  function allOf(devices, place) {
    const hasSeveral = (/** @type {[string, Item]} */ [, { type }]) =>
      devices.filter((device) => device.type === type && !device.members.length).length > 1;
    return Object.entries(ALL)
      .filter(hasSeveral)
      .map(([name, { everywhere, inPlace }]) => [
        `${name}: ${place}`,
        t(place === HOME ? everywhere : inPlace, { place }),
      ]);
  }

  /** @param {Item} action @param {boolean} canRestore */
  function setting(action, canRestore) {
    if (action.type === "lamps")
      return select(
        t("Action"),
        [
          [true, t("Turn on")],
          [false, t("Turn off")],
        ],
        action.value,
        (value) => (action.value = value),
      );
    if (action.type === "blinds")
      return html`${word(t("Set to"))}${fields.percentField(action.value, (value) => (action.value = value))}`;
    if (!action.path) return nothing;
    if (sortOf(action.path) === "press") return word(t("Press"));
    const restore = canRestore || action.how === "restore" ? [["restore", t("Put back as it was")]] : [];
    if (sortOf(action.path) === "boolean" || typeof action.value === "boolean") {
      const [no, yes] =
        values.about(action.path).kind?.states?.[1] === "on"
          ? [t("Turn off"), t("Turn on")]
          : statesOf(action.path).map((state) => values.title([state]));
      const give = (/** @type {any} */ chosen) =>
        Object.assign(
          action,
          typeof chosen === "boolean" ? { how: "set", value: chosen } : { how: chosen, value: null },
        );
      const toggle = values.about(action.path).source?.accepts === "action" ? [] : [["toggle", t("Toggle")]];
      return select(
        t("Action"),
        [[true, yes], [false, no], ...toggle, ...restore],
        action.how === "set" ? action.value : action.how,
        give,
      );
    }
    const setHow = (/** @type {string} */ how) =>
      Object.assign(action, { how, value: how === "set" ? firstValue(action.path) : null });
    const how = restore.length
      ? select(t("Action"), [["set", t("Set to")], ...restore], action.how, setHow)
      : word(t("Set to"));
    return html`${how}${action.how === "set" ? valueField(action.path, action.value, (value) => (action.value = value)) : nothing}`;
  }

  /** @param {Item} item @param {boolean} canRestore */
  function branch(item, canRestore) {
    const newCase = () => ({ condition: newCondition(newComparison()), actions: [] });
    /** @type {Adder[]} */
    const answers = allButtons().length ? [[t("Answer"), () => ({ type: "answer", button: allButtons().at(-1) })]] : [];
    const drawCase = (/** @type {Item} */ one, /** @type {number} */ at) => {
      const remover = html`<button type="button" class="plain optional" @click=${on(() => item.cases.splice(at, 1))}>
        ${parts.icon("remove")}${t("Remove this case")}
      </button>`;
      return html`<div id=${idOf(one)}>
        ${group(at ? t("Otherwise, if") : t("If"), condition(one.condition, [...TESTS(), ...answers]))}${group(t("Then"), actions(one.actions, canRestore))}${at ? remover : nothing}
      </div>`;
    };
    return html`<div class="branch">
      ${repeat(item.cases, idOf, drawCase)}${adders(item.cases, [[t("Another case"), newCase]])}${group(t("Otherwise"), actions(item.otherwise, canRestore))}
    </div>`;
  }

  /**
   * The first button of a message brings the steps that wait for its answer and act on it.
   * @param {Item} item
   * @param {Item[]} list
   */
  function addButton(item, list) {
    const button = [t("Yes"), t("No"), t("Later")].find((title) => !item.buttons.includes(title));
    const after = list.indexOf(item) + 1;
    if (!item.buttons.length && !list[after]?.until_answered) {
      const ifPressed = { condition: newCondition({ type: "answer", button }), actions: [] };
      list.splice(
        after,
        0,
        { type: "wait", seconds: 900, until_answered: true },
        { type: "branch", cases: [ifPressed], otherwise: [] },
      );
    }
    item.buttons.push(button);
    kv.focusSoon(`#${idOf(item)}-${item.buttons.length - 1}`);
  }

  /** The tests of a button follow its title. They are looked up before the typing, which may pass through another title. */
  let testsOfButton = /** @type {Item[]} */ ([]);

  /** @param {Item} item @param {number} at */
  function buttonField(item, at) {
    const findTests = () => {
      const tests = everyAction()
        .flatMap((action) => action.cases ?? [])
        .flatMap((one) => one.condition.tests);
      testsOfButton = tests.filter((one) => one.button === item.buttons[at]);
    };
    const rename = (/** @type {string} */ title) => {
      item.buttons[at] = title;
      for (const one of testsOfButton) one.button = title;
    };
    const label = `${t("Button")} ${at + 1}`;
    return html`<span class="time"
      ><input
        id="${idOf(item)}-${at}"
        required
        aria-label=${label}
        .value=${kv.bound(item.buttons[at])}
        @focus=${findTests}
        @input=${on(rename)}
      />
      <button
        type="button"
        class="plain optional"
        aria-label=${t("Remove {name}", { name: label })}
        @click=${on(() => item.buttons.splice(at, 1))}
      >
        ${parts.icon("trash")}
      </button></span
    >`;
  }

  /**
   * Put a point's title in brackets, and its unit, at the cursor in the text of a message.
   * @param {Item} item
   * @param {string} path
   * @param {string} title
   */
  function insertValue(item, path, title) {
    let label = title;
    for (let number = 2; Object.hasOwn(item.values, label) && item.values[label].path !== path; number++)
      label = `${title} ${number}`;
    item.values[label] = { path };
    const field = /** @type {HTMLInputElement} */ (document.querySelector(`#${idOf(item)} input.text`));
    const at = field.selectionEnd || field.value.length;
    const space = /\S$/.test(field.value.slice(0, at)) ? " " : "";
    field.setRangeText(`${space}[${label}] ${unitOf(values.about(path)) ?? ""}`.trimEnd(), at, at, "end");
    field.focus();
    item.text = field.value;
  }

  /** @param {Item} item @param {Item[]} list */
  function message(item, list) {
    const canBeShown = (/** @type {Part} */ part) =>
      canBeTested(part) && ["number", "choice", "text"].includes(sortOf(part.path));
    const urgent = html`<label class="urgent"
      ><input
        type="checkbox"
        .checked=${kv.bound(item.is_urgent)}
        @input=${on((_, box) => (item.is_urgent = box.checked))}
      />${t("Urgent, also in quiet hours")}</label
    >`;
    const adder = html`<button type="button" class="plain optional" @click=${on(() => addButton(item, list))}>
      ${parts.icon("add")}${t("Button")}
    </button>`;
    return html`${word(t("Message"))}${fields.textField(t("Message"), item.text, (text) => (item.text = text))}
    ${fields.partMenu(t("Insert a reading"), canBeShown, (path, title) => insertValue(item, path, title))}${urgent}
    ${item.buttons.map((/** @type {string} */ _, /** @type {number} */ at) => buttonField(item, at))}${item.buttons.length < MOST_BUTTONS ? adder : nothing}`;
  }

  /** @param {Item[]} list @param {boolean} canRestore */
  function actions(list, canRestore) {
    const action = (/** @type {Item} */ item) => {
      if (item.type === "branch") return branch(item, canRestore);
      if (item.type === "wait")
        return html`${word(item.until_answered ? t("Wait for an answer, at most") : t("Wait"))}${duration(t("Wait"), item, "seconds")}`;
      if (item.type === "message") return message(item, list);
      if (item.type === "other") return kept(inWords(item.sentences));
      return html`${target(item)}${setting(item, canRestore || list.slice(0, list.indexOf(item)).some((one) => one.type === "wait"))}`;
    };
    return html`${listed(list, action)}${adders(list, [
      [t("Device"), newAction],
      [t("Wait"), () => ({ type: "wait", seconds: 300 })],
      [t("Message"), () => ({ type: "message", text: "", buttons: [], is_urgent: false, values: {} })],
      [
        t("Branch"),
        () => ({ type: "branch", cases: [{ condition: newCondition(newComparison()), actions: [] }], otherwise: [] }),
      ],
    ])}`;
  }

  // -- the whole -------------------------------------------------------------------------------------------------

  function moment() {
    /** @type {Adder[]} */
    const sorts = [
      [t("Device"), () => ({ type: "device", path: "", how: "changes", value: null })],
      [t("Time"), () => ({ type: "time", time: newTime("07:00"), days: EVERY_DAY })],
      [t("Interval"), () => ({ type: "every", seconds: 900 })],
      ...trendAndPeople(),
    ];
    return group(
      form.causes.length > 1 ? t("When any of these happens") : t("When"),
      html`${listed(form.causes, cause)}${randomOffset(form.causes)}${adders(form.causes, sorts)}`,
    );
  }

  function state() {
    /** @type {Adder} */
    const span = [
      t("Time"),
      () => ({ type: "span", begin: newTime("18:00"), end: newTime("23:00"), days: EVERY_DAY }),
      form.spans,
    ];
    /** @type {Adder[]} */
    const sorts = [[t("Device"), newComparison], span, ...trendAndPeople(), ...TESTS().slice(-1)];
    return group(
      t("While"),
      html`${listed(form.spans, cause)}${randomOffset(form.spans)}${condition(form.state, sorts)}
        <div>${optionalDuration(t("for at least"), form, "for_s")}</div>`,
    );
  }

  /** @param {boolean} isState */
  function switchTo(isState) {
    if (form.is_state !== isState) form.until = newCondition();
    form.is_state = isState;
  }

  const sort = (/** @type {boolean} */ isState, /** @type {string} */ label) =>
    html`<button type="button" aria-pressed=${form.is_state === isState} @click=${on(() => switchTo(isState))}>
      ${label}
    </button>`;

  return () =>
    html`<div class="group sorts" role="group" aria-label=${t("Kind")}>
        ${sort(false, t("When it happens"))}${sort(true, t("While it lasts"))}
      </div>
      ${form.is_state ? state() : moment()} ${group(t("Only if"), condition(form.only_if))}
      ${group(
        t("Then"),
        html`${actions(form.do, false)}
          <div>${optionalDuration(t("repeat every"), form, "repeat_s")}</div>`,
      )}
      ${form.until.tests.length || (form.repeat_s && !form.is_state) ? group(t("Until"), condition(form.until)) : nothing}
      ${
        form.is_state
          ? group(
              t("When that ends"),
              html`<div>${optionalDuration(t("after"), form, "linger_s")}</div>
                ${actions(form.otherwise, true)}`,
            )
          : nothing
      }`;
}
