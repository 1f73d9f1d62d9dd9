// Waits for an adopted device. Until its agent has declared its points, they take no commands.

import { live } from "./live.js";
import { plain } from "./values.js";

const PATIENCE_MS = 15_000;

/**
 * Resolves to true once the device has its points, and to false if that takes too long.
 * @param {string} request the entry that asks for the device
 * @param {string} dest
 * @returns {Promise<boolean>}
 */
export function appears(request, dest) {
  return new Promise((resolve) => {
    /** @type {Map<string, () => void>} */
    const stops = new Map();
    const timer = setTimeout(() => end(false), PATIENCE_MS);

    /** @param {boolean} hasAppeared */
    function end(hasAppeared) {
      clearTimeout(timer);
      for (const stop of stops.values()) stop();
      stops.clear();
      resolve(hasAppeared);
    }

    /** @type {(top: string, hear: (row: import("./live.js").Row) => void) => void} */
    function follow(top, hear) {
      if (stops.has(top)) return;
      const watch = live.watch({ patterns: [`${top}.#`] }, hear);
      stops.set(top, () => live.drop(watch, hear));
    }

    /** @param {string} place */
    const expect = (place) =>
      follow(`@.sources.${place}`, (row) => void (row.deleted || queueMicrotask(() => end(true))));

    expect(dest);
    // A device that imported rules wait for moves to their paths instead.
    follow(request, (row) => {
      const place = plain(row.value?.dest);
      if (place && !`${place}.`.startsWith(`${dest}.`)) expect(place);
    });
  });
}
