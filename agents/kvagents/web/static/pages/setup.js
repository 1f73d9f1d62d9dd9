// Setting up: devices to adopt, devices that need attention, and people.

import { House } from "../devices.js";
import { Follower } from "../follower.js";

/** @typedef {import("../devices.js").Device} Device */

const LOW_BATTERY = 20;
const LISTED = 100;
const MOST_PATTERNS = 1000;
const LOOK_MS = 10_000;

/** @param {import("../kvnode.js").Kv} kv */
export default function setup(kv) {
  const { api, live, changed, html, svg, nothing, paths, parts, values, t } = kv;
  /** @type {House | null} */
  let house = null;
  /** @type {import("../live.js").Watch | null} */
  let discovered = null;
  const readings = new Follower();
  /** @type {{devices: Device[] | null, paths: Set<string>}} */
  let followed = { devices: null, paths: new Set() };
  /** @type {{user: string, operator: boolean, groups: string[], logins: string[]}[] | null} */
  let users = null;
  let stop = () => {};

  // -- discovered devices ----------------------------------------------------------------------------------------

  /** @param {any} found */
  async function adopt(found) {
    const known = new Set(house?.devices.map((device) => device.room).filter(Boolean));
    const fields = html`<div class="field"><label for="adopt-name">${t("Name")}</label><input id="adopt-name" .value=${found.name ?? ""} /></div>
      <div class="field"><label for="adopt-room">${t("Room")}</label><input id="adopt-room" list="rooms" .value=${found.area ?? ""} /></div>
      <datalist id="rooms">${[...known].map((room) => html`<option value=${room}></option>`)}</datalist>`;
    if (!(await parts.confirm(t("Adopt {name}", { name: found.name }), fields, t("Adopt")))) return;
    const place = `@.about.${found.adopt.value.dest}`;
    const about = { ...live.get(place)?.value, name: parts.entered("adopt-name") || undefined, area: parts.entered("adopt-room") || undefined };
    const writes = [{ path: found.adopt.path, value: found.adopt.value, expect: [] }, { path: place, value: about }];
    if (await parts.attempt(() => api.batch(writes))) parts.say(t("Adopted {name}.", { name: about.name ?? found.name }));
  }

  function newDevices() {
    const found = [...(discovered?.rows.values() ?? [])].map((row) => row.value).filter((one) => one?.adopt?.value);
    const item = (/** @type {any} */ one) => html`<div class="item plain">
      <div><h3>${one.name}</h3><p class="quiet small">${[one.maker, one.model, one.area].filter(Boolean).join(", ")}</p></div>
      <div class="actions"><button class="main" aria-label=${t("Adopt {name}", { name: one.name })} @click=${() => adopt(one)}>${t("Adopt")}</button></div>
    </div>`;
    return html`<section class="card">
      <h2>${t("New devices")}</h2>
      ${found.length ? found.slice(0, LISTED).map(item) : html`<p class="quiet">${t("Devices that announce themselves over MQTT appear here.")}</p>`} ${more(found)}
    </section>`;
  }

  /** @param {unknown[]} all */
  const more = (all) => (all.length > LISTED ? html`<p class="quiet">${t("and {count} more", { count: all.length - LISTED })}</p>` : nothing);

  // -- batteries and dead devices --------------------------------------------------------------------------------

  /** @param {Device} device */
  const batteryOf = (device) => device.parts.find((part) => part.kind === "battery" && (!part.isEveryday || !part.path.endsWith(".soc")));

  /** Only a value that can turn stale is needed to judge a device. The agents' statuses tell the rest. */
  function follow(/** @type {Device[]} */ devices) {
    if (devices === followed.devices) return;
    const wanted = new Set(devices.flatMap((device) => [batteryOf(device)?.path, device.main.source?.stale_after ? device.main.path : undefined]).filter((path) => path !== undefined));
    const exact = [...wanted].map(paths.pattern);
    const byName = [...new Set(exact.map((path) => paths.split(path).map((part, at, all) => (at && at < all.length - 1 ? "+" : part)).join(".")))];
    const patterns = exact.length <= MOST_PATTERNS ? exact : byName.length <= MOST_PATTERNS ? byName : [...new Set(exact.map((path) => `${paths.split(path)[0]}.#`))];
    readings.follow(patterns);
    followed = { devices, paths: wanted };
  }

  function attention() {
    if (!house?.isComplete) return nothing;
    follow(house.devices);
    if (followed.paths.size && !readings.isComplete) return nothing;
    const rated = house.devices.map((device) => {
      const { quality, reason } = values.verdict(device.main.path);
      const level = live.get(batteryOf(device)?.path ?? "")?.value;
      return { device, quality, reason, isDead: ["lost", "stale", "fault"].includes(quality), level: typeof level === "number" ? level : Infinity };
    });
    const listed = rated.filter((one) => one.isDead || one.level < Infinity).sort((a, b) => Number(b.isDead) - Number(a.isDead) || a.level - b.level || 0);
    const item = (/** @type {(typeof rated)[0]} */ { device, quality, reason, isDead, level }) => html`<li><a href=${parts.href(device.main.path)}>
      <span class="fill"><b>${device.name}</b> <span class="quiet">${device.room}</span>${isDead ? html`<br /><span class="quiet small">${reason}</span>` : nothing}</span>
      ${isDead ? html`<span class="tag bad">${parts.trouble(quality, live.get(device.main.path))}</span>` : nothing}
      ${level < Infinity ? html`<span class="tag ${level < LOW_BATTERY ? "warn" : ""}">${parts.icon("battery")}${values.number(level, 0)} %</span>` : nothing}
    </a></li>`;
    return html`<section class="card">
      <h2>${t("Batteries and silent devices")}</h2>
      ${listed.length ? html`<ul class="list">${listed.slice(0, LISTED).map(item)}</ul>` : html`<p class="quiet">${t("No device is silent, and none reports a battery.")}</p>`} ${more(listed)}
    </section>`;
  }

  // -- people ----------------------------------------------------------------------------------------------------

  /** Only the holder of the cluster's admin key can make a token, so the page asks for one. @param {string} user */
  async function invite(user) {
    const fields = html`<p>${t("Make a token on the computer that has the cluster's admin key:")}</p>
      <pre class="commands">kv user token ${user} phone</pre>
      <div class="field"><label for="token">${t("Token")}</label><input id="token" class="mono" autocomplete="off" /></div>
      <div class="field"><label for="address">${t("Address of this page, as the phone reaches it")}</label><input id="address" .value=${location.origin + location.pathname} /></div>`;
    if (!(await parts.confirm(t("Invite {name}", { name: user }), fields, t("Show QR code"))) || !parts.entered("token")) return;
    const text = `${parts.entered("address")}#login=${encodeURIComponent(user)}:${parts.entered("token")}`;
    const rows = /** @type {string[] | undefined} */ ((await parts.attempt(() => api.ask("qr-code", { method: "POST", body: { text } })))?.rows);
    if (!rows) return;
    const modules = rows.flatMap((row, y) => [...row].map((bit, x) => (bit === "1" ? `M${x} ${y}h1v1h-1z` : ""))).join("");
    const code = html`<svg class="qr" viewBox="-4 -4 ${rows.length + 8} ${rows.length + 8}" role="img" aria-label=${t("QR code")}>${svg`<path d=${modules} />`}</svg>
      <p>${t("Whoever scans this code is logged in as {name}. Show it to nobody else.", { name: user })}</p>`;
    await parts.confirm(t("Invite {name}", { name: user }), code, t("Done"));
  }

  function people() {
    if (!users) return nothing;
    const item = (/** @type {NonNullable<typeof users>[0]} */ one) => html`<div class="item plain">
      <div><h3>${one.user} ${one.operator ? html`<span class="tag">${t("operator")}</span>` : nothing}</h3><p class="quiet small">${[...one.groups, ...one.logins].join(", ")}</p></div>
      <div class="actions"><button aria-label=${t("Invite {name}", { name: one.user })} @click=${() => invite(one.user)}>${t("Invite")}</button></div>
    </div>`;
    return html`<section class="card">
      <h2>${t("People")}</h2>
      ${users.map(item)}
      <p class="quiet">${t("To add someone:")}</p>
      <pre class="commands">${kv.session.user ? "" : "kv cluster secure\n"}${"kv user add NAME\nkv grant NAME read 'home.#'\nkv grant NAME write 'home.#'"}</pre>
    </section>`;
  }

  return {
    open() {
      house ??= new House();
      discovered ??= live.watch({ patterns: ["@.mqtt.discovered.#"] });
      stop();
      if (!kv.session.rules) stop = kv.poll(async () => ((users = (await api.ask("users")).rows), changed()), LOOK_MS);
    },
    close() {
      stop();
      house?.close();
      readings.follow([]);
      if (discovered) live.drop(discovered);
      house = discovered = followed.devices = null;
    },
    draw: () => html`<div class="stack"><div class="page-head"><h1>${t("Set up")}</h1></div>${newDevices()}${attention()}${people()}</div>`,
  };
}
