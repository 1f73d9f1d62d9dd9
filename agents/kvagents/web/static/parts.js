// UI components shared by all pages.

import { ApiError, ask, place, set } from "./api.js";
import { colourOf, hexOf, isColour } from "./colours.js";
import { confirm, say } from "./dialogs.js";
import { noteOwnWrite } from "./edits.js";
import { hasHandHold, sayHoldEnded } from "./holds.js";
import { icon, lookOf } from "./icons.js";
import { changed, live } from "./live.js";
import { wordingOf } from "./refusals.js";
import { attempt, perform, tell } from "./saving.js";
import { may } from "./session.js";
import { understand } from "./typed.js";
import { degreeOf, stepped, toShown, unitOf } from "./units.js";
import { age, asShown, number, plain, text, withClock, withUnit } from "./values.js";
import { html, live as bound, nothing, svg } from "./vendor/lit.js";
import { weekSummary } from "./week.js";
import { keypadFor, t } from "./words.js";
import { instantOf, localTime } from "./zone.js";

export { attempt, confirm, icon, lookOf, say };
export { closeQuestion, entered } from "./dialogs.js";
export { plot } from "./plot.js";

/** @typedef {import("./values.js").About} About */
/** @typedef {import("./live.js").Row} Row */

/**
 * Go to another page once `work` has succeeded, unless the user has moved on in the meantime.
 * @param {Promise<unknown>} work
 * @param {string} hash such as `#/rooms`
 */
export async function goAfter(work, hash) {
  const from = location.hash;
  if ((await work) && location.hash === from) location.hash = hash;
}

// -- values ----------------------------------------------------------------------------------------------------

/** @param {string} path */
export const href = (path) => `#/value/${encodeURIComponent(path)}`;

/**
 * The name of an agent, as a link for those who may see its configuration.
 * @param {string} agent
 */
export function agentLink(agent) {
  return may("read", `agent.${String(agent).replace("/", ".")}`) ? html`<a href="#/agents/${encodeURIComponent(agent)}">${agent}</a>` : agent;
}

/**
 * A value in large letters.
 * @param {Row | undefined} stored
 * @param {About} description
 */
export function big(stored, description) {
  const [row, what] = asShown(stored, description);
  const isNumber = typeof plain(row?.value) === "number";
  const shown = what.kindName === "week" ? weekSummary(row, what) : what.kindName === "time_of_day" ? withClock(text(row, what)) : text(row, what);
  // The style sheet shrinks a long number to fit its card.
  return html`<span class=${isNumber || !row ? "big" : typeof row.value === "boolean" ? "big words yes-no" : "big words"} .style=${`--length: ${shown.length}`}
    >${shown}${isNumber && what.unit ? html`<span class="unit">${what.unit}</span>` : nothing}</span
  >`;
}

/**
 * A word or two for a quality other than fresh.
 * @param {string} quality
 * @param {Row | undefined} row
 */
export const trouble = (quality, row) =>
  ({ missing: t("no value"), lost: t("no contact"), fault: t("faulty"), unknown: t("unconfirmed") })[quality] ?? t("{age} old", { age: age(row?.happened ?? row?.time) });

/** @type {Map<string, {value: any, since: number, dots?: string[]}>} */
const commands = new Map();
const WAIT_MS = 15000;

/**
 * Return the verb for a command that unlocks or opens an entrance.
 * @param {string} path
 * @param {About} what
 * @param {any} value
 */
function opening(path, { letsIn, opensOn, kindName, part }, value) {
  if (opensOn.some((one) => one === null || String(one).toLowerCase() === String(value).toLowerCase())) return t("Continue");
  if (!letsIn || ["stop", "close"].includes(part)) return undefined;
  if (kindName === "lock") return value === false ? t("Unlock") : undefined;
  const opens = kindName === "move" ? value === false : typeof value === "number" ? kindName === "cover" && value > Number(live.get(path)?.value ?? 0) : value === true;
  return opens ? t("Open") : undefined;
}

/** Stopping a motor never waits for an answer. @type {(path: string, what: About, value: any) => boolean} */
const needsAsking = (path, what, value) => !!opening(path, what, value) || (what.asksFirst && what.part !== "stop");

/** @type {(path: string, what: About, value: any) => Promise<boolean>} */
function askFirst(path, what, value) {
  const name = [what.name, what.area].filter(Boolean).join(", ");
  const verb = opening(path, what, value);
  if (verb) return confirm(name, html`<p>${t("This may let someone into the house.")}</p>`, verb, true);
  return confirm(name, html`<p>${t("Are you sure?")}</p>`, commandInWords(what, value));
}

