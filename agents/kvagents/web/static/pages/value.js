// One value and its device: state, controls, cause and past. Versions and other technical matters are under "Details".

import { movesOf } from "../blinds.js";
import { who } from "../cause_words.js";
import { House, deviceOf, partOf } from "../devices.js";
import { largeControl, levelsOf } from "../dial.js";
import { deletion, edit as editHouse, restore } from "../edits.js";
import { isHelper, removeHelper, tieRemote } from "../helpers.js";
import { HistoryCard } from "../history.js";
import { deviceIcon } from "../icons.js";
import { adopterOf, mayPlace, placeDevice, removeDevice, replaceDevice } from "../placing.js";
import { inPlainWords, reasonAt, wordingOf } from "../refusals.js";
import { originalOf } from "../saving.js";
import { mayMakeRules } from "../session.js";
import { isActive, isDoor, isMovable, lacksThermometer, qualityAge, roomTemperature, sirenWords, stateWords, timeLeft } from "../states.js";
import { Story, holder } from "../story.js";
import { ValueEditor } from "../value_editor.js";
import { nextOf } from "../week.js";
import { WeekCard } from "../week_card.js";

/** @typedef {import("../devices.js").Device} Device */
/** @typedef {{dot: string, value?: any, deleted?: boolean, time: string, node: string, author: string, after: Record<string, number>, replaced_by: string | null}} Version */

const QUALITIES = { fresh: "up to date", stale: "out of date", fault: "the device reports a fault", lost: "no contact with the device", missing: "no value", unknown: "not confirmed" };
const VERSIONS = 20;
const RELOAD_MS = 1000;
const RETRY_LOOK_MS = 5000;
const KEEP = { versions: 1000, days: 31 };
const LISTED = 8;
const MOST_PARTS = 200;

