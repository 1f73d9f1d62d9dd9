// The house by room, with one tile for each device. Only the tiles near the screen are drawn, and a few more are watched.

import { House, ROOM_ORDER, onHomeScreen, roomsOf } from "../devices.js";
import { recordPaths } from "../holds.js";
import { Overview, summarised, summary } from "../overview.js";
import { inPlainWords } from "../refusals.js";
import { orReload } from "../reloading.js";
import { mayMakeRules } from "../session.js";
import { isScene, shownParts } from "../states.js";
import { sceneButtons, tile } from "../tiles.js";
import { guard } from "../vendor/lit.js";

/** @typedef {import("../devices.js").Device} Device */
/** @typedef {{key: string, title: string | null, room: import("../devices.js").Room, devices: Device[], scenes: Device[], summed: ReturnType<typeof summarised>}} Block
 *   `title` is null if it continues a room. */

/** The number of cards in a block. It fills whole rows of up to six columns. */
const BLOCK = 60;
/** Up to this many cards, all are drawn. */
const FEW = 120;
/** A new watch also covers this many blocks on either side, so that most scroll in with their values and are drawn once. */
const AHEAD = 6;
/** A longer name of a room leaves no space for its buttons above a single tile. */
const SHORT_NAME = 10;
const MOST_PATHS = 1000;
const MOST_PLAIN = 48;
const LOOK_MS = 10_000;
const [CARD_WIDTH, CARD_HEIGHT, TITLE_HEIGHT] = [200, 68, 44];

/**
 * Paths of values, leaving out configuration, raw MQTT topics, the system's own entries, and the scratch values of rules.
 * @param {import("../kvnode.js").Kv} kv
 * @param {number} most
 */
export async function plainValues({ api }, most) {
  /** @type {string[]} */
  const all = [];
  for (const { path } of (await api.ask("children/:")).rows.slice(0, MOST_PLAIN)) {
    if (["@", "agent", "web", "mqtt"].includes(path) || all.length >= most) continue;
    for (const row of (await api.ask("entries", { query: { path, keys: true, limit: most - all.length } })).rows) {
      if (!row.author?.startsWith("rules/")) all.push(row.path);
    }
  }
  return all;
}

