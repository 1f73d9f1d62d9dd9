// The server's refusals, as a person is to read them.

import { explained } from "./words.js";

/** @param {string} text */
export const inPlainWords = (text) => explained(text);
