// The network: a diagram of the cabling, and tables of hosts, nets and unknown devices.

import { layOut, listOf, readNetwork, runFrom, sorted } from "./network.js";

/**
 * @typedef {import("./network.js").Host} Host
 * @typedef {ReturnType<typeof layOut>} Layout
 */

const [WIDTH, HEIGHT, COLUMN, ROW, MARGIN] = [144, 44, 256, 58, 4];
const MAX_ROWS = 200;

/** @param {import("../../web/static/kvnode.js").Kv} kv */
export default function inv(kv) {
  const { live, changed, html, svg, nothing, parts, paths, t } = kv;
  /** @type {ReturnType<typeof live.watch> | null} */
  let watch = null;
  let filter = "";
  let revealed = "";
  /** @type {{rows: any[], network: ReturnType<typeof readNetwork>, layout: Layout} | null} */
  let cached = null;

  function current() {
    const rows = [...(watch?.rows.values() ?? [])];
    if (!cached || cached.rows.length !== rows.length || cached.rows.some((row, at) => row !== rows[at])) {
      const network = readNetwork(rows, paths);
      cached = { rows, network, layout: layOut(network.hosts) };
    }
    return cached;
  }

  const text = (/** @type {any} */ value) => listOf(value).map((one) => (typeof one === "string" ? one : JSON.stringify(one))).join(", ");
  /** @type {(label: string, most: number) => string} */
  const short = (label, most) => (label.length > most ? `${label.slice(0, most - 1)}…` : label);
  const href = (/** @type {Host} */ host) => `#/inv/${encodeURIComponent(host.name)}`;
  const link = (/** @type {Host} */ host) => html`<a href=${href(host)}>${host.name}</a>`;

  /** @param {Host} host */
  function matches(host) {
    if (!filter) return true;
    const macs = [...host.ports.values()].map((port) => port.value.mac);
    return text([host.name, ...host.addresses, ...host.nets, ...macs, ...Object.values(host.value)]).toLowerCase().includes(filter.trim().toLowerCase());
  }

  /** @type {<T>(title: string, headings: string[], items: T[], cells: (item: T) => any[]) => any} */
  const table = (title, headings, items, cells) =>
    html`<div class="scroll" tabindex="0" role="group" aria-label=${title}><table>
        <thead><tr>${headings.map((heading) => html`<th scope="col">${heading}</th>`)}</tr></thead>
        <tbody>${items.slice(0, MAX_ROWS).map((item) => html`<tr>${cells(item).map((cell) => html`<td>${cell}</td>`)}</tr>`)}</tbody>
      </table></div>
      ${items.length > MAX_ROWS ? html`<p class="quiet">${t("Showing {count} of {all}", { count: MAX_ROWS, all: items.length })}</p>` : nothing}`;
  /** @type {typeof table} */
  const card = (title, headings, items, cells) =>
    items.length ? html`<section class="card"><h2>${title}</h2>${table(title, headings, items, cells)}</section>` : nothing;

  /** @type {(link: Layout["links"][0], chosen?: Host) => any} */
  function drawLink({ from, to, near, far, isExtra }, chosen) {
    const [x1, y1, x2, y2] = [from.column * COLUMN + WIDTH, from.row * ROW + HEIGHT / 2, to.column * COLUMN, to.row * ROW + HEIGHT / 2];
    const [end, pull] = from.column === to.column ? [x1, 50] : [x2, -50];
    const path = isExtra ? `M${x1} ${y1 + 12}C${x1 + 50} ${y1 + 12} ${end + pull} ${y2 + 12} ${end} ${y2 + 12}` : `M${x1} ${y1}h12V${y2}H${x2}`;
    const classes = { cable: true, extra: isExtra, trunk: !!(near.value.tagged || far.value.tagged), chosen: from.host === chosen || to.host === chosen };
    return svg`<g class=${kv.classMap(classes)}>
      <title>${[near, ...runFrom(near)].map((port) => `${port.host.name}.${port.name}`).join(" – ")}</title><path d=${path} />
      ${isExtra ? nothing : svg`<text x=${x1 + 18} y=${y2 - 6}>${short(near.name, 14)}</text>
        <text x=${x2 - 5} y=${y2 + 14} text-anchor="end">${short(far.name, 14)}</text>`}
    </g>`;
  }

  /** @type {(place: Layout["places"][0], chosen?: Host) => any} */
  const drawHost = ({ host, column, row }, chosen) =>
    svg`<a href=${href(host)} transform="translate(${column * COLUMN} ${row * ROW})"
      class=${kv.classMap({ host: true, chosen: filter ? matches(host) : host === chosen })}>
      <title>${host.name}</title><rect width=${WIDTH} height=${HEIGHT} rx="8" />
      <text class="label" x="10" y="19">${short(host.name, 14)}</text>
      <text x="10" y="35">${short(host.addresses[0] ?? text(host.value.area), 19)}</text>
      ${host.isSeen ? svg`<circle cx=${WIDTH - 11} cy="14" r="4" />` : nothing}
    </a>`;

  /** @type {(layout: Layout, chosen?: Host) => any} */
  function drawDiagram({ places, links, rows, columns }, chosen) {
    if (!places.length) return html`<p class="notice">${t("To see a diagram, record the cables with")} <code>kv inv link</code></p>`;
    const [width, height] = [(columns - 1) * COLUMN + WIDTH + 48, rows * ROW];
    return html`<section class="card"><h2>${t("Cabling")}</h2>
      <div class="scroll diagram">
        <svg role="group" aria-label=${t("Diagram")} width=${width} height=${height} viewBox="${-MARGIN} ${-MARGIN} ${width} ${height}">
          ${links.map((one) => drawLink(one, chosen))}${places.map((one) => drawHost(one, chosen))}
        </svg>
      </div>
      <p class="quiet small">${t("Thick lines carry tagged VLANs. Dashed lines close a loop. A dot marks a host that an agent sees.")}</p>
    </section>`;
  }

  const drawDetails = (/** @type {Host} */ host) =>
    html`<section class="card" id="inv-details"><h2>${host.name}</h2>
      <p class="quiet">${[host.value.area, host.value.description, host.value.aliases].map(text).filter(Boolean).join(" · ")}</p>
      ${table(t("Ports"), [t("Port"), t("Addresses"), "MAC", t("Leads to"), t("Untagged"), t("Tagged")], sorted(host.ports), (port) => [
        port.name,
        text(port.addresses),
        text(port.value.mac),
        runFrom(port).map((end, at) => html`${at ? " → " : ""}${link(end.host)}.${end.name}`),
        text(port.value.native),
        text(port.value.tagged),
      ])}
    </section>`;

  return {
    open() {
      watch ??= live.watch({ patterns: ["inv.#"] });
    },
    close() {
      if (watch) live.drop(watch);
      watch = cached = null;
    },
    drawn() {
      const details = document.getElementById("inv-details");
      if (details && revealed !== location.hash) details.scrollIntoView({ block: "nearest" });
      revealed = details ? location.hash : "";
    },
    /** @param {string} rest */
    draw(rest) {
      const { network, layout } = current();
      const chosen = network.hosts.find((host) => host.name === rest);
      const found = network.hosts.filter(matches);
      const hint = html`<p>${t("These commands add some:")} <code>kv inv host add</code>, <code>kv inv import</code></p>`;
      return html`<div class="stack">
        <div class="page-head">
          <h1>${t("Network")}</h1>
          <input type="search" aria-label=${t("Find hosts")} placeholder=${t("Name, address or MAC")} .value=${filter}
            @input=${(/** @type {any} */ event) => ((filter = event.target.value), changed())} />
        </div>
        ${network.conflicts.slice(0, 10).map(
          (path) => html`<p class="notice"><span><a href=${parts.href(path)}>${path}</a> ${t("was written on two nodes at once. Run")} <code>kv inv check</code>.</span></p>`,
        )}
        ${watch?.isComplete && !network.hosts.length ? html`<section class="card">${parts.empty("inv", t("No hosts yet"), hint)}</section>` : nothing}
        ${network.hosts.length ? drawDiagram(layout, chosen) : nothing}
        ${chosen ? drawDetails(chosen) : nothing}
        ${filter ? html`<p class="quiet" role="status">${t("Found {count} of {all}", { count: found.length, all: network.hosts.length })}</p>` : nothing}
        ${card(t("Hosts"), [t("Host"), t("Addresses"), t("Area"), t("Groups")], found, (host) => [
          html`${link(host)} ${host.isSeen ? html`<span class="tag good">${t("seen")}</span>` : nothing}`,
          ...[host.addresses, host.value.area, host.value.groups].map(text),
        ])}
        ${card(t("Nets"), [t("Net"), t("Prefixes"), "VLAN", t("DHCP pool"), t("Assigned")], network.nets, ({ row, name, value, assigned }) => [
          html`<a href=${parts.href(row.path)}>${name}</a>`,
          ...[value.prefixes, value.vlan, listOf(value.dhcp).map(text).join("–"), assigned].map(text),
        ])}
        ${card(t("Unknown devices"), ["MAC", t("Address"), t("Name"), t("Seen by")], network.unknown, ({ name, value }) =>
          [name, value.address, value.name, value.by].map(text),
        )}
      </div>`;
    },
  };
}
