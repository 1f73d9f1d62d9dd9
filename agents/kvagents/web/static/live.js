// The live tree: watches over one connection, with at most one redraw per frame.

import { EventSocket } from "./event_socket.js";

/**
 * @typedef {{path: string, value?: any, time?: string, happened?: string, since?: string, author?: string, node?: string, dots?: string[],
 *   conflict?: boolean, expired?: boolean, until?: string, cut?: boolean, deleted?: boolean,
 *   quality?: import("./values.js").Quality, reason?: string, status?: Record<string, any>, point?: Description, follows?: string, timer?: string, explanation?: Explanation, week?: import("./week.js").Week, parts?: {path: string, point: Description}[]}} Row
 * @typedef {{headline?: string, names?: Record<string, string>, advice?: string, detail: string, page: string, subject: string}} Explanation
 * @typedef {{device: string, name: string, area?: string, part: string, role: string, entrance?: boolean, opens?: any[], confirm?: boolean, adults?: boolean, reported?: boolean, kind?: string, unit?: string,
 *   min?: number, max?: number, step?: number, digits?: number, options?: string[], event?: boolean, source?: any,
 *   group?: boolean, shown?: {unit: string, scale: number, offset: number}}} Description
 * @typedef {{path?: string, pattern?: string, depth?: number, system?: boolean, patterns?: string[], devices?: boolean, others?: string[]}} Scope
 * @typedef {(row: Row, before: Row | undefined) => void} Hear
 */

/** The entries that every page needs: statuses and errors. */
const HOUSE = { patterns: ["@.status.#", "@.errors.#", "@.acknowledged.#", "@.inbox.#"] };
const AGAIN_MS = [200, 300, 300, 500, 1000, 1000, 2000, 2000, 5000];
const pause = (/** @type {number} */ failures) => AGAIN_MS[Math.min(failures, AGAIN_MS.length - 1)];
/** After this much silence, a visible page counts as disconnected. A pulled cable does not close the socket. */
const SILENCE_MS = 8000;
/** The longest that a silent connection is kept. On a slow line, one large message can take that long. */
const MOST_PATIENCE_MS = 64_000;
/** The problems of a watch that may pass. */
const PASSING = ["overloaded", "unavailable", "timeout", "stopping", "closed", "internal", "limit"];
/** After this much silence, a visible page sends a ping. A host that has taken over the address answers with a reset. */
const QUIET_MS = 3000;
/** After a sleep, the server has this long to prove that the connection still works. */
const PING_MS = 2000;
/** A timer that is this late shows that the device has slept. */
const SLEPT_MS = 5000;

/** Counters that tests check instead of a clock. */
export const counts = { draws: 0, frames: 0, rows: 0 };

/** @type {Set<() => void>} */
const drawers = new Set();
let isDue = false;

/** A redraw can move a form's button or a fold away between press and release, which loses the click. It waits this long at most. */
const PRESS_MS = 1000;
let pressedUntil = 0;
const holdsRedraws = (/** @type {EventTarget | null} */ target) => target instanceof Element && !!(target.closest("button")?.form ?? target.closest("summary"));
document.addEventListener("pointerdown", ({ target }) => (pressedUntil = holdsRedraws(target) ? performance.now() + PRESS_MS : 0), true);
for (const end of ["pointerup", "pointercancel"]) document.addEventListener(end, () => (pressedUntil = 0), true);

/** Schedule a redraw for the next frame. Calls before that frame are coalesced. */
export function changed() {
  if (isDue) return;
  isDue = true;
  requestAnimationFrame(() => {
    isDue = false;
    if (performance.now() < pressedUntil) return changed();
    counts.frames++;
    for (const draw of [...drawers]) {
      counts.draws++;
      draw();
    }
  });
}

/**
 * Call `draw` in every frame with changes. Returns a function that stops it.
 * @param {() => void} draw
 */
export function onFrame(draw) {
  drawers.add(draw);
  changed();
  return () => void drawers.delete(draw);
}

