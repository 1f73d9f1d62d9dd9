// Stopping, starting and restarting an agent. A stopped one has `enabled: false`: its process only waits to be enabled.

import { ask, place, read } from "./api.js";
import { say } from "./dialogs.js";
import { write } from "./edits.js";
import { live } from "./live.js";
import { perform } from "./saving.js";
import { may } from "./session.js";
import { html, nothing } from "./vendor/lit.js";
import { t } from "./words.js";

/** @param {string} root the agent's own entry, which must be watched */
export const isSwitchedOff = (root) => live.get(root)?.value?.enabled === false;

/** @param {string} name @param {string} root */
async function stop(name, root) {
  const { value, dots } = await read(root);
  const body = html`<p>${t("It does nothing until you start it again. Its devices take no commands meanwhile.")}</p>`;
  const question = { title: t("Stop {name}?", { name }), body, yes: t("Stop") };
  const writes = [{ path: root, value: { ...value, enabled: false }, expect: dots }];
  await write(writes, t("Stopped {name}.", { name }), { question });
}

/** @param {string} name @param {string} root */
async function start(name, root) {
  const { value = {}, dots } = await read(root);
  delete value.enabled;
  await write([{ path: root, value, expect: dots }], t("Started {name}.", { name }));
}

/** @param {string} name */
async function restart(name) {
  await ask(`restart/${place(name)}`, { method: "POST", body: {} });
  say(t("{name} is restarting.", { name }));
}

/**
 * The buttons for an agent.
 * @param {string} name as in its status
 * @param {string} root its own entry
 * @param {boolean} isRunning true if its process runs
 */
export function agentControls(name, root, isRunning) {
  if (!may("write", root)) return nothing;
  /** @type {(label: string, change: typeof stop) => unknown} */
  const button = (label, change) =>
    html`<button @click=${() => perform(root, () => change(name, root))}>${label}</button>`;
  if (isSwitchedOff(root)) return html`<div class="actions agent-controls">${button(t("Start"), start)}</div>`;
  if (!isRunning) return nothing;
  return html`<div class="actions agent-controls">${button(t("Restart"), restart)}${button(t("Stop"), stop)}</div>`;
}
