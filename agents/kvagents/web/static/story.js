// The sections of a device's page that explain it: why it is so, and what happened.

import { ask, load, place } from "./api.js";
import { originInWords, settingOf, spokenName, valueOf, who } from "./cause_words.js";
import { changed, live } from "./live.js";
import { drawInput, logbookList, withoutPulses } from "./logbook_lines.js";
import { awaited, command as sendCommand, href, icon, refusesTap } from "./parts.js";
import { isBelow } from "./paths.js";
import { runInWords } from "./rule_words.js";
import { perform } from "./saving.js";
import { may, session } from "./session.js";
import { isDoor } from "./states.js";
import { about, ago, clock, commandPaths, plain, weekday, when, withUnit } from "./values.js";
import { html, nothing } from "./vendor/lit.js";
import { language, t } from "./words.js";

export { logbookList, valueOf, who };

/** @typedef {import("./values.js").About} About */
/** @typedef {import("./devices.js").Device} Device */
/** @typedef {import("./logbook_lines.js").Logged} Logged */
/** @typedef {{time: string, value?: any, deleted?: boolean, author?: string, isCommand?: boolean}} Happening */
/** @typedef {{rule?: {run: import("./rule_words.js").Run | null}, agent?: {reasons: string[]}}} Grounds */
/** @typedef {Grounds & {path: string, value: any, origin: import("./cause_words.js").Origin}} OtherPart */

const MOST_LINES = 12;
const RELOAD_MS = 1000;
const DAY_MS = 86_400_000;
const isRelease = (/** @type {{author?: string}} */ command) => !!command.author?.endsWith(" [release]");
const recordOf = (/** @type {string} */ path) => live.get(commandPaths(about(path).source)[1] ?? "")?.value;

/** A time within the next days, to the minute. @param {string} time */
function soon(time) {
  const left = Date.parse(time) - live.now();
  return left > 6 * DAY_MS ? when(time) : left > DAY_MS / 2 ? `${weekday(time)} ${clock(time)}` : clock(time);
}

/**
 * A safety hold, what follows it, and the button that keeps the held value for afterwards.
 * @type {(path: string, what: About, record: any, held: any) => any}
 */
