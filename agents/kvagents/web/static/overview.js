// Is all well? Who is at home, what is open, which lights are on, and what needs attention: for the house, and for a room.

import { loadConflicts, openConflicts } from "./conflicts.js";
import { House, nameOf, onHomeScreen, partOf } from "./devices.js";
import { changed, live } from "./live.js";
import { command, href, icon } from "./parts.js";
import { pattern, split } from "./paths.js";
import { openQuestions } from "./questions.js";
import { ALARMS, freshValue, stateWords } from "./states.js";
import { described, tile } from "./tiles.js";
import { about, acknowledgement, headline, isDisabled, isOfStoppedAgent, number, openErrors } from "./values.js";
import { html, nothing, repeat } from "./vendor/lit.js";
import { t } from "./words.js";

/** @typedef {import("./devices.js").Device} Device */
/** @typedef {import("./devices.js").Part} Part */
/** @typedef {{device: Device, part: Part}} Counted */
/** @typedef {{name: string, icon: string, title: string, text: string, colour: string, devices: Device[]}} Answer It has a colour if there is something to see. */

export const LOW_BATTERY = 20;
export const SILENT = ["lost", "stale", "fault"];
/** The alarms that cannot wait, by kind. @type {Record<string, string>} */
const DANGERS = { smoke: "Smoke!", leak: "Water!" };
const MOST_NAMED = 2;
const MOST_PEOPLE = 4;
const MOST_LISTED = 120;
const MOST_PATTERNS = 1000;

/** @param {Device} device */
export const batteryOf = (device) => device.parts.find((part) => part.kind === "battery" && (!part.isEveryday || !part.path.endsWith(".soc")));

/** Patterns for one watch that covers these paths. The more paths there are, the wider they get. @param {string[]} paths */
export function patternsFor(paths) {
  const exact = [...new Set(paths)].map(pattern);
  if (exact.length <= MOST_PATTERNS) return exact;
  const byName = new Set(exact.map((path) => split(path).map((part, at, all) => (at && at < all.length - 1 ? "+" : part)).join(".")));
  return [...(byName.size <= MOST_PATTERNS ? byName : new Set(exact.map((path) => `${split(path)[0]}.#`)))];
}

// -- counting ----------------------------------------------------------------------------------------------------

/** @param {Counted} counted */
const isLamp = ({ device, part }) => part.kind === "light" || (device.type === "light" && part.name === "switch");
/** @param {Counted} counted */
const isOpening = ({ device, part }) => ["open", "lock"].includes(part.kind) || (device.type === "door" && part.kind === "cover");
/** @param {Counted} counted */
const isOnOrOpen = ({ part }) => (part.kind === "lock" ? freshValue(part) === false : freshValue(part) > 0);
/** @param {Counted[]} counted */
const devicesOf = (counted) => [...new Set(counted.map(({ device }) => device))];

/** A helper or a secondary part that has never had a value, or a disabled device, is no cause for doubt. @param {Counted} counted */
function isUnknown({ device, part }) {
  const quality = live.judged(part.path)?.quality ?? "fresh";
  return quality === "missing" ? !!part.source && part === device.main && !isDisabled(part.path) : quality !== "fresh";
}

/**
 * The lamps, windows, doors and locks among some devices. A group is left out, since its members count.
 * @param {Device[]} devices
 * @returns {Counted[]}
 */
export function summarised(devices) {
  const paths = new Set(devices.map((device) => device.path));
  const single = devices.filter(({ members }) => !members.length || !members.every((member) => paths.has(member)));
  const parts = single.flatMap((device) => device.parts.filter((part) => part.isEveryday).map((part) => ({ device, part })));
  return parts.filter((one) => isLamp(one) || isOpening(one));
}

/** @param {Counted[]} counted */
function lampsOn(counted) {
  const count = counted.filter(isLamp).filter(isOnOrOpen).length;
  if (!count) return [];
  return [count === 1 ? t("1 light on") : t("{count} lights on", { count })];
}

/** @param {Counted[]} counted */
function whatIsOpen(counted) {
  const open = devicesOf(counted.filter(isOpening).filter(isOnOrOpen));
  if (open.length > MOST_NAMED) return [t("{count} windows and doors open", { count: open.length })];
  return open.map((device) => (device.main.kind === "lock" ? t("{name} unlocked", device) : t("{name} open", device)));
}

/** @param {Counted[]} counted */
function whatIsUnknown(counted) {
  const unknown = devicesOf(counted.filter(isUnknown));
  return unknown.length > MOST_NAMED ? [t("{count} devices unknown", { count: unknown.length })] : unknown.map((device) => t("{name} unknown", device));
}

