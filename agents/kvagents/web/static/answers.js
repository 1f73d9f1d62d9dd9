// Lets a view ask the server many small questions while it draws. They are sent together, and their answers are kept.

const BATCH = 200;
const KEPT = 5000;

/** @template Question, Answer */
export class Answers {
  /** The oldest come first. @type {Map<string, {version: unknown[], answer?: Answer}>} */
  #known = new Map();
  /** Invariant: while this has questions, they are being sent, or soon will be. @type {Map<string, Question>} */
  #waiting = new Map();
  #isAsking = false;
  #ask;
  #changed;

  /**
   * @param {(questions: Question[]) => Promise<Answer[]>} ask
   * @param {() => void} changed is called when answers have come
   */
  constructor(ask, changed) {
    this.#ask = ask;
    this.#changed = changed;
  }

  /**
   * Return the answer, if there is one yet. With another `version` it is asked for again, and the former one serves
   * meanwhile. A question that has failed is not repeated for the same version.
   * @param {Question} question
   * @param {unknown[]} version
   */
  get(question, ...version) {
    const key = JSON.stringify(question);
    const known = this.#known.get(key);
    if (known?.version.length === version.length && known.version.every((part, at) => part === version[at]))
      return known.answer;
    this.#known.delete(key);
    this.#known.set(key, { version, answer: known?.answer });
    if (this.#known.size > KEPT) this.#known.delete(this.#known.keys().next().value ?? "");
    this.#waiting.set(key, question);
    if (!this.#isAsking) queueMicrotask(() => this.#askAll());
    this.#isAsking = true;
    return known?.answer;
  }

  async #askAll() {
    while (this.#waiting.size) {
      const batch = [...this.#waiting].slice(0, BATCH);
      for (const [key] of batch) this.#waiting.delete(key);
      const answers = await this.#ask(batch.map(([, question]) => question)).catch(() => null);
      if (!answers) continue;
      batch.forEach(([key], at) => Object.assign(this.#known.get(key) ?? {}, { answer: answers[at] }));
      this.#changed();
    }
    this.#isAsking = false;
  }
}
