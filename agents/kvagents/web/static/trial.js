// The notice that every page shows during a trial.

import { live } from "./live.js";
import { may } from "./session.js";
import { html, nothing } from "./vendor/lit.js";
import { t } from "./words.js";

export const TRIAL = "@.trial";

export function drawTrialNotice() {
  const row = live.get(TRIAL);
  if (!row || row.value === false) return nothing;
  const report = may("read", "agent.rules.house") ? html`<a href="#/trial">${t("See the report")}</a>` : nothing;
  return html`<p class="notice offline" role="status">${t("This is a trial: kvnode switches only what has been handed over.")} ${report}</p>`;
}
