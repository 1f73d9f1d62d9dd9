// The sections of a device's page that explain it: who holds it, why it is so, and what happened.

import { ask, load, place } from "./api.js";
import { inSentence, spokenNames } from "./devices.js";
import { kv } from "./kvnode.js";
import { changed, live } from "./live.js";
import { attempt, awaited, command as sendCommand, href, icon, refusesTap } from "./parts.js";
import { shown, split } from "./paths.js";
import { may, session } from "./session.js";
import { about, ago, clock, commandPaths, plain, spoken, weekday, when, withUnit } from "./values.js";
import { html, nothing } from "./vendor/lit.js";
import { locale, t } from "./words.js";
import { formatted, localTime } from "./zone.js";

/** @typedef {import("./values.js").About} About */
/** @typedef {{time: string, value?: any, deleted?: boolean, author?: string, isCommand?: boolean}} Happening */
/** @typedef {{time: string, path: string, value: any, sort: string, cause: string, by: string, why: string, inputs: {of: string, value: any}[]}} Logged */

const MOST_LINES = 12;
const DAY_MS = 86_400_000;
const RULE_SENTENCES = "./pages/rules/sentences.js";
/** The agents that pass on commands or give their own, by kind. @type {Record<string, string>} */
const PROGRAMS = {
  homekit: "Apple Home",
  hass: "Home Assistant",
  mqtt: "an MQTT device",
  knx: "a KNX device",
  ems: "the energy manager",
  battery: "the battery control",
  heat: "the heating control",
  pid: "a control loop",
  cal: "the calendar",
};
const isRelease = (/** @type {{author?: string}} */ command) => !!command.author?.endsWith(" [release]");

/**
 * The author of a write, in everyday words.
 * @param {string | undefined} author
 */
export function who(author) {
  const name = (author ?? "").split(" [")[0];
  if (name.startsWith("rules/")) return t("the rule {name}", { name: shown(split(name.slice("rules/".length)).at(-1) ?? "").replaceAll("_", " ") });
  const [, kind, own] = /^([a-z]+)[-/](.+)$/.exec(name) ?? [];
  const isAgent = name.includes("/") || own === "house" || live.house.rows.has(`@.status.agent.${kind}.${own}`);
  if (isAgent && Object.hasOwn(PROGRAMS, kind)) return t(PROGRAMS[kind]);
  return name === "web" ? t("someone on this page") : name === "kv" ? t("someone at the command line") : name || t("someone");
}

/**
 * A recorded cause in words. `by` is empty for a write that nobody has asked for.
 * @param {string} reason
 * @param {string} by
 */
function causeInWords(reason, by) {
  const gaps = { who: who(by) };
  /** @type {Record<string, string>} */
  const words = {
    command: t("by {who}", gaps),
    hold: t("by {who}, with a hold", gaps),
    safety: t("by {who}, for safety", gaps),
    limit: t("by {who}, as far as the device goes", gaps),
    hold_ended: by ? t("by {who}, at the end of a hold", gaps) : t("back to its earlier value, at the end of a safety hold"),
    restore: by ? t("restored to what {who} had asked for", gaps) : t("restored to its earlier value"),
    fail_safe_stop: t("its fail-safe value, because its agent stopped"),
    fail_safe_node: t("its fail-safe value, because its agent had lost its node"),
    fail_safe_writer: t("its fail-safe value, because its last command had run out or lost its writer"),
    fail_safe_trial: t("its fail-safe value, because a trial began"),
    members: t("it follows its members"),
    outage: t("found like this after a power cut or another outage"),
    device: t("at the device, or by another controller"),
  };
  return words[reason] ?? t("the cause is unknown");
}

/** The sentences of the page Rules, once they are loaded. @type {any} */
let sentences = null;
let hasAskedForSentences = false;

/**
 * Words for the reason and the inputs of a rule's run, as the page Rules has them.
 * @param {Record<string, {of: string}>} inputs
 * @param {(path: string) => string} called
 * @returns {{reason: (why: string) => string, groupInput: (name: string, value: any) => string} | undefined}
 */
function runInWords(inputs, called) {
  if (!hasAskedForSentences) import(RULE_SENTENCES).then((module) => ((sentences = module), changed()), () => (hasAskedForSentences = false));
  hasAskedForSentences = true;
  const pointAt = (/** @type {string} */ path) => live.described(path) && { path, kind: about(path).kindName, name: called(path) };
  return sentences?.explainRun(kv, inputs, pointAt);
}

