// The Energy page: the present flow, the bill of any period, tariffs and meters, and an energy manager's plan.

import { House } from "../../devices.js"; // web/static; this file is served below pages/NAME
import { Follower } from "../../follower.js";
import { changed, live } from "../../live.js";
import { pattern, split } from "../../paths.js";
import { may } from "../../session.js";
import { plain, title } from "../../values.js";
import { html, nothing } from "../../vendor/lit.js";
import { t } from "../../words.js";
import { BillView, nameOf } from "./bill.js";
import { Sessions, carCard } from "./cars.js";
import { Loader } from "./loader.js";
import { gridQuestion, metersCard, presentFlow } from "./meters.js";
import { SETTINGS } from "./settings.js";
import { carsOf, isLive, planCard, siteFlow, whyCard } from "./site.js";
import { tariffCard } from "./tariff.js";

/** @typedef {import("./loader.js").Bill} Bill */
/** @typedef {{name: string, dest: string}} Site */

const AGENTS = "agent.ems.";
const MOST_WATCHED = 200;

/** @returns {import("../../kvnode.js").Page} */
export default function energy() {
  /** @type {import("../../live.js").Watch | null} */
  let config = null;
  /** @type {House | null} */
  let house = null;
  const [state, powers, carSettings] = [new Follower(), new Follower(), new Follower()];
  let loader = new Loader();
  let view = new BillView(loader);
  const sessions = new Sessions();

  /** Return the energy managers. A user who may not read their configuration knows them from the bill. */
  function sites() {
    const names = new Map(loader.shown?.bill.sites.map((dest) => [dest, title(split(dest))]));
    for (const { path, value } of config?.rows.values() ?? []) {
      const dest = plain(value?.dest);
      if (path.startsWith(AGENTS) && typeof dest === "string") names.set(dest, path.slice(AGENTS.length));
    }
    return [...names].map(([dest, name]) => ({ name, dest }));
  }

  const shownSite = () => sites().find(({ dest }) => dest === loader.site) ?? sites().at(0);

  /** @param {Site} shown */
  function siteChoice(shown) {
    const button = (/** @type {Site} */ { name, dest }) => {
      const show = () => {
        loader.site = dest;
        changed();
      };
      return html`<button aria-pressed=${dest === shown.dest} @click=${show}>${name}</button>`;
    };
    return sites().length > 1 ? html`<div class="actions modes">${sites().map(button)}</div>` : nothing;
  }

  /** @type {(site: Site, bill: unknown) => unknown} */
  function withSite(site, bill) {
    const { dest } = site;
    const why = state.whole(`${dest}.why`);
    const cars = carsOf(why);
    const silent = html`<p class="notice">
      ${t("No decision in the last 30 seconds. Check that the ems agent is running.")}
    </p>`;
    const present = isLive(why) ? html`${siteFlow(why)}${cars.map(([name, part]) => carCard(name, part))}` : silent;
    return html`${siteChoice(site)} ${state.isComplete ? present : nothing} ${bill}
    ${sessions.draw(
      dest,
      cars.map(([name]) => name),
    )}
    ${isLive(why) ? whyCard(dest, why, state.whole(`${dest}.mode`) ?? "auto") : nothing}
    ${state.isComplete ? planCard(state.whole(`${dest}.plan`), why?.currency) : nothing}`;
  }

  /** @param {import("./loader.js").Loaded} loaded */
  function content(loaded) {
    const { bill } = loaded;
    const site = shownSite();
    const hasFigures = !!bill.site || bill.meters.some(({ role }) => role !== "ignored");
    const figures = hasFigures ? view.draw(loaded) : nothing;
    if (site) return html`${withSite(site, figures)} ${tariffCard(bill)} ${metersCard(bill, false)}`;
    if (!bill.meters.length)
      return html`<p class="card">${t("No site is configured, and no device measures power.")}</p>`;
    const assumed = bill.meters.find((meter) => meter.is_assumed);
    const question =
      assumed && may("write", SETTINGS) ? html`<section class="card">${gridQuestion(bill)}</section>` : nothing;
    const assumption = assumed && t("This assumes that {name} measures the whole house.", { name: nameOf(assumed) });
    return html`${question} ${assumption ? html`<p class="notice">${assumption}</p>` : nothing} ${presentFlow(bill)}
    ${figures} ${tariffCard(bill)} ${metersCard(bill, !assumed)}`;
  }

  return {
    open() {
      config ??= live.watch({ patterns: [`${AGENTS}+`, SETTINGS] });
      house ??= new House();
    },
    close() {
      for (const follower of [state, powers, carSettings]) follower.follow([]);
      if (config) live.drop(config);
      house?.close();
      config = house = null;
      loader = new Loader();
      view = new BillView(loader);
    },
    drawn() {
      const dest = shownSite()?.dest;
      const ofSite = dest ? ["why", "plan", "mode"].map((name) => `${dest}.${name}`) : [];
      state.follow(ofSite.map(pattern));
      const counted = loader.shown?.bill.meters.filter(({ role }) => role !== "ignored") ?? [];
      powers.follow(
        counted
          .flatMap((meter) => meter.power)
          .slice(0, MOST_WATCHED)
          .map(pattern),
      );
      carSettings.follow(carsOf(state.whole(`${dest}.why`)).map(([, { car }]) => `${pattern(car.at)}.+`));
    },
    draw() {
      if (config?.isComplete && (house?.isComplete || house?.problem))
        loader.update([live.get(SETTINGS), house.devices]);
      const waiting = loader.problem ? html`<p class="notice">${loader.problem}</p>` : nothing;
      return html`<div class="stack">
        <div class="page-head"><h1>${t("Energy")}</h1></div>
        ${loader.shown ? content(loader.shown) : waiting}
      </div>`;
    },
  };
}
