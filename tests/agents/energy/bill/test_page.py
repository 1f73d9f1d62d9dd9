"""One secured house with two recorded months: on a phone, over HTTP and on the command line."""

import csv
import io
import json
import re
from datetime import UTC, datetime

import pytest
from anyio.from_thread import start_blocking_portal

from kvagents.web.invitations import FAMILY_RULES
from kvnode.client import connect
from kvnode.testing.processes import run_kv
from tests.agents.energy.bill.records import BERLIN, HOUR, Records
from tests.agents.series.support import running
from tests.agents.web.adopted import STATUS, device
from tests.agents.web.conftest import node
from tests.agents.web.house import button
from tests.agents.web.users import Admin, at_node
from tests.support.browser import PHONE, chromium, expect, new_tab, web

__all__ = ["chromium", "node", "web"]
pytestmark = [pytest.mark.integration, pytest.mark.slow]

MAY = datetime(2025, 5, 1, tzinfo=BERLIN)
HOURS = 61 * 24
PLUG = {"switch": ("switch", True, "set"), "power": ("power", 80), "energy": ("energy", 900)}
HOUSE = (
    STATUS
    | device("home.grid", {"power": ("power", -1400), "feed_limit": ("power", 7000, "set")}, type="meter")
    | device("home.pv", {"power": ("power", 2100)}, name="Roof")
    | device("home.washer", PLUG, type="plug", name="=Washer", area="Cellar")
    | device("home.safe.heater", PLUG, type="plug", name="Terrarium")
)
SETTINGS = {"price": 0.3, "currency": "EUR"}


def grid_watts(hour):
    """500 W in May and 400 W in June, but 1 kW of feed-in from 10:00 to 14:00. Three hours are missing."""
    if 40 * 24 + 2 <= hour < 40 * 24 + 5:
        return None
    return -1000 if 10 <= hour % 24 < 14 else 500 if hour < 31 * 24 else 400


@pytest.fixture(scope="module")
def logins(node, web, tmp_path_factory):
    async def record(kv):
        records = Records(kv, agent)
        times = [MAY.astimezone(UTC) + hour * HOUR for hour in range(HOURS + 1)]
        series = {
            "home.grid.power": ("W", [*map(grid_watts, range(HOURS)), None]),
            "home.pv.power": ("W", [2000 * (10 <= hour % 24 < 14) for hour in range(HOURS)] + [None]),
            "home.washer.energy": ("kWh", [100 + 0.1 * hour for hour in range(HOURS + 1)]),
            "home.safe.heater.energy": ("kWh", [100 + 0.05 * hour for hour in range(HOURS + 1)]),
        }
        for path, (unit, values) in series.items():
            await records.insert(path, unit, dict(zip(times, values, strict=True)))

    web.write(
        HOUSE
        | {"web.energy": SETTINGS, "agent.rules.house": {"zone": BERLIN.key}, "agent.series.house": {"keep": "36500d"}}
    )
    series = running(lambda: connect(node.address), tmp_path_factory.mktemp("series"))
    with start_blocking_portal() as portal, portal.wrap_async_context_manager(series) as agent:
        at_node(node, record)
        admin = Admin(node)
        family = [[FAMILY_RULES[0][0], ["home.safe.#"], *FAMILY_RULES[0][2:]], FAMILY_RULES[1]]
        rules = {"family": family, "tenant": [[["home.washer.#"], [], "read"]]}
        yield {"owner": admin.add("owner", operator=True)} | {name: admin.add(name, own) for name, own in rules.items()}


@pytest.fixture
def visit(chromium, node, web, logins):
    def visit(user, **options):
        phone = {"viewport": PHONE, "has_touch": True, "timezone_id": BERLIN.key}
        return new_tab(chromium, web.url, **phone | options), f"#login={user}:{logins[user]}"

    yield visit
    at_node(node, lambda kv: kv.set("web.energy", SETTINGS))


def row(page, name):
    return page.get_by_role("row").filter(has_text=name)


def stored(node):
    return at_node(node, lambda kv: kv.get("web.energy")).value


def test_http_and_the_command_line_agree(node, web, logins):
    headers = {"Authorization": f"Bearer owner:{logins['owner']}"}
    total = web.ask("GET", "energy?period=2025-06", headers=headers).data["total"]
    assert total["flows"]["import"] == {
        "kwh": 238.8,
        "money": 71.64,
        "unpriced_kwh": 0,
        "missing_s": 3 * 3600,
        "is_booked": False,
    }
    output = run_kv("series", "energy", "2025-06", "--format", "csv", "--node", node.address).stdout
    lines = csv.DictReader(io.StringIO(output))
    amounts = total["flows"] | total["consumers"]
    del amounts["metered"]
    printed = {line["path"] or line["line"]: float(line["kwh"]) for line in lines if line["kwh"]}
    assert printed == {name: amount["kwh"] for name, amount in amounts.items()}
    for mistake in ("period=soon", "by=minute", "site=home.nothing", "period=2000..2025&by=hour"):
        assert web.ask("GET", f"energy?{mistake}", headers=headers).status == 400


