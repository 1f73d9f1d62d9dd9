// The list of recent changes. Pure.

/** @typedef {{path: string, expect: string[], to?: string, value?: any}} Step The way back for one entry. */
/** @typedef {{text: string, time: string, steps: Step[]}} Change */

/**
 * The changes that remain after an undo. A restored entry is a new version, which earlier changes must now expect.
 * @param {Change[]} changes
 * @param {Change} undone
 * @param {Step[]} redo the server's answer to the undo
 * @returns {Change[]}
 */
export function withoutUndone(changes, undone, redo) {
  const restored = new Map(redo.map((step) => [step.path, step.expect]));
  const renewed = new Map(undone.steps.filter((step) => step.to).map((step) => [step.to, restored.get(step.path)]));
  const renew = (/** @type {Step} */ step) => ({ ...step, expect: renewed.get(step.expect[0]) ?? step.expect });
  const others = changes.filter((change) => change.time !== undone.time);
  return others.map((change) => ({ ...change, steps: change.steps.map(renew) }));
}

/**
 * The changes after the user has set a value with a control. That must not keep them from undoing its earlier edit.
 * @param {Change[]} changes
 * @param {string[]} replaced the dots before
 * @param {string} dot
 * @returns {Change[]}
 */
export function afterOwnWrite(changes, replaced, dot) {
  const renew = (/** @type {Step} */ step) => (replaced.includes(step.expect[0]) ? { ...step, expect: [dot] } : step);
  return changes.map((change) => ({ ...change, steps: change.steps.map(renew) }));
}

/**
 * The newest change that has written an entry of `change` again, and so has to be undone first.
 * @param {Change[]} changes newest first
 * @param {Change} change
 */
export function laterChange(changes, change) {
  const paths = new Set(change.steps.map((step) => step.path));
  const later = changes.slice(0, changes.indexOf(change));
  return later.find(({ steps }) => steps.some((step) => paths.has(step.path)));
}