function safetyHold(path, what, record, held) {
  const isKnown = record.afterwards !== undefined;
  const mayKeep = what.writes && held !== undefined && plain(record.afterwards) !== plain(held);
  return html`<p class="holder notice">
      ${icon("lock")}${t("Held for safety by {who}.", { who: who(record.safety) })}
      ${isKnown ? t("When that ends, it will be {value}.", { value: valueOf(path, record.afterwards) }) : nothing}
    </p>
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
  const hold = () =>
    refusesTap() ||
    perform(path, () => ask(`holds/${place(path)}`, { method: "PUT", body: present?.value, query: { for: "2h" } }));
  const release = () => perform(path, () => ask(`holds/${place(path)}`, { method: "DELETE" }));
  const isHeld = typeof record?.hold === "number";
  const mayHold = what.writes && session.role !== "child";
  return html`<div class="holder actions">
    ${isHeld ? html`<span class="tag warn">${t("Held by {who} until {time}", { who: who(record.by), time: soon(plain(record.until)) })}</span>` : nothing}
    ${mayHold && present ? html`<button @click=${hold}>${t("Keep for 2 hours")}</button>` : nothing}
    ${mayHold && (isHeld || record?.choice) ? html`<button @click=${release}>${icon("undo")}${t("Back to automatic")}</button>` : nothing}
  </div>`;
}

/** The cause and the past of one point, and of the other parts of its device. */
export class Story {
  /** The answer of `GET why`. @type {any} */
  #cause = null;
  /** @type {Happening[]} */
  #lines = [];
  /** From the series agent, which also knows the causes. @type {Logged[]} */
  #logged = [];
  #loads = 0;
  /** The arguments of the last load, and its time. @type {{path: string, history: any, at: number} | null} */
  #loaded = null;
  /** The device's other controls. @type {import("./devices.js").Part[]} */
  #others = [];
  /** Stands for their values and causes as of the last load. */
  #version = "";

  /**
   * @param {string} path
   * @param {any} history of the path, as the API returns it
   */
  async load(path, history) {
    const mine = ++this.#loads;
    this.#loaded = { path, history, at: performance.now() };
    this.#version = this.#presentVersion();
    const set = about(path).source?.set;
    const optional = (/** @type {string} */ call, query = {}) => load(call, { query }).catch(() => null);
    const isUnkept = !history.past.length && typeof live.get(path)?.value === "boolean";
    const hasLogbook = [...live.house.rows.keys()].some((entry) => entry.startsWith("@.status.agent.series."));
    const [cause, logged, commands, series] = await Promise.all([
      optional(`why/${place(path)}`),
      hasLogbook ? optional("logbook", { path: loggedPlace(path), limit: MOST_LINES }) : null,
      set && may("read", set) ? optional(`history/${place(set)}`, { limit: MOST_LINES }) : null,
      isUnkept ? optional(`series/${place(path)}`, { start: "7d" }) : null,
    ]);
    if (mine !== this.#loads) return;
    this.#cause = cause;
    this.#logged = logged?.rows ?? [];
    this.#lines = happenings(history, commands, series);
    changed();
  }

  #presentVersion() {
    return JSON.stringify(this.#others.map(({ path }) => [live.get(path)?.dots, recordOf(path)?.cause]));
  }

  /**
   * Load again when another part has changed. The page does that for the point itself.
   * @param {string} path
   * @param {Device | undefined} device
   */
  #follow(path, device) {
    this.#others = device?.parts.filter((part) => part.path !== path && isControl(part.path)) ?? [];
    const loaded = this.#loaded;
    const isDue = loaded && performance.now() - loaded.at >= RELOAD_MS && this.#version !== this.#presentVersion();
    if (isDue) void this.load(loaded.path, loaded.history);
  }

  /** The value of the safety hold in force. */
  get held() {
    const decision = this.#cause?.decision;
    return decision?.level === "safety" ? (decision.value ?? undefined) : undefined;
  }

  /** The paths to watch: the inputs of the rules behind the values, the other parts' records, and a group's members. */
  related() {
    /** @type {Grounds[]} */
    const causes = [this.#cause ?? {}, ...(this.#cause?.parts ?? [])];
    const runs = [...causes.map((cause) => cause.rule?.run), ...this.#logged];
    const inputs = runs.flatMap((run) => Object.values(run?.inputs ?? {}).map((input) => String(input.of)));
    const records = this.#others.flatMap((part) => commandPaths(part.source).slice(1));
    return [...inputs.filter((path) => !path.includes(" ")), ...records, ...(this.#cause?.members ?? [])];
  }

  /**
   * @param {string} path
   * @param {About} what
   */
  why(path, what) {
    const { origin, command, members, parts = [] } = this.#cause ?? {};
    if (members) return whyCard(drawMembers(members));
    const row = live.get(path);
    const isUnexplained = !origin || origin.reason === "unknown";
    const hasNothingToSay = what.source && !command && !recordOf(path)?.safety && isUnexplained && !parts.length;
    if (!row || what.kindName === "week" || what.isGroup || hasNothingToSay) return nothing;
    return whyCard([
      this.#sentences(row, what).map((sentence) => html`<li>${sentence}</li>`),
      drawGrounds(this.#cause ?? {}),
      parts.map((/** @type {OtherPart} */ part) => this.#drawPart(part)),
    ]);
  }

  /** @type {(row: import("./live.js").Row, what: About) => string[]} */
  #sentences(row, what) {
    const { origin, command } = this.#cause ?? {};
    const safety = recordOf(row.path)?.safety;
    const value = settingOf(row.value, what);
    const isKept = safety && (!origin || origin.reason === "safety" || plain(this.held) === plain(row.value));
    const sentences = [
      isKept
        ? t("Kept at {value} by {who}, whatever anyone else asks.", { value, who: who(safety) })
        : originInWords(origin ?? { reason: "command", by: row.author }, row, what),
    ];
    if (!command) return sentences;
    const isUnexplained = !safety && origin?.reason === "unknown" && what.source?.accepts !== "action";
    if (isRelease(command))
      sentences.push(t("Returned to automatic by {who}, {ago}.", { who: who(command.author), ago: ago(command.time) }));
    else if (isUnexplained && plain(command.value) !== plain(row.value))
      sentences.push(t("The device reports {value}, which is not what was last asked of it.", { value }));
    return sentences;
  }

  /** @param {OtherPart} part */
  #drawPart(part) {
    const what = about(part.path);
    const label = this.#others.find(({ path }) => path === part.path)?.label ?? what.name;
    const row = { ...live.get(part.path), value: part.value };
    return html`<li>${label}: ${originInWords(part.origin, row, what)}</li>
      ${drawGrounds(part)}`;
  }

  /**
   * @param {string} path
   * @param {About} what
   * @param {Device | undefined} device
   */
  logbook(path, what, device) {
    this.#follow(path, device);
    const logged = device && isDoor(device) ? withoutPulses(this.#logged, path) : this.#logged;
    if (logged.length) {
      const earlier = `#/logbook/${encodeURIComponent(device?.path ?? path)}`;
      return html`<section class="card">
        <h2>${t("Logbook")}<span class="fill"></span><a class="button" href=${earlier}>${t("Earlier")}</a></h2>
        ${logbookList(logged, device ? [device] : [], path)}
      </section>`;
    }
    const isMeasured = what.source && !what.source.set && what.kind?.type === "number"; // the plot says it better
    if (this.#lines.length < 2 || isMeasured) return nothing;
    const item = (/** @type {Happening} */ line) =>
      html`<li><time class="quiet">${when(line.time)}</time><span>${happeningInWords(line, what)}</span></li>`;
    return html`<section class="card">
      <h2>${t("Logbook")}</h2>
      <ol class="logbook">
        ${this.#lines.map(item)}
      </ol>
    </section>`;
  }
}

