"""Plots and the logbook for any period, on a phone in Tokyo that looks at a house in Berlin. Their downloads too."""

import csv
import subprocess
import sys
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from pathlib import Path
from xml.etree import ElementTree
from zoneinfo import ZoneInfo

import pytest

from kvagents.framework.past import Past
from kvnode.testing.processes import environment, run_kv
from tests.agents.web.adopted import LAMP, STATUS, device
from tests.agents.web.house import button
from tests.agents.web.server import WebProcess
from tests.agents.web.test_roles import People
from tests.agents.web.users import Admin, at_node
from tests.support.browser import PHONE, expect, new_tab

pytestmark = [pytest.mark.integration, pytest.mark.proof, pytest.mark.needs("chromium"), pytest.mark.timeout(600)]

BERLIN = ZoneInfo("Europe/Berlin")
TEMPERATURE = "home.sensor.temperature"
METER = "home.meter.energy"
FORMULA = '=1+1;"Süd", 2'
HOUSE = (
    STATUS
    | device("home.sensor", {"temperature": ("temperature", 21.5)}, name="Thermometer", area="Attic")
    | device("home.meter", {"energy": ("energy", 20_000)}, name="Meter", area="Cellar")
    | device("home.lamp", LAMP, type="light", name=FORMULA, area="Attic")
    | device("home.desk", LAMP, type="light", name="Desk lamp", area="Study")
    | {"@.status.agent.rules.house": {"agent": "rules/house", "state": "running", "zone": BERLIN.key}}
    | {"agent.series.house": {"pattern": "home.#", "keep": "forever"}, "agent.rules.house": {"zone": BERLIN.key}}
)


def readings() -> str:
    """Each hour of 2024 and 2025: the meter gains 0.5 kWh, and the temperature is DAY.HOUR."""
    start = datetime(2024, 1, 1, tzinfo=BERLIN).astimezone(UTC)
    rows = [f"time,{TEMPERATURE} (°C),{METER} (kWh)"]
    for hour in range(731 * 24 + 1):
        local = (start + timedelta(hours=hour)).astimezone(BERLIN)
        rows.append(f"{local.isoformat()},{local.day + local.hour / 100:.2f},{hour / 2}")
    return "\n".join(rows)


@pytest.fixture(scope="module")
def people(node, tmp_path_factory):
    folder = tmp_path_factory.mktemp("history")
    host = {"TZ": BERLIN.key}
    command = [sys.executable, "-m", "kvnode", "agent", "run", "series", "house", "--node", node.address]
    with (
        WebProcess(node.address, "--admin-key", str(folder / "kvnode/admin"), folder=folder, env=host) as web,
        subprocess.Popen([*command, "--data", folder / "series"], env=environment(host)) as agent,
    ):
        try:
            web.write(HOUSE)
            while not at_node(node, lambda kv: Past(kv).agents()):
                assert agent.poll() is None
            imported = run_kv("series", "import", "-", "--node", node.address, input=readings())
            assert "imported" in imported.stdout, imported.stderr
            web.write({"home.lamp.switch": False, "home.desk.switch": False})
            made = People(web, Admin(node))
            made.admin.save_key(folder)
            made.invite("adult")
            made.invite("child", role="child")
            made.invite_guest("guest")
            yield made
        finally:
            agent.terminate()


@contextmanager
def phone(chromium, people, user="adult", locale="en-GB"):
    options = {"viewport": PHONE, "has_touch": True, "timezone_id": "Asia/Tokyo", "locale": locale}
    with new_tab(chromium, people.web.url, **options) as tab:
        name, password = people.login(user)
        tab.page.request.post(f"{people.web.url}api/v1/session", data={"user": name, "password": password})
        yield tab


def title(page):
    return page.locator(".period-steps strong")


def readout(page):
    return page.locator(".plot .reading")


def tap_at(page, share):
    box = page.locator(".u-over").bounding_box()
    page.touchscreen.tap(box["x"] + share * (box["width"] - 1), box["y"] + box["height"] / 2)


def downloaded(page, label="Download CSV") -> Path:
    with page.expect_download() as download:
        button(page, label).tap()
    file = Path(download.value.path())
    return file.rename(file.with_name(download.value.suggested_filename))


def table_of(file: Path, delimiter=",") -> list[list[str]]:
    return list(csv.reader(file.read_text("utf-8-sig").splitlines(), delimiter=delimiter))


def test_a_plot_steps_through_the_calendar_and_the_address_keeps_it(chromium, people):
    with phone(chromium, people) as tab:
        page = tab.open(f"#/value/{TEMPERATURE}")
        expect(title(page)).to_have_text("Today")
        expect(button(page, "Next period")).to_be_disabled()
        button(page, "Previous period").tap()
        expect(title(page)).to_have_text("Yesterday")
        tab.open(f"#/value/{TEMPERATURE}?period=2025-04-02")
        for _ in range(3):
            button(page, "Previous period").tap()
        expect(title(page)).to_have_text("Sun, 30 Mar 2025")
        expect(readout(page)).to_contain_text("30.0 … 30.2 °C")
        assert len(table_of(downloaded(page))) == 1 + 23
        button(page, "Month").tap()
        page.get_by_label("Compare with").select_option("A year earlier")
        page.reload()
        assert page.url.endswith("?period=2025-03&compare=year")
        expect(readout(page)).to_contain_text(["March 2025", "March 2024"])
        tab.check("history-compared")
        page.set_viewport_size(PHONE)
        button(page, "Range").tap()
        page.get_by_label("From", exact=True).fill("2025-12-26")
        page.get_by_label("Until", exact=True).fill("2025-12-24")
        tab.check("history-range")
        button(page, "Show").tap()
        expect(readout(page).first).to_contain_text("24.0 … 26.2 °C")
        tab.open(f"#/value/{TEMPERATURE}?period=2025-13&compare=x")
        expect(title(page)).to_have_text("Today")


