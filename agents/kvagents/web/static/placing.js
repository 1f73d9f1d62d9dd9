// The life of a device: naming and placing it, replacing it, and removing it. Also the order of rooms.

import { ask, read } from "./api.js";
import { ROOM_ORDER } from "./devices.js";
import { deletion, saveDraft, write } from "./edits.js";
import { deviceIcon } from "./icons.js";
import { live } from "./live.js";
import { attempt, entered, goAfter, icon, say } from "./parts.js";
import { parent, slug, split } from "./paths.js";
import { Refusal, form, perform } from "./saving.js";
import { may, session } from "./session.js";
import { ThingFields } from "./things.js";
import { about, offeredIcons, plain, words } from "./values.js";
import { html, nothing, render } from "./vendor/lit.js";
import { t } from "./words.js";

/** @typedef {import("./devices.js").Device} Device */

/** The entries below a path. @param {string} path @returns {Promise<import("./live.js").Row[]>} */
export async function rowsBelow(path) {
  const rows = [];
  for (let after, more = true; more; more = !!after) {
    const page = await ask("entries", { query: { path, after } });
    rows.push(...page.rows);
    after = page.next ?? undefined;
  }
  return rows;
}

/** The entry at a path, if it has one that the user may read. @param {string} path @returns {Promise<import("./live.js").Row | undefined>} */
export const entryAt = async (path) => (may("read", path) ? (await ask("entries", { query: { path, depth: 0 } })).rows[0] : undefined);

/**
 * Ask for a name and a room. Resolves to true once they are saved.
 * @param {string} title
 * @param {{name?: string, room?: string, model?: string}} device
 * @param {{yes: string, more?: unknown, save: (place: {name?: string, area?: string}) => Promise<unknown>}} options `more` are further fields
 */
export async function askPlace(title, { name = "", room = "", model }, { yes, more = nothing, save }) {
  const described = await rowsBelow("@.about").catch(() => []);
  const known = [...new Set(described.flatMap((row) => words(row.value?.area) ?? []))].sort();
  const choose = (/** @type {string} */ one) => (/** @type {HTMLInputElement} */ (document.getElementById("device-room")).value = one);
  const fields = html`${model ? html`<p class="quiet field">${model}</p>` : nothing}
    <div class="field"><label for="device-name">${t("Name")}</label><input id="device-name" .value=${name} /></div>
    <div class="field"><label for="device-room">${t("Room")}</label><input id="device-room" .value=${room} /></div>
    <div class="actions chips">${known.map((one) => html`<button @click=${() => choose(one)}>${one}</button>`)}</div>${more}`;
  return form({ title, fields, yes, save: () => save({ name: entered("device-name") || undefined, area: entered("device-room") || undefined }) });
}

/**
 * The path for a new device, from its name and room. The `offered` one, which is made of the name in its gateway, stays
 * if the user has kept that name, or if rules wait for it.
 * @param {{name: string, dest: string}} offered
 * @param {{name?: string, area?: string}} given
 */
export async function pathFor(offered, { name = "", area = "" }) {
  if (!slug(name) || name === offered.name) return offered.dest;
  const entries = await rowsBelow("agent");
  const rules = JSON.stringify(entries.filter((row) => row.path.startsWith("agent.rules.")).map((row) => row.value));
  if (rules.includes(`.${split(offered.dest).at(-1)}`)) return offered.dest;
  const namesItsRoom = `_${slug(name)}_`.includes(`_${slug(area)}_`);
  const wanted = `${parent(offered.dest)}.${slug(namesItsRoom ? name : `${area} ${name}`)}`;
  for (let number = 1; ; number++) {
    const path = number === 1 ? wanted : `${wanted}_${number}`;
    const there = await Promise.all([path, `@.about.${path}`, `@.sources.${path}`].map(rowsBelow));
    if (!there.flat().length && !entries.some((row) => plain(row.value?.dest) === path)) return path;
  }
}

/** @param {Device} device */
export const mayPlace = (device) => may("write", `@.about.${device.path}`);