/** @type {(what: About, value: any) => string} */
function commandInWords(what, value) {
  if (what.isEvent) return t("Press");
  if (what.kind?.states?.[1] === "on") return value ? t("Turn on") : t("Turn off");
  return `${t("Set to")} ${withUnit({ path: "", value }, what)}`;
}

/** True if a command does something once, and sets no state. @param {About} what */
const takesActions = (what) => what.source?.accepts === "action" || (what.isGroup && ["button", "move"].includes(what.kindName ?? ""));

/** Without a connection, a request could wait in the network and act when nobody expects it. Returns true if the page has said so. */
export function refusesTap() {
  if (live.since) say(t("No connection. Nothing was switched."));
  return !!live.since;
}

/**
 * Set a value, either at its own path or at its device's command path. Resolves to false if it was not carried out.
 * @param {string} path
 * @param {About} what
 * @param {any} value
 */
export async function command(path, what, value) {
  const to = what.writes;
  if (to === null) return false;
  if (refusesTap() || (needsAsking(path, what, value) && !(await askFirst(path, what, value))) || refusesTap()) return false;
  if (to === path && !what.isGroup) return setInTurn(path, value);
  const asked = { value, since: live.now() };
  const wasHeld = hasHandHold(path);
  commands.set(path, asked);
  changed();
  // No compare-and-set: the last command to a device wins.
  const result = await attempt(() => ask(`commands/${place(path)}`, { method: "POST", body: value }).catch((error) => notCarriedOut(error, what)));
  if (wasHeld && result && result.outcome !== "pending") sayHoldEnded(what.name);
  if (commands.get(path) === asked) followUp(path, what, asked, result);
  return !!result;
}

/**
 * Say what has become of the last command, and end the wait for it in time.
 * @param {string} path
 * @param {About} what
 * @param {{value: any}} asked
 * @param {{outcome: string, took?: any} | undefined} result
 */
function followUp(path, what, asked, result) {
  const { value } = asked;
  if (result?.outcome === "adjusted" && result.took === undefined) say(t("{name}: held devices were left out.", { name: what.name }));
  else if (result?.outcome === "adjusted") sayWhatItTook(what, value, result.took);
  // Without a read-back, the value may yet arrive as a reading. An action has none to wait for.
  if (!result || result.outcome === "adjusted" || takesActions(what)) return void (commands.delete(path), changed());
  setTimeout(() => {
    if (commands.get(path) !== asked) return;
    commands.delete(path);
    if (result.outcome !== "done" && live.get(path)?.value !== value) say(result.outcome === "pending" ? `${what.name}: ${t("still trying")}` : t("{name} has not responded.", { name: what.name }));
    changed();
  }, result.outcome === "done" ? SETTLE_MS : WAIT_MS);
}

/** A difference that is too small to show is no news. @type {(what: About, asked: any, took: any) => void} */
function sayWhatItTook(what, asked, took) {
  const value = withUnit({ path: "", value: took }, what);
  if (value !== withUnit({ path: "", value: asked }, what)) say(t("{name} took {value}.", { name: what.name, value }));
}

/** A failure is not final while the device's agent tries again. @param {{outcome?: string, retried?: boolean}} result */
export const outcomeInWords = (result) => (result.retried ? t("still trying") : t(result.outcome ?? ""));

/**
 * Show why a device did not carry out a command. Other errors are thrown again.
 * @param {unknown} error
 * @param {About} what
 */
function notCarriedOut(error, what) {
  if (!(error instanceof ApiError) || error.code !== "not_carried_out") throw error;
  const { text, original } = wordingOf(error.problem.message ?? "");
  tell({ text: [what.name, outcomeInWords(error.problem), original ? "" : text].filter(Boolean).join(": "), original });
}

/** @type {Map<string, Promise<string[] | undefined>>} The dots of our own latest write, until the watch shows it. */
const writes = new Map();
const SETTLE_MS = 1000;

/**
 * Compare-and-set behind our own earlier writes, so that quick clicks add up instead of conflicting.
 * @param {string} path
 * @param {any} value
 */
