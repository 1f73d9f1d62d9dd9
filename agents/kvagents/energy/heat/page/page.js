// Each heating plant: its diagram, why it does what it does, and its mode.

import { Follower } from "../../follower.js"; // web/static; this file is served below pages/NAME
import { drawing } from "./drawing.js";
import { SOURCES, degrees, figuresOf, lookOf, nameOf, purposeOf, stateOf, summaryOf } from "./wording.js";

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
    return html`<div class="actions modes" role="group" aria-label=${t("Mode")}>
      ${Object.entries(MODES).map(
        ([one, title]) =>
          html`<button
            aria-pressed=${one === mode}
            ?disabled=${!kv.may("write", path)}
            @click=${() => kv.changes.perform(`${path} ${one}`, () => api.set(path, one))}
          >
            ${t(title)}
          </button>`,
      )}
      ${row?.until && !row.expired ? html`<span class="quiet small">${t("until {time}", { time: kv.values.when(row.until, false) })}</span>` : nothing}
    </div>`;
  }

  function overview(why) {
    const problem = (part) => {
      const name = part === why ? t("Outdoors") : nameOf(kv, part, why.parts);
      const text = part.problem.replace(/no usable reading at .*/, t("a sensor gives no reading"));
      return html`<p class="notice bad">${name}: ${text}</p>`;
    };
    return html`<div>
        <h2 class="summary">${summaryOf(kv, why.parts)}</h2>
        <p class="quiet">${t("Outdoors")} ${degrees(kv, why.outside)}</p>
      </div>
      ${[why, ...why.parts].filter((part) => part.problem).map(problem)} ${drawing(kv, why.parts)}`;
  }

  function card(part, _, all) {
    const isActive = part.set.on || part.state === "on";
    const figure = ([label, text]) =>
      html`<div>
        <dt>${label}</dt>
        <dd>${text}</dd>
      </div>`;
    return html`<div class="card">
      <h2>
        ${parts.icon(lookOf(part).icon)}${nameOf(kv, part, all)}
        <span class="tag ${isActive ? "good" : ""}">${stateOf(kv, part)}</span>
      </h2>
      <dl class="figures">${figuresOf(kv, part).map(figure)}</dl>
      ${SOURCES.includes(part.type) ? html`<p class="quiet small">${purposeOf(kv, part)}</p>` : nothing}
    </div>`;
  }

  /** A card for each part, and then the controller's own words, for the installer. */
  function details(why, path) {
    const line = ({ name, reason, problem }) => {
      const text = [reason, problem].filter(Boolean).join("; ");
      return text
        ? html`<dt>${name ?? t("Outdoors")}</dt>
            <dd>${text}</dd>`
        : nothing;
    };
    return html`<div class="plant-parts">${why.parts.filter((part) => part.state).map(card)}</div>
      <details class="technical">
        <summary>${t("Details")}</summary>
        <div class="card stack">
          <p>${why.summary}</p>
          <dl class="facts">${[why, ...why.parts].map(line)}</dl>
          <a href=${parts.href(path)}>${t("Configuration")}</a>
        </div>
      </details>`;
  }

  function plant({ path, value }, _, all) {
    const name = path.slice(PREFIX.length);
    const why = values.whole(`${value.dest}.why`);
    const hasDecision = Array.isArray(why?.parts);
    const silent = html`<p class="notice">
      ${t("No decision in the last 30 seconds. Check the agent with")} <code>kv agent status</code>
    </p>`;
    return html`<section class="stack" aria-label=${name}>
      ${all.length > 1 ? html`<h2>${kv.values.title([name])}</h2>` : nothing}
      <div class="card stack">
        ${hasDecision ? overview(why) : values.isComplete ? silent : nothing} ${modes(`${value.dest}.mode`)}
      </div>
      ${hasDecision ? details(why, path) : nothing}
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
      const none = parts.empty(
        "thermometer",
        t("No heating yet"),
        t("Describe a plant at agent.heat.NAME, or try kv demo --heat."),
      );
      return html`<div class="stack">
        <div class="page-head"><h1>${t("Heating")}</h1></div>
        ${agents.isComplete && !plants().length ? none : plants().map(plant)}
      </div>`;
    },
  };
}