/** The current rows of one part of the tree, by path. */
export class Watch {
  /**
   * @param {Scope} scope
   * @param {number} number
   */
  constructor(scope, number) {
    this.scope = scope;
    this.number = number;
    /** @type {Map<string, Row>} */
    this.rows = new Map();
    /** @type {Map<string, Row>} The rows of points that are declared, but have no value. */
    this.vacant = new Map();
    /** @type {Map<string, Description>} The descriptions of its values, or of the parts of its devices. */
    this.points = new Map();
    this.isComplete = false;
    /** False while the node lacks changes that these rows reflect. */
    this.isCurrent = true;
    /** @type {{code: string, detail: string} | null} */
    this.problem = null;
    /** @type {Set<Hear>} */
    this.hearers = new Set();
    this.users = 0;
    /** The number of retries since the watch was last complete. */
    this.failures = 0;
    /** Incremented for each message. */
    this.version = 0;
    /** @type {Set<string> | null} Paths not seen again since the connection came back. */
    this.unseen = null;
  }

  /** The paths that the server has sent a row for. */
  paths() {
    return [...this.rows.keys(), ...this.vacant.keys()];
  }

  /** @param {any} message */
  take(message) {
    this.version++;
    for (const row of message.rows ?? []) this.#put(row);
    if (message.problem) {
      this.problem = message.problem;
      for (const path of this.paths()) this.#put({ path, deleted: true }); // they would never change again
    }
    this.isCurrent = message.current ?? this.isCurrent;
    if (message.uptodate) {
      for (const path of this.unseen ?? []) this.#put({ path, deleted: true });
      this.unseen = null;
      this.isComplete = true;
      if (!this.problem) this.failures = 0;
    }
  }

  /** @param {Row} row */
  #put(row) {
    counts.rows++;
    const before = this.rows.get(row.path);
    if (row.deleted) this.rows.delete(row.path);
    else this.rows.set(row.path, row);
    if (row.deleted && row.quality) this.vacant.set(row.path, row);
    else this.vacant.delete(row.path);
    this.#describe(row, before);
    this.unseen?.delete(row.path);
    if (row.deleted && !before) return;
    for (const hear of this.hearers) hear(row, before);
  }

  /** @type {(row: Row, before: Row | undefined) => void} */
  #describe(row, before) {
    if (this.scope.devices) {
      // A part that has moved to another device may have arrived with that one already.
      for (const { path } of before?.parts ?? []) if (this.points.get(path)?.device === row.path) this.points.delete(path);
      for (const { path, point } of row.parts ?? []) this.points.set(path, point);
    } else if (row.point) this.points.set(row.path, row.point);
    else this.points.delete(row.path);
  }
}

function openWebSocket() {
  const url = new URL("api/v1/socket", location.href);
  url.protocol = url.protocol.replace("http", "ws");
  url.hash = "";
  try {
    return new WebSocket(url);
  } catch {
    return new EventSocket();
  }
}

class Live {
  #isOpen = false;
  /** The WebSockets that may yet fail while the server answers requests, before the event stream takes over. */
  #socketTries = 1;
  /** How long a silent connection is kept. It doubles while connections fall silent before they have caught up. */
  #patienceMs = SILENCE_MS;
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #watchdog;
  /** The server's time minus `performance.now()`. */
  #steadyAhead = 0;

  constructor() {
    /** @type {string | null} */
    this.node = null;
    /** @type {Date | null} */
    this.since = null;
    /** @type {Map<string, Watch>} */
    this.watches = new Map();
    /** @type {WebSocket | EventSocket | null} */
    this.socket = null;
    this.failures = 0;
    this.numbers = 0;
    this.isWanted = false;
    /** Called when a connection has ended. Resolves to true if the server answers requests. */
    this.onRefused = async () => false;
    /** The number of connections that have ended. */
    this.losses = 0;
    /** How far the server's clock is ahead of the browser's, in milliseconds. */
    this.ahead = 0;
    /** @type {ReturnType<typeof setTimeout> | null} Set while a ping is unanswered. */
    this.doubt = null;
    this.house = this.watch(HOUSE);
    /** @type {Map<string, Row>} Rows that were read once. They stand in for those of watches that are still loading. */
    this.preview = new Map();
    /** @type {Map<string, Description>} The descriptions that came with them. */
    this.previewPoints = new Map();
  }

  /** False while the rows may be behind: without a node, after a sleep, and until a new connection or the node has caught up. */
  get isCurrent() {
    return !!this.node && !this.doubt && [...this.watches.values()].every((watch) => watch.isCurrent && !watch.unseen?.size);
  }

  /** Check the connection after a sleep, in which it may have died without being closed. */
  wake() {
    if (!this.isWanted || this.doubt) return;
    if (!this.socket) return this.connect();
    this.#send({ ping: true });
    this.doubt = setTimeout(() => this.giveUp(), PING_MS);
    changed();
  }

