// Loads the bill of the chosen period from GET energy, and the one to compare it with. The server computes all sums.

import { ApiError, ask } from "../../api.js"; // web/static; this file is served below pages/NAME
import { changed, live } from "../../live.js";
import { range, wallOf } from "../../period.js";
import { chosen, queryOf } from "../../period_choice.js";
import { explained } from "../../words.js";
import { localTime } from "../../zone.js";

/**
 * @typedef {object} Amount
 * @property {number | null} kwh
 * @property {number | null} money
 * @property {number} unpriced_kwh
 * @property {number} missing_s
 * @property {boolean} is_booked
 */
/**
 * @typedef {object} Row
 * @property {string} period
 * @property {string} start
 * @property {string} end
 * @property {Record<string, Amount | undefined>} flows
 * @property {Record<string, Amount | undefined>} consumers
 * @property {number} fee
 * @property {number | null} balance
 * @property {number | null} self_sufficiency
 */
/**
 * @typedef {object} Meter
 * @property {string} path
 * @property {string} name
 * @property {string | null} room
 * @property {import("./settings.js").Role} role
 * @property {boolean} is_assumed
 * @property {string[]} power
 * @property {string | null} counter
 * @property {string[]} names
 */
/**
 * @typedef {object} Bill
 * @property {"hour" | "day" | "week" | "month" | "year"} by
 * @property {string} currency
 * @property {Row} total
 * @property {Row[]} rows
 * @property {Meter[]} meters
 * @property {import("./settings.js").Tariff[]} tariffs
 * @property {string[]} price_paths
 * @property {string | null} site
 * @property {string[]} sites
 * @property {string[]} problems
 */
/** @typedef {import("../../period.js").Period} Period */
/** @typedef {{period: Period, bill: Bill, earlier?: {period: Period, bill: Bill, isCut: boolean}}} Loaded */

export const USUAL_PERIOD = "month";
const RELOAD_MS = 30_000;
const QUARTER_MS = 900_000;

/**
 * Return as much of an earlier period as has passed of the chosen one, or nothing if that is all of it.
 * @param {Period} period
 * @param {Period} earlier
 */
function equalPart(period, earlier) {
  const passed = wallOf(localTime(live.now())) - period.start;
  const end = earlier.start + Math.max(Math.round(passed / QUARTER_MS), 1) * QUARTER_MS;
  return passed < period.end - period.start && end < earlier.end ? range(earlier.start, end) : undefined;
}

/** @type {(period: Period, earlier: Period | undefined, site: string | undefined) => Promise<Loaded>} */
async function load(period, earlier, site) {
  /** @type {Bill} */
  const bill = await ask("energy", { query: { ...queryOf(period), site } });
  if (!earlier) return { period, bill };
  const part = equalPart(period, earlier);
  const query = { ...queryOf(part ?? earlier), site, by: part && bill.by };
  return { period, bill, earlier: { period: earlier, bill: await ask("energy", { query }), isCut: !!part } };
}

/** Keeps the last bill on show until the next one has arrived. */
export class Loader {
  /** @type {Loaded | undefined} */
  shown;
  problem = "";
  /** The energy manager whose bill is wanted, if not the first. @type {string | undefined} */
  site;
  /** What the last request was for, and what `shown` is for. */
  #asked = "";
  #answered = "";
  /** @type {unknown[]} */
  #causes = [];
  #askedAt = 0;
  /** @type {Promise<void>} */
  #request = Promise.resolve();

  /** True while `shown` is not the bill of the chosen period. */
  get isBehind() {
    return this.#asked !== this.#answered;
  }

  /** Load again if the choice or one of the `causes` has changed, or if the bill is old. @param {unknown[]} causes */
  update(causes) {
    const { period, comparison, earlier } = chosen(USUAL_PERIOD);
    const wanted = JSON.stringify([queryOf(period), comparison, this.site]);
    const isSame = wanted === this.#asked && causes.every((cause, at) => cause === this.#causes[at]);
    if (!live.node || (isSame && Math.abs(live.now() - this.#askedAt) < RELOAD_MS)) return;
    this.#asked = wanted;
    this.#causes = causes;
    this.#askedAt = live.now();
    /** @type {Promise<void>} */
    const request = load(period, earlier, this.site)
      .then(
        (loaded) => request === this.#request && this.#take(wanted, loaded),
        (error) => request === this.#request && this.#fail(error),
      )
      .then(changed);
    this.#request = request;
  }

  /** Resolves to the bill of the chosen period, or to nothing if it cannot be loaded. */
  async settled() {
    let awaited;
    while (awaited !== this.#request) await (awaited = this.#request);
    return this.isBehind ? undefined : this.shown;
  }

  /** @type {(wanted: string, loaded: Loaded) => void} */
  #take(wanted, loaded) {
    this.#answered = wanted;
    this.shown = loaded;
    this.problem = "";
  }

  /** @param {unknown} error */
  #fail(error) {
    if (!(error instanceof ApiError)) throw error;
    this.problem = explained(error.message);
  }
}