@pytest.mark.parametrize("address", [f"{TEMPERATURE}?period=2025-06-10", f"{METER}?period=2025&compare=before"])
def test_each_tap_shows_a_value_and_nothing_moves(chromium, people, address):
    with phone(chromium, people) as tab:
        page = tab.open(f"#/value/{address}")
        page.locator(".u-over").scroll_into_view_if_needed()
        tab.settle()
        box = page.locator(".u-over").bounding_box()
        is_day = address.startswith(TEMPERATURE)
        for hour in range(24):
            tap_at(page, (hour + 0.25) / 24)
            month = datetime(2025, hour // 2 + 1, 1, tzinfo=BERLIN)
            expect(readout(page).first).to_contain_text(f"{hour:02}:00" if is_day else f"{month:%B %Y}")
            assert page.locator(".u-over").bounding_box() == box
        expect(readout(page).first).to_contain_text("10.2 °C" if is_day else "372")
        tab.check("history-tapped" if is_day else "history-bars")


def test_a_meter_is_downloaded_by_the_days_of_the_house_in_german(chromium, people):
    with phone(chromium, people, locale="de-DE") as tab:
        page = tab.open(f"#/value/{METER}?period=2025-10")
        expect(title(page)).to_have_text("Oktober 2025")
        expect(readout(page)).to_contain_text("Summe 372,5")
        file = downloaded(page, "CSV laden")
        assert file.name == "Cellar, Meter 2025-10.csv"
        rows = table_of(file, ";")
        assert rows[0] == ["Zeit", "Cellar, Meter (kWh)", "Aufgezeichnet (%)"]
        assert (len(rows), rows[1], rows[26]) == (32, ["2025-10-01", "12", "100"], ["2025-10-26", "12,5", "100"])
        tab.check("history-german")


@pytest.mark.parametrize(("user", "sees_study"), [("owner", True), ("adult", True), ("child", True), ("guest", False)])
def test_each_role_downloads_what_it_sees(chromium, people, user, sees_study):
    with phone(chromium, people, user) as tab:
        page = tab.open(f"#/value/{TEMPERATURE}?period=2025-06-10")
        assert table_of(downloaded(page))[2] == ["2025-06-10 01:00:00", "10.01"]
        tab.open("#/logbook")
        expect(page.locator(".logbook")).to_contain_text(FORMULA)
        names = {row[1] for row in table_of(downloaded(page))[1:]}
        assert f"'{FORMULA}" in names
        assert any("Desk lamp" in name for name in names) == sees_study


def test_the_logbook_keeps_its_period_for_another_device(chromium, people):
    with phone(chromium, people) as tab:
        page = tab.open("#/logbook?period=7d&compare=before")
        expect(page.locator(".compared > *")).to_contain_text([FORMULA, "Nothing found"])
        tab.check("logbook-compared")
        page.get_by_label("Device").select_option("home.desk")
        expect(page.locator(".logbook")).not_to_contain_text(FORMULA)
        assert page.url.endswith("#/logbook/home.desk?period=7d&compare=before")
        button(page, "Previous period").tap()
        expect(page.get_by_text("Nothing found")).to_have_count(2)
        button(page, "Download CSV").tap()
        expect(page.get_by_text("There is nothing to download in this period.")).to_be_visible()


def opened_in_calc(file: Path, separator: str, language: int) -> list[list[tuple[str, str]]]:
    """Return the type and the value of each cell, as LibreOffice reads them with formulas and all numbers detected."""
    options = f"CSV:{ord(separator)},34,76,1,,{language},false,true,,,,,true"
    profile = f"-env:UserInstallation={(file.parent / 'profile').as_uri()}"
    command = ["soffice", profile, "--headless", f"--infilter={options}", "--convert-to", "fods", file.name]
    subprocess.run(command, cwd=file.parent, check=True, capture_output=True, timeout=300)
    rows = []
    for row in ElementTree.parse(file.with_suffix(".fods")).iterfind(".//{*}table-row"):
        rows.append([])
        for cell in row:
            facts = {name.rpartition("}")[2]: value for name, value in cell.attrib.items()}
            value = facts.get("value") or facts.get("date-value") or "".join(cell.itertext()).strip()
            rows[-1].append(("formula" if "formula" in facts else facts.get("value-type", ""), value))
    return rows


@pytest.mark.needs("soffice")
@pytest.mark.parametrize(
    ("locale", "label", "separator", "language"),
    [("en-GB", "Download CSV", ",", 2057), ("de-DE", "CSV laden", ";", 1031)],
)
def test_libreoffice_reads_times_and_numbers_and_keeps_names_as_text(
    chromium, people, *, locale, label, separator, language
):
    with phone(chromium, people, locale=locale) as tab:
        page = tab.open(f"#/value/{TEMPERATURE}?period=2025-06-10")
        plot = opened_in_calc(downloaded(page, label), separator, language)
        assert plot[0][1] == ("string", "Attic, Thermometer (°C)")
        assert plot[13] == [("date", "2025-06-10T12:00:00"), ("float", "10.12")]
        expect(tab.open("#/logbook").locator(".logbook")).to_contain_text(FORMULA)
        lines = opened_in_calc(downloaded(page, label), separator, language)[1:]
        assert {(line[0][0], line[1][0]) for line in lines} == {("date", "string")}
        assert FORMULA in {line[1][1].removeprefix("'") for line in lines}