  #endDoubt() {
    if (this.doubt) clearTimeout(this.doubt);
    this.doubt = null;
  }

  /** The server's time in milliseconds. Ages use it, because the browser's clock may differ from the cluster's. */
  now() {
    return Date.now() + this.ahead;
  }

  /** A time that the server's clock has reached, however this device's is set. It falls behind during a sleep. */
  reached() {
    return performance.now() + this.#steadyAhead;
  }

  /** @param {string} time a reading of the server's clock that has just arrived */
  setClock(time) {
    this.ahead = Date.parse(time) - Date.now();
    this.#steadyAhead = Date.parse(time) - performance.now();
  }

  /**
   * Return an entry, if any watch covers it.
   * @param {string} path
   * @returns {Row | undefined}
   */
  get(path) {
    for (const watch of this.watches.values()) {
      const row = !watch.scope.devices && watch.rows.get(path);
      if (row) return row;
    }
    return this.preview.get(path);
  }

  /**
   * A text that changes with what {@link get} returns for the paths of a watch. An older watch may answer for them,
   * and hear of a change later.
   * @param {Watch} watch
   */
  versionOf(watch) {
    const all = [...this.watches.values()];
    return String(all.slice(0, all.indexOf(watch) + 1).map(({ number, version }) => `${number}.${version}`));
  }

  /**
   * Return the row that carries the quality of a path. A point has one even without a value.
   * @param {string} path
   * @returns {Row | undefined}
   */
  judged(path) {
    for (const watch of this.watches.values()) {
      const row = !watch.scope.devices && (watch.rows.get(path) ?? watch.vacant.get(path));
      if (row) return row;
    }
    return this.preview.get(path);
  }

  /**
   * Return the description of a value, if any watch covers it or its device.
   * @param {string} path
   */
  described(path) {
    for (const watch of this.watches.values()) {
      const point = watch.points.get(path);
      if (point) return point;
    }
    return this.previewPoints.get(path);
  }

  /**
   * Watch a part of the tree. Equal scopes share one watch. Release it with {@link drop}.
   * @param {Scope} scope
   * @param {Hear} [hear] is called with each row, now and when it changes
   */
  watch(scope, hear) {
    const key = JSON.stringify([scope.path, scope.pattern, scope.depth, scope.system, scope.patterns, scope.devices, scope.others]);
    let found = this.watches.get(key);
    if (!found) {
      found = new Watch(scope, ++this.numbers);
      this.watches.set(key, found);
      this.#ask(found);
    }
    found.users++;
    if (hear) {
      found.hearers.add(hear);
      for (const row of found.rows.values()) hear(row, undefined);
    }
    return found;
  }

  /**
   * @param {Watch} watch
   * @param {Hear} [hear]
   */
  drop(watch, hear) {
    if (hear) watch.hearers.delete(hear);
    if (--watch.users) return;
    for (const [key, found] of this.watches) if (found === watch) this.watches.delete(key);
    this.#send({ stop: watch.number });
  }

  connect() {
    this.isWanted = true;
    const socket = this.#socketTries > 0 ? openWebSocket() : new EventSocket();
    this.socket = socket;
    this.#expect(() => this.giveUp(), SILENCE_MS);
    socket.onclose = () => this.giveUp();
    socket.onmessage = (/** @type {MessageEvent} */ event) => {
      if (!this.#isOpen) this.#opened();
      this.#expect(() => this.#probe(), QUIET_MS);
      this.#take(JSON.parse(event.data));
    };
  }

  /** A connection counts as open with its first message, since a proxy may accept it and pass nothing on. */
  #opened() {
    this.#isOpen = true;
    this.failures = 0;
    if (this.#socketTries > 0) this.#socketTries = 3; // WebSockets work here, so a failure is more likely a restart
    this.#endDoubt();
    for (const watch of this.watches.values()) {
      watch.unseen = new Set(watch.paths());
      watch.problem = null;
      this.#ask(watch);
    }
  }

  /** Take a step unless a message comes in time. @type {(step: () => void, withinMs: number) => void} */
  #expect(step, withinMs) {
    clearTimeout(this.#watchdog);
    this.#watchdog = setTimeout(step, withinMs);
  }

  #probe() {
    if (document.hidden) return this.#expect(() => this.giveUp(), MOST_PATIENCE_MS); // heartbeats must do
    this.#send({ ping: true });
    this.#expect(() => this.#fellSilent(), SILENCE_MS - QUIET_MS);
  }

  #fellSilent() {
    const isLoading = [...this.watches.values()].some((watch) => !watch.problem && (!watch.isComplete || watch.unseen));
    this.#patienceMs = isLoading ? Math.min(2 * this.#patienceMs, MOST_PATIENCE_MS) : SILENCE_MS;
    this.#away();
    this.#expect(() => this.giveUp(), this.#patienceMs - SILENCE_MS);
  }

  /** End the connection, and make another if one is wanted. */
  giveUp() {
    const socket = this.socket;
    if (!socket) return;
    const wasOpen = this.#isOpen;
    socket.onclose = socket.onmessage = () => {};
    socket.close();
    this.socket = null;
    this.#isOpen = false;
    const loss = ++this.losses;
    clearTimeout(this.#watchdog);
    this.#endDoubt();
    this.#away();
    if (!this.isWanted) return;
    setTimeout(() => this.isWanted && !this.socket && this.connect(), pause(this.failures++));
    void this.onRefused().then((isServed) => {
      if (!isServed || wasOpen || this.#isOpen || loss !== this.losses) return;
      this.#socketTries = socket instanceof EventSocket ? 1 : this.#socketTries - 1;
    });
  }

  close() {
    this.isWanted = false;
    this.giveUp();
  }

  #away() {
    if (this.node !== null || !this.since) this.since = new Date(this.now());
    this.node = null;
    changed();
  }

  /** @param {Watch} watch */
  #ask(watch) {
    watch.isCurrent = true;
    this.#send({ watch: watch.number, ...watch.scope, points: true });
  }

  /**
   * Restart a watch after a pause. It gets a new number, so that messages still on their way are ignored.
   * @param {Watch} watch
   */
  #retry(watch) {
    const socket = this.socket;
    this.#send({ stop: watch.number });
    watch.number = ++this.numbers;
    watch.isComplete = false;
    setTimeout(() => {
      if (!watch.users || this.socket !== socket) return; // a new socket restarts all watches
      watch.problem = null;
      this.#ask(watch);
    }, pause(watch.failures++));
  }

  /** @param {any} message */
  #send(message) {
    if (this.#isOpen) this.socket?.send(JSON.stringify(message));
  }

  /** @param {any} message */
  #take(message) {
    if (message.pong) this.#endDoubt();
    if (message.time) this.setClock(message.time);
    if ("watch" in message) {
      const watch = [...this.watches.values()].find((one) => one.number === message.watch);
      watch?.take(message);
      if (watch && PASSING.includes(message.problem?.code)) this.#retry(watch);
    } else if (message.node) {
      const isBack = this.node === null;
      this.node = message.node;
      this.since = null;
      if (isBack) window.dispatchEvent(new Event("connected"));
    } else this.#away();
    changed();
  }
}

