// Things that are made on the page and have no hardware: scenes, helpers, and the tie between a remote and a lamp.

import { read } from "./api.js";
import { House, roomsOf, spokenNames } from "./devices.js";
import { call, deletion, write } from "./edits.js";
import { onFrame } from "./live.js";
import { freePath, hasNamesake } from "./new_names.js";
import { closeQuestion, confirm, entered, goAfter, href, icon, lookOf, say } from "./parts.js";
import { split } from "./paths.js";
import { entryAt, rowsBelow } from "./placing.js";
import { Refusal, Saving, form, perform } from "./saving.js";
import { may } from "./session.js";
import { addGroup } from "./things.js";
import { understand } from "./typed.js";
import { about, plain, title } from "./values.js";
import { html, nothing, render } from "./vendor/lit.js";
import { t } from "./words.js";

/** @typedef {import("./devices.js").Device} Device */

const HELPERS = "home.helpers";
const LISTED = 100;
/** The sorts of helpers, each with its kind and its first value. @type {Record<string, {kind?: string, initial?: any}>} */
const SORTS = {
  Switch: { kind: "switch", initial: false },
  Number: {},
  Choice: { kind: "choice" },
  "Time of day": { kind: "time_of_day", initial: "07:00" },
  Text: { kind: "text", initial: "" },
  Button: { kind: "button" },
};

// -- scenes ------------------------------------------------------------------------------------------------------

/** Save a room as it is now, and offer to name the scene. @param {string} room */
export const saveScene = (room) =>
  perform(`scene ${room}`, async () => {
    const made = await call("rules.scene", { room, name: t("Scene") }, (scene) => t("Created {name}.", scene), {
      isSilent: true,
    });
    const without = made.left_out.length
      ? ` ${t("Left out, since their state is unknown: {names}.", { names: made.left_out.join(", ") })}`
      : "";
    say(t("Saved as {name}.", made) + without, t("Rename"), () => void rename(made));
  });

/** @param {{path: string, name: string}} scene */
function rename({ path, name }) {
  const fields = html`<div class="field">
    <label for="scene-name">${t("Name")}</label
    ><input id="scene-name" .value=${name} @focus=${(/** @type {any} */ event) => event.target.select()} />
  </div>`;
  async function save() {
    const given = entered("scene-name");
    if (!given) throw new Refusal(t("Give it a name."));
    const entry = await read(`@.about.${path}`);
    if (!entry.value) throw new Refusal(t("The house has no such device."));
    await write(
      [{ path: `@.about.${path}`, value: { ...entry.value, name: given }, expect: entry.dots }],
      t("Changed {name}.", { name: given }),
    );
  }
  return form({ title: t("Scene"), fields, yes: t("Save"), save });
}

// -- remotes -----------------------------------------------------------------------------------------------------

/** Ask which lamp a remote is to control. Those of its own room come first. @param {Device} remote */
export async function tieRemote(remote) {
  const [house, list] = [new House(), document.createElement("div")];
  const saving = new Saving();
  const tie = async (/** @type {Device} */ lamp) => {
    const gaps = { remote: remote.name, lamp: spokenNames(house.devices).get(lamp.path) };
    const describe = (/** @type {{does: string[]}} */ { does }) =>
      does.includes("darker")
        ? t("{remote} now switches and dims {lamp}.", gaps)
        : t("{remote} now switches {lamp}.", gaps);
    if (await saving.run(() => call("rules.remote", { remote: remote.path, lamp: lamp.path }, describe)))
      closeQuestion();
  };
  const stop = onFrame(() => {
    const lamps = house.devices.filter(
      (device) => device.isEveryday && device.main.kind === "light" && about(device.main.path).writes,
    );
    const rooms = roomsOf(lamps).sort((a, b) => Number(b.name === remote.room) - Number(a.name === remote.room));
    const item = (/** @type {Device} */ lamp) =>
      html`<li><button @click=${() => tie(lamp)}>${icon("bulb")}${lamp.name}</button></li>`;
    const groups = rooms.map(
      (room) =>
        html`<h3 class="quiet">${room.name || t("No room yet")}</h3>
          <ul class="list">
            ${room.devices.map(item)}
          </ul>`,
    );
    render(
      [
        saving.notice(),
        rooms.length
          ? groups
          : html`<p class="quiet">${house.isComplete ? t("The house has no such device.") : t("Loading")}</p>`,
      ],
      list,
    );
  });
  list.className = "choices";
  await confirm(t("Which lamp?"), list, t("Cancel"), false, false);
  stop();
  house.close();
}

// -- helpers -----------------------------------------------------------------------------------------------------

/** Read the dialog's fields into an annotation and a first value. Throws like any change. */
async function describedHelper() {
  const sort = entered("helper-sort");
  const { kind, initial } = SORTS[sort];
  const named = { name: entered("helper-name"), area: entered("helper-room") || t("House"), kind };
  if (!named.name) throw new Refusal(t("Give it a name."));
  if (sort === "Choice") {
    const options = [
      ...new Set(
        entered("helper-options")
          .split(",")
          .map((option) => option.trim())
          .filter(Boolean),
      ),
    ];
    if (options.length < 2) throw new Refusal(t("A choice needs at least two options."));
    return { ...named, options, initial: options[0] };
  }
  if (sort !== "Number") return { ...named, initial };
  const unit = entered("helper-unit") || undefined;
  const min = await understand(entered("helper-min"), { type: "number", unit, label: t("Lowest") });
  const max = await understand(entered("helper-max"), { type: "number", unit, label: t("Highest") });
  const step = await understand(entered("helper-step"), { type: "number", unit, isDifference: true, label: t("Step") });
  if (min >= max || step <= 0) throw new Refusal(t("Give a lowest value, a higher one, and a step above 0."));
  return {
    ...named,
    kind: ["°C", "°F"].includes(unit ?? "") ? "setpoint" : undefined,
    unit,
    min,
    max,
    step,
    initial: min,
  };
}

