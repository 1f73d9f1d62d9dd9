// For pages whose entries depend on the configuration, and may be too large for a watch.

import { load, place } from "./api.js";
import { changed, live } from "./live.js";
import { attempt } from "./parts.js";

/** Watches a changing list of patterns, and provides complete values. */
export class Follower {
  /** @type {import("./live.js").Watch | null} */
  #watch = null;
  /** @type {Map<string, {row: import("./live.js").Row, value: any}>} */
  #fetched = new Map();

  get isComplete() {
    return this.#watch?.isComplete ?? false;
  }

  /**
   * Replace the watched patterns. An empty list ends the watch.
   * @param {string[]} patterns
   */
  follow(patterns) {
    if (JSON.stringify(patterns) === JSON.stringify(this.#watch?.scope.patterns ?? [])) return;
    if (this.#watch) live.drop(this.#watch);
    this.#fetched.clear();
    this.#watch = patterns.length ? live.watch({ patterns }) : null;
  }

  /**
   * The value at a path, unless its lease has expired. A large value is fetched whenever it changes, and the previous
   * one is returned meanwhile.
   * @param {string} path
   */
  whole(path) {
    const row = this.#watch?.rows.get(path);
    if (!row || row.expired) return undefined;
    if (!row.cut) return row.value;
    const known = this.#fetched.get(path);
    if (known?.row !== row) {
      const entry = { row, value: known?.value };
      this.#fetched.set(path, entry);
      void attempt(async () => {
        entry.value = (await load(`entries/${place(path)}`)).value;
        changed();
      });
    }
    return known?.value;
  }
}
