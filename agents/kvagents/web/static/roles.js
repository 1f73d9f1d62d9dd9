// The role of a person: adult, child, or guest with rooms and a last day. Also the revoking of their logins.

import { withLastUse } from "./access.js";
import { ask } from "./api.js";
import { live } from "./live.js";
import { say } from "./parts.js";
import { Refusal, form, perform } from "./saving.js";
import { html, nothing, render } from "./vendor/lit.js";
import { localTime } from "./week.js";
import { locale, t } from "./words.js";
import { formatted, instantOf } from "./zone.js";

/** @typedef {{user: string, operator: boolean, groups: string[], logins: string[], key: boolean, service: boolean, used: Record<string, string>, rights: import("./access.js").Grant[], cannot?: {what: string, remedy: string}[], role?: string, entrances?: boolean, rooms?: string[], until?: string}} Person */

const ROLES = /** @type {Record<string, {title: string, hint: string}>} */ ({
  adult: { title: "Adult", hint: "Uses all devices, but cannot change their settings." },
  child: { title: "Child", hint: "Uses all devices except those for adults only, and cannot overrule a rule." },
  guest: { title: "Guest", hint: "Uses the devices of some rooms, but no locks or doors." },
});
const USUAL_VISIT_MS = 3 * 86_400_000;

const dayOf = (/** @type {number} */ time) => localTime(time, undefined).slice(0, 10);
const routeOf = (/** @type {Person} */ person) => `users/${encodeURIComponent(person.user)}`;

/**
 * The fields for a role. `chosen` returns it as the API takes it.
 * @param {() => string[]} allRooms
 * @param {Partial<Person>} [person]
 */
export function roleFields(allRooms, person = {}) {
  const element = document.createElement("div");
  const rooms = new Set(allRooms().filter((room) => person.rooms?.some((own) => own.toLowerCase() === room.toLowerCase())));
  let role = person.role ?? "adult";
  let entrances = person.entrances ?? false;
  let lastDay = dayOf(person.until ? Date.parse(person.until) : live.now() + USUAL_VISIT_MS);

  const tick = (/** @type {string} */ room) =>
    html`<label><input type="checkbox" .checked=${rooms.has(room)} @change=${(/** @type {any} */ event) => (event.target.checked ? rooms.add(room) : rooms.delete(room))} />${room}</label>`;
  const visit = () => html`<fieldset class="ticks pairs"><legend>${t("Rooms")}</legend>${allRooms().map(tick)}</fieldset>
    <div class="field"><label for="last-day">${t("Last day")}</label>
      <input id="last-day" type="date" min=${dayOf(live.now())} max="9998-12-31" .value=${lastDay} @input=${(/** @type {any} */ event) => (lastDay = event.target.value)} /></div>`;
  const waysIn = () => html`<fieldset class="ticks"><legend>${t("Locks, gates and the garage")}</legend>
    <label><input type="checkbox" .checked=${entrances} @change=${(/** @type {any} */ event) => (entrances = event.target.checked)} />${t("May open outer doors and gates")}</label></fieldset>`;
  const elsewhere = () => html`<p class="quiet small">${t("Apple Home and Home Assistant have their own users. These limits do not apply there.")}</p>`;
  function chosen() {
    if (role === "guest" && (!rooms.size || lastDay < dayOf(live.now()))) throw new Refusal(t("A guest needs a room, and a last day that has not passed."));
    if (role === "guest") return { role, rooms: [...rooms], until: instantOf(`${lastDay}T23:59:59`).toJSON() };
    return role === "child" ? { role, entrances } : { role };
  }
  function draw() {
    const options = Object.entries(ROLES).map(([name, { title }]) => html`<option value=${name} ?selected=${name === role}>${t(title)}</option>`);
    const choose = (/** @type {any} */ event) => {
      role = event.target.value;
      draw();
    };
    const field = html`<div class="field"><label for="role">${t("Role")}</label><select id="role" @change=${choose}>${options}</select><span class="hint">${t(ROLES[role].hint)}</span></div>`;
    render([field, role === "guest" ? visit() : nothing, role === "child" ? waysIn() : nothing, role === "adult" ? nothing : elsewhere()], element);
  }
  draw();
  return { element, chosen };
}

/** @param {Person} person */
export function roleInWords({ role, groups, entrances, rooms = [], until }) {
  if (!role) return groups.join(", ");
  if (entrances) return t("Child, may open outer doors and gates");
  if (!until) return t(ROLES[role].title);
  if (Date.parse(until) < live.now()) return t("The visit has ended.");
  return t("Guest in {rooms} until {day}", { rooms: rooms.join(", "), day: formatted(until, locale, { day: "numeric", month: "long" }) });
}

/** Returns the warnings about the new role. @type {(person: Person, allRooms: () => string[]) => Promise<string[]>} */
export async function changeRole(person, allRooms) {
  const { element, chosen } = roleFields(allRooms, person);
  /** @type {string[]} */
  let warnings = [];
  const save = async () => ({ warnings } = await ask(routeOf(person), { method: "PUT", body: chosen() }));
  const { role, rooms, until, entrances } = person;
  const former = role === "guest" ? { role, rooms, until } : { role, entrances: role === "child" ? !!entrances : undefined };
  const undo = () => perform(routeOf(person), () => ask(routeOf(person), { method: "PUT", body: former }).then(() => say(t("Undone."))));
  if (await form({ title: person.user, fields: element, yes: t("Save"), save })) say(t("Saved."), t("Undo"), () => void undo());
  return warnings;
}

/** Remove a person, or the login of one of their phones. An operator loses only a login. Returns what remains. @type {(person: Person) => Promise<string[]>} */
export async function revoke(person) {
  let login = person.operator ? person.logins[person.logins.length - 1] : "";
  const option = (/** @type {string} */ label) => html`<option value=${label} ?selected=${label === login}>${withLastUse(label, person.used[label])}</option>`;
  const choice = html`<div class="field"><label for="revoked">${t("Logins")}</label>
    <select id="revoked" @change=${(/** @type {any} */ event) => (login = event.target.value)}>
      ${person.operator ? nothing : html`<option value="">${t("All of these")}</option>`}${person.logins.map(option)}
    </select></div>`;
  const body = html`${person.logins.length > 1 ? choice : nothing}<p>${t("The phone is logged out at once, and its invitation no longer works.")}</p>`;
  /** @type {string[]} */
  let remains = [];
  const save = async () => ({ remains } = await ask(routeOf(person), { method: "DELETE", query: { login: login || undefined } }));
  if (await form({ title: t("Revoke {name}", { name: person.user }), fields: body, yes: t("Revoke"), isDanger: true, save })) say(t("Revoked."));
  return remains;
}
