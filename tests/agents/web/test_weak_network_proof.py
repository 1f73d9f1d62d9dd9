"""An open page behind a network, a server and a node that fail. Nobody reloads it."""

import re

import pytest

from kvagents.web.late_writes import MAX_AGE_S
from kvnode.cli.processes.proxy import proxy_thread
from tests.agents.web.adopted import ADOPTED, device
from tests.agents.web.house import button
from tests.support.browser import WITHOUT_WEBSOCKETS, expect, new_tab

pytestmark = [pytest.mark.integration, pytest.mark.proof, pytest.mark.needs("chromium"), pytest.mark.timeout(300)]

LOCK = "home.door.lock"
HOUSE = ADOPTED | device("home.door", {"lock": ("lock", True, "set")}, type="lock", area="Hall")
ALL_WELL = ["All closed", "1 light on", "All is well"]


@pytest.fixture
def wifi(web):
    web.write(HOUSE | {"home.pir.battery": 90, f"{LOCK}.set": True, "note": "old"})
    with proxy_thread(int(web.host.rpartition(":")[2])) as proxy:
        yield proxy


@pytest.fixture
def tab(chromium, wifi):
    with new_tab(chromium, f"http://{wifi.address}/") as opened:
        opened.allow("Failed to load|WebSocket")
        yield opened


def expect_answers(page, texts):
    expect(page.locator(".overview b")).to_have_text(texts)


def unlock(page):
    page.get_by_role("switch", name="Door").click()
    button(page, "Unlock").click()


@pytest.mark.parametrize("clock_error_s", [-3600, 3600])
def test_a_late_unlock_is_refused_whatever_the_phones_clock_says(tab, web, clock_error_s):
    page = tab.open()
    expect_answers(page, ALL_WELL)
    page.evaluate("seconds => { const now = Date.now; Date.now = () => now() + seconds * 1000 }", clock_error_s)
    held = []
    page.route("**/commands/*", lambda route: held.append(route), times=1)  # it takes no built-in
    unlock(page)
    page.wait_for_timeout((MAX_AGE_S + 1) * 1000)
    held[0].continue_()
    expect(page.locator(".toasts")).to_contain_text("did not arrive in time")
    assert web.read(f"{LOCK}.set") is True
    unlock(page)
    web.wait_for(f"{LOCK}.set", False)


@pytest.mark.parametrize("has_websockets", [True, False])
def test_a_dead_link_claims_nothing_and_comes_back(tab, web, wifi, has_websockets):
    if not has_websockets:
        tab.page.add_init_script(WITHOUT_WEBSOCKETS)
    page = tab.open()
    expect_answers(page, ALL_WELL)
    wifi.freeze()
    expect_answers(page, ["Unknown"] * 3)
    expect(page.locator(".state")).to_have_text("Not connected")
    page.get_by_role("switch", name="Door").click()
    expect(page.locator(".toasts")).to_contain_text("No connection. Nothing was switched.")
    web.write({"home.lamp.light.switch": False})
    wifi.heal()
    expect_answers(page, ["All closed", "All off", "All is well"])
    assert web.read(f"{LOCK}.set") is True
    assert page.evaluate("kvnode.live.socket instanceof WebSocket") is has_websockets


def test_a_hung_node_claims_nothing_and_comes_back(tab, node):
    page = tab.open()
    expect_answers(page, ALL_WELL)
    node.pause()
    try:
        expect(page.locator(".overview b").last).to_have_text("Unknown", timeout=25_000)  # its connection lasts 30 s
    finally:
        node.resume()
    expect_answers(page, ALL_WELL)


def test_a_websocket_that_passes_nothing_gives_way_to_the_event_stream(tab):
    tab.page.route_web_socket("**/socket", lambda _: None)
    expect_answers(tab.open(), ALL_WELL)


def test_a_view_that_is_opened_during_an_outage_appears_afterwards(tab, wifi):
    page = tab.open()
    expect_answers(page, ALL_WELL)
    wifi.cut()
    page.get_by_role("searchbox").fill("note")
    page.get_by_role("link", name="Values", exact=True).click()
    expect(page.get_by_text("This view has not loaded yet")).to_be_visible()
    wifi.heal()
    expect(page.get_by_role("treeitem", name="note")).to_be_visible()
    expect(page.get_by_role("searchbox")).to_have_value("note")


@pytest.mark.parametrize("file", ["app.js", "live.js", "household.css", "pages/board.js", "session", "lock.svg"])
def test_a_file_that_fails_at_the_start_is_fetched_again(tab, file):
    tab.page.route(f"**/{file}", lambda route: route.abort(), times=1)
    with tab.page.expect_response(f"**/{file}*"):
        tab.page.goto(tab.url)
    expect_answers(tab.page, ALL_WELL)
    expect(tab.page.locator(".overview")).to_have_css("display", "grid")


def test_an_upgrade_reloads_the_page_once_the_typing_is_saved(tab, web, wifi):
    page = tab.open("#/value/note")
    button(page, "Edit").click()
    page.get_by_role("textbox").fill("half a sent")
    upgraded = re.sub("[0-9a-f]{16}", "0" * 16, web.ask("GET", "/").data)
    page.route(tab.url, lambda route: route.fulfill(body=upgraded), times=1)
    with page.expect_websocket():
        wifi.drop()
    page.wait_for_timeout(6000)  # three of its checks
    expect(page.get_by_role("textbox")).to_have_value("half a sent")
    with page.expect_event("load"):
        button(page, "Save").click()
    expect(page.locator(".big")).to_have_text("half a sent")