/** The name of a value within a sentence. @param {string} path */
function spokenName(path) {
  const { area, name } = about(path);
  const namesItsPlace = name.toLowerCase().split(/\s+/).includes(area.toLowerCase().split(/\s+/)[0]);
  return area && !namesItsPlace ? `${area} ${inSentence(name)}` : name;
}

/** The first sentence of "Why". @type {(origin: any, row: any, what: About) => string} */
function originInWords(origin, row, what) {
  const by = origin.program ? origin.by : (origin.user ?? origin.by ?? "");
  const gaps = { value: spoken(row.value, what), who: who(by), ago: ago(origin.time ?? row.time), cause: causeInWords(origin.reason, by) };
  if (origin.reason === "unknown") return t("It reports {value}, and the cause is unknown.", gaps);
  if (!["command", "hold"].includes(origin.reason)) return t("Changed to {value}, {ago}: {cause}.", gaps);
  return t("Set to {value} by {who}, {ago}.", { ...gaps, value: spoken(origin.value ?? row.value, what) });
}

/** A value of the logbook in words. @param {string} path @param {any} value */
export function valueOf(path, value) {
  const what = about(path);
  if (what.kind?.type === "event" && value === true) return t("pressed");
  if (what.kindName === "week" && typeof value === "string") return /\baway /.test(value) ? t("new times, with an absence") : t("new times");
  if (what.kindName !== "cover" || typeof value !== "number") return spoken(value, what);
  return value === 0 ? t("closed") : value === 100 ? t("open") : `${spoken(value, what)} ${t("open")}`;
}

/** A time within the next days, to the minute. @param {string} time */
function soon(time) {
  const left = Date.parse(time) - live.now();
  return left > 6 * DAY_MS ? when(time) : left > DAY_MS / 2 ? `${weekday(time)} ${clock(time)}` : clock(time);
}

/**
 * Lines of the series agent's logbook, by day. With `own`, that path is not named.
 * @param {Logged[]} lines
 * @param {import("./devices.js").Device[]} devices
 * @param {string} [own]
 */
export function logbookList(lines, devices, own) {
  const called = (/** @type {string} */ path) => spokenNames(devices).get(path) ?? spokenName(path);
  const name = (/** @type {string} */ path) => html`<a href=${href(path)}>${called(path)}</a>`;
  const inputInWords = (/** @type {{of: string, value: any}} */ input) =>
    input.of.includes(" ") ? runInWords({ group: input }, called)?.groupInput("group", input.value) : html`${name(input.of)} ${t("was {value}", { value: valueOf(input.of, input.value) })}`;
  const dayOf = (/** @type {Logged | undefined} */ one) => one && localTime(one.time).slice(0, 10);
  const line = (/** @type {Logged} */ one, /** @type {number} */ at) => {
    const value = valueOf(one.path, one.value);
    const isSensed = one.cause === "unknown" && !about(one.path).source?.set;
    const isRequest = one.sort === "asked" && about(one.path).source?.accepts === "action";
    const by = isSensed ? "" : isRequest ? t("requested by {who}", { who: who(one.by) }) : causeInWords(one.cause, one.by === "kvnode" ? "" : one.by);
    const reason = one.why && !one.inputs.length ? runInWords({}, called)?.reason(one.why) : "";
    const inputs = one.inputs.map((input) => html`<br />${inputInWords(input)}`);
    return html`${dayOf(one) === dayOf(lines[at - 1]) ? nothing : html`<li class="day">${formatted(one.time, locale, { weekday: "long", day: "numeric", month: "long" })}</li>`}
      <li><time class="quiet">${clock(one.time, true)}</time><div>
        ${one.path === own ? nothing : html`${name(one.path)}: `}<b>${value}</b>
        ${by ? html`<div class="quiet small">${by}${reason ? `: ${reason}` : nothing}${inputs}</div>` : nothing}
        ${one.sort === "busy" ? html`<div class="quiet small">${t("It changed too often, so the rest of this hour is left out.")}</div>` : nothing}
      </div></li>`;
  };
  return html`<ol class="logbook">${lines.map(line)}</ol>`;
}

