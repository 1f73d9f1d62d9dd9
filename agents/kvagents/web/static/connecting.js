// Connecting hardware: the login of Zigbee2MQTT, letting Zigbee devices join, and the keys of ESPHome boards.

import { ask, batch } from "./api.js";
import { Follower } from "./follower.js";
import { live } from "./live.js";
import { awaited, command, confirm, entered, icon, say } from "./parts.js";
import { pattern, split } from "./paths.js";
import { entryAt } from "./placing.js";
import { reasonAt } from "./refusals.js";
import { form, inOwnWords, perform } from "./saving.js";
import { may, mayConfigure, session } from "./session.js";
import { about, openErrors, plain, verdict } from "./values.js";
import { html, nothing } from "./vendor/lit.js";
import { t } from "./words.js";

/** @typedef {import("./devices.js").Device} Device */

const MQTT = "agent.mqtt.house";
const ANNOUNCEMENTS = ["mqtt.homeassistant", "mqtt.tasmota.discovery", "mqtt.shellies"];

/** Recognise Zigbee2MQTT itself among the devices that have announced themselves. @param {any} offer */
export const isBridge = (offer) => offer.maker === "Zigbee2MQTT" && offer.model === "Bridge";

/** Add the agent that lists announced devices, unless the house has one. */
async function startListing() {
  if (!(await hasBelow("agent.mqtt"))) await batch([{ path: MQTT, value: {}, expect: [] }]);
}

/** @param {string} path */
const hasBelow = async (path) => (await ask("entries", { query: { path, limit: "1" } })).rows.length > 0;

/** Start listing if devices have announced themselves already, as after a move from mosquitto. */
export async function listAnnounced() {
  if (!mayConfigure(MQTT) || !(await entryAt("@.house"))) return;
  if ((await Promise.all(ANNOUNCEMENTS.map(hasBelow))).includes(true)) await startListing();
}

/** Make a login, and show the lines for Zigbee2MQTT's configuration once. @param {boolean} canSign */
async function showLogin(canSign) {
  if (!canSign) {
    const how = html`<p>${t("Run this on the computer that has the cluster's admin key:")}</p><pre class="commands">kv mqtt login zigbee2mqtt</pre>`;
    return void confirm(t("Login for Zigbee2MQTT"), how, t("Done"), false, false);
  }
  /** @type {any} */
  let made;
  await perform("gateway-logins", async () => {
    await startListing();
    made = await ask("gateway-logins", { method: "POST", body: { program: "zigbee2mqtt" } });
  });
  if (!made) return;
  const copy = () => navigator.clipboard.writeText(made.settings).then(() => say(t("Copied.")), () => {});
  const lines = html`<p>${t("Put these lines into the configuration of Zigbee2MQTT, and restart it. The password is shown only now.")}</p>
    <pre class="commands unwrapped" tabindex="0">${made.settings}</pre>
    ${navigator.clipboard ? html`<p class="field"><button @click=${copy}>${icon("copy")}${t("Copy")}</button></p>` : nothing}
    ${made.is_local ? html`<p class="notice">${t("Only programs on this computer reach the broker. For others, add this to the host in the house file:")} <code>broker: {listen: "[::]:1883"}</code></p>` : nothing}`;
  await confirm(t("Login for Zigbee2MQTT"), lines, t("Done"), false, false);
}

/** The section for Zigbee. "Permit join" is a part of the gateway, which is adopted when it is first needed. */
export class Zigbee {
  #switches = new Follower();
  /** True from the gateway's adoption until its switch has appeared. */
  #isWanted = false;

  close() {
    this.#switches.follow([]);
    this.#isWanted = false;
  }