async function setInTurn(path, value) {
  const earlier = commands.has(path) ? writes.get(path) : undefined;
  const mine = (earlier ?? Promise.resolve(live.get(path)?.dots ?? [])).then((dots) => dots && attempt(() => setOwn(path, value, dots)));
  const asked = { value, since: live.now(), dots: /** @type {string[]} */ ([]) };
  writes.set(path, mine);
  commands.set(path, asked);
  changed();
  asked.dots = (await mine) ?? [];
  setTimeout(() => commands.get(path) === asked && (commands.delete(path), changed()), asked.dots.length ? SETTLE_MS : 0);
  changed();
  return asked.dots.length > 0;
}

/** Returns the new dots. @type {(path: string, value: any, dots: string[]) => Promise<string[]>} */
async function setOwn(path, value, dots) {
  const { dot } = await set(path, value, dots);
  noteOwnWrite(dots, dot);
  return [dot];
}

/**
 * Return the pending command for a path, until its value reflects it.
 * @param {string} path
 */
export function awaited(path) {
  const asked = commands.get(path);
  const row = live.get(path);
  if (asked && (asked.dots ? row?.dots?.includes(asked.dots[0]) : row?.value === asked.value)) commands.delete(path);
  return commands.get(path);
}

/**
 * Render the control for a value according to its kind, or nothing if it is read-only.
 * @param {string} path
 * @param {About} what
 * @param {{isWide?: boolean}} [options]
 */
export function control(path, what, { isWide = false } = {}) {
  const row = live.get(path);
  if (what.writes === null) return nothing;
  const asked = awaited(path);
  const value = asked ? asked.value : plain(row?.value);
  const label = [what.name, what.area].filter(Boolean).join(", ");
  const give = (/** @type {any} */ next) => command(path, what, next);
  if (what.kind?.type === "event" || (what.source?.accepts === "action" && !what.kind && !what.source.category)) return html`<button aria-label=${label} @click=${() => give(true)}>${what.name}</button>`;
  if (what.isSiren) return html`<span class="actions"><button @click=${() => give(true)}>${t("Sound")}</button><button @click=${() => give(false)}>${t("Stop")}</button></span>`;
  if (takesActions(what) && what.kind?.states) {
    const press = (/** @type {string} */ state, /** @type {number} */ at) => html`<button aria-label="${t(state)}: ${label}" @click=${() => give(!!at)}>${t(state)}</button>`;
    return html`<span class="actions">${what.kind.states.map(press)}</span>`;
  }
  if (typeof value === "boolean" || (!row && what.kind?.type === "boolean")) {
    return html`<input type="checkbox" role="switch" class="switch" aria-label=${label} .checked=${bound(!!value)}
      @change=${(/** @type {any} */ event) => give(event.target.checked)} />`;
  }
  if (what.kindName === "week") return nothing; // its page has the grid
  if (what.options.length) {
    return html`<select aria-label=${label} @change=${(/** @type {any} */ event) => give(event.target.value)}>
      ${what.options.includes(value) ? nothing : html`<option selected disabled>${text(row)}</option>`}
      ${what.options.map((option) => html`<option .selected=${bound(option === value)} value=${option}>${what.kindName === "climate" ? t(option) : option}</option>`)}
    </select>`;
  }
  const field = (/** @type {string} */ type, /** @type {string} */ shown, /** @type {(typed: string) => any} */ read) =>
    html`<input type=${type} aria-label=${label} .value=${shown} @change=${(/** @type {any} */ event) => (event.target.value || type === "text") && give(read(event.target.value))} />`;
  if (isColour(value) || (!row && what.part === "colour")) return field("color", hexOf(value), colourOf);
  if (what.kindName === "time_of_day") return field("time", value ?? "", String);
  if (what.kindName === "time") return field("datetime-local", localTime(value?.$time ?? value), (typed) => ({ $time: instantOf(typed).toISOString() }));
  if (what.kindName === "text") return field("text", value ?? "", String);
  if (!row && !asked && what.kind?.type === "number") {
    if (isWide && what.kind.part_of === "light") return numberControl(what.min ?? what.kind.min ?? 0, what, label, give, true);
    const giveTyped = (/** @type {any} */ { target }) => target.value.trim() && perform(path, async () => give(await understand(target.value, { path, type: "number" })));
    return html`<input role="spinbutton" inputmode=${keypadFor(what.min)} class="first" aria-label=${label} placeholder=${unitOf(what)} @change=${giveTyped} />`;
  }
  if (typeof value !== "number") return nothing;
  return numberControl(value, what, label, give, isWide);
}

/**
 * @param {number} value
 * @param {About} what
 * @param {string} label
 * @param {(value: number) => Promise<unknown>} give
 * @param {boolean} isWide
 */
