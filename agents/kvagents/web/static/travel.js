// Infers whether a blind is moving, for one that reports only its position. Pure.
//
// Some blinds report each step, and others only where they have ended. So a blind counts as moving from this page's
// command until it has arrived or its reports have ceased, and also while one report follows another.

/** The longest pause between two reports of one travel. */
const QUIET_MS = 4000;
/** No blind takes longer from one end to the other. */
const LONGEST_MS = 90_000;
const ENDS = [0, 100];

/** @typedef {{position: number, at: number}} Mark A position in percent open, and a time in milliseconds. */
/** @typedef {"opening" | "closing" | ""} Movement */

/** @type {(from: number, to: number) => Movement} */
const towards = (from, to) => (to > from ? "opening" : to < from ? "closing" : "");

export class Travel {
  /** The last two positions that differ, the newer first. @type {Mark[]} */
  #reports = [];
  /** The target of the last command, until the blind has reached it. @type {Mark | null} */
  #target = null;
  #stoppedAt = -Infinity;

  /** @param {number} position @param {number} at */
  reported(position, at) {
    if (position === this.#target?.position) this.#target = null;
    if (position !== this.#reports[0]?.position) this.#reports = [{ position, at }, ...this.#reports.slice(0, 1)];
  }

  /** @param {number} position @param {number} at */
  sent(position, at) {
    this.#target = { position, at };
  }

  /** @param {number} at */
  stopped(at) {
    this.#target = null;
    this.#stoppedAt = at;
  }

  /** The command has not been carried out. */
  refused() {
    this.#target = null;
    this.#stoppedAt = -Infinity;
  }

  /** @param {number} now @returns {Movement} */
  movement(now) {
    const [last, before] = this.#reports;
    if (!last) return "";
    const isReporting = now - last.at < QUIET_MS;
    const target = this.#target;
    if (target && now - target.at < LONGEST_MS && (last.at <= target.at || isReporting)) {
      return towards(last.position, target.position);
    }
    const isLastOfStop = last.at < this.#stoppedAt + QUIET_MS;
    if (!before || !isReporting || isLastOfStop || ENDS.includes(last.position)) return "";
    return last.at - before.at < QUIET_MS ? towards(before.position, last.position) : "";
  }
}
