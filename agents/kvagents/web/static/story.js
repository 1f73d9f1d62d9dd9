// The sections of a device's page that explain it: why it is so, what happened, and what uses it.

import { ask, place } from "./api.js";
import { changed, live } from "./live.js";
import { attempt, awaited, href, icon } from "./parts.js";
import { isBelow, matches, parent, shown, split } from "./paths.js";
import { may } from "./session.js";
import { about, ago, commandPaths, plain, text, when, withUnit } from "./values.js";
import { html, nothing } from "./vendor/lit.js";
import { t } from "./words.js";

/** @typedef {import("./values.js").About} About */
/** @typedef {{time: string, value?: any, deleted?: boolean, author?: string, isCommand?: boolean}} Happening */

/** The configuration of the agents that use other agents' values. */
export const USERS = ["rules", "ems", "heat", "pid", "battery", "schedule", "cal", "notify", "job"].map((kind) => `agent.${kind}.#`);
const MOST_LINES = 12;
const isRelease = (/** @type {{author?: string}} */ command) => !!command.author?.endsWith(" [release]");

/**
 * The author of a write, in everyday words.
 * @param {string | undefined} author
 */
export function who(author) {
  const name = (author ?? "").split(" [")[0];
  if (name.startsWith("rules/")) return t("the rule {name}", { name: shown(split(name.slice("rules/".length)).at(-1) ?? "") });
  return name === "web" ? t("someone on this page") : name === "kv" ? t("someone at the command line") : name || t("someone");
}

/**
 * Who decides an output now, and the buttons that hold and release it.
 * @param {string} path
 * @param {About} what
 */
export function holder(path, what) {
  const record = live.get(commandPaths(what.source)[1] ?? "")?.value;
  if (what.source?.accepts !== "level" || (record && !("choice" in record))) return nothing;
  if (record?.safety) return html`<p class="holder notice">${icon("lock")}${t("Held for safety by {who}.", { who: who(record.safety) })}</p>`;
  const present = awaited(path) ?? live.get(path);
  const hold = () => attempt(() => ask(`holds/${place(path)}`, { method: "PUT", body: present?.value, query: { for: "2h" } }));
  const release = () => attempt(() => ask(`holds/${place(path)}`, { method: "DELETE" }));
  const isHeld = typeof record?.hold === "number";
  return html`<div class="holder actions">
    ${isHeld ? html`<span class="tag warn">${t("Held by {who} until {time}", { who: who(record.by), time: when(plain(record.until)) })}</span>` : nothing}
    ${what.writes && present ? html`<button @click=${hold}>${t("Keep for 2 hours")}</button>` : nothing}
    ${what.writes && (isHeld || record?.choice) ? html`<button @click=${release}>${icon("undo")}${t("Back to automatic")}</button>` : nothing}
  </div>`;
}

/** The cause and the past of one point. */
export class Story {
  /** @type {any} */
  #cause = null;
  /** @type {Happening[]} */
  #lines = [];
  #loads = 0;

  /**
   * @param {string} path
   * @param {any} history of the path, as the API returns it
   */
  async load(path, history) {
    const mine = ++this.#loads;
    const set = about(path).source?.set;
    const optional = (/** @type {string} */ call, query = {}) => ask(call, { query }).catch(() => null);
    const isUnkept = !history.past.length && typeof live.get(path)?.value === "boolean";
    const [cause, commands, series] = await Promise.all([
      optional(`why/${place(path)}`),
      set && may("read", set) ? optional(`history/${place(set)}`, { limit: MOST_LINES }) : null,
      isUnkept ? optional(`series/${place(path)}`, { start: "7d" }) : null,
    ]);
    if (mine !== this.#loads) return;
    const given = commands ? [...commands.current, ...commands.past].filter((one) => !one.deleted).map((one) => ({ ...one, isCommand: true })) : [];
    const states = [...history.current, ...history.past, ...recorded(series, history.current[0]?.time)];
    const changes = states.filter((one, at) => JSON.stringify(one.value) !== JSON.stringify(states[at + 1]?.value));
    this.#cause = cause;
    this.#lines = [...changes, ...given].sort((a, b) => Date.parse(b.time) - Date.parse(a.time)).slice(0, MOST_LINES);
    changed();
  }

  /**
   * @param {string} path
   * @param {About} what
   */
  why(path, what) {
    const { command, rule, agent } = this.#cause ?? {};
    const row = live.get(path);
    if (!row || (what.source && !command)) return nothing;
    const cause = command ?? row;
    const gaps = { value: withUnit(cause, what), who: who(cause.author), ago: ago(cause.time) };
    const input = (/** @type {any} */ one) => html`<li class="quiet"><a href=${href(one.of)}>${one.of}</a> ${t("was {value}", { value: one.trouble ?? text(one) })}</li>`;
    return html`<section class="card">
      <h2>${t("Why")}</h2>
      <ul class="chain">
        ${command && what.source?.accepts !== "action" && plain(command.value) !== plain(row.value)
          ? html`<li>${t("The device reports {value}, which is not what was last asked of it.", { value: withUnit(row, what) })}</li>`
          : nothing}
        <li>${isRelease(cause) ? t("Returned to automatic by {who}, {ago}.", gaps) : t("Set to {value} by {who}, {ago}.", gaps)}</li>
        ${rule?.run?.why ? html`<li>${t("The rule's reason: {reason}", { reason: rule.run.why })}</li>${Object.values(rule.run.inputs ?? {}).map(input)}` : nothing}
        ${agent?.reasons.map((/** @type {string} */ reason) => html`<li>${reason}</li>`)}
      </ul>
    </section>`;
  }

  /** @param {About} what */
  logbook(what) {
    if (this.#lines.length < 2) return nothing;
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

/**
 * The configuration entries that name one of these points: in full, by a pattern, or below their `in` or `at`.
 * @param {Iterable<import("./live.js").Row>} rows
 * @param {string[]} points
 */
export function usersOf(rows, points) {
  /** @type {(value: any) => string[]} */
  const texts = (value, found = plain(value)) => (typeof found === "string" ? [found] : found && typeof found === "object" ? Object.entries(found).flatMap(([key, inner]) => [key, ...texts(inner)]) : []);
  /** @type {(path: string) => string} */
  const baseOf = (path) => plain(live.get(path)?.value?.in) ?? (split(path).length > 3 ? baseOf(parent(path) ?? "") : "");
  return [...rows].filter((row) => {
    if (!row.value || typeof row.value !== "object") return false;
    const [base, at] = [baseOf(row.path), plain(row.value.at)];
    const names = Object.values(row.value).flatMap((value) => texts(value)).flatMap((one) => one.match(/[\p{L}\p{N}_.:+#-]+/gu) ?? []);
    const isMeant = (/** @type {string} */ point, /** @type {string} */ name) => point === name || point === `${base}.${name}` || (/\.[+#]/.test(name) && matches(name, point));
    return points.some((point) => (typeof at === "string" && isBelow(point, at)) || names.some((name) => isMeant(point, name)));
  });
}