function numberControl(value, what, label, give, isWide) {
  // A slider needs ends. Those of the kind are a hint, so they are used only while they enclose the value.
  const [min, max] = [what.min ?? what.kind?.min, what.max ?? what.kind?.max];
  const step = what.step ?? degreeOf(what.unit) ?? (what.digits ? 10 ** -what.digits : 1);
  if (isWide && min !== undefined && max !== undefined && ((min <= value && value <= max) || what.kindName === "colour_temp")) {
    const slid = async (/** @type {any} */ { target }) => (await give(Number(target.value))) === false && (target.value = String(value));
    return html`<input type="range" class=${what.kindName === "colour_temp" ? "warmth" : ""} aria-label=${label} min=${min} max=${max} step=${step} .value=${String(value)} aria-valuetext=${withUnit({ path: "", value }, what)} @change=${slid} />`;
  }
  const by = (/** @type {number} */ direction) => () => {
    const next = stepped(value, direction, what, step);
    if ((next - value) * direction > 0) give(next);
  };
  return html`<span class="steps">
    <button aria-label=${t("Lower {name}", { name: label })} @click=${by(-1)}>−</button>
    <button aria-label=${t("Raise {name}", { name: label })} @click=${by(1)}>+</button>
  </span>`;
}

// -- small plots -----------------------------------------------------------------------------------------------

/** @type {Map<string, {points: import("./plot_lines.js").Points | null, at: number}>} */
const sparks = new Map();
const SPARK_POINTS = 96;
const FRESH_MS = 120_000;
const HOURS = 24;

/**
 * Render a sparkline of the last 24 hours. With `what`, also show the range of values.
 * @param {string} path
 * @param {About} [what]
 */
export function spark(path, what) {
  const known = sparks.get(path);
  if (live.node && (!known || live.now() - known.at > FRESH_MS)) {
    sparks.set(path, { points: known?.points ?? null, at: live.now() });
    ask(`series/${place(path)}`, { query: { start: `${HOURS}h`, most: SPARK_POINTS } }).then(
      (points) => (sparks.set(path, { points, at: live.now() }), changed()),
      () => {},
    );
  }
  const points = known?.points;
  const row = live.get(path);
  if (!points || typeof row?.value !== "number") return nothing;
  const runs = outline([...points.times, live.now() / 1000], [...points.mean, row.value]);
  if (!runs.length) return nothing;
  const line = runs.map((run) => `M${run.join("L")}`).join("");
  const area = runs.map((run) => `M${run.join("L")}V40H${run[0][0]}Z`).join("");
  const all = [...(points.low ?? points.mean), ...(points.high ?? []), row.value].filter((value) => value !== null);
  return html`<svg class="spark" viewBox="0 0 100 40" preserveAspectRatio="none" aria-hidden="true">
      ${svg`<path class="area-under" d=${area} /><path class="line" d=${line} />`}
    </svg>
    ${what ? html`<span class="range">${t("{low} to {high} {unit} in {hours} h", { low: number(toShown(Math.min(...all), what), what.digits), high: number(toShown(Math.max(...all), what), what.digits), unit: unitOf(what), hours: HOURS })}</span>` : nothing}`;
}

/**
 * Coordinates of the line, in one run per stretch without a gap.
 * @param {number[]} times
 * @param {(number | null)[]} values
 */
function outline(times, values) {
  const known = /** @type {number[]} */ (values.filter((value) => value !== null));
  if (known.length < 3) return [];
  const [low, high, first] = [Math.min(...known), Math.max(...known), times[0]];
  const [height, width] = [high - low || 1, times[times.length - 1] - first || 1];
  /** @type {string[][][]} */
  const runs = [[]];
  values.forEach((value, at) => {
    if (value === null) return void runs.push([]);
    const y = high === low ? 20 : 36 - ((value - low) / height) * 32;
    runs[runs.length - 1].push([(((times[at] - first) / width) * 100).toFixed(2), y.toFixed(2)]);
  });
  return runs.filter((run) => run.length);
}

/**
 * Render a placeholder for an empty page or section.
 * @param {string} name of an icon
 * @param {string} title
 * @param {any} more
 */
export const empty = (name, title, more) => html`<div class="empty">${icon(name)}<h2>${title}</h2>${more}</div>`;

const PHONE = matchMedia("(max-width: 760px)");

/** Text with paths and addresses, which a phone folds away. @param {unknown} content */
export const technical = (content) => (PHONE.matches ? html`<details class="technical"><summary>${t("Details")}</summary>${content}</details>` : content);