  /** @param {any} offer */
  async #adopt({ adopt }) {
    await perform(adopt.path, async () => {
      const removed = await entryAt(adopt.path);
      await batch([{ path: adopt.path, value: adopt.value, expect: removed?.dots ?? [] }]);
      this.#isWanted = true;
    });
  }

  /** @param {string} path @param {string} name of the gateway, if there are several */
  #joining(path, name) {
    const what = { ...about(path), name: t("Permit join") };
    const { quality, reason: said } = verdict(path);
    const reason = reasonAt(path) || (live.judged(path) ? t("no contact") : said);
    if (this.#isWanted && quality === "fresh") {
      this.#isWanted = false;
      void command(path, what, true);
    }
    const isOpen = quality === "fresh" && live.get(path)?.value === true;
    const text = isOpen ? t("New devices can join for a few minutes. Put yours into pairing mode now.") : quality === "fresh" ? t("Zigbee2MQTT is connected.") : reason;
    return html`<div class="item plain"><p role="status">${name} ${text}</p><div class="actions">
      <button class=${isOpen ? "" : "main"} ?disabled=${!what.writes || !!awaited(path)} @click=${() => command(path, what, !isOpen)}>${isOpen ? t("Stop") : what.name}</button>
    </div></div>`;
  }

  /**
   * @param {Device[]} devices
   * @param {any[]} offers the devices that are not adopted
   * @param {boolean} canSign true if the server has the admin key
   */
  draw(devices, offers, canSign) {
    const gateways = devices.filter((device) => device.type === "gateway");
    const switches = gateways.flatMap((device) => device.parts.filter((part) => part.kind === "switch" && split(part.path).at(-1) === "permit_join").map((part) => ({ device, ...part })));
    this.#switches.follow(switches.map((part) => pattern(part.path)));
    const offer = (/** @type {any} */ one) => html`<div class="item plain"><p>${t("Zigbee2MQTT is connected.")}</p>
      <div class="actions"><button class="main" @click=${() => this.#adopt(one)}>${t("Permit join")}</button></div></div>`;
    const bridges = offers.filter(isBridge);
    return html`<section class="card">
      <h2>${t("Zigbee")}<span class="fill"></span>${session.user && !session.rules ? html`<button @click=${() => showLogin(canSign)}>${t("Login for Zigbee2MQTT")}</button>` : nothing}</h2>
      ${this.#switches.isComplete ? switches.map((part) => this.#joining(part.path, switches.length > 1 ? `${part.device.name}:` : "")) : nothing} ${bridges.map(offer)}
      ${switches.length || bridges.length ? nothing : html`<p class="quiet">${this.#isWanted ? t("Loading") : t("Once Zigbee2MQTT has its login, you pair new devices here.")}</p>`}
    </section>`;
  }
}

/** @param {string} entry of the board @param {string} name */
async function enterKey(entry, name) {
  const field = html`<div class="field"><label for="board-key">${t("Encryption key")}</label><input id="board-key" type="password" autocomplete="off" spellcheck="false" />
    <span class="hint">${t("It is in the board's configuration, below api and encryption. It stays on this host, and is never shown again.")}</span></div>`;
  const save = () => ask("board-keys", { method: "POST", body: { entry, key: entered("board-key") } });
  if (await form({ title: name, fields: field, yes: t("Save"), save })) say(t("Saved."));
}

/** The ESPHome boards that do not accept their key, or have none yet. */
export function boardKeys() {
  const errors = openErrors().filter(({ path, value }) => path.startsWith("@.errors.esphome.") && value.code === "key" && may("write", plain(value.path)));
  if (!errors.length) return nothing;
  const item = (/** @type {import("./live.js").Row} */ { value }) => {
    const [name] = value.message.split(" "); // the entry's own name may be one that the house has derived
    return html`<div class="item plain"><div><h3>${name}</h3><div class="quiet small">${inOwnWords(value.message.split(";")[0], t("Its key is missing or wrong."))}</div></div>
      <div class="actions"><button class="main" aria-label="${t("Enter the key")}: ${name}" @click=${() => enterKey(plain(value.path), name)}>${t("Enter the key")}</button></div></div>`;
  };
  return html`<section class="card"><h2>${t("Boards that need a key")}</h2>${errors.map(item)}</section>`;
}
