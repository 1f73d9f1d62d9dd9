// What a thing is: its type, whether it is an entrance, the contacts of a door, and the members of a group.

import { House, roomsOf, spokenNames } from "./devices.js";
import { write } from "./edits.js";
import { onFrame } from "./live.js";
import { freePath, hasNamesake } from "./new_names.js";
import { entered } from "./parts.js";
import { Refusal, form } from "./saving.js";
import { understand } from "./typed.js";
import { about, deviceTypes, plain } from "./values.js";
import { html, live as bound, nothing, render, repeat } from "./vendor/lit.js";
import { t } from "./words.js";

/** @typedef {import("./devices.js").Device} Device */

const GROUPS = "home.groups";
const OF_A_RELAY = ["switch", "plug", "light", "fan", "valve", "door"];
/** The types that a device can have, by the kind of the part that moves it. @type {Record<string, string[]>} */
const TYPES = {
  switch: OF_A_RELAY,
  light: OF_A_RELAY,
  fan: OF_A_RELAY,
  button: ["other", "door"],
  cover: ["cover", "door"],
  move: ["cover", "door"],
};
const USUAL_TRAVEL_S = 30;

/** The relay of a door, or else the main part. @param {Device} device */
const driveOf = (device) => device.parts.find((part) => part.name === "trigger") ?? device.main;

/** Devices of one sort take the same commands. @param {Device} device */
const sortOf = ({ main }) => (["light", "switch", "fan"].includes(main.kind) ? "switch" : main.kind);

/** @param {Device} device */
const canBeMember = (device) =>
  device.isEveryday &&
  !!device.main.source?.set &&
  ["switch", "cover", "move", "setpoint"].includes(sortOf(device)) &&
  !about(device.main.path).letsIn;

/**
 * A box for each device that can join the `chosen` ones.
 * @param {Device[]} devices
 * @param {string[]} chosen
 * @param {(members: string[]) => void} give
 */
function memberBoxes(devices, chosen, give) {
  const first = devices.find((device) => device.path === chosen[0]);
  const offered = devices.filter((device) => chosen.includes(device.path) || canBeMember(device));
  const tick = (/** @type {string} */ path) => (/** @type {any} */ event) =>
    give(event.target.checked ? [...chosen, path] : chosen.filter((one) => one !== path));
  const box = (/** @type {Device} */ device) =>
    html`<label
      ><input
        type="checkbox"
        .checked=${bound(chosen.includes(device.path))}
        @change=${tick(device.path)}
        ?disabled=${!!first && !chosen.includes(device.path) && sortOf(device) !== sortOf(first)}
      />${spokenNames(devices).get(device.path)}</label
    >`;
  const inOrder = roomsOf(offered).flatMap((room) => room.devices);
  return html`<div class="ticks members" role="group" aria-label=${t("Members")}>
    ${repeat(inOrder, (/** @type {Device} */ device) => device.path, box)}
  </div>`;
}

/** @param {Device[]} devices */
export async function addGroup(devices) {
  const boxes = document.createElement("div");
  /** @type {string[]} */
  let members = [];
  const draw = () =>
    render(
      html`<div class="field"><label for="group-name">${t("Name")}</label><input id="group-name" /></div>
        ${memberBoxes(devices, members, (next) => ((members = next), draw()))}`,
      boxes,
    );
  draw();
  async function save() {
    const name = entered("group-name");
    if (!name) throw new Refusal(t("Give it a name."));
    if (members.length < 2) throw new Refusal(t("A group needs at least two members."));
    const rooms = new Set(devices.filter((device) => members.includes(device.path)).map((device) => device.room));
    const group = { name, area: (rooms.size === 1 && [...rooms][0]) || t("House"), members };
    const ifTaken = t("{name} exists already.", group);
    if (hasNamesake(GROUPS, group, devices)) throw new Refusal(ifTaken);
    const path = `@.about.${freePath(GROUPS, name, "group", devices)}`;
    await write([{ path, value: group, expect: [] }], t("Created {name}.", group), { ifTaken });
  }
  await form({ title: t("New group"), fields: boxes, yes: t("Create"), save });
}

/** The fields that say what a device is. They note what is edited in `changes`. */
export class ThingFields {
  element = document.createElement("div");
  #house = new House();
  /** The text in the field for the travel time, once it has been typed in. @type {string | undefined} */
  #travel;
  #stop = onFrame(() => this.#draw());

  /**
   * @param {Device} device
   * @param {Record<string, any>} own its annotation
   * @param {Record<string, any>} changes
   */
  constructor(device, own, changes) {
    this.device = device;
    this.own = own;
    this.changes = changes;
    this.#draw();
  }