/** The choice of an icon, which is noted in `changes`. @type {(device: Device, changes: Record<string, unknown>) => unknown} */
function iconField(device, changes) {
  const choice = (/** @type {string} */ name) =>
    html`<label title=${name}><input type="radio" name="icon" aria-label=${name} ?checked=${name === device.icon} @change=${() => (changes.icon = name)} />${deviceIcon(name)}</label>`;
  return html`<details><summary>${t("Icon")}</summary><div class="icons" role="radiogroup" aria-label=${t("Icon")}>${[...new Set([...offeredIcons, device.icon])].map(choice)}</div></details>`;
}

/** "Hide", and for operators "Ask first" and "Adults only". A mark from another entry than its `own` is only shown. @type {(device: Device, own: any, changes: Record<string, unknown>) => unknown} */
function markFields(device, own, changes) {
  const { asksFirst, isForAdults } = about(device.main.path);
  const mark = (/** @type {string} */ key, /** @type {boolean} */ isSet, /** @type {string} */ label) =>
    html`<label><input type="checkbox" ?checked=${isSet} ?disabled=${isSet && !own[key]} @change=${(/** @type {any} */ event) => (changes[key] = event.target.checked || undefined)} />${label}</label>`;
  const protections = session.rules ? nothing : html`${mark("confirm", asksFirst, t("Ask first"))}${mark("adults", isForAdults, t("Adults only"))}`;
  return html`<div class="ticks">${protections}${device.isEveryday ? mark("hidden", device.isHidden, t("Hide")) : nothing}</div>`;
}

/** Name a device and put it into a room. Resolves to true once that is saved. @param {Device} device */
export async function placeDevice(device, title = t("Name and room")) {
  const entry = `@.about.${device.path}`;
  const own = await attempt(async () => (await entryAt(entry)) ?? { value: {}, dots: [] });
  if (!own) return false;
  /** @type {Record<string, unknown>} */
  const changes = {};
  const thing = session.rules ? undefined : new ThingFields(device, own.value ?? {}, changes);
  const more = html`${thing?.element}${iconField(device, changes)}${markFields(device, own.value ?? {}, changes)}`;
  const save = async (/** @type {{name?: string, area?: string}} */ given) => {
    await thing?.finish();
    const gaps = { name: given.name ?? device.name };
    const text = changes.hidden ? t("{name} is now hidden.", gaps) : t("Changed {name}.", gaps);
    const change = () => write([{ path: entry, value: { ...own.value, ...given, ...changes }, expect: own.dots }], text);
    await saveDraft(entry, change, (present) => Object.assign(own, present));
  };
  return askPlace(title, { ...device, model: device.main.source?.device?.model }, { yes: t("Save"), more, save }).finally(() => thing?.close());
}

/** Give a hidden device its tile back. @param {Device} device */
export const showDevice = (device) =>
  perform(device.path, async () => {
    const path = `@.about.${device.path}`;
    const { value, dots } = await read(path);
    await write([{ path, value: { ...value, hidden: undefined }, expect: dots }], t("{name} is shown again.", device));
  });

/** Go through the devices until the user cancels. @param {Device[]} devices */
export async function placeAll(devices) {
  for (const [at, device] of devices.entries()) {
    if (!(await placeDevice(device, t("Device {number} of {count}", { number: at + 1, count: devices.length })))) return;
  }
}

/** The agent of an adopted device, if the user may configure it. @param {Device} device */
export function adopterOf({ main: { source } }) {
  const top = split(source?.config ?? "").slice(0, 3);
  return source?.device && (source.device.id || top[1] === "mqtt") && may("write", source.config) ? top.join(".") : undefined;
}

/**
 * Find the entry that asks for a device. One that was adopted automatically has none yet.
 * @param {Device} device
 * @param {import("./live.js").Row[]} rows of its agent
 */
function requestOf(device, rows) {
  const config = device.main.source?.config ?? "";
  const { id, path: dest } = rows.find((row) => row.path === config)?.value?.device ?? device.main.source?.device ?? {};
  if (!id) return void say(t("This device was configured by hand. Change it on the Agents page."));
  const path = rows.find((row) => row.value?.adopt_device === id)?.path ?? parent(config) ?? config;
  const row = rows.find((one) => one.path === path);
  return { path, value: { dest: plain(dest), ...row?.value, adopt_device: id }, expect: row?.dots ?? [] };
}