/**
 * The button that switches lamps off, while any may be on. Plugs stay on: one may feed the freezer.
 * @param {string} place
 * @param {Counted[]} counted
 */
function allOff(place, counted) {
  const lamps = counted.filter((one) => isLamp(one) && about(one.part.path).writes && freshValue(one.part) !== false);
  const switchOff = async () => {
    const asks = (/** @type {Counted} */ { part }) => about(part.path).asksFirst;
    const send = (/** @type {Counted} */ { device, part }) => command(part.path, described(device, part), false);
    lamps.filter((lamp) => !asks(lamp)).forEach(send);
    for (const lamp of lamps.filter(asks)) await send(lamp); // one question at a time
  };
  return lamps.length ? html`<button class="plain" aria-label="${t("All off")}: ${place}" @click=${switchOff}>${icon("power")}<span>${t("All off")}</span></button>` : nothing;
}

/** What is on or open in a room. @type {(room: string, counted: Counted[]) => unknown} */
export const summary = (room, counted) =>
  html`<span class="quiet small fill">${[...lampsOn(counted), ...whatIsOpen(counted), ...whatIsUnknown(counted)].join(", ")}</span>${allOff(room, counted)}`;

// -- the house ---------------------------------------------------------------------------------------------------

/** @param {Device} device */
const alarmsOf = (device) => device.parts.filter((part) => part.isEveryday && ALARMS.includes(part.kind));
/** @param {Device} device */
const raisedAlarms = (device) => alarmsOf(device).filter((part) => live.get(part.path)?.value === true);
/** @param {Device} device */
const dangerOf = (device) => raisedAlarms(device).find((part) => part.kind in DANGERS);
/** @param {Device} device */
const raisedAlarm = (device) => dangerOf(device) ?? raisedAlarms(device).find((part) => part !== batteryWarningOf(device));
/** @param {Device} device */
const batteryWarningOf = (device) => device.parts.find((part) => part.kind === "problem" && part.source?.device_class === "battery");

/** @param {Device} device */
const qualityOf = ({ main }) => (isOfStoppedAgent(main.path) ? "lost" : (live.judged(main.path)?.quality ?? ""));

const stoppedAgents = () => [...live.house.rows.values()].filter((row) => row.status?.disabled).map((row) => row.path);

/** Why a device needs attention, if it does. @param {Device} device */
function concernOf(device) {
  const alarm = raisedAlarm(device);
  if (alarm) return alarm === device.main ? stateWords(device)[0] : alarm.label;
  const quality = qualityOf(device);
  if (SILENT.includes(quality)) return quality === "fault" ? t("faulty") : t("no contact");
  const level = freshValue(batteryOf(device));
  if (typeof level === "number" && level < LOW_BATTERY) return t("battery {level} %", { level: number(level, 0) });
  return freshValue(batteryWarningOf(device)) === true ? t("battery low") : "";
}

/** Smoke and water come first, then other alarms, then silence, and a weak battery last. @param {Device} device */
function urgencyOf(device) {
  const isSilent = SILENT.includes(qualityOf(device));
  return [dangerOf(device)?.kind === "smoke", dangerOf(device), raisedAlarm(device), isSilent, true].findIndex(Boolean);
}

/** @param {Device} device */
function alarmBanner(device) {
  const part = dangerOf(device);
  if (!part) return nothing;
  return html`<div class="alarm" role="alert"><a href=${href(part.path)}>${icon("alert")}<b>${t(DANGERS[part.kind])}</b><span>${[device.room, device.name].filter(Boolean).join(", ")}</span></a></div>`;
}

/**
 * The texts of the questions, errors and conflicts that wait in the inbox.
 * @param {import("./live.js").Watch | null} watch its rows show a conflict before the server is asked again
 * @returns {string[]}
 */
function messages(watch) {
  const errors = openErrors().filter((error) => !acknowledgement(error));
  const flagged = [...(watch?.rows.values() ?? [])].filter((row) => row.conflict).map((row) => row.path);
  const conflicts = [...new Set([...(openConflicts() ?? []), ...flagged])].map(conflictInWords);
  return [...[...openQuestions(), ...errors].map(headline), ...conflicts];
}

/** @param {string} path */
const conflictInWords = (path) => (live.described(path) ? t("Conflict at {name}", { name: nameOf(path) }) : t("A value has conflicting versions."));

