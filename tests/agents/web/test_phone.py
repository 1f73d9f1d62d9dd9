"""The page on the phone of a family member who is abroad. test_weak_network_proof.py has the long outages."""

import json
import re
import subprocess
import sys
from contextlib import closing

import pytest

from kvagents.web.assets import Assets, installed_pages
from tests.agents.web.adopted import ADOPTED, device
from tests.agents.web.house import THEN, button
from tests.agents.web.users import Admin, at_node
from tests.support.browser import PHONE, WITHOUT_WEBSOCKETS, expect, new_tab

pytestmark = [pytest.mark.integration, pytest.mark.needs("chromium")]

ROOM = "Upstairs guest bathroom and laundry"
WEEK = {"path": "home.week", "zone": "Europe/Berlin", "sets": []}
HOUSE = (
    ADOPTED
    | device("home.up.radiator", {"setpoint": ("setpoint", 21.0, "set")}, type="climate", area=ROOM)
    | device("home.up.freezer", {"temperature": ("temperature", -18.0)}, area=ROOM)
    | device("home.up.thermometer", {"temperature": ("temperature", 18.5)}, area=ROOM)
    | device("home.up.lamp", {"switch": ("light", True, "set")}, area=ROOM)
    | {"@.status.agent.rules.house": {"agent": "rules/house", "state": "running", "since": THEN, "weeks": [WEEK]}}
    | {"@.about.home.alarm": {"kind": "time"}, "home.alarm": THEN}
)
NEWER_THAN_SAFARI_15_4 = re.compile(
    rb"\(\?<[=!]|color-mix\(|overflow: clip|@container|\bstatic ?\{|AbortSignal\.(timeout|any)"
    rb"|\.(toSorted|toReversed|groupBy|withResolvers|requestSubmit|fromAsync)\("
)


@pytest.fixture(scope="module")
def admin(node, web):
    web.write({"@.history.home": {"pattern": "home.#", "versions": 10}})
    web.write(HOUSE)
    return Admin(node)


@pytest.fixture(scope="module")
def token(admin):
    return admin.add("eva", [[["home.#"], [], mode] for mode in ("read", "write")])


@pytest.fixture
def tab(chromium, web, token):
    with new_tab(chromium, web.url, viewport=PHONE | {"height": 560}, has_touch=True, timezone_id="Asia/Tokyo") as tab:
        tab.page.request.post(f"{web.url}api/v1/session", data={"user": "eva", "password": token})
        yield tab


def test_a_device_opens_as_a_sheet_and_closing_it_keeps_the_place(tab):
    page = tab.open()
    link = page.get_by_role("link", name="Radiator")
    sheet = page.get_by_role("dialog", name="Radiator")
    expect(page.locator(".tile", has=link)).to_contain_text("room 18.5 °C")
    expect(button(page, "Attention")).to_contain_text("battery")
    assert page.get_by_role("heading", name=ROOM).evaluate("title => title.scrollWidth <= title.clientWidth")
    link.scroll_into_view_if_needed()
    place = page.locator("main").evaluate("main => main.scrollTop")
    assert place > 0
    ways_out = (
        button(sheet, "Done").tap,
        page.go_back,
        lambda: page.keyboard.press("Escape"),
        lambda: page.touchscreen.tap(9, 9),
    )
    for close in ways_out:
        link.tap()
        expect(sheet.locator(".dial")).to_contain_text("room 18.5 °C")
        expect(page).to_have_url(f"{tab.url}#/value/home.up.radiator.setpoint")
        close()
        expect(page.locator(".sheet")).to_have_count(0)
        assert page.locator("main").evaluate("main => main.scrollTop") == place
    link.tap()
    page.reload()
    expect(sheet.locator(".dial")).to_be_visible()
    tab.check("sheet")


def test_a_finger_on_a_chart_shows_the_value(tab, node):
    at_node(node, lambda kv: kv.set("home.up.freezer.temperature", -19.0, raw=True))
    page = tab.open("#/value/home.up.freezer.temperature")
    chart = page.locator(".u-over")
    chart.scroll_into_view_if_needed()
    box = chart.bounding_box()
    finger = {"x": box["x"] + box["width"] - 1, "y": box["y"] + 20}
    page.context.new_cdp_session(page).send("Input.dispatchTouchEvent", {"type": "touchStart", "touchPoints": [finger]})
    expect(page.locator(".u-legend")).to_contain_text("-19.0 °C")


def test_times_are_shown_and_typed_in_the_zone_of_the_house(tab, node):
    page = tab.open("#/value/home.alarm")
    field = page.locator(".hero input")
    expect(field).to_have_value("2026-01-02T04:04")
    expect(field).to_have_css("font-size", "16px")
    assert page.evaluate("kvnode.kv.values.clock('2026-07-01T10:00Z')") == "12:00"
    for typed, in_utc in (("2026-03-29T01:30", "00:30"), ("2026-03-29T03:30", "01:30"), ("2026-10-25T02:30", "00:30")):
        with page.expect_response("**/entries/home.alarm"):
            field.fill(typed)
        assert f"{at_node(node, lambda kv: kv.get('home.alarm')).value:%H:%M}" == in_utc


