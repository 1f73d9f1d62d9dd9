// The texts that a person has typed into a rule's draft. Each stays a text until the server has said what it means.

/** @typedef {import("../../web/static/typed.js").Target} Target */
/** @typedef {(text: string, target: Target) => Promise<any>} Understand */

export class Typed {
  /** It is kept, so that the user is asked only once about an ambiguous number. @type {{value: any} | undefined} */
  #meant;

  /**
   * @param {string} text
   * @param {Target} target
   * @param {(value: any) => any} [convert] gives the rule's value, such as seconds for minutes
   */
  constructor(text, target, convert = (value) => value) {
    this.text = text;
    this.target = target;
    this.convert = convert;
  }

  /** @param {Understand} understand */
  async value(understand) {
    this.#meant ??= { value: await understand(this.text, this.target) };
    return this.convert(this.#meant.value);
  }
}

/**
 * Return a copy of a draft, with values in place of its typed texts. Later edits of the draft do not reach the copy.
 * @template T
 * @param {T} draft
 * @param {Understand} understand
 * @returns {Promise<T>}
 */
export async function understood(draft, understand) {
  /** @type {{holder: any, key: string, typed: Typed}[]} */
  const pending = [];
  /** @type {(given: any) => any} */
  function copyOf(given) {
    if (!Array.isArray(given) && given?.constructor !== Object) return given;
    /** @type {any} */
    const holder = Array.isArray(given) ? [] : {};
    for (const [key, inner] of Object.entries(given)) {
      holder[key] = copyOf(inner);
      if (inner instanceof Typed) pending.push({ holder, key, typed: inner });
    }
    return holder;
  }
  const copy = copyOf(draft);
  for (const { holder, key, typed } of pending) holder[key] = await typed.value(understand);
  return copy;
}

/** Return a copy to calculate with. What is read for writing back has numbers such as 21.0 as raw JSON. @param {object} exact */
export const withPlainNumbers = (exact) => JSON.parse(JSON.stringify(exact));
