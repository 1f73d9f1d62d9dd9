// What a watch has seen, so that it can go on at any node.

import { isDeepStrictEqual } from "node:util";

import { blake2b } from "@noble/hashes/blake2.js";

import { entryOf, hex, keyOf } from "./codec.js";

/** @import { Dot, Entry } from "./codec.js" */
/** @typedef {Record<string, (number | bigint)[]>} Ranges */

export const Pass = Object.freeze({ full: 0, delta: 1, gap: 2, reset: 3 });

/** A set of dots. */
class Context {
  /** The half-open bounds of each incarnation, ascending. @type {Record<string, bigint[]>} */
  ranges = {};

  /** @param {Ranges} ranges */
  add(ranges) {
    for (const [incarnation, bounds] of Object.entries(ranges)) {
      for (let at = 0; at < bounds.length; at += 2) {
        this.#addRange(incarnation, BigInt(bounds[at]), BigInt(bounds[at + 1]));
      }
    }
  }

  /** @param {Dot} dot */
  addDot([incarnation, tick]) {
    this.#addRange(incarnation, BigInt(tick), BigInt(tick) + 1n);
  }

  /** @param {string} incarnation @param {bigint} start @param {bigint} end */
  #addRange(incarnation, start, end) {
    const bounds = (this.ranges[incarnation] ??= []);
    const first = countWhile(bounds, (bound) => bound < start);
    const last = countWhile(bounds, (bound) => bound <= end);
    // An odd number of bounds below a point means that it lies in a range, which the new one joins.
    bounds.splice(first, last - first, ...(first % 2 ? [] : [start]), ...(last % 2 ? [] : [end]));
  }
}

/**
 * Count the leading items that pass a test, by bisection.
 * @param {bigint[]} sorted
 * @param {(item: bigint) => boolean} test
 */
function countWhile(sorted, test) {
  let [low, high] = [0, sorted.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (test(sorted[middle])) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** @param {Dot[]} dots */
const dotsText = (dots) =>
  dots
    .map(([incarnation, tick]) => `${incarnation}:${tick}`)
    .sort()
    .join(",");

/** @param {Iterable<Pick<Entry, "path" | "dots">>} entries */
export function fingerprintOf(entries) {
  let fingerprint = 0n;
  for (const { path, dots } of entries) {
    const bytes = Buffer.concat([keyOf(path), Buffer.of(0xff), Buffer.from(dotsText(dots))]);
    fingerprint ^= BigInt(`0x${hex(blake2b(bytes, { dkLen: 8 }))}`);
  }
  return fingerprint;
}

/** @param {Entry} entry */
const essence = ({ dots, conflict, expired, value }) => [dotsText(dots), conflict, expired, value];

/** A copy of the watched entries. Its methods take the fields of a watch's messages, and return what has changed. */
export class Mirror {
  context = new Context();
  /** True if the copy is complete, so that a delta is enough. */
  mirrored = false;
  /** @type {Map<string, Entry>} */
  #entries = new Map();
  /** @type {{kind: number, keys: Set<string>, dots: Context} | undefined} */
  #pass;

  get inPass() {
    return this.#pass !== undefined;
  }

  /** @param {number} kind */
  begin(kind) {
    this.#pass = { kind, keys: new Set(), dots: new Context() };
  }

  /** @param {any[]} row @returns {Entry[]} */
  row(row) {
    const entry = entryOf(row);
    const key = hex(keyOf(entry.path));
    for (const sibling of row[0]) {
      this.context.addDot(sibling);
      this.#pass?.dots.addDot(sibling);
    }
    this.#pass?.keys.add(key);
    if (entry.dots.length === 0) return this.#entries.delete(key) ? [entry] : [];
    const held = this.#entries.get(key);
    this.#entries.set(key, entry);
    return held && isDeepStrictEqual(essence(held), essence(entry)) ? [] : [entry];
  }

  /** @param {Ranges} ranges @param {boolean} whole @param {number | bigint | null} [fingerprint] @returns {Entry[]} */
  marker(ranges, whole, fingerprint) {
    const pass = this.#pass;
    this.#pass = undefined;
    if (whole) this.context = pass?.dots ?? new Context();
    this.context.add(ranges);
    if (!pass) return [];
    this.mirrored = fingerprint == null || BigInt(fingerprint) === fingerprintOf(this.#entries.values());
    if (pass.kind === Pass.delta) return [];
    const missing = [...this.#entries].filter(([key]) => !pass.keys.has(key));
    return missing.flatMap(([, { path }]) => this.row([[], 0, 0, null, path]));
  }
}
