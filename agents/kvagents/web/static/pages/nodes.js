// The node that this page talks to, and its links, as it sees them.

import { drawCuts } from "../cuts.js";
import { entryAt } from "../placing.js";

const LOOK_MS = 3000;
const DOCTOR_MS = 30_000;

/** @param {import("../kvnode.js").Kv} kv */
export default function nodes(kv) {
  const { api, changed, html, nothing, values, t } = kv;
  /** @type {any} */
  let status = null;
  /** @type {{severity: string, area: string, what: string, way_out: string}[] | null} */
  let findings = null;
  let refusal = "";
  let isHouse = false;
  /** @type {(() => void)[]} */
  let stops = [];
  const close = () => stops.splice(0).forEach((stop) => stop());

  async function look() {
    const found = await api.ask("status");
    if (!found.peers?.length) isHouse = kv.may("read", "@.house") && Boolean(await entryAt("@.house"));
    status = found;
  }

  function howToAddPeer() {
    if (isHouse) return "kv apply --invite HOST";
    return kv.session.login ? "kv cluster invite HOST" : "kv node run --name NEW --data DIR --peer HOST:PORT";
  }

  async function examine() {
    if (kv.session.rules) return;
    try {
      findings = (await api.ask("doctor")).findings;
      refusal = "";
    } catch (error) {
      refusal = error instanceof Error ? error.message : String(error);
    }
    changed();
  }

  /** @param {any} peer */
  function drawPeer(peer) {
    const isUp = ["linked", "elsewhere", "relayed"].includes(peer.state);
    return html`<tr>
      <td><span class="dot ${isUp ? "" : "error"}"></span> <b>${peer.name || peer.address}</b></td>
      <td>${isUp ? t("linked") : t(peer.state)}${peer.error ? html`<br /><span class="quiet small">${peer.error}</span>` : nothing}</td>
      <td class="number">${peer.lag ?? "?"}</td>
      <td class="number">${peer.skew_ms === null || peer.skew_ms === undefined ? "–" : `${values.number(peer.skew_ms / 1000, 1)} s`}</td>
      <td>${peer.software ?? "–"}</td>
      <td class="mono small">${peer.address || "–"}</td>
    </tr>`;
  }

  function drawStatus() {
    const { store } = status;
    const facts = [
      [t("Cluster"), status.cluster],
      [t("Version"), status.software],
      [t("Values"), status.entries?.toLocaleString(kv.locale)],
      [t("Store"), store && (store.state === "ok" ? t("good") : html`<span class="tag bad">${store.state}: ${store.error}</span>`)],
      [t("Conflicts"), status.conflicts ? html`<a href="#/inbox">${status.conflicts}</a>` : null],
      [t("Clients"), status.clients?.connections],
    ];
    return html`<section class="card">
      <h2><span class="dot ${status.current === false ? "warning" : ""}"></span>${status.node}${status.current === false ? html`<span class="tag warn">${t("catching up")}</span>` : nothing}</h2>
      <dl class="figures">${facts.map(([name, fact]) => (fact === null || fact === undefined ? nothing : html`<div><dt>${name}</dt><dd>${fact}</dd></div>`))}</dl>
    </section>`;
  }

  function drawHosts() {
    const hosts = Object.entries(status.hosts ?? {});
    if (!hosts.length) return nothing;
    /** @type {Record<string, string>} */
    const roles = { lead: t("leads"), standby: t("stands by"), pinned: t("runs its own agents"), unheard: t("is unreachable") };
    return html`<section class="card">
      <h2>${t("Hosts")}</h2>
      ${hosts.map(
        ([name, host]) => html`<div class="item">
          <span class="dot ${host.role === "unheard" ? "error" : ""}"></span>
          <div><h3>${name} ${roles[host.role]}</h3><p class="quiet small">${host.runs.join(", ")}</p></div>
        </div>`,
      )}
    </section>`;
  }

  function drawPeers() {
    if (!status.peers?.length) return html`<section class="card"><h2>${t("Links")}</h2><p class="quiet">${t("{node} has no peers. To add one:", status)} <code>${howToAddPeer()}</code></p></section>`;
    return html`<section class="card">
      <h2>${t("Links, as {node} sees them", status)}</h2>
      <div class="scroll" tabindex="0" role="region" aria-label=${t("Links")}>
        <table>
          <thead><tr><th>${t("Node")}</th><th>${t("State")}</th><th class="number">${t("Changes behind")}</th><th class="number">${t("Clock ahead")}</th><th>${t("Version")}</th><th>${t("Address")}</th></tr></thead>
          <tbody>${status.peers.map(drawPeer)}</tbody>
        </table>
      </div>
    </section>`;
  }

  function drawFindings() {
    return html`<section class="card">
      <h2>${t("Health")}<span class="fill"></span><button @click=${examine}>${t("Check again")}</button></h2>
      ${refusal ? html`<p class="quiet">${refusal}</p>` : findings === null ? html`<p class="quiet">${t("Checking …")}</p>` : nothing}
      ${findings?.length === 0 ? html`<p>${t("No problems found.")}</p>` : nothing}
      ${findings?.map(
        (one) => html`<div class="item">
          <span class="dot ${one.severity}" role="img" aria-label=${t(one.severity)}></span>
          <div lang="en"><h3>${one.area}: ${one.what}</h3><p class="quiet small">${one.way_out}</p></div>
        </div>`,
      )}
    </section>`;
  }

  return {
    open() {
      close();
      stops = [kv.poll(look, LOOK_MS), kv.poll(examine, DOCTOR_MS)];
    },
    close,
    draw: () =>
      html`<div class="stack">
        <div class="page-head"><h1>${t("Nodes")}</h1></div>
        ${status ? html`${drawStatus()}${drawHosts()}` : nothing}
        ${kv.session.rules ? html`<p class="quiet">${t("Only operators can see links and health.")}</p>` : html`${status ? drawPeers() : nothing}${drawFindings()}`} ${drawCuts(20)}
      </div>`,
  };
}