def test_a_bill_has_only_what_the_login_may_read(node, web, logins):
    at_node(node, lambda kv: kv.set("web.energy", SETTINGS | {"consumers": ["home.safe.heater.power"]}))

    def bill(user):
        headers = {"Authorization": f"Bearer {user}:{logins[user]}"}
        return web.ask("GET", "energy?period=2025-06&zone=Europe/Berlin", headers=headers).data

    family, tenant = bill("family"), bill("tenant")
    at_node(node, lambda kv: kv.set("web.energy", SETTINGS))
    assert "safe" not in json.dumps(family)
    assert (family["total"]["balance"], list(family["total"]["consumers"])) == (71.64, ["home.washer.power"])
    assert [meter["path"] for meter in tenant["meters"]] == ["home.washer.power"]
    washer = tenant["total"]["consumers"]["home.washer.power"]
    assert (washer["kwh"], washer["money"], tenant["total"]["balance"]) == (72, None, None)


@pytest.mark.needs("chromium")
def test_the_owner_steps_compares_and_enters_a_night_rate(visit, node):
    opening, login = visit("owner")
    with opening as tab:
        tab.open(login)
        page = tab.open("#/energy?period=2025-05")
        expect(row(page, "From the grid")).to_contain_text(re.compile(r"310\.0 kWh\s+€93\.00"))
        expect(page.locator(".flow")).to_contain_text("700 W")
        expect(page.get_by_label("Which meter")).not_to_contain_text("limit", ignore_case=True)
        button(page, "Next period").tap()
        page.get_by_label("Compare with").select_option("before")
        page.reload()
        expect(row(page, "From the grid")).to_contain_text(
            re.compile(r"238\.8 kWh.*310\.0 kWh \(.23 %\).*3 h not rec", re.S)
        )
        expect(row(page, "Not metered")).to_contain_text("250.8 kWh")
        expect(page.locator(".omitted")).to_have_text("Incomplete: 3 h not recorded, 120.0 kWh fed in without a price")
        chart = page.get_by_role("slider", name="Energy over time")
        expect(chart.locator(".gap")).to_have_count(1)
        chart.locator(".gap").tap()
        expect(page.locator(".picked-figures")).to_contain_text(
            re.compile(r"10 Jun.*6\.80 kWh\s+3 h not recorded", re.S)
        )
        tab.check("bill-month")
        page.set_viewport_size(PHONE)
        button(page.locator(".picked-figures"), "Show").tap()
        expect(chart.locator(".column")).to_have_count(24)

        button(page, "Price per kWh").tap()
        page.get_by_label("Price per kWh").fill("32,49")
        button(page, "Add a night rate").tap()
        page.get_by_label("Price in this time").fill("20 ct/kWh")
        page.get_by_label("Fee for each month").fill("15")
        page.get_by_label("Valid from").fill("2025-06-10")
        page.keyboard.press("Enter")
        expect(page.get_by_role("alert")).to_contain_text("write 0.3249")
        tab.check("bill-tariff")
        page.get_by_label("Price per kWh").fill("0,3249")
        button(page, "Save").dblclick()
        expect(button(page, "Price per kWh")).to_contain_text("€0.3249")
        night = {"from": "22:00", "to": "06:00", "price": 0.2}
        tariff = {"since": "2025-06-10", "price": 0.3249, "rates": [night], "monthly_fee": 15}
        assert stored(node) == SETTINGS | {"tariffs": [tariff]}
        expected = 0.4 * (5 * 0.2 + 12 * 0.3249) + 15 / 30
        expect(page.locator(".headline")).to_contain_text(re.compile(rf"€{expected:.2f}\s*€2\.40"))
        button(page, "Cost").tap()
        tab.check("bill-day")
        button(page, "Remove: From 10 Jun").click()
        expect(button(page, "Price per kWh")).to_contain_text("€0.30")

        page.get_by_text("What the other meters measure").click()
        page.get_by_label("Terrarium").select_option("Leave out")
        expect(row(page, "Terrarium")).to_have_count(0)


@pytest.mark.needs("chromium")
def test_the_family_downloads_a_year_in_german_and_changes_nothing(visit, node):
    opening, login = visit("family", locale="de-DE")
    with opening as tab:
        tab.open(login)
        page = tab.open("#/energy?period=2025-06")
        button(page, "Jahr").tap()
        with page.expect_download() as download:
            button(page, "CSV").tap()
        titles, *rows = csv.reader(io.StringIO(download.value.path().read_text("utf-8-sig")), delimiter=";")
        june, total = (dict(zip(titles, rows[at], strict=True)) for at in (5, -1))
        assert (june["Von"], june["Netzbezug (kWh)"], june["Netzbezug (EUR)"]) == ("2025-06-01", "238,8", "71,64")
        assert (june["'=Washer, Cellar (kWh)"], june["Lücken"]) == (
            "72",
            "Netzbezug: 3 h nicht aufgezeichnet; Eingespeist: 3 h nicht aufgezeichnet",
        )
        assert total["Zu zahlen (EUR)"] == "164,64"
        expect(page.locator(".headline")).to_contain_text("164,64")
        expect(page.locator(".tariffs")).to_contain_text("0,30")
        expect(page.locator(".tariffs button, .meters")).to_have_count(0)
        expect(page.locator("main")).not_to_contain_text("Terrarium")
        tab.check("bill-german")
        at_node(node, lambda kv: kv.set("web.energy", {"tariffs": [{"price": "home.mistyped"}]}))
        expect(page.locator(".omitted")).to_contain_text("kein Preis bekannt")
