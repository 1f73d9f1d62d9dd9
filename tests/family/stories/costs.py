"""The family wants to know what the washer and the dryer have cost. It has two metering plugs, and no main meter."""

from __future__ import annotations

import json
import re
from datetime import datetime, timedelta
from functools import partial
from zoneinfo import ZoneInfo

from tests.agents.web.house import button
from tests.failover.lan import until
from tests.family import models
from tests.family.devices import SWITCH
from tests.family.family import Family
from tests.family.views import kv
from tests.support.browser import Tab, expect

MORE_DEVICES = {"Dryer plug": ("Cellar", models.INNR_PLUG, SWITCH)}
DAYS = 20


def story(home: Family) -> None:
    owner = partial(home.page.on_another_phone, home.owners_login)
    home.apply("costs.yaml", "agents: {series: {}}\n")
    for name in ("Washer plug", "Dryer plug"):
        home.zigbee[name].report("seMetering", currentSummDelivered=0)
    until(lambda: "home.dryer_plug.energy" in kv(home.admin, "series", "list").stdout, "the series agent")
    file = home.admin.card / "last-month.csv"
    file.write_text(last_month())
    home.kv("series", "import", file)
    owner(enter_the_price)
    owner(read_last_month)
    owner(look_at_the_washer)

    home.rename("home.dryer_plug", "home.dryer")
    owner(read_last_month)
    exported = home.kv("series", "export", "home.dryer.switch", "--as", "jsonl")
    assert None not in [json.loads(line)["value"] for line in exported.splitlines()]
    home.rename("home.dryer", "home.dryer_plug")
    home.check()


def last_month() -> str:
    """Return readings by which the washer uses 1.2 kWh a day, and the dryer twice that. The washer's plug is reset."""
    this_month = datetime.now(ZoneInfo("Europe/Berlin")).replace(day=1, hour=0, minute=0, second=0, microsecond=0)
    start = (this_month - timedelta(days=1)).replace(day=1)
    lines = ["time,home.washer_plug.energy (kWh),home.dryer_plug.energy (kWh)"]
    for hour in range(DAYS * 24 + 1):
        washer = 40 + hour * 0.05 if hour <= 100 else (hour - 100) * 0.05
        lines.append(f"{(start + timedelta(hours=hour)).isoformat()},{washer:.2f},{hour * 0.1:.2f}")
    return "\n".join(lines) + "\n"


def enter_the_price(tab: Tab) -> None:
    page = tab.open("#/energy")
    button(page, "Price per kWh").tap()
    page.get_by_label("Price per kWh").fill("0,30")
    page.keyboard.press("Enter")
    expect(button(page, "Price per kWh")).to_contain_text("€0.30")


def read_last_month(tab: Tab) -> None:
    page = tab.open("#/energy")
    card = page.get_by_role("region", name="Devices")
    button(page, "Previous period").tap()
    rows = [r"Dryer plug.*48(\.00)? kWh\s*€14\.40", r"Washer plug.*24(\.00)? kWh\s*€7\.20", r"Together.*€21\.60"]
    expect(card.get_by_role("row")).to_have_text([re.compile(row, re.DOTALL) for row in rows])
    tab.check("costs-month")
    tab.press(page.get_by_role("button", name="Day", exact=True))
    expect(card.get_by_role("row", name="Washer plug")).to_contain_text("€0.36")
    tab.check("costs-day")


def look_at_the_washer(tab: Tab) -> None:
    page = tab.open("#/energy")
    page.get_by_role("link", name="Washer plug").tap()
    button(page, "Year").tap()
    expect(page.locator(".plot")).to_contain_text("By month")
    tab.check("costs-washer")