/** @param {string[]} rooms */
function helperFields(rooms) {
  const fields = document.createElement("div");
  const input = (/** @type {string} */ id, /** @type {string} */ label, value = "") =>
    html`<div class="field"><label for="helper-${id}">${label}</label><input id="helper-${id}" value=${value} /></div>`;
  const draw = (sort = "") =>
    render(
      html`${input("name", t("Name"))}
        <div class="field">
          <label for="helper-sort">${t("Kind")}</label>
          <select id="helper-sort" @change=${(/** @type {any} */ event) => draw(event.target.value)}>
            ${Object.keys(SORTS).map((one) => html`<option value=${one}>${t(one)}</option>`)}
          </select>
        </div>
        ${sort === "Choice" ? input("options", t("Options, with commas between them")) : nothing}
        ${sort === "Number" ? html`<div class="pairs">${input("min", t("Lowest"), "0")}${input("max", t("Highest"), "100")}${input("step", t("Step"), "1")}${input("unit", t("Unit"))}</div>` : nothing}
        <div class="field">
          <label for="helper-room">${t("Room")}</label>
          <select id="helper-room">
            <option value="">${t("Whole house")}</option>
            ${rooms.map((room) => html`<option value=${room}>${room}</option>`)}
          </select>
        </div>`,
      fields,
    );
  draw();
  return fields;
}

/** @param {Device[]} devices */
async function addHelper(devices) {
  const fields = helperFields(
    roomsOf(devices)
      .map((room) => room.name)
      .filter(Boolean),
  );
  async function save() {
    const helper = await describedHelper();
    const ifTaken = t("{name} exists already.", helper);
    if (hasNamesake(HELPERS, helper, devices)) throw new Refusal(ifTaken);
    const path = freePath(HELPERS, helper.name, "helper", devices);
    const first = helper.initial === undefined ? [] : [{ path, value: helper.initial }];
    await write([{ path: `@.about.${path}`, value: helper, expect: [] }, ...first], t("Created {name}.", helper), {
      ifTaken,
    });
  }
  await form({ title: t("New helper"), fields, yes: t("Create"), save });
}

/** A helper has no agent. It is a single value, or a group with the parts of its members. @param {Device} device */
export const isHelper = ({ parts, main, members }) => !main.source && (parts.length === 1 || members.length > 0);

/** Delete a helper, with the rules that only it starts, such as that of a scene. @param {Device} helper */
export const removeHelper = (helper) =>
  goAfter(
    perform(helper.main.path, () => deleteHelper(helper)),
    "#/rooms",
  );

/** @param {Device} helper */
async function deleteHelper({ name, main: { path } }) {
  const rules = (may("read", "agent.rules") ? await rowsBelow("agent.rules") : []).filter(
    ({ value }) => plain(value?.when) === path && !value.at,
  );
  const own = (await Promise.all([entryAt(path), entryAt(`@.about.${path}`)])).flatMap((row) => row ?? []);
  const listed = rules.length
    ? html`<p>${t("The rules that it starts are deleted too:")}</p>
        <ul>
          ${rules.map((rule) => html`<li>${title(split(rule.path))}</li>`)}
        </ul>`
    : nothing;
  const question = { title: t("Delete {name}?", { name }), body: listed, yes: t("Delete") };
  await write([...own, ...rules].map(deletion), t("Deleted {name}.", { name }), { question });
}

/** The scenes and helpers of the house, and the button for a new helper. @param {Device[]} devices */
export function helpersCard(devices) {
  const isListed = (/** @type {Device} */ device) =>
    isHelper(device) && (device.isEveryday || device.main.kind === "week");
  const helpers = roomsOf(devices.filter(isListed)).flatMap((room) => room.devices);
  const item = (/** @type {Device} */ { main, name, room }) =>
    html`<li>
      <a href=${href(main.path)}
        >${icon(lookOf(main.kind).icon)}<span class="fill">${name} <span class="quiet">${room}</span></span></a
      >
    </li>`;
  return html`<section class="card">
    <h2>
      ${t("Scenes and helpers")}<span class="fill"></span
      ><button @click=${() => addHelper(devices)}>${icon("add")}${t("New helper")}</button>
    </h2>
    ${
      helpers.length
        ? html`<ul class="list">
            ${helpers.slice(0, LISTED).map(item)}
          </ul>`
        : html`<p class="quiet">
            ${t("A helper is a value without a device, such as “Holiday”, which rules can use.")}
          </p>`
    }
    ${helpers.length > LISTED ? html`<p class="quiet">${t("and {count} more", { count: helpers.length - LISTED })}</p>` : nothing}
    <div class="actions"><button @click=${() => addGroup(devices)}>${icon("add")}${t("New group")}</button></div>
  </section>`;
}