/** The name of a device, and its room unless the name says it. @param {Device} device */
const withRoom = ({ name, room }) => (name.toLowerCase().includes(room.toLowerCase()) ? name : `${name} (${room})`);

/** @type {(devices: Device[], waiting: number) => Answer} */
function attention(devices, waiting) {
  const alarmed = devices.filter(raisedAlarm);
  const listed = devices.filter(concernOf).sort((a, b) => urgencyOf(a) - urgencyOf(b));
  const count = listed.length + waiting;
  const answer = { name: "attention", title: t("Attention"), devices: listed };
  if (!count && !openConflicts()) return { ...answer, icon: "more", colour: "", text: "…" };
  if (!count) return { ...answer, icon: "good", colour: "", text: t("All is well") };
  const first = listed.length ? `${withRoom(listed[0])}: ${concernOf(listed[0])}` : t("1 message");
  const text = count > 1 ? `${first} ${t("and {count} more", { count: count - 1 })}` : first;
  return { ...answer, icon: "alert", colour: alarmed.length ? "bad" : "orange", text };
}

/** @type {(people: Device[]) => Answer} */
function whoIsHome(people) {
  const names = people.filter((person) => freshValue(person.main) === true).map((person) => person.name);
  const present = names.length > MOST_PEOPLE ? [t("{count} people", { count: names.length })] : names;
  const unknown = whatIsUnknown(people.map((device) => ({ device, part: device.main })));
  return { name: "people", icon: "person", title: t("At home"), text: [...present, ...unknown].join(", ") || t("Nobody"), colour: names.length ? "accent" : "", devices: people };
}

/** The devices that are on or open come first, then those in doubt. @param {Counted[]} counted */
const byInterest = (counted) => devicesOf([...counted.filter(isOnOrOpen), ...counted.filter(isUnknown), ...counted]);

/** @type {(openings: Counted[]) => Answer} */
function doorsAndWindows(openings) {
  const text = [...whatIsOpen(openings), ...whatIsUnknown(openings)].join(", ");
  return { name: "openings", icon: "window", title: t("Doors, windows"), text: text || t("All closed"), colour: text ? "blue" : "", devices: byInterest(openings) };
}

/** @type {(lamps: Counted[]) => Answer} */
function lights(lamps) {
  const text = [...lampsOn(lamps), ...whatIsUnknown(lamps)].join(", ") || t("All off");
  return { name: "lights", icon: "bulb", title: t("Lights"), text, colour: lamps.some(isOnOrOpen) ? "yellow" : "", devices: byInterest(lamps) };
}

/** The answers at the top of the first screen. Each opens the list of its devices. */
export class Overview {
  /** @type {Device[] | null} */
  #source = null;
  /** @type {Device[]} */
  #devices = [];
  /** Those that may need attention, even if they are hidden. @type {Device[]} */
  #monitored = [];
  /** @type {Counted[]} */
  #counted = [];
  /** @type {import("./live.js").Watch | null} */
  #watch = null;
  /** @type {Answer[]} */
  #answers = [];
  #version = "";
  #chosen = "";

  /** The devices of the open list, if there is one. */
  get listed() {
    return this.#answers.find(({ name }) => name === this.#chosen)?.devices.slice(0, MOST_LISTED);
  }