/** @param {import("../kvnode.js").Kv} kv */
export default function value(kv) {
  const { api, changes, live, changed, html, nothing, paths, values, parts, t } = kv;
  let path = "";
  /** @type {import("../live.js").Watch | null} */
  let watch = null;
  /** The device that the path is, or belongs to. @type {import("../live.js").Watch | null} */
  let owner = null;
  /** @type {any} */
  let history = null;
  /** @type {{key: string, watch: import("../live.js").Watch} | null} */
  let related = null;
  /** @type {{key: string, watch: import("../live.js").Watch} | null} */
  let next = null;
  /** The uses of the device at `path`. @type {{path: string, rows: {entry: string, mode: string, pattern: string}[]} | null} */
  let uses = null;
  /** The server's answer about the last command, and the entries that it was asked for. @type {{key: string, command?: {outcome: string, message?: string, retried?: boolean}}} */
  let outcome = { key: "" };
  /** Loaded only to find the thermometer in a thermostat's room. @type {House | null} */
  let house = null;
  let story = new Story();
  let week = new WeekCard();
  let past = new HistoryCard("");
  let editor = new ValueEditor("");
  let dots = "";
  let loadedAt = -Infinity;
  let limit = VERSIONS;

  /** @param {string} rest */
  function open(rest) {
    close();
    story = new Story();
    week = new WeekCard();
    path = rest || ":";
    history = null;
    outcome = { key: "" };
    past = new HistoryCard(path);
    editor = new ValueEditor(path);
    void editor.resume();
    dots = "";
    loadedAt = -Infinity;
    limit = VERSIONS;
    watch = live.watch({ patterns: [paths.pattern(path)] });
    owner = path === ":" ? null : live.watch({ devices: true, path });
  }

  function close() {
    for (const one of [watch, owner, related?.watch, next?.watch]) if (one) live.drop(one);
    house?.close();
    editor.close();
    watch = owner = uses = related = next = house = null;
  }

  /**
   * Follow the point's command and its outcome, and the other parts of its device. Returns the device.
   * @param {import("../values.js").About} what
   */
  function followRelated(what) {
    const [found] = [...(owner?.rows.values() ?? [])].map(deviceOf);
    const isEmptyPath = found?.main.path === path && !live.judged(path); // the server takes any path for a value
    const device = isEmptyPath ? undefined : found;
    if (device && lacksThermometer(device)) house ??= new House();
    const thermometer = device && house && roomTemperature(device, house.devices).path;
    const points = [...(thermometer ? [thermometer] : []), ...values.commandPaths(what.source), ...story.related(), ...week.related(), ...(device?.parts.slice(0, MOST_PARTS).map((part) => part.path) ?? [])].map(paths.pattern);
    const wanted = [...new Set(points)];
    // The former watch stays until the new one is complete, so that nothing flickers.
    if (next?.watch.isComplete || next?.watch.problem) {
      if (related) live.drop(related.watch);
      watchValueWith(next.watch);
      [related, next] = [next, null];
      changed();
    } else if (!next && related?.key !== wanted.join()) next = { key: wanted.join(), watch: live.watch({ patterns: wanted }) };
    return device;
  }

  /**
   * Take the value from the watch of its device's parts, if that has it. Changes keep their order only within one watch.
   * @param {import("../live.js").Watch} shared
   */
  function watchValueWith(shared) {
    const own = paths.pattern(path);
    const hasValue = !shared.problem && shared.scope.patterns?.includes(own);
    const former = watch;
    watch = live.watch(hasValue ? shared.scope : { patterns: [own] });
    if (former) live.drop(former);
  }

  /**
   * @param {Device | undefined} device
   * @param {boolean} isEveryday
   */
  function otherParts(device, isEveryday) {
    const others = device?.parts.slice(0, MOST_PARTS).filter((part) => part.path !== path && !levels(device).includes(part) && !(isMovable(device) && ["move", "stop", ...(isDoor(device) ? ["trigger", "movement"] : [])].some((name) => part === partOf(device, name)))) ?? [];
    const line = (/** @type {import("../devices.js").Part} */ part) => {
      const [row, what] = [live.get(part.path), { ...values.about(part.path), name: part.label, area: device?.name ?? "" }];
      const { quality } = values.verdict(part.path);
      const hasText = !what.writes || (!!row && !what.options.length); // otherwise the control says it all
      const text = what.isSiren ? sirenWords(row) : values.withUnit(row, what);
      return html`<dt><a href=${parts.href(part.path)}>${part.kind === "colour_temp" && isEveryday ? t("Warmth") : what.name}</a></dt>
        <dd class="part"><span>${hasText ? text : nothing}${row && quality !== "fresh" ? html` <span class="tag warn">${parts.trouble(quality, row)}</span>` : nothing}</span>${parts.control(part.path, what, { isWide: true })}</dd>`;
    };
    const listed = others.filter((part) => isProminent(part) === isEveryday);
    if (!listed.length) return nothing;
    const list = html`<dl class="facts parts">${listed.map(line)}</dl>`;
    if (isEveryday) return html`<section class="card" aria-label=${t("Same device")}>${list}</section>`;
    return html`<details><summary>${t("Settings and diagnostics")}</summary><div class="card">${list}</div></details>`;
  }

  /** A control, or a reading that has a value and a known meaning. The other parts are folded away. @param {import("../devices.js").Part} part */
  function isProminent(part) {
    if (!part.isEveryday) return false;
    if (!part.source || part.source.set) return true;
    const hasMeaning = !!(part.kind || part.source.unit) && !part.isEvent;
    return hasMeaning && !!live.get(part.path);
  }

  /** The parts with a large control, on the page of a device's main part. @param {Device | undefined} device */
  const levels = (device) => (device?.main.path === path ? levelsOf(device) : []);

  /** @param {Device} device */
  function blindButtons(device) {
    const buttons = movesOf(device).map(({ name, label, act }) => html`<button aria-label="${label}: ${device.name}" title=${label} @click=${act}>${isDoor(device) ? label : parts.icon(name)}</button>`);
    return buttons.length ? html`<div class="blind">${buttons}</div>` : nothing;
  }

  /** @param {import("../values.js").About} what */
  function ownControl(what) {
    if (what.writes !== null) return html`<div class="control">${parts.control(path, what, { isWide: true })}</div>`;
    if (what.source && !what.source.set) return nothing;
    return html`<p class="quiet small">${what.isForAdults ? t("Adults only") : t("You may not change this value")}</p>`;
  }

  /** @param {Device | undefined} device */
  function usedBy(device) {
    const place = device?.path ?? path;
    const isOrdinary = !["@", "agent", "web", undefined].includes(paths.split(place)[0]);
    if (isOrdinary && related && live.node && uses?.path !== place) {
      const mine = (uses = { path: place, rows: [] });
      api.load(`uses/${api.place(place)}`).then(({ rows }) => ((mine.rows = rows), changed()), () => {});
    }
    // The device's own bindings, and agents that record everything, are no news.
    const own = device?.parts.flatMap((part) => part.source?.config ?? []) ?? [];
    const rows = uses?.rows.filter(({ entry, pattern }) => !["#", `${paths.split(place)[0]}.#`].includes(pattern) && !own.some((config) => paths.isBelow(config, entry))) ?? [];
    if (!rows.length) return nothing;
    const item = (/** @type {string} */ entry) => {
      const [, kind, name, ...rest] = paths.split(entry);
      const [href, icon, title] =
        kind === "rules" ? [`#/rules/${encodeURIComponent([name, ...rest].join("."))}`, "rules", t("Rule {name}", { name: rest.map(paths.shown).join(" ").replaceAll("_", " ") || name })]
        : kind === "board" ? [`#//${encodeURIComponent(paths.shown(name))}`, "board", t("Dashboard {name}", { name: paths.shown(name) })]
        : [`#/agents/${encodeURIComponent(`${kind}/${name}`)}`, "agents", `${kind}/${name} ${rest.join(".")}`];
      const isWriter = rows.some((row) => row.entry === entry && row.mode === "writes");
      return html`<li><a href=${href}>${parts.icon(icon)}<span class="fill">${title}</span><span class="quiet small">${isWriter ? t("sets it") : t("reads it")}</span></a></li>`;
    };
    return html`<section class="card"><h2>${t("Used by")}</h2><ul class="list">${[...new Set(rows.map((row) => row.entry))].map(item)}</ul></section>`;
  }

  /**
   * Return what has become of the point's last command. The server is asked again when that may have changed.
   * @param {import("../values.js").About} what
   */
  function lastCommand(what) {
    const [command, record] = values.commandPaths(what.source).map((one) => live.get(one));
    if (!command) return undefined;
    const tick = outcome.command?.retried ? Math.floor(performance.now() / RETRY_LOOK_MS) : ""; // no write ends the trying
    const key = `${command.dots} ${record?.dots} ${values.judge(path)} ${tick}`;
    if (key !== outcome.key && live.node) {
      const mine = (outcome = { key, command: outcome.command });
      api.load(`points/${api.place(path)}`).then((point) => ((mine.command = point.command), changed()), () => {});
    }
    return outcome.command;
  }

  /** @param {{outcome: string, message?: string}} last */
  function drawOutcome(last) {
    const why = wordingOf(last.message ?? "");
    const words = [t("Last command"), parts.outcomeInWords(last), why.original ? "" : why.text];
    return html`<p class="quiet small outcome">${words.filter(Boolean).join(": ")}</p>${originalOf(why)}`;
  }

  /** Reload the history when the value has changed. */
  function follow() {
    const row = live.get(path);
    const command = live.get(values.about(path).source?.set ?? path);
    const record = live.get(values.commandPaths(values.about(path).source)[1] ?? "")?.value;
    const now = `${row?.dots} ${command?.dots} ${record?.safety} ${record?.last?.outcome} ${JSON.stringify(record?.cause)}`;
    if (now === dots || !watch?.isComplete || performance.now() - loadedAt < RELOAD_MS) return;
    [dots, loadedAt] = [now, performance.now()];
    void load();
  }

  async function load() {
    const asked = path;
    const found = await api.load(`history/${api.place(path)}`, { query: { limit } }).catch(() => null);
    if (asked !== path || !watch || !found) return;
    if (found.path !== path) location.replace(parts.href(found.path)); // rows come in the canonical spelling
    history = found;
    changed();
    void story.load(path, found);
    if (!live.get(path)) await past.search();
  }

  // -- editing ---------------------------------------------------------------------------------------------------

  /** @param {Version} version */
  function undo(version) {
    const step = { path, expect: live.get(path)?.dots ?? [], to: version.deleted ? undefined : version.dot };
    return changes.perform(path, () => restore(step, t("Changed {name}.", values.about(path)), t("Restored.")));
  }

  async function remove() {
    const found = await parts.attempt(() => api.ask("entries", { query: { path, limit: 1000 } }));
    if (!found) return;
    const listed = /** @type {{path: string, dots: string[]}[]} */ (found.rows);
    if (!listed.length) return parts.say(t("There is nothing to delete."));
    const count = listed.length;
    const title = count === 1 ? t("Delete {name}?", { name: listed[0].path }) : t("Delete {count} values?", { count });
    const body = html`<ul class="mono small">
      ${listed.slice(0, LISTED).map((one) => html`<li>${one.path}</li>`)} ${listed.length > LISTED ? html`<li>${t("and {count} more", { count: count - LISTED })}</li>` : nothing}
    </ul>`;
    if (found.next) {
      parts.say(t("More than {count} values are below {path}. Delete them with kv delete --recursive.", { count, path }));
    } else {
      await editHouse(listed.map(deletion), count === 1 ? t("Deleted.") : t("Deleted {count} values.", { count }), { title, body, yes: t("Delete") });
    }
  }

  async function keep() {
    const name = path.replace(/[.:]+/g, "_");
    const entry = { pattern: paths.pattern(path), ...KEEP };
    const write = { path: `@.history.${paths.escape(name)}`, value: entry, expect: [] };
    if (await editHouse([write], t("Up to {versions} versions are now kept, for {days} days.", KEEP))) void load();
  }

  // -- drawing ---------------------------------------------------------------------------------------------------

  function crumbs() {
    const found = paths.split(path);
    return html`<nav class="crumbs" aria-label=${t("Path")}>
      <a href="#/tree">${t("Values")}</a>
      ${found.slice(0, -1).map((part, at) => html`<span aria-hidden="true">/</span><a href=${parts.href(found.slice(0, at + 1).join("."))}>${paths.shown(part)}</a>`)}
    </nav>`;
  }

  /**
   * @param {import("../values.js").About} what
   * @param {Device | undefined} device
   */
  function hero(what, device) {
    const row = live.get(path);
    const { quality: state, reason } = values.verdict(path);
    const last = lastCommand(what);
    const asked = parts.awaited(path);
    const look = parts.lookOf(what.kindName);
    const isOfDoor = !!device && isDoor(device) && ["position", "trigger"].some((name) => partOf(device, name)?.path === path);
    const large = levels(device);
    const next = timeLeft(path) || nextOf(path);
    return html`<section class="card hero" data-colour=${look.colour}>
      <span class="symbol">${device?.main.path === path ? deviceIcon(device.icon, isActive(device)) : parts.icon(look.icon)}</span>
      <div>
        ${isOfDoor || what.isSiren ? html`<span class="big words">${isOfDoor ? values.title([stateWords(device)[0] ?? "–"].map(paths.escape)) : sirenWords(row)}</span>` : parts.big(row, what)}
        ${next ? html`<p class="next">${parts.icon("logbook")}${next}</p>` : nothing}
        <p class="quiet">
          <span class="dot ${state}"></span> ${t(QUALITIES[values.isOfStoppedAgent(path) ? "lost" : state])}${qualityAge(path)}
          ${asked && what.source ? html`<span class="tag warn">${t("waiting for the device")}</span>` : nothing}
        </p>
        ${what.source && reason ? parts.technical(html`<p class="quiet small reason">${reasonAt(path) || reason}</p>`) : nothing}
        ${last ? drawOutcome(last) : nothing}
      </div>
      ${large.some((part) => part.path === path) || (isOfDoor && what.writes) ? nothing : ownControl(what)} ${device ? large.map((part) => largeControl(device, part, roomTemperature(device, house?.devices ?? []).text)) : nothing}
      ${device && isMovable(device) ? blindButtons(device) : nothing} ${holder(path, what, story.held)}
    </section>`;
  }

  function versions() {
    if (!history) return nothing;
    const rows = [...history.current.map((/** @type {Version} */ one) => ({ ...one, isCurrent: true })), ...history.past];
    if (!rows.length) return nothing;
    const what = values.about(path);
    const canKeep = !history.keeps && paths.split(path)[0] !== "@" && kv.may("write", "@.history.web");
    return html`<section class="card">
      <h2>${t("Versions")}<span class="fill"></span>${canKeep ? html`<button @click=${keep}>${t("Keep history")}</button>` : nothing}</h2>
      <div class="scroll" tabindex="0" role="region" aria-label=${t("Versions")}>
        <table>
          <thead><tr><th>${t("Value")}</th><th>${t("Written")}</th><th>${t("By")}</th><th>${t("At node")}</th><th>${t("Replacing")}</th><th>${t("Had seen")}</th><th><span class="hidden-text">${t("Undo")}</span></th></tr></thead>
          <tbody>
            ${rows.map(
              (one) => html`<tr>
                <td>${one.deleted ? html`<span class="quiet">${t("deleted")}</span>` : values.withUnit(one, what)} ${one.isCurrent ? html`<span class="tag good">${t("now")}</span>` : nothing}</td>
                <td>${values.when(one.time)}</td>
                <td>${who(one.author)}</td>
                <td>${one.node}</td>
                <td class="quiet">${rows.filter((old) => old.replaced_by === one.dot).map((old) => (old.deleted ? t("deleted") : values.text(old, what))).join(", ") || "–"}</td>
                <td class="quiet small">${seen(one.after)}</td>
                <td class="number">${one.isCurrent || what.writes !== path ? nothing : html`<button class="plain" @click=${() => undo(one)} aria-label="${t("Restore")} ${values.text(one, what)}">${parts.icon("undo")}${t("Restore")}</button>`}</td>
              </tr>`,
            )}
          </tbody>
        </table>
      </div>
      ${history.more && limit < KEEP.versions ? html`<button class="plain" @click=${() => ((limit *= 5), load())}>${t("Show older versions")}</button>` : nothing}
    </section>`;
  }

  /** @param {Record<string, number>} after */
  const seen = (after) =>
    Object.entries(after ?? {})
      .map(([node, tick]) => `${node.split("~")[0]}:${tick}`)
      .join(", ") || "–";

  /** @param {import("../values.js").About} what */
  function facts(what) {
    const row = live.get(path);
    const rows = [
      [t("Path"), html`<span class="mono">${path}</span>`],
      [t("Model"), what.source?.device?.model],
      [t("Meaning"), what.kind && t(what.kind.title)],
      [t("Source"), what.source && parts.agentLink(what.source.agent)],
      [t("Commands go to"), what.source && what.writes && html`<a href=${parts.href(what.writes)}>${what.writes}</a>`],
      [t("Expires"), row?.until && values.when(row.until)],
      [t("Conflict policy"), history?.policy],
    ];
    return html`<section class="card">
      <h2>${t("About")}</h2>
      <dl class="facts">${rows.map(([name, found]) => (found ? html`<dt>${name}</dt><dd>${found}</dd>` : nothing))}</dl>
    </section>`;
  }

  function missing() {
    if (watch?.problem) return parts.empty("alert", t("This path cannot be shown"), inPlainWords(watch.problem));
    if (!kv.may("read", path)) return parts.empty("lock", t("You may not read this path"), nothing);
    return parts.empty("tree", watch?.isComplete ? t("No value here") : t("Loading"), html`<a href="#/tree/${encodeURIComponent(path)}">${t("Show the values below it")}</a>`);
  }

  return {
    open,
    close,
    draw() {
      follow();
      const row = live.get(path);
      const what = values.about(path);
      const device = followRelated(what);
      const isMain = !device || device.path === path || (device.isEveryday && device.main.path === path);
      const part = device?.parts.find((one) => one.path === path);
      const [name, place] = !device ? [what.title, what.subtitle] : isMain || !part ? [device.name, device.room] : [part.label, device.name];
      // Deleting a device's value would not remove the device, and is for those who may configure it.
      const mayDelete = kv.may("write", path) && kv.may("write", what.source?.config ?? "agent.kind.name");
      const showsHelper = device?.main.path === path && isHelper(device) && (!!what.kindName || what.step !== undefined);
      const editLabel = row ? t("Edit") : t("Write");
      const remover = mayDelete ? html`<button class="danger" @click=${showsHelper ? () => removeHelper(device) : remove}>${parts.icon("trash")}${t("Delete")}</button>` : nothing;
      return html`<div class="stack">
        <div class="page-head">
          <div class="title"><h1 id="device-title">${name || t("All values")}</h1><span class="quiet">${place}</span></div>
          ${device?.type === "remote" && device.main.source && mayMakeRules() ? html`<button class="main" @click=${() => tieRemote(device)}>${parts.icon("bulb")}${t("Control a lamp")}</button>` : nothing}
          ${device && mayPlace(device) ? html`<button class="brief" aria-label=${t("Name and room")} @click=${() => placeDevice(device)}>${parts.icon("setup")}<span>${t("Name and room")}</span></button>` : nothing}
          ${what.writes !== path || what.isGroup || !watch?.isComplete ? nothing : html`<button class="brief" aria-label=${editLabel} @click=${() => editor.open()}>${parts.icon("edit")}<span>${editLabel}</span></button>`}
        </div>
        ${row?.conflict ? html`<p class="notice">${t("This value has conflicting versions.")}<a class="button" href="#/inbox">${t("Resolve")}</a></p>` : nothing}
        ${row || what.source || what.kind ? hero(what, device) : device ? nothing : html`<section class="card">${missing()}</section>`}
        ${editor.draw()} ${otherParts(device, true)} ${week.draw(path, device)} ${story.why(path, what)} ${what.isGroup ? nothing : html`${past.draw()} ${story.logbook(path, what, device)}`} ${usedBy(device)} ${otherParts(device, false)}
        ${device && adopterOf(device)
          ? html`<div class="actions"><button @click=${() => replaceDevice(device)}>${t("Replace")}</button><button class="danger" @click=${() => removeDevice(device)}>${t("Remove")}</button></div>`
          : nothing}
        ${what.source || !mayDelete ? nothing : html`<div>${remover}</div>`}
        <details class="technical">
          <summary>${t("Details")}</summary>
          <div class="stack">${crumbs()} ${versions()} ${facts(what)} ${what.source ? html`<div>${remover}</div>` : nothing}</div>
        </details>
      </div>`;
    },
  };
}
