// The values that the names in rules stand for. With `in`, only the server can say.

const MOST_NAMES = 1000;

/**
 * @param {import("../../web/static/kvnode.js").Kv} kv
 * @param {() => Map<string, import("./form.js").Point>} points
 * @returns {(rule: Record<string, any>, name: string) => string[]} It returns no paths until the server has answered.
 */
export function resolver({ api, changed, live, values }, points) {
  /** @type {Map<string, {paths: string[], askedFor: unknown}>} */
  const known = new Map();
  /** @type {Set<string>} */
  const wanted = new Set();

  async function ask() {
    const keys = [...wanted].slice(0, MOST_NAMES);
    const answer = await api.load("calls/rules.names", { method: "POST", body: { names: keys.map((key) => JSON.parse(key)) } }).catch(() => null);
    keys.forEach((key, at) => {
      wanted.delete(key);
      if (answer) known.get(key).paths = answer.paths[at];
    });
    changed();
    if (wanted.size) void ask();
  }

  return (rule, name) => {
    const used = values.plain(rule.use?.[name]);
    if (typeof used === "string") return used.includes(" ") ? [] : [used];
    if (!rule.in || points().has(name)) return [name];
    const key = JSON.stringify([String(values.plain(rule.in)), name]);
    const entry = known.get(key) ?? { paths: [], askedFor: null };
    known.set(key, entry);
    if (entry.askedFor !== points() && live.node) {
      entry.askedFor = points(); // another map whenever the devices change
      if (!wanted.size) queueMicrotask(ask);
      wanted.add(key);
    }
    return entry.paths;
  };
}