/**
 * A safety hold, what follows it, and the button that keeps the held value for afterwards.
 * @type {(path: string, what: About, record: any, held: any) => any}
 */
function safetyHold(path, what, record, held) {
  const isKnown = record.afterwards !== undefined;
  const mayKeep = what.writes && held !== undefined && plain(record.afterwards) !== plain(held);
  return html`<p class="holder notice">${icon("lock")}${t("Held for safety by {who}.", { who: who(record.safety) })}
      ${isKnown ? t("When that ends, it will be {value}.", { value: valueOf(path, record.afterwards) }) : nothing}</p>
    ${mayKeep ? html`<div class="holder actions"><button @click=${() => sendCommand(path, what, held)}>${t("Keep it {value} afterwards", { value: valueOf(path, held) })}</button></div>` : nothing}`;
}

/**
 * Who decides an output now, and the buttons that hold and release it.
 * @param {string} path
 * @param {About} what
 * @param {any} held the value of the safety hold, if that is known
 */
export function holder(path, what, held) {
  const record = live.get(commandPaths(what.source)[1] ?? "")?.value;
  if (what.source?.accepts !== "level" || (record && !("choice" in record))) return nothing;
  if (record?.safety) return safetyHold(path, what, record, record.via ? undefined : held);
  const present = awaited(path) ?? live.get(path);
  const hold = () => refusesTap() || attempt(() => ask(`holds/${place(path)}`, { method: "PUT", body: present?.value, query: { for: "2h" } }));
  const release = () => attempt(() => ask(`holds/${place(path)}`, { method: "DELETE" }));
  const isHeld = typeof record?.hold === "number";
  const mayHold = what.writes && session.role !== "child";
  return html`<div class="holder actions">
    ${isHeld ? html`<span class="tag warn">${t("Held by {who} until {time}", { who: who(record.by), time: soon(plain(record.until)) })}</span>` : nothing}
    ${mayHold && present ? html`<button @click=${hold}>${t("Keep for 2 hours")}</button>` : nothing}
    ${mayHold && (isHeld || record?.choice) ? html`<button @click=${release}>${icon("undo")}${t("Back to automatic")}</button>` : nothing}
  </div>`;
}

/** The cause and the past of one point. */
export class Story {
  /** @type {any} */
  #cause = null;
  /** @type {Happening[]} */
  #lines = [];
  /** From the series agent, which also knows the causes. @type {Logged[]} */
  #logged = [];
  #loads = 0;

