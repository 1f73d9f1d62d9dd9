import assert from "node:assert/strict";
import { test } from "node:test";

import {
  fromCents,
  inForce,
  withRole,
  withTariff,
  withoutCurrency,
  withoutTariff,
} from "../../../../agents/kvagents/energy/page/settings.js";

const NIGHT = { from: "22:00", to: "06:00", price: 0.2 };

test("a dated tariff leaves the price of release 1.0 to the days before it", () => {
  const entry = withTariff({ meter: false, price: 0.3 }, { since: "2027-01-01", price: 0.4, rates: [] });
  assert.deepEqual(entry, { meter: false, price: 0.3, tariffs: [{ since: "2027-01-01", price: 0.4 }] });
  assert.deepEqual(withoutTariff(entry, "2027-01-01"), { meter: false, price: 0.3 });
  assert.deepEqual(withTariff(entry, { price: 0.1 }), { meter: false, tariffs: [{ price: 0.1 }, ...entry.tariffs] });
});

test("a tariff replaces the one from the same date, however that is stored", () => {
  const entry = { tariffs: { since: { $time: "2027-01-01T00:00:00Z" }, price: 0.3 } };
  const tariff = { since: "2027-01-01", price: 0.4 };
  assert.deepEqual(withTariff(entry, tariff), { tariffs: [tariff] });
});

test("a new price ends the earlier rates, and keeps the fee", () => {
  const tariffs = [
    { price: 0.3, rates: [NIGHT], monthly_fee: 9 },
    { since: "2027-01-01", feed_in: 0.08 },
    { since: "2027-02-01", price: 0.4 },
  ];
  assert.deepEqual(inForce(tariffs, "2027-01-31"), { price: 0.3, rates: [NIGHT], monthly_fee: 9, feed_in: 0.08 });
  assert.deepEqual(inForce(tariffs, "2027-02-01"), { price: 0.4, monthly_fee: 9, feed_in: 0.08 });
});

test("a meter has one role, by whichever of its paths it was named", () => {
  const meter = { path: "home.a.power", names: ["home.a.power", "home.a"] };
  const entry = { meter: false, solar: { $path: "home.a" }, ignored: ["home.b"] };
  assert.deepEqual(withRole(entry, meter, "ignored"), { meter: false, ignored: ["home.b", "home.a.power"] });
  assert.deepEqual(withRole(entry, meter, "meter"), { meter: "home.a.power", ignored: ["home.b"] });
});

test("an amount may be typed as a bill prints it", () => {
  const typed = { "32,49 ct/kWh": ["32,49", true], "€0.30": ["0.30", false], "12,- chf": ["12", false] };
  for (const [given, [text, isCents]] of Object.entries({ ...typed, "3 apples": ["3 apples", false] })) {
    assert.deepEqual(withoutCurrency(given, "CHF"), { text, isCents });
  }
  assert.equal(fromCents(32.49), 0.3249);
});