  /** The devices that need attention, or undefined unless the values of the whole house are here and current. */
  get concerned() {
    if (this.#monitored.length && this.#doubt) return undefined;
    return this.#answers.find(({ name }) => name === "attention")?.devices;
  }

  closeList() {
    this.#chosen = "";
  }

  close() {
    if (this.#watch) live.drop(this.#watch);
    this.#watch = null;
    this.#source = null;
    this.closeList();
  }

  /** @param {import("./devices.js").House} house */
  follow({ devices, isComplete }) {
    if (devices !== this.#source) {
      this.#source = devices;
      this.#devices = onHomeScreen(devices);
      this.#monitored = [...new Set([...this.#devices, ...devices.filter((device) => device.isHidden && device.isEveryday)])];
      this.#counted = summarised(this.#devices);
      this.#version = "";
      if (isComplete) this.#watchValues();
      if (isComplete && !openConflicts()) loadConflicts().catch(() => {}); // the frame asks again
    }
    const version = `${this.#watch?.isComplete ? live.versionOf(this.#watch) : "loading"} ${messages(null).length} ${openConflicts()} ${stoppedAgents()}`;
    if (version === this.#version) return;
    this.#version = version;
    const people = this.#devices.filter((device) => device.type === "person");
    const answers = [whoIsHome(people), doorsAndWindows(this.#counted.filter(isOpening)), lights(this.#counted.filter(isLamp))];
    this.#answers = [...answers.filter((answer) => answer.devices.length), attention(this.#monitored, messages(this.#watch).length)];
  }

  #watchValues() {
    // A tile would show an opening gate as open if its position arrived here before its movement.
    const parts = this.#monitored.flatMap((device) => [device.main, partOf(device, "movement"), batteryOf(device), batteryWarningOf(device), ...alarmsOf(device)]);
    const patterns = patternsFor([...parts, ...this.#counted.map(({ part }) => part)].flatMap((part) => part?.path ?? []));
    if (String(patterns) === String(this.#watch?.scope.patterns)) return;
    if (this.#watch) live.drop(this.#watch);
    this.#watch = patterns.length ? live.watch({ patterns }) : null;
  }

  /** The words in place of each answer, unless the values of the whole house are here and current. */
  get #doubt() {
    if (live.since) return t("Unknown");
    return this.#watch?.problem?.detail ?? (this.#watch?.isComplete && live.isCurrent ? undefined : "…");
  }

  /** @param {Answer} answer */
  #button({ name, icon: symbol, title, text, colour }) {
    const isKnown = !this.#doubt;
    const choose = () => {
      this.#chosen = this.#chosen === name ? "" : name;
      changed();
    };
    return html`<button data-answer=${name} data-colour=${(isKnown && colour) || nothing} aria-expanded=${this.#chosen === name} @click=${choose}>
      ${icon(symbol === "good" && !isKnown ? "more" : symbol)}<span>${title}</span> <b>${this.#doubt ?? text}</b>
    </button>`;
  }

  /** @param {Answer} answer */
  #list({ name, title, text, devices }) {
    const waiting = name === "attention" ? messages(this.#watch).slice(0, MOST_LISTED) : [];
    const remark = (/** @type {Device} */ device) => [device.room, name === "attention" ? concernOf(device) : ""].filter(Boolean).join(", ");
    return html`<section class="room listed">
      <header>
        <h2>${title}</h2><span class="fill"></span>${name === "lights" ? allOff(t("Whole house"), this.#counted) : nothing}
        <button class="plain" aria-label=${t("Close")} @click=${() => (this.closeList(), changed())}>${icon("remove")}</button>
      </header>
      <ul class="cards">${repeat(this.listed, (/** @type {Device} */ device) => device.path, (/** @type {Device} */ device) => tile(device, true, { remark: remark(device) }))}</ul>
      ${devices.length > MOST_LISTED ? html`<p class="quiet">${t("and {count} more", { count: devices.length - MOST_LISTED })}</p>` : nothing}
      <ul class="list">${waiting.map((message) => html`<li><a href="#/inbox">${icon("inbox")}${message}</a></li>`)}</ul>
      ${devices.length || waiting.length ? nothing : html`<p class="quiet">${this.#doubt ?? text}</p>`}
    </section>`;
  }

  draw() {
    if (!this.#devices.length) return nothing;
    const chosen = this.#answers.find(({ name }) => name === this.#chosen);
    const concerned = this.#answers.find(({ name }) => name === "attention")?.devices ?? [];
    return html`${concerned.slice(0, MOST_LISTED).map(alarmBanner)}<div class="overview" role="group" aria-label=${t("Whole house")}>${this.#answers.map((answer) => this.#button(answer))}</div>
      ${chosen ? this.#list(chosen) : nothing}`;
  }
}

/** The devices that need attention, for the inbox. Only operators can read the errors that say so. */
export class Concerns {
  /** @type {House | null} */
  #house = null;
  #overview = new Overview();

  close() {
    this.#house?.close();
    this.#house = null;
    this.#overview.close();
  }

  /** @param {unknown} otherwise is drawn once it is known that no device needs attention */
  draw(otherwise) {
    this.#house ??= new House();
    this.#overview.follow(this.#house);
    const devices = this.#house.isComplete ? this.#overview.concerned : undefined;
    if (!devices) return nothing;
    if (!devices.length) return otherwise;
    const item = (/** @type {Device} */ device) => html`<li><a href=${href(device.main.path)}>${icon("alert")}${withRoom(device)}: ${concernOf(device)}</a></li>`;
    return html`<section class="card">
      <h2>${t("Devices")}</h2>
      <ul class="list">${devices.slice(0, MOST_LISTED).map(item)}</ul>
      ${devices.length > MOST_LISTED ? html`<p class="quiet">${t("and {count} more", { count: devices.length - MOST_LISTED })}</p>` : nothing}
    </section>`;
  }
}