  /** Note what the typed texts mean. Throws like any change. */
  async finish() {
    if (this.#travel === undefined || !this.element.querySelector("#travel")) return;
    const label = t("Seconds from one end to the other");
    const seconds = this.#travel && (await understand(this.#travel, { type: "number", unit: "s", min: 0, label }));
    this.#give({ type: "door", travel: seconds || undefined });
  }

  close() {
    this.#stop();
    this.#house.close();
  }

  /** @param {Record<string, any>} more */
  #give(more) {
    Object.assign(this.changes, more);
    this.#draw();
  }

  #draw() {
    const { device } = this;
    const drive = driveOf(device);
    const said = { ...this.own, ...this.changes };
    const isGroup = about(device.main.path).isGroup || !!this.own.members;
    const types = drive.source?.set && !isGroup ? (TYPES[drive.kind] ?? []) : [];
    const type = said.type ?? device.type;
    const isRelayDoor = type === "door" && types.length > 0 && !["cover", "move"].includes(drive.kind);
    render(
      html`${types.length ? this.#typeField(types, type) : nothing} ${isRelayDoor ? this.#doorFields(said) : nothing}
      ${drive.source?.set ? this.#entranceField(said) : nothing}
      ${
        isGroup
          ? html`<h3>${t("Members")}</h3>
              ${memberBoxes(
                this.#house.devices.filter((one) => one.path !== device.path),
                this.changes.members ?? device.members,
                (members) => this.#give({ members }),
              )}`
          : nothing
      }`,
      this.element,
    );
  }

  /** @param {string[]} types @param {string} chosen */
  #typeField(types, chosen) {
    const give = (/** @type {any} */ { target: { value } }) =>
      this.#give(value === "door" ? { type: value } : { type: value, contacts: undefined, travel: undefined });
    const option = (/** @type {string} */ type) =>
      html`<option value=${type} .selected=${bound(type === chosen)}>${t(deviceTypes[type].title)}</option>`;
    return html`<div class="field">
      <label for="device-type">${t("Type")}</label
      ><select id="device-type" @change=${give}>
        ${[...new Set([...types, chosen])].map(option)}
      </select>
    </div>`;
  }

  /** @param {Record<string, any>} said */
  #entranceField(said) {
    const wasOne = about(driveOf(this.device).path).letsIn;
    const isOne =
      said.entrance ?? (said.type === "door" || (wasOne && this.device.type !== "door") || (!said.type && wasOne));
    return html`<div class="ticks">
      <label
        ><input
          type="checkbox"
          .checked=${bound(isOne)}
          @change=${(/** @type {any} */ event) => this.#give({ entrance: event.target.checked })}
        />${t("An entrance (outer door or gate)")}</label
      >
    </div>`;
  }

  /** @param {Record<string, any>} said */
  #doorFields(said) {
    const devices = this.#house.devices;
    const names = spokenNames(devices);
    const offered = devices.flatMap((device) =>
      device.parts.filter((part) => part.kind === "open" && part.isEveryday).map((part) => part.path),
    );
    const ownContacts = this.device.parts.filter((part) => part.kind === "open").map((part) => part.path);
    /** @type {string[]} */
    const contacts = said.contacts?.map(plain) ?? (ownContacts.length === 1 ? ownContacts : []);
    const give = (/** @type {number} */ at) => (/** @type {any} */ event) => {
      const chosen = [
        ...new Set([0, 1].map((place) => (place === at ? event.target.value : contacts[place])).filter(Boolean)),
      ];
      this.#give({ type: "door", contacts: chosen.length ? chosen : undefined });
    };
    const contactField = (/** @type {number} */ at, /** @type {string} */ label) => {
      const option = (/** @type {string} */ path) =>
        html`<option value=${path} .selected=${bound(path === (contacts[at] ?? ""))}>
          ${path ? (names.get(path) ?? path) : t("No contact")}
        </option>`;
      return html`<div class="field">
        <label for="contact-${at}">${label}</label
        ><select id="contact-${at}" @change=${give(at)}>
          ${[...new Set(["", ...offered, ...contacts])].map(option)}
        </select>
      </div>`;
    };
    const giveTravel = (/** @type {any} */ { target }) => (this.#travel = target.value.trim());
    return html`${contactField(0, t("Contact while it is shut"))}
    ${contacts.length ? contactField(1, t("Contact while it is fully open")) : html`<p class="quiet small field">${t("Without a contact, it cannot be told to open or close.")}</p>`}
    ${contacts.length ? html`<div class="field"><label for="travel">${t("Seconds from one end to the other")}</label><input id="travel" inputmode="decimal" placeholder=${USUAL_TRAVEL_S} value=${String(this.own.travel ?? "").replace(/ ?s$/, "")} @input=${giveTravel} /></div>` : nothing}`;
  }
}
