// What needs attention: questions, conflicts, errors, and recent network cuts.

import { loadConflicts } from "../conflicts.js";
import { drawCuts } from "../cuts.js";
import { nameOf } from "../devices.js";
import { Follower } from "../follower.js";
import { Concerns } from "../overview.js";
import { drawQuestions, openQuestions } from "../questions.js";
import { who } from "../story.js";
import { unitOf } from "../units.js";

/** @typedef {{dot: string, value?: any, deleted?: boolean, cut?: boolean, time: string, author: string, node: string}} Version */
/** @typedef {{path: string, value: any, dots: string[], siblings: Version[]}} Conflict */

const LOOK_MS = 5000;
const SHOWN = 50;
/** The pages on which errors are mended. @type {Record<string, string>} */
const PLACES = { value: "Open the device", rules: "Open the rule", agents: "Open its settings", nodes: "Show the computers", setup: "Open Set up" };

/** @param {import("../kvnode.js").Kv} kv */
export default function inbox(kv) {
  const { changes, live, changed, html, nothing, paths, values, parts, t } = kv;
  /** @type {Conflict[] | null} */
  let conflicts = null;
  let hasKnown = false;
  let stop = () => {};
  /** Brings the names and units of the values in conflict. */
  const described = new Follower();
  const concerns = new Concerns();

  /** The value that a path is about: itself, or the one that takes its commands there. @param {string} path */
  function pointOf(path) {
    const parent = paths.parent(path) ?? path;
    return values.about(parent).source?.set === path ? parent : path;
  }

  /** A path that nothing describes is its own best name. @param {string} path */
  const called = (path) => (live.described(pointOf(path)) && !["@", "agent"].includes(paths.split(path)[0]) ? nameOf(pointOf(path)) : path);

  async function look() {
    conflicts = await loadConflicts();
    const shown = (conflicts ?? []).slice(0, SHOWN).map(({ path }) => (path.endsWith(".set") ? [path, paths.parent(path) ?? path] : [path]));
    described.follow(shown.flat().map(paths.pattern));
    changed();
  }

  /**
   * Resolve a conflict with a write that has seen all versions.
   * @param {Conflict} conflict
   * @param {{value?: any, deleted?: boolean}} version
   */
  async function decide(conflict, version) {
    const { path, dots } = conflict;
    const write = version.deleted ? changes.deletion(conflict) : { path, value: version.value, expect: dots };
    try {
      await changes.write([write], t("Resolved {name}.", { name: called(path) }));
    } finally {
      await look().catch(() => {}); // the next poll tries again
    }
  }

  /** @param {Conflict} conflict */
  function replace(conflict) {
    const path = pointOf(conflict.path);
    const unit = unitOf(values.about(path));
    const fields = html`<div class="field"><label for="other">${t("Value")}${unit ? ` (${unit})` : ""}</label><input id="other" /><span class="hint">${t("It replaces all versions.")}</span></div>`;
    async function save() {
      if (!parts.entered("other")) throw new changes.Refusal(values.explained("the field is empty"));
      await decide(conflict, { value: await changes.understand(parts.entered("other"), { path, isExact: true }) });
    }
    return changes.form({ title: called(conflict.path), fields, yes: t("Write"), save });
  }

  /** @param {import("../live.js").Row} error */
  function acknowledge(error) {
    const headline = values.headline(error);
    const fields = html`<p>${headline}</p><div class="field"><label for="comment">${t("Comment")}</label><input id="comment" placeholder=${t("new cable is ordered")} /></div>`;
    function save() {
      const path = error.path.replace("@.errors", "@.acknowledged");
      const value = { opened: error.value.opened, comment: parts.entered("comment"), author: kv.session.user ?? "web", at: { $time: new Date(live.now()).toISOString() } };
      return changes.write([{ path, value, expect: live.get(path)?.dots ?? [] }], t("Acknowledged: {error}", { error: headline }), { toast: t("Saved.") });
    }
    return changes.form({ title: t("Acknowledge this error?"), fields, yes: t("Acknowledge"), save });
  }

  // -- drawing ---------------------------------------------------------------------------------------------------

  /** @param {Conflict} conflict */
  function drawConflict(conflict) {
    const mayWrite = kv.may("write", conflict.path);
    const name = called(conflict.path);
    const what = values.about(pointOf(conflict.path));
    const text = (/** @type {any} */ version) => (what.kind || what.unit ? values.withUnit({ ...version, value: version.value?.rawJSON ? Number(version.value.rawJSON) : version.value }, what) : values.text(version));
    return html`<article class="card" aria-label=${t("Conflict at {name}", { name })}>
      <h2><a href=${parts.href(conflict.path)}>${name}</a><span class="tag warn">${t("conflict")}</span><span class="fill"></span>${mayWrite ? html`<button @click=${() => replace(conflict)}>${t("Write another value")}</button>` : nothing}</h2>
      <ul class="versions">
        ${conflict.siblings.map(
          (one, at) => html`<li class="version">
            <span class="value">${one.cut ? html`<span class="quiet">${t("too large to show")}</span>` : one.deleted ? html`<span class="quiet">${t("deleted")}</span>` : text(one)}</span>
            <span class="quiet small">${t("{author} at {node}", { author: who(one.author), node: one.node })}, ${values.when(one.time)}</span>
            ${at === 0 ? html`<span><span class="tag">${t("shown until you decide")}</span></span>` : nothing}
            ${one.cut || !mayWrite ? nothing : html`<button class="main" aria-label="${t("Keep this")}: ${one.deleted ? t("deleted") : text(one)}" @click=${() => changes.perform(conflict.path, () => decide(conflict, one))}>${t("Keep this")}</button>`}
          </li>`,
        )}
      </ul>
    </article>`;
  }

  /** @param {import("../live.js").Explanation} explanation */
  function mendingLink({ page, subject }) {
    if (page !== "value" && !kv.may("read", "agent")) return nothing;
    return html`<a class="button" href="#/${page}${subject && `/${encodeURIComponent(subject)}`}">${t(PLACES[page])}</a>`;
  }

  /** @param {import("../live.js").Row} error */
  function drawError(error) {
    const { value, explanation } = error;
    const known = values.acknowledgement(error);
    return html`<div class="item">
      <span class="dot ${value.severity}" role="img" aria-label=${t(value.severity)}></span>
      <div>
        <h3>${values.headline(error)}</h3>
        ${explanation?.advice ? html`<p>${t(explanation.advice)}</p>` : nothing}
        ${parts.technical(html`${explanation?.advice ? html`<p class="quiet small">${explanation.detail}</p>` : nothing}
          <p class="quiet small">
            ${parts.agentLink(value.subsystem)}, ${values.plain(value.path)}, ${value.count === 1 ? t("once") : t("{count} times", value)}, ${values.ago(values.plain(value.last))}
          </p>`)}
        ${known ? html`<p class="small">${known.author}: ${known.comment || t("acknowledged")}</p>` : nothing}
      </div>
      <div class="actions">${explanation ? mendingLink(explanation) : nothing}${known || !kv.may("write", error.path.replace("@.errors", "@.acknowledged")) ? nothing : html`<button aria-label="${t("Acknowledge")}: ${values.headline(error)}" @click=${() => acknowledge(error)}>${t("Acknowledge")}</button>`}</div>
    </div>`;
  }

  /** @param {unknown[]} all */
  const more = (all) => (all.length > SHOWN ? html`<p class="quiet">${t("and {count} more", { count: all.length - SHOWN })}</p>` : nothing);

  return {
    open() {
      stop();
      stop = kv.poll(look, LOOK_MS);
    },
    close() {
      stop();
      described.follow([]);
      concerns.close();
    },
    draw() {
      const errors = values.openErrors();
      const waiting = errors.filter((error) => !values.acknowledgement(error));
      const shown = hasKnown ? errors : waiting;
      return html`<div class="stack">
        <div class="page-head"><h1>${t("Inbox")}</h1></div>
        ${drawQuestions()}
        ${concerns.draw(live.isCurrent && conflicts?.length === 0 && !waiting.length && !openQuestions().length
          ? html`<section class="card">${parts.empty("good", t("All is well"), html`<p>${t("No conflicts and no new errors.")}</p>`)}</section>`
          : nothing)}
        ${conflicts?.slice(0, SHOWN).map(drawConflict)} ${more(conflicts ?? [])}
        ${errors.length
          ? html`<section class="card">
              <h2>${t("Errors")}<span class="fill"></span>${errors.length > waiting.length ? html`<button class="plain" aria-pressed=${hasKnown} @click=${() => ((hasKnown = !hasKnown), changed())}>${t("{count} acknowledged", { count: errors.length - waiting.length })}</button>` : nothing}</h2>
              ${shown.slice(0, SHOWN).map(drawError)} ${more(shown)}
            </section>`
          : nothing}
        ${drawCuts(3)}
      </div>`;
    },
  };
}
