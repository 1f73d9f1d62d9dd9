// A rule in everyday words.

import { inSentence } from "../../devices.js"; // web/static; this file is served below pages/NAME
import { ofDifference, shownAs } from "../../units.js";

/** Quoted text, the unit of a number, a name or path, or a comparison. */
const TOKEN = /'[^']*'|"[^"]*"|\d ?(?!(?:and|or|not|if|else|in)\b)[°\p{L}][\p{L}/²³]*|[\d.]?[\p{L}_][\p{L}\p{N}_.]*|[<>!=]=|[<>]/gu;
const NAME = String.raw`[\p{L}_][\p{L}\p{N}_.]*`;
const OPERAND = String.raw`'[^']*'|"[^"]*"|-?[\d.]+|${NAME}`;
/** A name, its negation or a plain comparison, up to a connective. */
const CLAUSE = new RegExp(String.raw`^(not\s+)?(?!not\b)(${NAME})(?:\s*([<>!=]=|[<>])\s*(${OPERAND}))?(?=[\s)]*$|[\s)]+(?:and|or)\b)`, "u");
/** The texts that may come before a clause, a test of the time, and one across midnight. Safari 15 has no look-behind. */
const BEFORE = { clause: /(?:^|\band|\bor|\bnot)[\s(]*$/, time: /(?:^|\band|\bor)[\s(]*$/, night: /(?:^|\()$/ };
const BUILT_IN = ["value", "old", "cause", "hour", "day_of_week", "day_of_month", "month_of_year", "sun", "azimuth", "since", "sum_over", "mean_over", "min_over", "max_over", "change_over", "true", "false", "next", "abs", "min", "max", "round", "known", "holds", "in", "if", "else"];
const COMPARISONS = { "<": "{a} is below {b}", ">": "{a} is above {b}", "<=": "{a} is at most {b}", ">=": "{a} is at least {b}", "==": "{a} is {b}", "!=": "{a} is not {b}" };
const OPPOSITES = { "<": ">=", ">": "<=", "<=": ">", ">=": "<", "==": "!=", "!=": "==" };
const TIMES = /\b(sunrise|sunset|every|mon|tue|wed|thu|fri|sat|sun)\b/g;
const DAYS = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"];
const WAIT = /^(?:([^']{1,50}?) or )?until (.+)$/s;
const PLACEHOLDER = /\{\{(.+?)\}\}/gs;
/** A test of the time, the day, the daylight or a trend, up to a connective. */
const OF_TIME = /(?:([\d.]+) <= hour < ([\d.]+)|hour >= ([\d.]+) or hour < ([\d.]+)(?=$|\))|day_of_week (?:==|in) (\([^()]*\)|'\w+')|sun ([<>]) 0|change_over\(([^(), ]+), ?([^()]+)\) (>= |<= -)([\d.]+))(?=[\s)]*(?:$|\b(?:and|or)\b))/g;
const VALUE_TEST = /(?:not value|value(?: == (?:'[^']*'|-?[\d.]+))?)/.source;
const GROUP = /^(any|all|count|min|max|mean|names) (.+?)(?: where (.+))?$/s;
const GROUPS = { any: "any {things}", names: "any {things}", all: "each {things}", count: "the number of {things}", min: "the lowest {things}", max: "the highest {things}", mean: "the mean {things}" };
const LAMPS = /^light in (.+)$/;
const BLINDS = /^blind in (.+)$/;
const STEP = /^(?:min|max)\(([\w.]+) ([-+]) ([\d.]+), [\d.]+\)$/;
const EVERY_ONE = { s: "every second", min: "every minute", h: "every hour" };
const ANYONE = /^any home\.people\.\+$/;
const ALARMS = ["leak", "flood", "smoke", "problem"];
const FADE = ".fade";
const CALLS = "home.hass.call.";
const isSelection = (/** @type {string} */ name) => /^\w+ in |[+#]$/.test(name);

/**
 * @param {import("../../web/static/kvnode.js").Kv} kv
 * @param {Record<string, any>} rule its entry, with the `in` that it inherits
 * @param {(path: string) => import("./form.js").Point | undefined} pointAt
 * @param {ReturnType<typeof import("./names.js").resolver>} resolve
 */
export function explain({ t, values, paths }, rule, pointAt, resolve) {
  const WORDS = { and: t("and"), or: t("or"), not: t("not") };
  const DAYLIGHT = { sunrise: t("sunrise"), sunset: t("sunset"), every: t("every") };
  /** The paths that its conditions read, those that it computes, and those that it sets. @type {Set<string>[]} */
  const [inputs, results, outputs] = [new Set(), new Set(), new Set()];
  const listed = (/** @type {any} */ value) => [value].flat().map(values.plain);
  const decimals = (/** @type {string} */ text) => text.replace(/\d+\.\d+/g, (found) => values.number(Number(found), null));
  /** A number of the rule with its unit. @type {(text: string, what: import("../../web/static/values.js").About) => string} */
  const amount = (text, what) => (what.shown && Number.isFinite(Number(text)) ? values.spoken(Number(text), what) : `${decimals(text)} ${what.unit}`);
  const difference = (/** @type {string} */ text, path = "") => values.spoken(Number(text), ofDifference(values.about(path)));
  const duration = (/** @type {any} */ value) => decimals(typeof value === "number" ? `${value} s` : String(value));
  const weekday = (/** @type {string} */ day) => values.dayName(DAYS.indexOf(day));
  const time = (/** @type {any} */ given) => {
    const [, unit] = /^every (?:1 ?)?(s|min|h)(?:econd|ute|our)?$/.exec(given) ?? [];
    if (unit) return t(EVERY_ONE[unit]);
    const named = String(given).replace(/^(?!sun(?:rise|set)|every)\p{L}[\w.]*/u, (name) => called(name));
    return values.withClock(named).replace(/\b([a-z]{3})-(?=[a-z]{3}\b)/g, "$1–").replace(/,(?=[a-z])/g, ", ").replace(TIMES, (word) => DAYLIGHT[word] ?? weekday(word)).replace("..", " – ");
  };

  const pathOf = (/** @type {string} */ name) => pointAt(resolve(rule, name)[0] ?? "")?.path ?? resolve(rule, name)[0];
  const pointOf = (/** @type {string} */ name) => pointAt(pathOf(name) ?? "");
  const sensesMotion = (/** @type {string} */ name) => pointOf(name)?.kind === "motion" || (pointOf(name)?.kind === "presence" && pointOf(name).type === "sensor");
  const called = (/** @type {string} */ name) => resolve(rule, name).flatMap((path) => pointAt(path)?.name ?? []).join(` ${WORDS.and} `) || name;

  const placeName = (/** @type {string} */ place) => values.title(paths.split(place).filter((part) => !["+", "#"].includes(part)));

  /** The values of a selection, such as `light in Den`. @param {string} selection */
  function things(selection) {
    const [, kind, place] = /^(\w+) in (.+)$/.exec(selection) ?? [];
    const sort = values.kinds[kind] ?? Object.entries(values.deviceTypes).find(([name, type]) => name === kind || type.words?.includes(kind))?.[1];
    if (!sort) return t("member of {place}", { place: placeName(selection) });
    const title = inSentence(t(sort.title));
    return place === "home" ? title : t("{things} in {place}", { things: title, place: placeName(place) });
  }

  /** All values of a selection that is set. @param {string} selection */
  function everyOne(selection) {
    const [, room] = BLINDS.exec(selection) ?? [];
    if (room) return room === "home" ? t("all blinds") : t("all blinds in {place}", { place: placeName(room) });
    const [, place] = LAMPS.exec(selection) ?? [];
    if (!place) return t("each {things}", { things: things(selection) });
    return place === "home" ? t("all lights") : t("all lights in {place}", { place: placeName(place) });
  }

  /** A name that combines a selection, as a subject, and as a condition. @param {string} name */
  function group(name) {
    const [, how, selection, where] = GROUP.exec(values.plain(rule.use?.[name]) ?? "") ?? [];
    if (!how) return undefined;
    const subject = t(GROUPS[how], { things: things(selection) });
    const kind = values.kinds[selection.split(" ")[0]];
    const [, sign, limit] = /^value ([<>!=]=|[<>]) (.+)$/.exec(where) ?? [];
    const test = (/** @type {string} */ a) => {
      if (sign) return t(COMPARISONS[sign], { a, b: /\d$/.test(limit) && kind?.unit ? amount(limit, { ...values.about(""), unit: kind.unit, shown: shownAs({ kind: selection.split(" ")[0], unit: kind.unit }) }) : limit });
      return where ? `${a} (${where.replace(/^not value$/, t(kind?.states?.[0] ?? "off"))})` : t("{a} is {b}", { a, b: t(kind?.states?.[1] ?? "on") });
    };
    const none = t("no {things}", { things: things(selection) });
    const isAny = ["any", "names"].includes(how);
    return { subject: how === "names" ? name : subject, holds: (/** @type {boolean} */ isTrue) => (isTrue ? test(subject) : isAny ? test(none) : `${WORDS.not} (${test(subject)})`) };
  }

  /** @param {string} text */
  function token(text) {
    if (Object.hasOwn(WORDS, text)) return WORDS[text];
    if (["on", "off", "yes", "no"].includes(text) && !pointOf(text)) return text;
    if (!/^[\p{L}_]/u.test(text) || (BUILT_IN.includes(text) && !rule.use?.[text])) return text;
    for (const path of resolve(rule, text)) inputs.add(pointAt(path)?.path ?? path);
    return group(text)?.subject ?? called(text);
  }

  const formula = (/** @type {any} */ expression) => String(expression).replace(TOKEN, token);

  /** @type {(name: string, isTrue: boolean) => string} */
  function state(name, isTrue) {
    const [kind, gaps] = [pointOf(name)?.kind, { name: token(name) }];
    if (ANYONE.test(rule.use?.[name])) return isTrue ? t("someone is at home") : t("nobody is at home");
    if (group(name)) return group(name).holds(isTrue);
    if (kind === "button" && isTrue) return t("{name} is pressed", gaps);
    if (sensesMotion(name)) return isTrue ? t("{name} detects motion", gaps) : t("{name} detects no motion", gaps);
    const states = values.kinds[kind]?.states;
    if (states) return t("{a} is {b}", { a: gaps.name, b: t(states[Number(isTrue)]) });
    return isTrue ? gaps.name : `${WORDS.not} ${gaps.name}`;
  }

  /** @param {string} hours */
  const clock = (hours) => values.withClock([Math.floor(hours), Math.round((hours % 1) * 60)].map((part) => String(part).padStart(2, "0")).join(":"));

  /** @param {string[]} days */
  function someDays(days) {
    const isRun = days.length > 2 && days.every((day, at) => !at || DAYS.indexOf(day) === DAYS.indexOf(days[at - 1]) + 1);
    return isRun ? `${weekday(days[0])}–${weekday(days.at(-1))}` : days.map(weekday).join(` ${WORDS.or} `);
  }

  /** @param {RegExpMatchArray} found */
  function ofTime([, begin, end, evening, morning, days, sun, name, period, sign, change]) {
    if (name) {
      const gaps = { name: token(name), amount: difference(change, pathOf(name)), time: duration(period) };
      return sign === ">= " ? t("{name} has risen by {amount} within {time}", gaps) : t("{name} has fallen by {amount} within {time}", gaps);
    }
    if (sun) return sun === "<" ? t("it is dark outside") : t("it is light outside");
    if (days) return t("it is {days}", { days: someDays(days.match(/\w+/g)) });
    return t("it is between {begin} and {end}", { begin: clock(begin ?? evening), end: clock(end ?? morning) });
  }

  /** @param {any} expression */
  function condition(expression) {
    const text = String(expression);
    let [said, at] = ["", 0];
    for (const found of text.matchAll(OF_TIME)) {
      const before = text.slice(0, found.index);
      if (!BEFORE.time.test(before) || (found[0].startsWith("hour") && !BEFORE.night.test(before))) continue;
      const isBracketed = text[found.index - 1] === "(" && text[found.index + found[0].length] === ")";
      said += comparisons(text.slice(at, found.index - Number(isBracketed))) + ofTime(found);
      at = found.index + found[0].length + Number(isBracketed);
    }
    return said + comparisons(text.slice(at));
  }

  /** @param {string} text */
  function comparisons(text) {
    let said = "";
    let at = 0;
    for (const { 0: word, index } of text.matchAll(TOKEN)) {
      if (index < at) continue;
      const found = BEFORE.clause.test(text.slice(0, index)) ? CLAUSE.exec(text.slice(index)) : null;
      said += text.slice(at, index) + (found ? comparison(found) : token(word));
      at = index + (found?.[0] ?? word).length;
    }
    return said + text.slice(at);
  }

  /** @param {RegExpMatchArray} found */
  function comparison([, not, name, sign, other]) {
    if (!sign) return state(name, !not);
    if (name === "answer" && sign === "==" && !not && /^['"]/.test(other)) return other.length > 2 ? t("the answer is “{button}”", { button: other.slice(1, -1) }) : t("nobody has answered");
    const unit = /^[-\d]/.test(other) && values.about(pathOf(name) ?? "").unit;
    const text = t(COMPARISONS[sign], { a: token(name), b: unit ? amount(other, values.about(pathOf(name))) : token(other) });
    return not ? `${WORDS.not} (${text})` : text;
  }

  /** @param {any} value a constant, an expression or a template */
  function shown(value, path = "") {
    if (typeof value?.expr === "string") return formula(value.expr);
    if (typeof value?.template === "string") return value.template.replace(PLACEHOLDER, (_, inner) => `[${inner.trim().startsWith("%") ? inner.trim() : formula(inner.trim())}]`);
    return values.spoken(value, values.about(path));
  }

  /** @param {any} step */
  function wait(step) {
    const [, limit, test] = WAIT.exec(step) ?? [];
    if (!test) return t("wait {time}", { time: duration(step) });
    if (limit && test === "answered") return t("wait up to {time} for an answer", { time: duration(limit) });
    return limit ? t("wait up to {time} until {condition}", { time: duration(limit), condition: condition(test) }) : t("wait until {condition}", { condition: condition(test) });
  }

  /** @param {[string, any]} entry */
  function sent([path, message]) {
    if (path.startsWith(CALLS)) return t("call {service} in Home Assistant", { service: path.slice(CALLS.length) });
    if (Array.isArray(message?.actions)) return t("ask “{message}” ({buttons})", { message: shown(message.message), buttons: message.actions.map((one) => one?.title ?? one).join(" / ") });
    return message === true ? t("trigger {name}", { name: called(path) }) : t("send “{message}”", { message: shown(message?.message ?? message) });
  }

  /** @type {(light: string, command: any) => string} */
  function fade(light, { seconds, switch: isOn, ...parts }) {
    const gaps = { name: pointAt(light)?.name ?? light, time: seconds?.expr ? `${shown(seconds)} s` : duration(seconds) };
    if (isOn === false || parts.brightness === 0) return t("fade {name} out over {time}", gaps);
    const value = Object.entries(parts).map(([part, one]) => shown(one, `${light}.${part}`)).join(", ");
    return value ? t("fade {name} to {value} over {time}", { ...gaps, value }) : t("fade {name} in over {time}", gaps);
  }

  /** @param {any[]} cases */
  function branch(cases) {
    const done = (/** @type {any} */ steps) => `(${[steps].flat().flatMap(action).join(", ")})`;
    const text = (/** @type {any} */ one) => (one?.if === undefined ? done(one?.else) : `${t("if {condition}", { condition: condition(one.if) })} ${done(one.then)}`);
    return cases.map(text).join(`, ${t("otherwise")} `);
  }

  /** Read `on` and `off` as the rule does. @type {(name: string, value: any) => any} */
  function asMeant(name, value) {
    const isYesNo = LAMPS.test(name) || values.kinds[pointOf(name)?.kind]?.type === "boolean";
    return isYesNo && ["on", "off"].includes(value) ? value === "on" : value;
  }

  /** @param {any} given */
  function action(given) {
    const step = given?.constructor === Object ? Object.fromEntries(Object.entries(given).map(([name, value]) => [name, asMeant(name, value)])) : given;
    if (step === null || typeof step !== "object") return [wait(step)];
    if ("then" in step || Array.isArray(step.choose)) return [branch([...(step.choose ?? [{ if: step.if, then: step.then }]), ...("else" in step ? [{ else: step.else }] : [])])];
    return Object.entries(step).flatMap(([name, value]) => {
      if (name === "event") return Object.entries(value ?? {}).map(([path, message]) => (message?.priority === "urgent" ? t("{action} as urgent", { action: sent([path, message]) }) : sent([path, message])));
      if (name === "restore" && typeof value !== "boolean") return [t("restore {name}", { name: listed(value).map(called).join(", ") })];
      if (pathOf(name)?.endsWith(FADE) && value?.seconds !== undefined) return [fade(pathOf(name).slice(0, -FADE.length), value)];
      const isSwitched = typeof value === "boolean" && (values.kinds[pointOf(name)?.kind]?.states?.[1] ?? "on") === "on";
      for (const path of resolve(rule, name)) outputs.add(path);
      const gaps = { name: isSelection(name) ? everyOne(name) : called(name) };
      const [, stepped, sign, step] = STEP.exec(value?.expr) ?? [];
      if (stepped === name) return [t(sign === "+" ? "raise {name} by {step}" : "lower {name} by {step}", { ...gaps, step: difference(step, pathOf(name)) })];
      if (value?.expr === `not ${name}`) return [t("toggle {name}", gaps)];
      if (value?.expr === "value" || (value?.expr && value.expr === rule.when)) return [t("set {name} to its value", gaps)];
      if (pointOf(name)?.kind === "lock" && typeof value === "boolean") return [value ? t("lock {name}", gaps) : t("unlock {name}", gaps)];
      if ((pointOf(name)?.kind === "cover" || BLINDS.test(name)) && [0, 100].includes(value)) return [value ? t("open {name}", gaps) : t("close {name}", gaps)];
      if (!isSwitched) return [t("set {name} to {value}", { ...gaps, value: shown(value, pathOf(name)) })];
      return [value ? t("turn {name} on", gaps) : t("turn {name} off", gaps)];
    });
  }

  /** @param {any} name */
  function trigger(name) {
    if (name?.becomes !== undefined) return [t("once {condition}", { condition: condition(name.becomes) }), ...(name.for ? [t("for at least {time}", { time: duration(name.for) })] : [])].join(" ");
    const gaps = { name: formula(name) };
    if (rule.match) return t("when {name} reports {fields}", { ...gaps, fields: Object.entries(rule.match).map(([key, value]) => `${key} ${shown(value)}`).join(", ") });
    const kind = pointOf(name)?.kind;
    if (kind === "week") return t("at each time of {name}", gaps);
    const tests = takeTests(String(name));
    if (kind === "button" && tests.every((test) => test === "value")) return t("when {name} is pressed", gaps);
    if (!tests.length) return t("when {name} changes", gaps);
    if (sensesMotion(name) && String(tests) === "value") return t("when {condition}", { condition: state(name, true) });
    const states = values.kinds[kind]?.states ?? ["off", "on"];
    const valueOf = (/** @type {string} */ test) => (test.includes("==") ? test.slice("value == ".length).replace(/^'(.*)'$/, "“$1”") : t(states[Number(test === "value")]));
    const value = tests.map(valueOf).join(` ${WORDS.or} `);
    return values.about(pathOf(name) ?? "").isEvent ? t("when {name} reports {fields}", { ...gaps, fields: value }) : t("when {name} becomes {value}", { ...gaps, value });
  }

  /** The rest of `if`, without the tests that have become part of a trigger. */
  let onlyIf = "if" in rule ? String(rule.if) : "";

  /** Take the tests of a cause's value from the beginning of `if`. @param {string} name */
  function takeTests(name) {
    const hasSeveral = [rule.when ?? [], rule.at ?? []].flat().length > 1;
    const other = hasSeveral ? `cause != '${name.replace(/[^\w]/g, "\\$&")}' or ` : "";
    const tests = `${VALUE_TEST}(?: or ${VALUE_TEST})*`;
    const found = new RegExp(`^(?:${other}(${tests})$|\\(${other}(${tests})\\)(?: and |$)${hasSeveral ? "" : `|(${VALUE_TEST}) and `})`).exec(onlyIf);
    const rest = found ? onlyIf.slice(found[0].length) : "";
    if (!found || /\b(or|if)\b/.test(rest.replace(/\([^()]*\)/g, ""))) return [];
    onlyIf = rest;
    return (found[1] ?? found[2] ?? found[3]).match(new RegExp(VALUE_TEST, "g"));
  }

  /** @param {[string, any]} entry */
  function computed([name, expression]) {
    if (pathOf(name)) results.add(pathOf(name));
    return t("Keep {name} equal to {formula}.", { name: called(name), formula: formula(expression) });
  }

  const actions = (/** @type {string} */ key) => [rule[key]].flat().flatMap(action).join(", ");
  const clause = (/** @type {string} */ key, /** @type {(one: any) => string} */ text) => (key in rule ? [listed(rule[key]).map(text).join(` ${WORDS.or} `)] : []);
  const sentence = (/** @type {string[]} */ clauses, /** @type {string} */ done) => {
    const text = `${[clauses.join(", "), done].filter(Boolean).join(": ")}.`;
    return text.charAt(0).toUpperCase() + text.slice(1);
  };

  /** The devices that a safety rule's `else` does not mention. Doors, locks and shut valves stay, and all do after an alarm. */
  function afterHold() {
    const steps = (/** @type {any} */ given) => [given ?? []].flat().filter((step) => step?.constructor === Object);
    const settings = (/** @type {any} */ given) => steps(given).flatMap(Object.entries).filter(([name]) => name !== "event");
    const deviceOf = (/** @type {string} */ name) => pointOf(name)?.device ?? name;
    const isHoldable = (/** @type {string} */ name) => isSelection(name) || values.about(pathOf(name) ?? "").source?.accepts === "level";
    const ended = new Set(settings(rule.else).flatMap(([name, value]) => (name === "restore" ? listed(value) : [name])).map(deviceOf));
    const held = settings(rule.do).filter(([name]) => !ended.has(deviceOf(name)) && isHoldable(name));
    const stays = ([name, value]) => (pointOf(name)?.kind === "lock" ? value === true : values.about(pathOf(name) ?? "").letsIn || pointOf(name)?.type === "door");
    const readsAlarm = [...inputs].some((path) => [pointAt(path)?.kind, ...path.split(".").at(-1).split(/[^a-z]+/i)].some((word) => ALARMS.includes(word)));
    return held.map(([name, value]) => {
      const isKept = readsAlarm || (pointOf(name)?.type === "valve" && !value) || stays([name, value]);
      const gaps = { name: isSelection(name) ? everyOne(name) : called(name) };
      return isKept ? t("When that ends: leave {name} unchanged.", gaps) : t("When that ends: return {name} to what was last asked for.", gaps);
    });
  }

  /** The opposite of a condition, as people would say it. @param {string} text */
  function opposite(text) {
    const [whole, not, name, sign, other] = CLAUSE.exec(text) ?? [];
    if (whole !== text) return `${WORDS.not} (${condition(text)})`;
    if (!sign) return state(name, !!not);
    return condition(`${name} ${not ? sign : OPPOSITES[sign]} ${other}`);
  }

  /** The reason that a run has recorded, or a case that it has taken. @param {string} why */
  function reason(why) {
    const [, tested, result] = /^(.+) is (true|false)$/s.exec(why) ?? [];
    if (tested) return t("because {condition}", { condition: result === "true" ? condition(tested) : opposite(tested) });
    const [, word, rest] = /^(while|until|when|if|at|during|it is not) (.+)$/s.exec(why) ?? [];
    if (word === "while") return t("while {condition}", { condition: condition(rest) });
    if (word === "until") return t("until {condition}", { condition: condition(rest) });
    if (word === "if") return t("if {condition}", { condition: condition(rest) });
    if (word === "when") return /\s|[<>=]/.test(rest) ? t("once {condition}", { condition: condition(rest) }) : t("started by {name}", { name: called(rest) });
    if (word === "at") return moment(rest);
    if (word === "during") return t("during {time}", { time: time(rest) });
    if (word) return t("outside {time}", { time: time(rest) });
    if (/^no case$/.test(why)) return t("no case applied");
    return { repeat: t("repeated"), else: t("otherwise") }[why] ?? why;
  }

  /** An input that combines a selection, with the value that a run has found. @type {(name: string, value: any) => string} */
  const groupInput = (name, value) => (typeof value === "boolean" ? state(name, value) : `${token(name)} ${t("was {value}", { value: shown(value) })}`);

  const moment = (/** @type {string} */ one) => (/^every\b/.test(one) ? time(one) : /^\d/.test(one) ? t("at {time}", { time: time(one) }) : t("at {daylight}", { daylight: time(one) }));
  const triggers = [
    ...clause("at", moment),
    ...clause("when", trigger),
  ];
  const start = [
    ...(triggers.length ? [triggers.join(` ${WORDS.or} `)] : []),
    ...clause("during", (one) => t("during {time}", { time: time(one) })),
    ...clause("while", (one) => t("while {condition}", { condition: condition(one) })),
    ...clause("for", (one) => t("for at least {time}", { time: duration(one) })),
    ...(onlyIf ? [t("if {condition}", { condition: condition(onlyIf) })] : []),
  ];
  const end = [
    "until" in rule ? t("once {condition}", { condition: condition(rule.until) }) : t("when that ends"),
    ...clause("linger", (one) => t("after {time}", { time: duration(one) })),
  ];
  const done = "do" in rule ? actions("do") : "";
  const followers = Object.entries(rule.do ?? {}).filter(([, value]) => ["value", rule.when].includes(value?.expr ?? null));
  const followsWeek = start.length === 1 && typeof rule.when === "string" && !rule.at && pointOf(rule.when)?.kind === "week" && followers.length === 1 && Object.keys(rule.do).length === 1;
  const sentences = [
    ...(followsWeek ? [t("{name} follows the times of {week}.", { name: called(followers[0][0]), week: called(rule.when) })] : start.length || done ? [sentence(start, done)] : []),
    ...Object.entries(rule.compute ?? {}).map(computed),
    ...("else" in rule ? [sentence(end, actions("else"))] : []),
    ...(rule.repeat ? [sentence([t("repeat every {time}", { time: duration(rule.repeat) }), ...clause("until", (one) => t("until {condition}", { condition: condition(one) }))], "")] : []),
    ...(rule.random ? [t("The times vary by up to {time}.", { time: duration(rule.random) })] : []),
    ...(rule.when && rule.initially === "act" ? [t("A first value counts too.")] : []),
    ...(rule.hands ? [t("A change by hand stays for {time}.", { time: duration(rule.hands) })] : []),
    ...(rule.level === "safety" ? [t("This is a safety rule: nobody can override it."), ...afterHold()] : []),
  ];
  return { text: sentences.join(" "), reason, groupInput, follower: followsWeek ? called(followers[0][0]) : "", inputs: [...inputs], results: [...results], outputs: [...outputs, ...results] };
}

/**
 * Words for what a run of any rule has recorded. Its inputs say what its names stood for.
 * @param {Parameters<typeof explain>[0]} kv
 * @param {Record<string, {of: string}>} inputs
 * @param {Parameters<typeof explain>[2]} pointAt
 * @returns {{reason: (why: string) => string, groupInput: (name: string, value: any) => string}}
 */
export function explainRun(kv, inputs, pointAt) {
  const use = Object.fromEntries(Object.entries(inputs).map(([name, input]) => [name, String(input.of)]));
  const resolve = (/** @type {any} */ _, /** @type {string} */ name) => [Object.hasOwn(use, name) ? use[name] : name].filter((path) => !path.includes(" "));
  return explain(kv, { use }, pointAt, resolve);
}