/** @param {unknown} items */
const whyCard = (items) =>
  html`<section class="card">
    <h2>${t("Why")}</h2>
    <ul class="chain">
      ${items}
    </ul>
  </section>`;

/** A group has no cause of its own, so it leads to those of its members. @param {string[]} members */
function drawMembers(members) {
  const shown = members.filter((path) => live.get(path));
  const item = (/** @type {string} */ path) =>
    html`<li><a href=${href(path)}>${spokenName(path)}</a>: ${valueOf(path, live.get(path)?.value)}</li>`;
  return html`<li>${t("It follows its members.")}</li>
    ${shown.map(item)}`;
}

const isControl = (/** @type {string} */ path) => live.described(path)?.role === "control";

/** The path whose lines a point's page shows: that of its whole device, if people operate the point. @param {string} path */
function loggedPlace(path) {
  const device = live.described(path)?.device;
  return device && isControl(path) && isBelow(path, device) ? device : path;
}

/** The reason of the rule or the controller behind a value. @param {Grounds} grounds */
function drawGrounds({ rule, agent }) {
  const run = rule?.run?.why ? runInWords(rule.run, spokenName) : undefined;
  return html`${run ? html`<li>${t("The rule's reason: {reason}", { reason: run.reason })}</li>` : nothing}
  ${run?.inputs.map((input) => html`<li class="quiet">${drawInput(input)}</li>`)}
  ${agent?.reasons.map(drawAgentsReason)}`;
}

/** A controller writes its reasons in English. Where that is foreign, they are folded away. @param {string} reason */
function drawAgentsReason(reason) {
  const words = t(reason);
  if (language === "en" || words !== reason) return html`<li>${words}</li>`;
  return html`<li>
    <details class="technical">
      <summary>${t("Details")}</summary>
      <span lang="en">${reason}</span>
    </details>
  </li>`;
}

/** @type {(line: Happening, what: About) => string} */
function happeningInWords(line, what) {
  const value = line.deleted ? t("deleted") : withUnit({ path: "", value: line.value }, what);
  const gaps = { value, who: who(line.author) };
  if (line.isCommand && isRelease(line)) return t("returned to automatic by {who}", gaps);
  if (line.isCommand) return t("{value} requested by {who}", gaps);
  return what.source || !line.author ? t("changed to {value}", gaps) : t("set to {value} by {who}", gaps);
}

/**
 * The past of a point in a house without a logbook, newest first.
 * @param {{current: any[], past: any[]}} history
 * @param {{current: any[], past: any[]} | null} commands the history of its command path
 * @param {import("./plot_lines.js").Points | null} series
 * @returns {Happening[]}
 */
export function happenings(history, commands, series) {
  const given = [...(commands?.current ?? []), ...(commands?.past ?? [])].filter((command) => !command.deleted);
  const states = [...history.current, ...history.past, ...recorded(series, history.current[0]?.time)];
  const changes = states.filter((state, at) => JSON.stringify(state.value) !== JSON.stringify(states[at + 1]?.value));
  const lines = [...changes, ...given.map((command) => ({ ...command, isCommand: true }))];
  const dated = lines.map((line) => ({ ...line, time: line.happened ?? line.time }));
  return dated.sort((a, b) => Date.parse(b.time) - Date.parse(a.time)).slice(0, MOST_LINES);
}

/**
 * The earlier states of a switch, newest first, from its time series.
 * @param {import("./plot_lines.js").Points | null} series
 * @param {string | undefined} before
 * @returns {Happening[]}
 */
function recorded(series, before) {
  if (series?.source !== "history" || !before) return [];
  const points = series.times.map((time, at) => ({
    time: new Date(time * 1000).toISOString(),
    value: series.mean[at],
  }));
  const earlier = points.filter(({ time, value }) => value !== null && Date.parse(time) < Date.parse(before));
  return earlier.map(({ time, value }) => ({ time, value: !!value })).reverse();
}
