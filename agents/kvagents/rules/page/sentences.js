// A rule in everyday words.

/** Quoted text, a name or path, or a comparison. */
const TOKEN = /'[^']*'|"[^"]*"|(?<![\d.])[\p{L}_][\p{L}\p{N}_.]*|[<>!=]=|[<>]/gu;
const BUILT_IN = ["value", "old", "hour", "day_of_week", "sun", "true", "false", "abs", "min", "max", "round", "in", "if", "else"];

/**
 * @param {import("../../web/static/kvnode.js").Kv} kv
 * @param {Record<string, any>} rule its entry, with the `in` that it inherits
 * @param {(path: string) => string | undefined} nameOf the name of a known point
 */
export function explain({ t, values }, rule, nameOf) {
  const WORDS = { "<": t("is below"), ">": t("is above"), "<=": t("is at most"), ">=": t("is at least"), "==": t("is"), "!=": t("is not"), and: t("and"), or: t("or"), not: t("not") };
  /** The paths that its conditions read. @type {Set<string>} */
  const inputs = new Set();
  const given = (/** @type {string} */ key) => [rule[key]].flat().map(values.plain).join(", ");
  const duration = (/** @type {any} */ value) => (typeof value === "number" ? `${value} s` : String(value));

  /** @param {string} name */
  function pathOf(name) {
    const used = values.plain(rule.use?.[name]);
    if (typeof used === "string") return used.includes(" ") ? undefined : used;
    return name.includes(".") || !rule.in ? name : `${values.plain(rule.in)}.${name}`;
  }

  const called = (/** @type {string} */ name) => nameOf(pathOf(name) ?? "") ?? name;

  /** @param {string} expression */
  function inWords(expression) {
    return expression.replace(TOKEN, (token) => {
      if (Object.hasOwn(WORDS, token)) return WORDS[token];
      if (/^['"]/.test(token) || BUILT_IN.includes(token)) return token;
      if (pathOf(token)) inputs.add(pathOf(token));
      return called(token);
    });
  }

  /** @param {any} step */
  function action(step) {
    if (step === null || typeof step !== "object") return [t("wait {time}", { time: duration(step) })];
    const shown = (/** @type {any} */ value) => (typeof value?.expr === "string" ? inWords(value.expr) : values.text({ path: "", value }));
    return Object.entries(step).flatMap(([name, value]) => {
      if (name === "event") return Object.values(value ?? {}).map((message) => t("send “{message}”", { message: shown(message) }));
      if (typeof value !== "boolean") return [t("set {name} to {value}", { name: called(name), value: shown(value) })];
      return [value ? t("turn {name} on", { name: called(name) }) : t("turn {name} off", { name: called(name) })];
    });
  }

  const actions = (/** @type {string} */ key) => [rule[key]].flat().flatMap(action).join(", ");
  const clause = (/** @type {string} */ key, /** @type {() => string} */ text) => (key in rule ? [text()] : []);
  const sentence = (/** @type {string[]} */ clauses, /** @type {string} */ done) => {
    const text = `${clauses.join(", ")}${done && `: ${done}`}.`;
    return text.charAt(0).toUpperCase() + text.slice(1);
  };

  const start = [
    ...clause("at", () => t("at {time}", { time: given("at") })),
    ...clause("when", () => t("when {name} changes", { name: inWords(given("when")) })),
    ...clause("during", () => t("during {time}", { time: given("during").replace("..", " – ") })),
    ...clause("while", () => t("while {condition}", { condition: inWords(given("while")) })),
    ...clause("for", () => t("for at least {time}", { time: duration(rule.for) })),
    ...clause("if", () => t("if {condition}", { condition: inWords(given("if")) })),
  ];
  const end = [
    "until" in rule ? t("once {condition}", { condition: inWords(given("until")) }) : t("when that ends"),
    ...clause("linger", () => t("after {time}", { time: duration(rule.linger) })),
  ];
  const sentences = [
    ...(start.length ? [sentence(start, "do" in rule ? actions("do") : "")] : []),
    ...Object.entries(rule.compute ?? {}).map(([name, formula]) => sentence([t("compute {name}", { name: called(name) })], inWords(String(formula)))),
    ...clause("else", () => sentence(end, actions("else"))),
  ];
  return { text: sentences.join(" "), inputs: [...inputs] };
}