  /**
   * @param {string} path
   * @param {any} history of the path, as the API returns it
   */
  async load(path, history) {
    const mine = ++this.#loads;
    const set = about(path).source?.set;
    const optional = (/** @type {string} */ call, query = {}) => load(call, { query }).catch(() => null);
    const isUnkept = !history.past.length && typeof live.get(path)?.value === "boolean";
    const [cause, logged, commands, series] = await Promise.all([
      optional(`why/${place(path)}`),
      [...live.house.rows.keys()].some((entry) => entry.startsWith("@.status.agent.series.")) ? optional("logbook", { path, limit: MOST_LINES }) : null,
      set && may("read", set) ? optional(`history/${place(set)}`, { limit: MOST_LINES }) : null,
      isUnkept ? optional(`series/${place(path)}`, { start: "7d" }) : null,
    ]);
    if (mine !== this.#loads) return;
    const given = commands ? [...commands.current, ...commands.past].filter((one) => !one.deleted).map((one) => ({ ...one, isCommand: true })) : [];
    const states = [...history.current, ...history.past, ...recorded(series, history.current[0]?.time)];
    const changes = states.filter((one, at) => JSON.stringify(one.value) !== JSON.stringify(states[at + 1]?.value));
    this.#cause = cause;
    this.#logged = logged?.rows ?? [];
    this.#lines = [...changes, ...given].sort((a, b) => Date.parse(b.time) - Date.parse(a.time)).slice(0, MOST_LINES);
    changed();
  }

  /** The value of the safety hold in force. */
  get held() {
    const decision = this.#cause?.decision;
    return decision?.level === "safety" ? (decision.value ?? undefined) : undefined;
  }

  /** The inputs of the rule behind the value. */
  related() {
    const inputs = Object.values(this.#cause?.rule?.run?.inputs ?? {}).map((/** @type {any} */ one) => String(one.of));
    inputs.push(...this.#logged.flatMap((line) => line.inputs.map((one) => one.of)));
    return inputs.filter((path) => !path.includes(" "));
  }

  /**
   * @param {string} path
   * @param {About} what
   */
  why(path, what) {
    const { origin, command, rule, agent } = this.#cause ?? {};
    const row = live.get(path);
    const safety = live.get(commandPaths(what.source)[1] ?? "")?.value?.safety;
    const hasNothingToSay = what.source && !command && !safety && (!origin || origin.reason === "unknown");
    if (!row || what.kindName === "week" || hasNothingToSay) return nothing;
    const isKept = safety && (!origin || origin.reason === "safety" || plain(this.held) === plain(row.value));
    const cause = origin ?? { reason: "command", by: row.author };
    const isDisobeyed = command && !safety && !isRelease(command) && origin?.reason === "unknown" && what.source?.accepts !== "action" && plain(command.value) !== plain(row.value);
    const words = rule?.run?.why && runInWords(rule.run.inputs ?? {}, spokenName);
    const input = (/** @type {[string, any]} */ [name, one]) => html`<li class="quiet">${one.of.includes(" ") ? words.groupInput(name, one.trouble ?? one.value) : html`<a href=${href(one.of)}>${spokenName(one.of)}</a> ${t("was {value}", { value: one.trouble ?? withUnit(one, about(one.of)) })}`}</li>`;
    return html`<section class="card">
      <h2>${t("Why")}</h2>
      <ul class="chain">
        <li>${isKept ? t("Kept at {value} by {who}, whatever anyone else asks.", { value: withUnit(row, what), who: who(safety) }) : originInWords(cause, row, what)}</li>
        ${isDisobeyed ? html`<li>${t("The device reports {value}, which is not what was last asked of it.", { value: withUnit(row, what) })}</li>` : nothing}
        ${command && isRelease(command) ? html`<li>${t("Returned to automatic by {who}, {ago}.", { who: who(command.author), ago: ago(command.time) })}</li>` : nothing}
        ${words ? html`<li>${t("The rule's reason: {reason}", { reason: words.reason(rule.run.why) })}</li>${Object.entries(rule.run.inputs ?? {}).map(input)}` : nothing}
        ${agent?.reasons.map((/** @type {string} */ reason) => html`<li>${reason}</li>`)}
      </ul>
    </section>`;
  }

  /**
   * @param {string} path
   * @param {About} what
   * @param {import("./devices.js").Device | undefined} device
   */
  logbook(path, what, device) {
    if (this.#logged.length) {
      return html`<section class="card">
        <h2>${t("Logbook")}<span class="fill"></span><a class="button" href="#/logbook/${encodeURIComponent(device?.path ?? path)}">${t("Earlier")}</a></h2>
        ${logbookList(this.#logged, device ? [device] : [], path)}
      </section>`;
    }
    const isMeasured = what.source && !what.source.set && what.kind?.type === "number"; // the plot says it better
    if (this.#lines.length < 2 || isMeasured) return nothing;
    const line = (/** @type {Happening} */ one) => {
      const value = one.deleted ? t("deleted") : withUnit({ path: "", value: one.value }, what);
      if (one.isCommand && isRelease(one)) return t("returned to automatic by {who}", { who: who(one.author) });
      if (one.isCommand) return t("{value} requested by {who}", { value, who: who(one.author) });
      return what.source || !one.author ? t("changed to {value}", { value }) : t("set to {value} by {who}", { value, who: who(one.author) });
    };
    return html`<section class="card">
      <h2>${t("Logbook")}</h2>
      <ol class="logbook">${this.#lines.map((one) => html`<li><time class="quiet">${when(one.time)}</time><span>${line(one)}</span></li>`)}</ol>
    </section>`;
  }
}

/**
 * The earlier states of a switch, newest first, from its time series.
 * @param {import("./plot.js").Points | null} series
 * @param {string | undefined} before
 * @returns {Happening[]}
 */
function recorded(series, before) {
  if (series?.source !== "history" || !before) return [];
  const lines = series.times.map((time, at) => ({ time: new Date(time * 1000).toISOString(), value: series.mean[at] }));
  return lines.filter((one) => one.value !== null && Date.parse(one.time) < Date.parse(before)).map((one) => ({ ...one, value: !!one.value })).reverse();
}
