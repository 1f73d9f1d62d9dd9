// Each heating plant: its diagram, why it does what it does, and its mode.

import { Follower } from "../../follower.js"; // web/static; this file is served below pages/NAME
import { degrees, drawing, stateOf } from "./drawing.js";

const MODES = { auto: "Auto", day: "Day", night: "Night", away: "Away", off: "Off" };
const PREFIX = "agent.heat.";

/** @param {import("../../../web/static/kvnode.js").Kv} kv */
export default function heat(kv) {
  const { api, live, html, nothing, parts, t } = kv;
  const values = new Follower();
  let agents = null;

  const plants = () => [...agents.rows.values()].filter((row) => typeof row.value?.dest === "string");

  function modes(path) {
    const row = live.get(path);
    const mode = row && !row.expired ? row.value : "auto";
    return html`<div class="actions" role="group" aria-label=${t("Mode")}>
      ${Object.entries(MODES).map(([one, title]) => html`<button aria-pressed=${one === mode} ?disabled=${!kv.may("write", path)}
        @click=${() => parts.attempt(() => api.set(path, one, row?.dots ?? []))}>${t(title)}</button>`)}
      ${row?.until && !row.expired ? html`<span class="quiet small">${t("until {time}", { time: kv.values.when(row.until) })}</span>` : nothing}
    </div>`;
  }

  function decision(why) {
    return html`<p class="summary">${why.summary}</p>
      ${[why, ...why.parts].filter((part) => part.problem).map((part) =>
        html`<p class="notice bad">${part.name ?? t("outside")}: ${part.problem}</p>`)}
      <div class="halves">
        ${drawing(kv, why.parts)}
        <dl class="facts">
          <dt>${t("outside")}</dt><dd>${degrees(kv, why.outside)}</dd>
          ${why.parts.filter((part) => part.reason).map((part) =>
            html`<dt>${part.name}</dt><dd><span class="tag">${stateOf(kv, part)}</span> ${part.reason}</dd>`)}
        </dl>
      </div>`;
  }

  function plant({ path, value }) {
    const name = path.slice(PREFIX.length);
    const why = values.whole(`${value.dest}.why`);
    const silent = html`<p class="notice">${t("No decision in the last 30 seconds. Check the agent with")} <code>kv agent status</code></p>`;
    return html`<section class="card stack" aria-label=${name}>
      <h2><a href=${parts.href(path)}>${name}</a></h2>
      ${Array.isArray(why?.parts) ? decision(why) : values.isComplete ? silent : nothing}
      ${modes(`${value.dest}.mode`)}
    </section>`;
  }

  return {
    open() {
      agents ??= live.watch({ patterns: [`${PREFIX}+`] });
    },
    close() {
      values.follow([]);
      live.drop(agents);
      agents = null;
    },
    drawn() {
      values.follow(plants().flatMap(({ value }) => [`${value.dest}.why`, `${value.dest}.mode`]));
    },
    draw() {
      const none = parts.empty("thermometer", t("No heating yet"), t("Describe a plant at agent.heat.NAME, or try kv demo --heat."));
      return html`<div class="stack">
        <div class="page-head"><h1>${t("Heating")}</h1></div>
        ${agents.isComplete && !plants().length ? none : plants().map(plant)}
      </div>`;
    },
  };
}
