// Setting up: gateways, devices to adopt, devices that need attention, helpers, messages, and people.

import { appears } from "../adopting.js";
import { Zigbee, boardKeys, isBridge, listAnnounced } from "../connecting.js";
import { House, roomsOf } from "../devices.js";
import { recentChanges } from "../edits.js";
import { Follower } from "../follower.js";
import { helpersCard } from "../helpers.js";
import { localeCard } from "../locale.js";
import { Messages } from "../messages.js";
import { LOW_BATTERY, SILENT, batteryOf, patternsFor } from "../overview.js";
import { askPlace, entryAt, pathFor } from "../placing.js";
import presence from "../presence.js";
import { loginsInWords, lossesOf, otherWays, rightsOf } from "../access.js";
import { reasonAt } from "../refusals.js";
import { changeRole, revoke, roleFields, roleInWords } from "../roles.js";
import { inOwnWords } from "../saving.js";

/** @typedef {import("../devices.js").Device} Device */

const LISTED = 100;
const LOOK_MS = 10_000;
const LOCAL = /^https?:\/\/(localhost|127\.|\[::1\])/;

/** @param {import("../kvnode.js").Kv} kv */
export default function setup(kv) {
  const { api, changes, live, changed, html, svg, nothing, parts, values, t } = kv;
  /** @type {House | null} */
  let house = null;
  /** @type {import("../live.js").Watch | null} */
  let discovered = null;
  const readings = new Follower();
  const atHome = presence(kv);
  const zigbee = new Zigbee();
  const messages = new Messages();
  /** @type {{devices: Device[] | null, paths: Set<string>}} */
  let followed = { devices: null, paths: new Set() };
  /** @type {import("../roles.js").Person[] | null} */
  let users = null;
  /** @type {import("../roles.js").Person[]} */
  let programs = [];
  /** @type {import("../access.js").OtherWay[]} */
  let others = [];
  /** What the last removal has left. @type {string[]} */
  let remains = [];
  let canInvite = false;
  /** The address for phones: null while it is closed, and undefined if the server's options decide. @type {string | null | undefined} */
  let phones;
  let stop = () => {};

  // -- discovered devices ----------------------------------------------------------------------------------------

  /** @param {any} found */
  async function adopt(found) {
    let [name, dest] = ["", ""];
    async function save(/** @type {{name?: string, area?: string}} */ given) {
      const earlier = await entryAt(found.adopt.path);
      const removed = earlier?.value?.enabled === false ? earlier : undefined;
      // A device that comes back gets its former path, at which its rules wait.
      dest = values.plain(earlier?.value?.dest) ?? (await pathFor({ name: found.name, dest: found.adopt.value.dest }, given));
      name = given.name ?? found.name;
      const place = `@.about.${dest}`;
      const about = { ...(await entryAt(place))?.value, ...given };
      const writes = [{ path: found.adopt.path, value: { ...found.adopt.value, dest }, expect: removed?.dots ?? [] }, { path: place, value: about }];
      await changes.write(writes, "", { isForGood: true });
    }
    const device = { name: found.name, room: found.area, model: found.model };
    if (!(await askPlace(t("Adopt {name}", found), device, { yes: t("Adopt"), save }))) return;
    if (await appears(found.adopt.path, dest)) parts.say(t("Adopted {name}.", { name }));
    else parts.say(t("{name} takes no commands yet. Check that it is on, and that its agent runs.", { name }));
  }

  const announced = () => [...(discovered?.rows.values() ?? [])].map((row) => row.value);
  const offers = () => announced().filter((one) => one?.adopt?.value);

  function newDevices() {
    const found = [...offers().filter((one) => !isBridge(one)), ...announced().filter((one) => one?.refused)];
    const item = (/** @type {any} */ one) => html`<div class="item plain">
      <div><h3>${one.name}</h3><p class="quiet small">${[one.maker, one.model, one.area].filter(Boolean).join(", ")}</p></div>
      ${one.refused
        ? html`<div class="notice">${inOwnWords(one.refused, t("It cannot be adopted."))}</div>`
        : html`<div class="actions"><button class="main" aria-label=${t("Adopt {name}", { name: one.name })} @click=${() => adopt(one)}>${t("Adopt")}</button></div>`}
    </div>`;
    return html`<section class="card">
      <h2>${t("New devices")}</h2>
      ${found.length ? found.slice(0, LISTED).map(item) : html`<p class="quiet">${t("Devices that announce themselves appear here.")}</p>`} ${more(found)}
    </section>`;
  }

  /** @param {unknown[]} all */
  const more = (all) => (all.length > LISTED ? html`<p class="quiet">${t("and {count} more", { count: all.length - LISTED })}</p>` : nothing);

  // -- batteries and dead devices --------------------------------------------------------------------------------

  /** Watch the main part and the battery of each device. */
  function follow(/** @type {Device[]} */ devices) {
    if (devices === followed.devices) return;
    const wanted = new Set(devices.flatMap((device) => [batteryOf(device)?.path, device.main.path]).filter((path) => path !== undefined));
    readings.follow(patternsFor([...wanted]));
    followed = { devices, paths: wanted };
  }

  function attention() {
    if (!house?.isComplete) return nothing;
    follow(house.devices);
    if (followed.paths.size && !readings.isComplete) return nothing;
    const rated = house.devices.map((device) => {
      const quality = values.judge(device.main.path);
      const level = live.get(batteryOf(device)?.path ?? "")?.value;
      return { device, quality, isDead: SILENT.includes(quality), level: typeof level === "number" ? level : Infinity };
    });
    const listed = rated.filter((one) => one.isDead || one.level < Infinity).sort((a, b) => Number(b.isDead) - Number(a.isDead) || a.level - b.level || 0);
    const item = (/** @type {(typeof rated)[0]} */ { device, quality, isDead, level }) => html`<li><a href=${parts.href(device.main.path)}>
      <span class="fill"><b>${device.name}</b> <span class="quiet">${device.room}</span>${isDead ? html`<span class="quiet small address">${reasonAt(device.main.path)}</span>` : nothing}</span>
      ${isDead ? html`<span class="tag bad">${parts.trouble(quality, live.get(device.main.path))}</span>` : nothing}
      ${level < Infinity ? html`<span class="tag ${level < LOW_BATTERY ? "warn" : ""}">${parts.icon("battery")}${values.number(level, 0)} %</span>` : nothing}
    </a></li>`;
    return html`<section class="card">
      <h2>${t("Batteries and silent devices")}</h2>
      ${listed.length ? html`<ul class="list">${listed.slice(0, LISTED).map(item)}</ul>` : html`<p class="quiet">${t("No device is silent, and none reports a battery.")}</p>`} ${more(listed)}
    </section>`;
  }

  // -- people ----------------------------------------------------------------------------------------------------

  const roomNames = () => roomsOf(house?.devices.filter((device) => device.isEveryday) ?? []).map((room) => room.name).filter(Boolean);

  /** Show the QR code that logs a phone in. Without `user`, ask for a new person's name. @param {string} [user] */
  async function invite(user) {
    const title = user ? t("Invite {name}", { name: user }) : t("Invite someone");
    const isLocal = LOCAL.test(location.origin);
    const served = [...live.house.rows.values()].filter((row) => row.path.startsWith("@.status.agent.web.") && row.status?.state === "running");
    const shared = served.filter((row) => row.status?.address).map((row) => values.words(row.status?.url))[0];
    const ofHouse = shared && new URL(shared).port === location.port && shared; // on another port, this is a proxy
    const url = (isLocal && phones) || ofHouse || (isLocal && served.map((row) => values.words(row.status?.url)).find((one) => one && !LOCAL.test(one))) || location.origin + location.pathname;
    if (!canInvite) {
      const quoted = user && /[ ']/.test(user) ? `"${user}"` : user;
      const words = ["kv web invite", quoted ?? "NAME", ...(isLocal ? [] : ["--url", url])];
      const how = html`<p>${t("Run this on the computer that has the cluster's admin key. It shows the QR code:")}</p>
        <pre class="commands">${kv.session.user ? "" : "kv cluster secure\n"}${words.join(" ")}</pre>
        <p class="quiet small">${t("To get the code on this page instead, start kv web with --admin-key.")}
          ${t("If that computer is down, first run kv cluster recover on another host.")}</p>`;
      return void parts.confirm(title, how, t("Done"), false, false);
    }
    const role = roleFields(roomNames);
    const fields = html`${user ? nothing : html`<div class="field"><label for="person">${t("Name")}</label><input id="person" autocapitalize="words" /></div>${role.element}`}
      ${isLocal ? html`<div class="field"><label for="address">${t("Address of this page, as the phone reaches it")}</label><input id="address" .value=${url} /></div>` : nothing}`;
    /** @type {any} */
    let made;
    const listed = users ?? [];
    async function save() {
      const name = user ?? parts.entered("person").normalize().replace(/\s+/g, " ");
      if (!name) throw new changes.Refusal(t("Give it a name."));
      if (!user && listed.some((one) => one.user.toLowerCase() === name.toLowerCase())) throw new changes.Refusal(t("{name} is in the list already. Choose Invite there.", { name }));
      const body = { user: name, url: parts.entered("address") || url, ...(user ? {} : role.chosen()) };
      made = await api.ask("invitations", { method: "POST", body });
    }
    const asksNothing = user && !isLocal;
    if (!(await (asksNothing ? changes.perform(title, save) : changes.form({ title, fields, yes: t("Show QR code"), save })))) return;
    void look();
    const rows = /** @type {string[]} */ (made.rows);
    const modules = rows.flatMap((row, y) => [...row].map((bit, x) => (bit === "1" ? `M${x} ${y}h1v1h-1z` : ""))).join("");
    const code = html`<svg class="qr" viewBox="-4 -4 ${rows.length + 8} ${rows.length + 8}" role="img" aria-label=${t("QR code")}>${svg`<path d=${modules} />`}</svg>
      <p class="small"><input class="mono link" readonly aria-label=${t("Link")} .value=${made.link} /></p>
      ${LOCAL.test(made.link) ? html`<p class="notice">${onlyHere()}</p>` : nothing}
      <p>${t("Anyone who scans this code is logged in as {name}, until you revoke it.", { name: made.user })}</p>
      ${made.warnings.map((/** @type {string} */ line) => html`<div class="notice">${inOwnWords(line, t("There is a warning."))}</div>`)}`;
    await parts.confirm(t("Invite {name}", { name: made.user }), code, t("Done"), false, false);
  }

  const onlyHere = () =>
    phones === null
      ? t("Only this computer can open the link. For a phone, first choose “Open to phones”.")
      : html`${t("Only this computer can open the link. For a phone, add this to the host in the house file:")} <code>web: {listen: "[::]:27580"}</code>`;

  function phoneAccess() {
    if (phones === undefined || !kv.session.user) return nothing;
    const change = () => changes.perform("phones", async () => ({ phones } = await api.ask("phones", { method: phones ? "DELETE" : "PUT" })));
    const text = phones ? t("Phones in your network reach this page at {address}", { address: phones }) : t("Only this computer reaches this page. Phones will need a login, and use HTTPS.");
    return html`<div class="item plain"><p>${text}</p>
      <div class="actions"><button class=${phones ? "" : "main"} @click=${change}>${phones ? t("Close to phones") : t("Open to phones")}</button></div></div>`;
  }

  async function look() {
    const found = await api.ask("users");
    [users, canInvite] = [found.rows.filter((/** @type {any} */ one) => !one.service), found.can_invite];
    programs = found.rows.filter((/** @type {any} */ row) => row.service && row.logins.length);
    others = found.others ?? [];
    phones = found.phones;
    changed();
  }

  /** @param {import("../roles.js").Person} person */
  async function remove(person) {
    remains = await revoke(person);
    await parts.attempt(look);
  }

  /** @param {import("../roles.js").Person} person */
  async function edit(person) {
    remains = await changeRole(person, roomNames);
    await parts.attempt(look);
  }

  function people() {
    if (!users) return nothing;
    const item = (/** @type {NonNullable<typeof users>[0]} */ one) => html`<div class="item plain person">
      <div><h3>${one.user} ${one.operator ? html`<span class="tag">${t("operator")}</span>` : nothing}</h3><p class="quiet small">${[roleInWords(one), ...loginsInWords(one)].filter(Boolean).join(" · ")}</p>${rightsOf(one)}${lossesOf(one)}</div>
      <div class="actions"><button aria-label=${t("Invite {name}", { name: one.user })} @click=${() => invite(one.user)}>${t("Invite")}</button>
        ${canInvite && one.role ? html`<button aria-label="${t("Edit")} ${one.user}" @click=${() => edit(one)}>${t("Edit")}</button>` : nothing}
        ${canInvite && (!one.operator || one.logins.length) ? html`<button class="danger" aria-label=${t("Revoke {name}", { name: one.user })} @click=${() => remove(one)}>${t("Revoke")}</button>` : nothing}</div>
    </div>`;
    return html`<section class="card">
      <h2>${t("People")}<span class="fill"></span><button @click=${() => invite()}>${parts.icon("add")}${t("Invite someone")}</button></h2>
      ${phoneAccess()}${remains.map((line) => html`<div class="notice" role="status">${inOwnWords(line, t("There is a warning."))}</div>`)}
      ${users.length ? users.map(item) : html`<p class="quiet">${t("There are no users yet, so only browsers on this computer can open these pages.")}</p>`}
    </section>`;
  }

  return {
    open() {
      house ??= new House();
      atHome.open();
      messages.open();
      listAnnounced().catch(() => {}); // the next visit tries again
      discovered ??= live.watch({ patterns: ["@.+.discovered.#"] });
      stop();
      if (!kv.session.rules) stop = kv.poll(look, LOOK_MS);
    },
    close() {
      stop();
      atHome.close();
      messages.close();
      house?.close();
      readings.follow([]);
      zigbee.close();
      if (discovered) live.drop(discovered);
      house = discovered = followed.devices = null;
    },
    draw: () => html`<div class="stack"><div class="page-head"><h1>${t("Set up")}</h1></div>
      ${boardKeys()}${newDevices()}${house?.isComplete ? html`${zigbee.draw(house.devices, offers(), canInvite)}${kv.session.role ? nothing : helpersCard(house.devices)}` : nothing}${messages.draw()}${recentChanges()}${people()}${otherWays(others, programs)}${atHome.draw()}${localeCard()}${attention()}</div>`,
  };
}
