"""Watches carry the verdicts of the one judge and the devices of the house, and pages draw them."""

from datetime import UTC, datetime, timedelta

import pytest

from kvnode.data.text.value_text import to_data
from tests.agents.web.adopted import device
from tests.agents.web.viewer import viewer
from tests.support.browser import PHONE, expect, new_tab

pytestmark = pytest.mark.integration


def status(agent, *down, **fields):
    """The status of a gateway's agent. It is far too large for a stream, as with many unread settings."""
    unread = [{"path": {"$path": f"agent.bus.{agent}.n{n}"}, "quality": "fault", "reason": "null"} for n in range(200)]
    lost = [{"path": {"$path": path}, "quality": "lost", "reason": "the gateway is offline"} for path in down]
    entry = {"agent": f"bus/{agent}", "state": "running", "down": unread + lost, **fields}
    return {f"@.status.agent.bus.{agent}": entry}


def source(agent, **fields):
    return {"agent": f"bus/{agent}", "config": {"$path": f"agent.bus.{agent}.x"}, **fields}


def test_a_row_is_sent_again_when_its_source_or_its_agent_changes_its_quality(web):
    web.write(status("a") | {"@.sources.a.read": source("a"), "@.sources.a.unread": source("a"), "a.read": 1})
    with viewer(web) as seen:

        def await_quality(path, quality):
            seen.until(lambda _: seen.rows.get(path, {}).get("quality") == quality)
            return seen.rows[path]

        seen.watch(path="a", points=True)
        assert (seen.rows["a.read"]["value"], seen.rows["a.read"]["quality"]) == (1, "fresh")
        assert (seen.rows["a.unread"]["deleted"], seen.rows["a.unread"]["quality"]) == (True, "missing")
        web.write(status("a", "agent.bus.a"))
        assert await_quality("a.unread", "lost")["reason"] == "the gateway is offline"
        assert (seen.rows["a.read"]["value"], seen.rows["a.read"]["quality"]) == (1, "lost")
        web.write({"@.sources.a.new": source("a"), "@.sources.elsewhere": source("a")})
        await_quality("a.new", "lost")
        web.ask("DELETE", "entries/@.sources.a.new")
        assert await_quality("a.new", None) == {"path": "a.new", "deleted": True}
        assert "elsewhere" not in seen.rows


@pytest.mark.slow
def test_values_and_statuses_age_although_nothing_is_written(web):
    seen_at = to_data(datetime.now(UTC) - timedelta(seconds=149))
    web.write(status("b") | status("c", seen=seen_at, every=60))
    web.write({"@.sources.b.temp": source("b", stale_after=1), "b.temp": 20})
    with viewer(web) as seen:
        seen.send({"watch": 1, "patterns": ["b.temp", "@.status.agent.bus.c"], "points": True})
        seen.until(
            lambda _: (
                seen.rows.get("b.temp", {}).get("quality") == "stale"
                and seen.rows["@.status.agent.bus.c"]["status"]["state"] == "lost"
            )
        )


def test_a_plain_watch_has_only_entries(web):
    web.write({"@.sources.d.unread": source("d"), "d.note": "x"})
    with viewer(web) as seen:
        seen.watch(path="d")
        assert list(seen.rows) == ["d.note"]
        assert "quality" not in seen.rows["d.note"]


@pytest.mark.slow
@pytest.mark.needs("chromium")
def test_a_card_tells_a_sound_gateway_from_a_dead_one(chromium, web):
    web.write(status("house") | device("home.kettle", {"switch": ("switch", True, "set")}, name="Kettle"))
    with new_tab(chromium, web.url, viewport=PHONE, locale="de-DE") as tab:
        card = tab.open("#/").locator('[data-device="home.kettle"]')
        expect(card).to_have_attribute("data-quality", "fresh")
        web.write(status("house", "agent.bus.house"))
        expect(card).to_have_attribute("data-quality", "lost")
        expect(card).to_contain_text("kein Kontakt")
        assert card.get_attribute("title") is None  # a reason that has no German form is left to the details
        expect(tab.open("#/value/home.kettle.switch").locator(".reason")).to_have_text("the gateway is offline")
        tab.open("#/")
        web.write(status("house", state="stopped"))
        expect(card).to_have_attribute("title", "der Agent bus läuft nicht")


def test_a_watch_of_devices_follows_their_parts_names_and_removal(web):
    parts = {"switch": ("switch", None, "set"), "rssi": ("signal", None, "diagnostic")}
    entries = device("shed.pump", parts, name="Pump")
    web.write(entries)
    with viewer(web) as seen, viewer(web) as single:
        seen.send({"watch": 1, "devices": True})
        seen.until(lambda _: len(seen.rows.get("shed.pump", {}).get("parts", ())) == 2)
        single.watch(devices=True, path="shed.pump.rssi")
        assert list(single.rows) == ["shed.pump"]
        row = seen.rows["shed.pump"]
        assert (row["name"], row["main"]) == ("Pump", "shed.pump.switch")
        assert [part["point"]["role"] for part in row["parts"]] == ["control", "diagnostic"]
        web.write({"@.about.shed.pump": {"name": "Well", "area": "Garden"}})
        seen.until(lambda _: seen.rows["shed.pump"]["room"] == "Garden")
        web.ask("POST", "batch", {"writes": [{"path": path, "delete": True} for path in entries]})
        seen.until(lambda _: "deleted" in seen.rows["shed.pump"])
        assert seen.watch(2, devices=True, others=[1])["problem"]["code"] == "bad_request"


@pytest.mark.slow
@pytest.mark.needs("chromium")
def test_cards_show_main_parts_and_leave_out_options_and_gateways(tab, web):
    switch = ("switch", False, "set")
    gateway = device("home.hub", {"permit_join": switch}, name="Hub")
    gateway["@.sources.home.hub.permit_join"]["device"]["model"] = "Bridge"
    valve = device("home.garden", {"auto_close": switch, "switch": switch}, name="Water valve")
    remote = device("home.knob", {"press": ("button", True)}, name="Knob")
    web.write(status("house") | gateway | valve | remote)
    page = tab.open("#/")
    page.locator('[data-device="home.garden"]').get_by_role("switch").click()
    web.wait_for("home.garden.switch.set", True)
    expect(page.locator('[data-device="home.knob"]:not(.on)')).to_contain_text("pressed")
    expect(page.locator("main")).not_to_contain_text("Hub")
