// The open conflicts, which the navigation, the overview and the inbox must agree on.

import { ask } from "./api.js";
import { changed } from "./live.js";

/** The paths with conflicting versions, or undefined until the server has answered. @type {string[] | undefined} */
let paths;

export const openConflicts = () => paths;

/** Ask the server for the conflicts that this user may read, and return their rows. @returns {Promise<any[]>} */
export async function loadConflicts() {
  const { rows } = await ask("conflicts", { exact: true });
  paths = rows.map((/** @type {{path: string}} */ row) => row.path);
  changed();
  return rows;
}
