// The pairing code of each bridge. Its agent gives it only to users who may configure that agent.

const POLL_MS = 3000;

/** @param {import("../../web/static/kvnode.js").Kv} kv */
export default function homekit(kv) {
  const { api, live, changed, html, svg, paths, t } = kv;
  /** @type {Map<string, {code?: string, rows?: number[][], problem?: string}>} */
  const setups = new Map();
  /** @type {any} */
  let watch = null;
  let stop = () => {};

  const names = () => [...watch.rows.keys()].map((path) => String(paths.split(path)[2]));

  /** @param {string} name */
  async function load(name) {
    const asked = api.ask("calls/homekit.setup", { method: "POST", body: { name }, isReading: true });
    setups.set(name, await asked.catch((error) => ({ problem: kv.changes.reasonFor(error) })));
    changed();
  }

  /** @param {string} name */
  function bridge(name) {
    const { code, rows, problem } = setups.get(name) ?? {};
    if (problem) return html`<p>${problem}</p>`;
    if (!rows) return html`<p class="quiet">${t("Asking the bridge …")}</p>`;
    const modules = rows.flatMap((row, y) => row.map((bit, x) => (bit ? `M${x} ${y}h1v1h-1z` : ""))).join("");
    return html`<svg class="qr" viewBox="-4 -4 ${rows.length + 8} ${rows.length + 8}" role="img" aria-label=${t("QR code")}>${svg`<path d=${modules} />`}</svg>
      <p>${t("In the Home app, choose Add Accessory. Scan the picture, or type this code:")} <span class="mono">${code}</span></p>`;
  }

  return {
    open() {
      watch ??= live.watch({ patterns: ["agent.homekit.+"] });
      stop();
      stop = kv.poll(async () => void (await Promise.all(names().map(load))), POLL_MS);
    },
    close() {
      stop();
      live.drop(watch);
      watch = null;
      setups.clear();
    },
    drawn() {
      for (const name of names().filter((one) => !setups.has(one))) {
        setups.set(name, {});
        void load(name);
      }
    },
    draw() {
      const isEmpty = watch.isComplete && !names().length;
      return html`<div class="stack">
        <div class="page-head"><h1>${t("Apple Home")}</h1></div>
        ${isEmpty ? html`<p>${t("Add this to the agents in the house file:")} <code>homekit: {}</code></p>` : kv.nothing}
        ${names().map((name) => html`<section class="card"><h2>${name}</h2>${bridge(name)}</section>`)}
      </div>`;
    },
  };
}