def test_logging_out_is_in_the_menu_and_asks_first(tab):
    tab.allow("401|Authentication failed")
    page = tab.open()
    expect(button(page, "Log out")).to_be_hidden()
    button(page, "More").tap()
    for choice in ("Cancel", "Log out"):
        button(page, "Log out eva").tap()
        button(page.get_by_role("dialog"), choice).tap()
    expect(page.locator(".login")).to_contain_text("invitation")


def test_without_websockets_the_event_stream_keeps_the_page_live(tab, node):
    tab.allow("WebSocket")
    tab.page.add_init_script(WITHOUT_WEBSOCKETS)
    tab.open().get_by_role("link", name="Meter", exact=True).tap()
    expect(tab.page.locator(".hero")).to_contain_text("3412")
    at_node(node, lambda kv: kv.set("home.cellar.meter.power", 77, raw=True))
    expect(tab.page.locator(".hero")).to_contain_text("77")


def test_only_its_own_user_steers_a_stream(web, admin):
    own = admin.bearer("tom")
    with closing(web.connection()) as connection:
        connection.request("GET", "/api/v1/watch?steered=true", headers=own)
        events = (json.loads(line[5:]) for line in connection.getresponse() if line.startswith(b"data:"))
        ping = {"stream": next(events), "messages": ['{"ping": true}']}
        assert web.ask("POST", "watch", ping, admin.bearer("mia")).status == 404
        assert web.ask("POST", "watch", ping | {"messages": [1]}, own).status == 400
        assert web.ask("POST", "watch", ping, own).status == 200
        assert next(event for event in events if "pong" in event)["node"] == "n"


def test_ten_seconds_of_silence_end_all_claims(tab):
    tab.page.clock.install()
    page = tab.open()
    expect(button(page, "Lights")).to_contain_text("2 lights on")
    page.evaluate("kvnode.live.socket.onmessage = kvnode.live.connect = () => {}")
    page.clock.run_for(10_000)
    assert set(page.locator(".overview b").all_inner_texts()) == {"Unknown"}


def test_a_prompt_write_works_although_the_page_has_lost_the_time(tab, node):
    tab.allow("409")
    page = tab.open()
    with page.expect_response(lambda response: response.status == 409):
        page.evaluate("kvnode.live.setClock('2020-01-01'), kvnode.kv.api.set('home.woken', 1)")
    assert at_node(node, lambda kv: kv.get("home.woken")).value == 1


def test_an_old_browser_is_told_so(tab):
    tab.page.add_init_script("delete window.HTMLDialogElement")
    tab.page.goto(tab.url)
    expect(tab.page.get_by_text("This browser is too old")).to_be_visible()


def test_no_file_uses_the_usual_features_that_safari_15_lacks():
    files = Assets(installed_pages()).files
    assert [name for name, file in files.items() if NEWER_THAN_SAFARI_15_4.search(file.data)] == []


@pytest.mark.needs("unshare", "ip")
def test_an_invitation_names_the_address_in_the_routers_network():
    code = """
from kvagents.web.serve import Options, _for_phones
from kvnode.transport.address import parse_address
print(_for_phones("https://[::]:1/", Options(parse_address("[::]:1"), ())))"""
    script = """hostname attic; "$@"; ip link add lan type veth peer name far; ip link set lan up
        ip address add 192.0.2.7/24 dev lan; ip route add default via 192.0.2.1; "$@" """
    command = ["unshare", "--net", "--uts", "sh", "-ec", script, "sh", sys.executable, "-c", code]
    assert subprocess.check_output(command, text=True).split() == ["https://attic.local:1/", "https://192.0.2.7:1/"]


def test_a_tap_stays_with_its_control_when_the_page_moves_under_the_finger(tab):
    page = tab.open()
    expect(button(page, "Attention")).to_contain_text("battery")
    lamp = page.locator('[data-device="home.up.lamp"]').get_by_role("switch")
    lamp.evaluate("lamp => lamp.onpointerdown = () => (lamp.closest('li').style.marginTop = '80px')")
    with page.expect_request(lambda request: request.method != "GET") as sent:
        lamp.tap()
    assert "home.up.lamp.switch" in sent.value.url


def test_a_control_that_moves_under_the_finger_takes_no_tap(tab):
    page = tab.open()
    expect(button(page, "Attention")).to_contain_text("battery")
    title = page.get_by_role("heading", name=ROOM)
    title.evaluate("""title => title.onpointerdown = ({clientX, clientY}) => {
        const lamp = document.querySelector('[data-device="home.up.lamp"] [role=switch]');
        const box = lamp.getBoundingClientRect();
        const [right, down] = [clientX - box.x - box.width / 2, clientY - box.y - box.height / 2];
        title.closest("section").style.translate = `${right}px ${down}px`;
        lamp.onclick = () => (window.isLampTapped = true);
    }""")
    page.evaluate("() => addEventListener('click', () => (window.isTapOver = true), true)")
    title.tap()
    page.wait_for_function("() => window.isTapOver")
    assert not page.evaluate("() => window.isLampTapped")