/** Name an announced device as the house does. A gateway calls it by its address until it is named there. @param {any} announced */
async function choiceOf({ id, path, name, model }) {
  const about = path ? (await entryAt(`@.about.${plain(path)}`))?.value : undefined;
  const isAddress = /^(0x[0-9a-f]{16}|nodeID_\d+)$/i.test(name ?? "");
  const words = about?.name ? [about.name, about.area] : isAddress && model ? [model, `…${name.slice(-4)}`] : [name, model];
  return { id, label: words.filter(Boolean).join(", "), isInUse: !!about?.name };
}

/** Hand a device's paths, and so its rules and history, to another device. @param {Device} device */
export async function replaceDevice(device) {
  const agent = adopterOf(device) ?? "";
  const [rows, discovered] = (await attempt(() => Promise.all([rowsBelow(agent), rowsBelow(`@.${split(agent)[1]}.discovered.${split(agent)[2]}`)]))) ?? [];
  const request = rows && requestOf(device, rows);
  if (!request || !discovered) return;
  const announced = [...discovered.map((row) => row.value), ...rows.filter((row) => row.value?.announced && !row.value.announced.withdrawn).map((row) => row.value.device)];
  const others = [...new Map(announced.filter((one) => one?.id && !one.refused && one.id !== request.value.adopt_device).map((one) => [one.id, one])).values()];
  if (!others.length) return say(t("Pair the new device first."));
  const choices = (await attempt(() => Promise.all(others.map(choiceOf)))) ?? [];
  choices.sort((a, b) => Number(a.isInUse) - Number(b.isInUse) || a.label.localeCompare(b.label));
  const fields = html`<p>${t("The new device takes over its name, room, rules and history.")}</p>
    <div class="field"><label for="successor">${t("New device")}</label>
      <select id="successor"><option value=""></option>${choices.map(({ id, label }) => html`<option value=${id}>${label}</option>`)}</select></div>`;
  const save = async () => {
    const id = entered("successor");
    if (!id) throw new Refusal(t("Choose the new device."));
    const former = rows.filter((row) => row.value?.adopt_device === id).map(deletion);
    await write([...former, { ...request, value: { ...request.value, adopt_device: id } }], t("Replaced {name}.", device), { isForGood: true });
  };
  await form({ title: t("Replace {name}", device), fields, yes: t("Replace"), save });
}

/** @param {Device} device */
export async function removeDevice(device) {
  const rows = await attempt(() => rowsBelow(adopterOf(device) ?? ""));
  const request = rows && requestOf(device, rows);
  if (!request) return;
  const question = { title: t("Remove {name}", device), body: html`<p>${t("You can adopt it again under Set up.")}</p>`, yes: t("Remove") };
  const remove = async () => {
    // With its name left behind, rules would take its path for a plain value, and have no error.
    const names = (await rowsBelow(`@.about.${plain(request.value.dest)}`)).map(deletion);
    const writes = [{ ...request, value: { ...request.value, enabled: false } }, ...names];
    await write(writes, t("Removed {name}.", device), { question, isForGood: !request.expect.length });
  };
  await goAfter(perform(request.path, remove), "#/rooms");
}

/** @param {string[]} names in their present order */
export async function orderRooms(names) {
  const order = [...names];
  const list = document.createElement("ol");
  let dots = live.get(ROOM_ORDER)?.dots ?? [];
  const raise = (/** @type {number} */ at) => {
    order.splice(at - 1, 0, ...order.splice(at, 1));
    draw();
    list.dispatchEvent(new Event("input", { bubbles: true })); // the dialog now has a draft
    /** @type {HTMLElement | undefined} */ (list.querySelectorAll("button")[Math.max(at - 1, 1)])?.focus();
  };
  const item = (/** @type {string} */ name, /** @type {number} */ at) =>
    html`<li><span>${name}</span><button class="icon-only" ?disabled=${!at} aria-label="${t("Up")}: ${name}" @click=${() => raise(at)}>${icon("up")}</button></li>`;
  const draw = () => render(order.map(item), list);
  list.className = "order";
  draw();
  const change = () => write([{ path: ROOM_ORDER, value: order, expect: dots }], t("Changed the order of rooms."));
  const save = () => saveDraft(ROOM_ORDER, change, (present) => (dots = present.dots));
  await form({ title: t("Order of rooms"), fields: list, yes: t("Save"), save });
}