/** @param {import("../kvnode.js").Kv} kv */
export default function rooms(kv) {
  const { live, changed, html, nothing, repeat, paths, parts, t } = kv;
  /** @type {House | null} */
  let house = null;
  /** @type {{devices: Device[] | null, filter: string, order?: unknown, blocks: Block[], count: number}} */
  let layout = { devices: null, filter: "", blocks: [], count: 0 };
  /** The watch of the shown values, and the one that will replace it once it is complete. @type {import("../live.js").Watch[]} */
  let watches = [];
  let covered = new Set();
  /** @type {Device[]} */
  let hidden = [];
  /** @type {Set<string>} */
  const near = new Set();
  /** @type {Map<string, number>} */
  const heights = new Map();
  /** @type {IntersectionObserver | null} */
  let observer = null;
  /** @type {Set<Element>} */
  let observed = new Set();
  const overview = new Overview();
  let hasLooked = false;
  /** @type {(() => void) | null} */
  let stop = null;

  function close() {
    stop?.();
    house?.close();
    overview.close();
    observer?.disconnect();
    watches.forEach((watch) => live.drop(watch));
    [house, observer, stop, watches, observed, covered] = [null, null, null, [], new Set(), new Set()];
    near.clear();
  }

  /** A house without agents still shows its values. */
  async function look() {
    const mine = house;
    if (!mine) return;
    mine.include(mine.devices.some((device) => device.main.source) ? [] : await plainValues(kv, MOST_PLAIN));
    hasLooked = true;
  }

  /** @param {Device[]} devices */
  function arrange(devices) {
    const filter = /** @type {HTMLInputElement | null} */ (document.getElementById("search"))?.value.trim().toLowerCase() ?? "";
    const order = live.get(ROOM_ORDER);
    if (devices === layout.devices && filter === layout.filter && order === layout.order) return;
    const fits = (/** @type {Device} */ device) => filter.split(/\s+/).every((word) => `${device.name} ${device.room} ${device.path}`.toLowerCase().includes(word));
    hidden = devices.filter((device) => device.isEveryday && device.isHidden);
    const shown = filter ? [...new Set([...onHomeScreen(devices), ...hidden])].filter(fits) : onHomeScreen(devices).filter((device) => !device.isHidden);
    // The overview has the people.
    const found = roomsOf(shown.filter((device) => device.type !== "person" || device.room || filter));
    layout = { devices, filter, order, blocks: found.flatMap((room) => blocksOf(room, found.length)), count: shown.length };
  }

  /** @type {(room: import("../devices.js").Room, rooms: number) => Block[]} */
  function blocksOf(room, rooms) {
    const withCards = room.devices.filter((device) => shownParts(device).length);
    return Array.from({ length: Math.max(1, Math.ceil(withCards.length / BLOCK)) }, (_, at) => {
      return {
        key: `${at} ${room.name}`,
        title: at ? null : room.name || (rooms > 1 ? t("No room yet") : t("Devices")),
        room,
        devices: withCards.slice(at * BLOCK, (at + 1) * BLOCK),
        scenes: at ? [] : room.devices.filter((device) => device.parts.some(isScene)),
        summed: at ? [] : summarised(room.devices),
      };
    });
  }

  /** @type {(block: Block, at: number) => boolean} */
  const isDrawn = (block, at) => layout.count <= FEW || near.has(block.key) || (!near.size && at === 0);

  function follow() {
    if (watches.at(-1)?.isComplete || watches.at(-1)?.problem) {
      watches.splice(0, watches.length - 1).forEach((watch) => live.drop(watch));
      covered = new Set(watches[0].scope.patterns);
    } else if (watches.length) return;
    const partsOf = (/** @type {Block} */ block) => [...block.devices.flatMap(shownParts), ...block.summed.map(({ part }) => part), ...block.scenes.map((device) => device.main)];
    const wanted = overview.listed?.flatMap(shownParts) ?? layout.blocks.filter(isDrawn).flatMap(partsOf);
    const needed = patternsOf(wanted).slice(0, MOST_PATHS);
    if (needed.every((one) => covered.has(one))) return;
    const ahead = house?.isComplete ? patternsOf(blocksAround().flatMap(partsOf)) : [];
    watches.push(live.watch({ patterns: [...new Set([...needed, ...ahead])].slice(0, MOST_PATHS) }));
  }

  function blocksAround() {
    const drawn = layout.blocks.map(isDrawn);
    return layout.blocks.slice(Math.max(0, drawn.indexOf(true) - AHEAD), drawn.lastIndexOf(true) + 1 + AHEAD);
  }

  /** The patterns of some parts, of the weeks that they follow, and of the records with their holds. @param {import("../devices.js").Part[]} wanted */
  function patternsOf(wanted) {
    const weeks = wanted.flatMap((part) => live.judged(part.path)?.follows ?? []);
    const records = wanted.flatMap((part) => recordPaths(part.source));
    return [...new Set([...wanted.map((part) => part.path), ...weeks, ...records].map(paths.pattern))];
  }

  /** @param {IntersectionObserverEntry[]} entries */
  function moved(entries) {
    for (const { target, isIntersecting, boundingClientRect } of entries) {
      const key = /** @type {HTMLElement} */ (target).dataset.block ?? "";
      if (isIntersecting) near.add(key);
      else if (near.delete(key)) heights.set(key, boundingClientRect.height);
    }
    // A block that has left can wait for the next redraw.
    if (entries.some((entry) => entry.isIntersecting)) changed();
  }

  const isLoaded = (/** @type {string} */ path) => covered.has(paths.pattern(path)) || live.previewPoints.has(path);

  /** @type {(block: Block, at: number) => any} */
  function drawBlock(block, at) {
    const isShown = isDrawn(block, at);
    const height = heights.get(block.key) ?? TITLE_HEIGHT + CARD_HEIGHT * Math.ceil(block.devices.length / Math.max(2, Math.floor(innerWidth / CARD_WIDTH) - 1));
    const draw = (/** @type {Device} */ device) => tile(device, isLoaded(shownParts(device)[0].path), { neighbours: block.room.devices });
    const isWide = block.devices.length > 2 || block.scenes.length || !block.room.name;
    const columns = block.room.name.length > SHORT_NAME ? 2 : block.devices.length;
    return html`<section class="room ${isWide ? "" : `of-${columns}`}" data-block=${block.key} .style=${isShown ? "" : `height: ${height}px`}>
      ${block.title === null ? nothing : html`<header><h2>${block.title}</h2>${!isShown ? nothing : block.room.name ? html`${summary(block.title, block.summed)}${sceneSaver(block.room)}` : placer(block.room.devices)}</header>`}
      ${isShown && block.scenes.length ? html`<div class="actions chips">${block.scenes.map(sceneButtons)}</div>` : nothing}
      ${isShown ? html`<ul class="cards">${repeat(block.devices, (/** @type {Device} */ device) => device.path, draw)}</ul>` : nothing}
    </section>`;
  }

  const placing = () => orReload(import("../placing.js"));

  /** @param {import("../devices.js").Room} room */
  function sceneSaver({ name, devices }) {
    const fits = (/** @type {Device} */ device) => ["light", "fan", "cover"].includes(device.type) && !!kv.values.about(device.main.path).writes;
    if (!mayMakeRules() || !devices.some(fits)) return nothing;
    const save = async () => (await orReload(import("../helpers.js")))?.saveScene(name);
    const label = t("Save this room as a scene");
    return html`<button class="plain" title=${label} aria-label="${label}: ${name}" @click=${save}>${parts.icon("add")}<span>${t("Scene")}</span></button>`;
  }

  /** @param {Device[]} devices without a room */
  function placer(devices) {
    const open = devices.filter((device) => kv.may("write", `@.about.${device.path}`));
    return open.length ? html`<span class="fill"></span><button class="main" @click=${async () => (await placing())?.placeAll(open)}>${parts.icon("rooms")}${t("Name and place")}</button>` : nothing;
  }

  function orderer() {
    const names = layout.blocks.filter((block) => block.title !== null && block.room.name).map((block) => block.room.name);
    if (names.length < 2 || layout.filter || !house?.isComplete || !kv.may("write", ROOM_ORDER)) return nothing;
    return html`<p><button class="plain" @click=${async () => (await placing())?.orderRooms(names)}>${t("Order of rooms")}</button></p>`;
  }

  function hiddenList() {
    if (!hidden.length || layout.filter) return nothing;
    const item = (/** @type {Device} */ device) => {
      const show = async () => (await placing())?.showDevice(device);
      return html`<div class="item plain"><p><a href=${parts.href(device.main.path)}>${device.name}</a> <span class="quiet">${device.room}</span></p>
        ${kv.may("write", `@.about.${device.path}`) ? html`<div class="actions"><button aria-label="${t("Show again")}: ${device.name}" @click=${show}>${t("Show again")}</button></div>` : nothing}</div>`;
    };
    return html`<details class="hidden-devices"><summary>${t("Hidden devices")}</summary><div class="card">${hidden.slice(0, FEW).map(item)}</div></details>`;
  }

  function allRooms() {
    const width = innerWidth;
    const thisFrame = Symbol();
    /** A block without tiles stays as it is. @type {(block: Block, at: number) => unknown} */
    const draw = (block, at) => guard([block, width, isDrawn(block, at) && thisFrame], () => drawBlock(block, at));
    return html`<div class="rooms">${repeat(layout.blocks, (/** @type {Block} */ block) => block.key, draw)}</div>${orderer()}${hiddenList()}`;
  }

  function cards() {
    house ??= new House({ hasPreview: true });
    arrange(house.devices);
    if (house.isComplete) stop ??= kv.poll(look, LOOK_MS);
    overview.follow(house);
    if (layout.filter) overview.closeList();
    follow();
    // The values on the screen go live first, then the rest of the house loads.
    if (house.isPreviewed && watches.every((watch) => watch.isComplete || watch.problem)) house.loadAll();
    if (house.isComplete) house.endPreview();
    const problem = house.problem ?? watches[0]?.problem;
    if (problem) return html`<p class="notice offline" role="alert">${inPlainWords(problem)}</p>`;
    if (layout.count || (hidden.length && !layout.filter) || !house.isComplete || !hasLooked || house.isChanging) return html`${layout.filter ? nothing : overview.draw()}${overview.listed ? nothing : allRooms()}`;
    if (layout.filter) return parts.empty("search", t("Nothing found"), html`<p><a href="#/tree">${t("Search all values")}</a></p>`);
    return parts.empty("board", t("Nothing to show yet"), html`<p>${t("Devices appear here as soon as an agent reports them.")}</p>`);
  }

  return {
    close,
    cards,
    /** Start loading, before the first frame. */
    open: () => void (house ??= new House({ hasPreview: true })),
    mainParts: () => layout.blocks.flatMap((block) => block.devices.map((device) => shownParts(device)[0])),
    draw: () => html`<div class="page-head"><h1>${t("Rooms")}</h1></div>${cards()}`,
    drawn() {
      // The preview is observed too, so that the cards on the screen stay when the house turns out to be large.
      if (!house || (house.isComplete && layout.count <= FEW)) return;
      observer ??= new IntersectionObserver(moved, { root: document.querySelector("main"), rootMargin: "300px 0px" });
      const present = new Set(document.querySelectorAll(".rooms > .room"));
      for (const element of present) if (!observed.has(element)) observer.observe(element);
      for (const element of observed) if (!present.has(element)) observer.unobserve(element);
      observed = present;
    },
  };
}
