// Setting up the channels through which messages reach a phone, each with a test message.

import { ApiError, ask } from "./api.js";
import { deletion, edit, write } from "./edits.js";
import { changed, live } from "./live.js";
import { entered, icon } from "./parts.js";
import { slug, split } from "./paths.js";
import { Refusal, form, inOwnWords, originalOf, perform, wordingFor } from "./saving.js";
import { session } from "./session.js";
import { openErrors, plain, title } from "./values.js";
import { html, nothing, render, repeat } from "./vendor/lit.js";
import { t } from "./words.js";

/** @typedef {import("./live.js").Row} Row */

const CHANNELS = "agent.notify";
const ALLOWED = "@.allowed.notify";
/** These fields go to the agent, and never into the tree. */
const SECRETS = ["token", "user", "password"];
/** The services by their attribute, with the label of each field. @type {Record<string, {name: string, fields: Record<string, string>, server?: string}>} */
const SERVICES = {
  ntfy: { name: "ntfy", fields: { ntfy: "Address of the topic", token: "Token, if the server needs one" } },
  telegram: { name: "Telegram", fields: { telegram: "Number of the chat", token: "Token of the bot" }, server: "https://api.telegram.org" },
  pushover: { name: "Pushover", fields: { pushover: "User key", token: "Token of the app" }, server: "https://api.pushover.net" },
  gotify: { name: "Gotify", fields: { gotify: "Address of the server", token: "Token of the app" } },
  mail: { name: "Mail", fields: { mail: "Recipient", smtp: "Mail server", user: "User", password: "Password" } },
  webhook: { name: "Webhook", fields: { webhook: "Address", token: "Token, if the server needs one" } },
};

/** @param {Record<string, any> | undefined} entry */
const serviceOf = (entry) => Object.keys(SERVICES).find((key) => entry?.[key] !== undefined) ?? "";

/** The server of a new channel, as `allow` names it. @param {Record<string, string>} entry */
function serverOf(entry) {
  const service = serviceOf(entry);
  if (service === "mail") return /:\d+$/.test(entry.smtp) ? entry.smtp : `${entry.smtp}:587`;
  return new URL(SERVICES[service].server ?? entry[service]).host;
}

/** The write that lets channels contact a server. @param {string} server */
function allowing(server) {
  const row = live.get(ALLOWED);
  return { path: ALLOWED, value: [...new Set([row?.value ?? [], server].flat())], expect: row?.dots ?? [] };
}