export const live = new Live();

let tickedAt = Date.now();
setInterval(() => {
  if (Date.now() - tickedAt > SLEPT_MS && !document.hidden) live.wake();
  tickedAt = Date.now();
}, 1000);
document.addEventListener("visibilitychange", () => document.hidden || live.wake());
document.addEventListener("resume", () => live.wake());
window.addEventListener("online", () => live.wake());
window.addEventListener("pageshow", (event) => event.persisted && live.wake());

/**
 * Call `load` now and then regularly, while the tab is visible and a node answers. Returns a function that stops it.
 * @param {() => Promise<unknown>} load
 * @param {number} everyMs
 */
export function poll(load, everyMs) {
  const run = () => void (live.node && !document.hidden && load().then(changed, () => {}));
  const [timer, stopped] = [setInterval(run, everyMs), new AbortController()];
  window.addEventListener("connected", run, { signal: stopped.signal });
  document.addEventListener("visibilitychange", run, { signal: stopped.signal });
  run();
  return () => (clearInterval(timer), stopped.abort());
}

/**
 * Focus an element once it has been drawn, unless the user has moved the focus by then.
 * @param {string} selector
 */
export function focusSoon(selector) {
  const before = document.activeElement;
  changed();
  requestAnimationFrame(() => {
    const isLost = document.activeElement === document.body; // the redraw has removed its element
    if (isLost || document.activeElement === before) /** @type {HTMLElement | null} */ (document.querySelector(selector))?.focus();
  });
}
