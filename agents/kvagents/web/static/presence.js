// Setting up who is at home: the choice of a person's phone among the devices on the network.

/** @typedef {{mac: string, address: string, name?: string}} Seen */

const LISTED = 100;

/** Phones use addresses with the "locally administered" bit, and hardly any other device does. @param {Seen} device */
const isPrivate = (device) => (parseInt(device.mac.slice(0, 2), 16) & 2) !== 0;

/** @param {import("./kvnode.js").Kv} kv */
export default function presence(kv) {
  const { api, live, changed, html, nothing, parts, t } = kv;
  /** @type {import("./live.js").Watch | null} */
  let watch = null;
  /** @type {Seen[]} */
  let scanned = [];
  let isScanning = false;

  const rowsBelow = (/** @type {string} */ top) => [...(watch?.rows.values() ?? [])].filter((row) => row.path.startsWith(top) && row.value);

  /** The likely phones come first. */
  function devices() {
    const seen = rowsBelow("inv.seen.").map((row) => ({ ...row.value, mac: row.path.slice("inv.seen.".length).replaceAll("::", ":") }));
    /** @type {Map<string, Seen>} */
    const byMac = new Map();
    for (const device of [...scanned, ...seen]) byMac.set(device.mac, { ...byMac.get(device.mac), ...device });
    return [...byMac.values()].sort((a, b) => Number(isPrivate(b)) - Number(isPrivate(a)) || String(a.address).localeCompare(b.address, "en", { numeric: true }));
  }

  /** @param {Seen} device */
  function ownerOf(device) {
    const names = [device.mac, device.address, device.name?.toLowerCase()];
    const entry = rowsBelow("agent.inv.").find(({ value }) => [value.phone ?? []].flat().some((phone) => names.includes(String(phone).toLowerCase().replaceAll("-", ":"))));
    return entry && String(kv.values.plain(entry.value.dest));
  }

  async function scan() {
    if (isScanning) return;
    isScanning = true;
    changed();
    scanned = (await parts.attempt(() => api.ask("calls/inv.scan", { method: "POST", body: {}, isReading: true })))?.rows ?? scanned;
    isScanning = false;
    changed();
  }

  /** @param {Seen} device */
  async function choose(device) {
    const fields = html`<div class="field"><label for="owner">${t("Name")}</label><input id="owner" /></div>
      ${isPrivate(device) ? html`<p class="notice">${t("This is a private Wi-Fi address. Set it to Fixed in the phone's settings for this network, or it may change.")}</p>` : nothing}`;
    async function save() {
      const name = parts.entered("owner");
      if (!name) throw new kv.changes.Refusal(t("Give it a name."));
      await kv.changes.call("inv.choose", { name, mac: device.mac }, () => t("The house now knows when {name} is at home.", { name }));
    }
    await kv.changes.form({ title: t("Whose phone is this?"), fields, yes: t("Save"), save });
  }

  /** @param {Seen} device */
  function drawDevice(device) {
    const [name, owner] = [device.name ?? device.address, ownerOf(device)];
    return html`<div class="item plain">
      <div>
        <h3>${name} ${isPrivate(device) ? html`<span class="tag">${t("probably a phone")}</span>` : nothing}</h3>
        <p class="quiet small">${device.address}, ${device.mac}</p>
      </div>
      <div class="actions">${owner ? html`<a href=${parts.href(owner)}>${kv.values.about(owner).name}</a>` : html`<button aria-label="${t("Choose")}: ${name}" @click=${() => choose(device)}>${t("Choose")}</button>`}</div>
    </div>`;
  }

  return {
    open() {
      watch ??= live.watch({ patterns: ["inv.seen.#", "agent.inv.#"] });
    },
    close() {
      if (watch) live.drop(watch);
      watch = null;
    },
    draw() {
      if (!kv.may("write", "agent.inv.house")) return nothing;
      const found = devices();
      return html`<section class="card" aria-label=${t("Who is at home")}>
        <h2>${t("Who is at home")}<span class="fill"></span><button ?disabled=${isScanning} @click=${scan}>${isScanning ? t("Searching…") : t("Look for phones")}</button></h2>
        <p class="quiet">${t("A person is at home while their phone is on the Wi-Fi. The phone shows its address in the details of the network.")}</p>
        ${found.slice(0, LISTED).map(drawDevice)}
        ${found.length > LISTED ? html`<p class="quiet">${t("and {count} more", { count: found.length - LISTED })}</p>` : nothing}
      </section>`;
    },
  };
}