function channelFields() {
  const fields = document.createElement("div");
  const random = [...crypto.getRandomValues(new Uint8Array(10))].map((byte) => byte.toString(16).padStart(2, "0")).join("");
  const input = (/** @type {string[]} */ [key, label]) => html`<div class="field"><label for="channel-${key}">${t(label)}</label>
    <input id="channel-${key}" type=${["token", "password"].includes(key) ? "password" : "text"} autocomplete="off" autocapitalize="none" spellcheck="false" value=${key === "ntfy" ? `https://ntfy.sh/${random}` : ""} />
    ${key === "ntfy" ? html`<span class="hint">${t("First subscribe to it in the ntfy app. Anyone who knows it can read the messages.")}</span>` : nothing}</div>`;
  const draw = (/** @type {string} */ service) =>
    render(
      html`<div class="field"><label for="channel-name">${t("Name")}</label><input id="channel-name" value=${t("Phone")} /></div>
        <div class="field"><label for="channel-service">${t("Service")}</label>
          <select id="channel-service" @change=${(/** @type {any} */ event) => draw(event.target.value)}>${Object.entries(SERVICES).map(([key, { name }]) => html`<option value=${key}>${t(name)}</option>`)}</select></div>
        ${repeat(Object.entries(SERVICES[service].fields), (/** @type {string[]} */ [key]) => service + key, input)}`,
      fields,
    );
  draw("ntfy");
  return fields;
}

/** Read the dialog's fields. */
function enteredChannel() {
  const filled = Object.keys(SERVICES[entered("channel-service")].fields).map((key) => [key, entered(`channel-${key}`)]).filter(([, text]) => text);
  return {
    name: slug(entered("channel-name")) || "phone",
    entry: Object.fromEntries(filled.filter(([key]) => !SECRETS.includes(key))),
    secret: Object.fromEntries(filled.filter(([key]) => SECRETS.includes(key))),
  };
}

/** Check a new channel. Throws like any change. @param {string} path @param {Record<string, string>} entry */
async function check(path, entry) {
  if (live.get(path)) throw new Refusal(t("A channel has this name already."));
  if (!serviceOf(entry)) throw new Refusal(t("Say where the messages are to go."));
  const { problems } = await ask("check", { method: "POST", body: { kind: "notify", name: split(path)[2], entries: { [path]: entry } } });
  const mistake = problems.find((/** @type {any} */ problem) => problem.path === path);
  if (mistake) throw new ApiError({ status: 400, code: "bad_value", detail: mistake.message });
}

export class Messages {
  /** @type {import("./live.js").Watch | null} */
  #watch = null;
  /** What has become of each channel's last test. @type {Map<string, unknown>} */
  #tests = new Map();

  open() {
    if (session.user && !session.rules) this.#watch ??= live.watch({ patterns: [`${CHANNELS}.#`, ALLOWED] });
  }

  close() {
    if (this.#watch) live.drop(this.#watch);
    this.#watch = null;
    this.#tests.clear();
  }

  #channels() {
    return [...(this.#watch?.rows.values() ?? [])].filter((row) => serviceOf(row.value));
  }

  async #add() {
    const agent = split(this.#channels()[0]?.path ?? "")[2] ?? "house";
    const save = async () => {
      const { name, entry, secret } = enteredChannel();
      const path = `${CHANNELS}.${agent}.${name}`;
      await check(path, entry);
      await write([allowing(serverOf(entry)), { path, value: entry, expect: [] }], t("Created {name}.", { name: title([name]) }));
      void this.#test(path, secret);
    };
    await form({ title: t("New channel"), fields: channelFields(), yes: t("Save and test"), save });
  }

  /** @param {string} entry @param {Record<string, string>} [secret] */
  #test(entry, secret) {
    return perform(`test ${entry}`, async () => {
      this.#tests.set(entry, t("Sending a test message …"));
      changed();
      try {
        await ask("test-messages", { method: "POST", body: { entry, secret } });
        this.#tests.set(entry, t("The test message was sent."));
      } catch (error) {
        const wording = wordingFor(error);
        this.#tests.set(entry, html`${t("The test message was not sent: {message}", { message: wording.text })}${originalOf(wording)}`);
      }
    });
  }

  /** @param {Row} row */
  #item(row) {
    const name = title(split(row.path));
    const error = openErrors().find(({ value }) => plain(value.path) === row.path)?.value;
    const [, server] = /^(\S+) is not allowed/.exec(error?.message ?? "") ?? [];
    const allow = async () => (await edit([allowing(server)], t("Allowed {name}.", { name: server }))) && this.#test(row.path);
    const remove = () => edit([deletion(row)], t("Deleted {name}.", { name }), { title: t("Delete {name}?", { name }), yes: t("Delete") });
    return html`<div class="item plain person">
      <div><h3>${name} <span class="tag">${t(SERVICES[serviceOf(row.value)].name)}</span></h3>
        ${row.value.ntfy ? html`<p class="quiet small mono">${row.value.ntfy}</p>` : nothing}
        <div class="small" aria-live="polite">${this.#tests.get(row.path) ?? (error && inOwnWords(error.message))}</div></div>
      <div class="actions">${server ? html`<button class="main" @click=${allow}>${t("Allow {name}", { name: server })}</button>` : nothing}
        <button aria-label="${t("Send a test message")}: ${name}" @click=${() => this.#test(row.path)}>${t("Send a test message")}</button>
        <button class="danger" aria-label="${t("Delete")} ${name}" @click=${remove}>${t("Delete")}</button></div>
    </div>`;
  }

  draw() {
    if (!this.#watch?.isComplete) return nothing;
    const channels = this.#channels();
    return html`<section class="card">
      <h2>${t("Messages")}<span class="fill"></span><button @click=${() => this.#add()}>${icon("add")}${t("New channel")}</button></h2>
      ${channels.length ? channels.map((row) => this.#item(row)) : html`<p class="quiet">${t("A channel brings errors and the messages of rules to a phone.")}</p>`}
    </section>`;
  }
}
