// The German texts, by their English ones. A test checks that none is missing.

import common from "./german/common.js";
import energy from "./german/energy.js";
import past from "./german/past.js";
import reasons from "./german/reasons.js";
import rules from "./german/rules.js";
import story from "./german/story.js";

/** @type {Record<string, string>} */
export const GERMAN_REASONS = reasons;

/** @type {Record<string, string>} */
export const GERMAN = { ...common, ...story, ...rules, ...energy, ...past };
