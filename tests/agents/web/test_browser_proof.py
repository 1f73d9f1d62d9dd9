"""The pages when things go wrong or get large, and the demo house. Each test has a node of its own."""

import json
import select
import socket
import socketserver
import subprocess
import sys
import threading
import time
from contextlib import suppress

import pytest

from kvagents.framework.past import Past
from kvnode.security.statements import LOGIN
from kvnode.testing.processes import NodeProcess, run_kv
from tests.agents.web.adopted import ADOPTED, STATUS, device, sensor
from tests.agents.web.house import HOUSE, button, fill
from tests.agents.web.openapi import validate
from tests.agents.web.server import WebProcess, demo_house
from tests.agents.web.test_german import GERMAN
from tests.agents.web.users import Admin, at_node
from tests.support.browser import expect, new_tab

pytestmark = [pytest.mark.integration, pytest.mark.proof, pytest.mark.needs("chromium"), pytest.mark.timeout(900)]

JSON = {"Content-Type": "application/json"}
TEXTS = """() => {
  const [texts, walker] = [[], document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT)];
  while (walker.nextNode()) texts.push(walker.currentNode.data.trim());
  return texts;
}"""
NAMES = {
    "Blind",
    "Week",
    "Heating",
    "Heater",
    "Mode",
    "Away",
    "Energy",
    "Battery",
    "Rules",
    "target",
    "outside",
    "room",
    "supply",
}
"""The demo's own names for its rooms, values and rules, which are not translated."""


@pytest.fixture
def node(tmp_path_factory):
    folder = tmp_path_factory.mktemp("n")
    with NodeProcess("n", folder, socket=folder / "s") as running:
        yield running


@pytest.fixture
def web(node, tmp_path):
    with WebProcess(node.address, folder=tmp_path) as running:
        running.write(HOUSE)
        yield running
    assert (running.process.returncode, running.log()) == (0, "")


def test_the_demo_house_works_on_every_page(chromium):
    with demo_house() as url, new_tab(chromium, url) as tab:
        page = tab.open()
        expect(page.locator(".tile", has_text="Blind")).to_contain_text("40")
        expect(page.get_by_text("no value")).to_have_count(0)
        tab.check("demo-rooms")
        hero = tab.open("#/value/home.kitchen.light").locator(".hero")
        button(hero, "Keep for 2 hours").click()
        expect(hero).to_contain_text("Held by someone on this page until")
        holds, point = (
            page.request.get(f"{url}api/v1/{call}").json() for call in ("holds", "points/home.kitchen.light")
        )
        validate(holds, "#/components/schemas/Holds")
        validate(point, "#/components/schemas/Point")
        assert [(row["path"], row["value"]) for row in holds["rows"]] == [("home.kitchen.light", True)]
        tab.check("demo-hold")
        button(hero, "Back to automatic").click()
        expect(hero).not_to_contain_text("Held by")
        expect(page.get_by_text("Returned to automatic by").first).to_be_visible()
        page.request.put(f"{url}api/v1/entries/home.garden.storm", data="true", headers=JSON)
        expect(tab.open("#/value/home.living_room.blind.position").locator(".hero")).to_contain_text("Held for safety")
        expect(page.get_by_role("link", name="Rule storm")).to_be_visible()
        expect(page.get_by_text("Kept at 100 % by the rule storm")).to_be_visible()
        tab.check("demo-safety")
        car = tab.open("#/energy").get_by_role("region", name="car")
        expect(car).to_contain_text("plugged in")
        expect(page.locator("main")).not_to_contain_text("unknown")
        button(car, "Fast").click()
        car.get_by_label("Charge limit").fill("80")
        car.get_by_label("Departure", exact=True).fill("06:30")
        page.wait_for_function(
            "() => { const { mode, max_soc, by } = kvnode.live.get('home.energy.why').value.parts.car.car;"
            " return mode === 'fast' && max_soc === 80 && by === '06:30' }"
        )
        expect(page.get_by_role("row", name="House")).to_contain_text("kWh")
        tab.open("#//favourites")
        expect(page.locator(".spark")).to_have_count(6)
        porch = page.locator(".tile", has_text="Porch")
        expect(porch.locator(".big")).to_have_text("off")
        porch.get_by_role("switch").click()
        expect(porch.locator(".big")).to_have_text("on")
        tab.check("demo-board")
        button(page, "Arrange").click()
        tab.check("demo-arrange")
        shows = {"value/home.heating.power": "canvas", "tree": ".row", "inbox": ".version", "nodes": "td"}
        plug_ins = {"energy": ".flow", "heat": ".summary", "inv": ".host", "rules": "article"}
        for address, selector in (shows | plug_ins | {"agents": ".log li", "setup": ".item button"}).items():
            expect(tab.open(f"#/{address}").locator(selector).first).to_be_visible()
            tab.check(f"demo-{address.partition('/')[0]}")
        english = set()
        with new_tab(chromium, url, locale="de-DE") as german:
            for address, selector in (
                {"": ".tile"} | shows | plug_ins | {"agents": ".log li", "setup": ".tag"}
            ).items():
                expect(german.open(f"#/{address}").locator(selector).first).to_be_visible()
                shown = set(german.page.evaluate(TEXTS))
                english |= {text for text in shown if GERMAN.get(text, text) != text}
                if address in ("", "energy", "rules", "heat"):
                    german.check(f"german-{address or 'rooms'}")
        assert english - NAMES - {"driving"} == set()  # the log of an agent stays English


def test_a_user_logs_in_and_gets_only_the_controls_they_may_use(tab, node):
    admin = Admin(node)
    token = admin.add("family", [[["home.#"], ["home.note"], "read"], [["home.set.#"], [], "write"]])
    tab.allow("401|Authentication failed")
    page = tab.open()
    tab.type(page.get_by_label("Name"), "family")
    tab.type(page.get_by_label("Password"), "wrong")
    page.keyboard.press("Enter")
    expect(page.get_by_role("alert")).to_have_text("wrong name or password")
    tab.check("login")
    tab.type(page.get_by_label("Password"), token)
    page.keyboard.press("Enter")
    expect(page.get_by_role("switch")).to_be_visible()
    expect(page.locator(".tile.fresh")).to_have_count(3)
    expect(button(page, "Arrange")).to_have_count(0)
    expect(tab.open("#/value/home.target").get_by_text("You may not change")).to_be_visible()
    expect(button(page, "Delete")).to_have_count(0)
    expect(tab.open("#/nodes").get_by_text("Only operators")).to_be_visible()
    expect(tab.open("#/tree").get_by_role("treeitem", name="target")).to_be_visible()
    expect(page.get_by_role("treeitem", name="note")).to_have_count(0)
    admin.sign(LOGIN, "family.token", None)
    expect(page.locator("h1")).to_have_text("Log in")


def test_an_invited_family_member_gets_only_what_she_can_use(chromium, node, web, tmp_path):
    option = {"@.about.home.lamp.led": {"role": "setting"}} | device("home.lamp", {"led": ("switch", True, "set")})
    web.write(option | ADOPTED | {"agent.rules.house.hall": {"at": "07:00", "do": {"home.target": 21}}})
    admin = Admin(node)
    owner, key = admin.add("owner", operator=True), admin.save_key(tmp_path)
    with WebProcess(node.address, "--admin-key", str(key), folder=key.parent) as own, new_tab(chromium, own.url) as tab:
        page = tab.open(f"#login=owner:{owner}")
        for late in ("Energy", "Rules"):  # they push the other links down
            expect(page.locator(".nav a", has_text=late)).to_be_visible()
        page.get_by_role("link", name="Set up", exact=True).click()
        button(page, "Invite someone").click()
        page.get_by_label("Name").fill("Eva")
        page.get_by_label("Address of this page").fill(web.url)
        with page.expect_response("**/invitations") as response:
            page.keyboard.press("Enter")
        expect(page.get_by_role("img", name="QR code")).to_be_visible()
        tab.check("invitation")
        link = response.value.json()["link"]
    with new_tab(chromium, web.url) as tab:
        page = tab.open(link.removeprefix(web.url))
        assert "login" not in page.url
        expect(page.locator(".nav a")).to_have_text(["Home", "Energy"])
        expect(page.locator(".tile", has_text="Ceiling lamp").get_by_role("switch")).to_be_checked()
        tab.check("family")
        devtools = page.context.new_cdp_session(page)
        manifest = devtools.send("Page.getAppManifest")
        assert (manifest["errors"], manifest["manifest"]["startUrl"]) == ([], web.url)
        expect(tab.open("#/energy").locator(".flow")).to_contain_text("3.4 kW")
        tab.open("#/value/home.lamp.light.switch").get_by_text("Details").click()
        expect(page.get_by_text("Conflict policy")).to_be_visible()
        expect(button(page, "Delete")).to_have_count(0)
        settings = page.locator("details", has_text="Settings and diagnostics")
        expect(settings).to_contain_text("Led")
        expect(settings.get_by_role("switch")).to_have_count(0)


def test_of_2000_devices_only_those_near_the_screen_are_drawn(tab, web):
    for first in range(0, 2000, 80):
        devices = [sensor(f"home.s{n}", f"Sensor {n}", f"Room {n // 10}") for n in range(first, first + 80)]
        web.write(STATUS | {path: value for entries in devices for path, value in entries.items()})
    page = tab.open()
    page.locator(".room", has_text="Room 199").scroll_into_view_if_needed()
    expect(page.locator(".tile", has_text="Sensor 1999")).to_contain_text("21.5 °C")
    assert page.locator(".tile").count() < 100
    expect(tab.open("#/setup").get_by_text("and 1900 more")).to_be_visible()


def test_the_page_outlives_its_node(tab, web, node):
    tab.allow("503")
    page = tab.open()
    expect(page.get_by_text("21.5")).to_be_visible()
    node.kill()
    expect(page.get_by_role("alert")).to_contain_text("No connection since")
    assert web.ask("PUT", "entries/a", 1).data["outcome"] == "not_done"
    page.reload()
    expect(page.get_by_role("alert")).to_contain_text("No connection since")
    node.start()
    expect(page.get_by_text("21.5 °C")).to_be_visible()
    expect(page.get_by_role("alert")).to_have_count(0)
    assert "web/n" in node.kv("agent", "status", check=False).stdout


def test_editing_loses_nothing(tab, web):
    large = {"text": "x" * 5000, "id": 2**62 + 1, "float": 21.0}
    web.write({"large": large})
    page = tab.open("#/value/large")
    button(page, "Edit").click()
    button(page, "Save").click()
    expect(page.get_by_role("textbox")).to_have_count(0)
    assert web.read("large") == large
    assert isinstance(web.read("large")["float"], float)

    tab.allow("412")
    button(page, "Edit").click()
    page.get_by_role("textbox").fill('{"text": "mine"}')
    web.write({"large": "theirs"})
    expect(page.locator(".big")).to_have_text("theirs")
    button(page, "Save").click()
    expect(page.get_by_text("someone else changed this")).to_be_visible()
    assert web.read("large") == "theirs"
    page.get_by_text("Details").click()
    button(page, "Keep history").click()
    web.wait_for("@.history.large", {"pattern": "large", "versions": 1000, "days": 31})


def test_quick_clicks_add_up_while_the_node_is_slow(tab, web, node):
    up = button(tab.open("#/value/home.target"), "Raise")
    expect(up).to_be_visible()
    node.pause()
    for _ in range(3):
        up.click()
    node.resume()
    web.wait_for("home.target", 23)


def test_a_branch_is_pinned_and_deleted_after_a_look_at_its_values(tab, web):
    page = tab.open("#/tree")
    page.get_by_role("treeitem", name="home", exact=True).click()
    button(page, "Pin home").click()
    page.get_by_role("button", name="home", exact=True).click()
    expect(page.get_by_role("treeitem", name="agent")).to_have_count(0)
    button(page, "Everything").click()
    button(tab.open("#/value/home"), "Delete").click()
    expect(page.get_by_role("dialog", name="Delete 4 values?")).to_contain_text("home.attic.temp")
    tab.check("delete")
    button(page.get_by_role("dialog"), "Delete").click()
    web.wait_for("home.target", None)
    expect(tab.open("#/tree").get_by_role("treeitem", name="agent")).to_be_visible()
    expect(page.get_by_role("treeitem", name="home", exact=True)).to_have_count(0)


def test_a_large_board_is_dragged_saved_and_undone(tab, web):
    board = {"title": "Large", "tiles": [{"path": f"home.room_{n}.temperature", "size": "1x1"} for n in range(120)]}
    web.write({"@.history.web": {"pattern": "web.#", "versions": 5}, "web.board.home": board})
    page = tab.open()
    button(page, "Arrange").click()
    labels = page.locator(".editing .symbol")
    labels.nth(0).drag_to(labels.nth(1))
    page.get_by_role("button", name="Save", exact=True).click()
    first, second, *rest = board["tiles"]
    web.wait_for("web.board.home", board | {"tiles": [second, first, *rest]})
    button(page, "Arrange").click()
    button(page, "Undo last save").click()
    web.wait_for("web.board.home", board)


def test_a_tree_beyond_the_limit_opens_level_by_level(tab, web, node):
    for floor in range(10):
        fill(node, f"big.floor{floor}.:{{}}", 10_000)
    page = tab.open("#/tree")
    expect(page.get_by_text("Too many to load at once")).to_be_visible()
    for name in ("big", "floor3"):
        page.get_by_role("treeitem", name=name).click()
    web.write({"big.floor3.:2": "changed"})
    expect(page.get_by_role("treeitem", name="changed")).to_be_visible()


def test_a_new_agent_and_one_that_is_not_installed_are_configured(tab, web):
    page = tab.open("#/agents")
    button(page, "New agent").click()
    page.get_by_label("Kind").select_option("onewire")
    page.get_by_label("Name").fill("shed")
    button(page, "Continue").click()
    button(page, "Configure").click()
    page.get_by_label("server", exact=True).fill("127.0.0.1")
    button(page, "Save").click()
    expect(page.get_by_role("alert")).to_contain_text("there is nothing to read")
    button(page, "Save anyway").click()
    web.wait_for("agent.onewire.shed", {"server": "127.0.0.1"})
    expect(tab.open("#/agents/other/one").get_by_role("heading", name="other/one")).to_be_visible()
    button(page, "Configure").click()
    page.get_by_label("Attributes").fill('{"a": 1}')
    button(page, "Save").click()
    web.wait_for("agent.other.one", {"a": 1})


def test_the_pages_work_below_a_sub_path(chromium, web):
    class StripPrefix(socketserver.BaseRequestHandler):
        def handle(self):
            with socket.create_connection(web.host.split(":")) as upstream, suppress(ConnectionError):
                other = {upstream: self.request, self.request: upstream}
                while data := (source := select.select(other, [], [])[0][0]).recv(1 << 16):
                    other[source].sendall(data.replace(b"GET /house/", b"GET /"))

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), StripPrefix) as proxy:
        threading.Thread(target=proxy.serve_forever).start()
        try:
            with new_tab(chromium, f"http://127.0.0.1:{proxy.server_address[1]}/house/") as tab:
                expect(tab.open().get_by_text("21.5 °C")).to_be_visible()
        finally:
            proxy.shutdown()


def test_an_imported_series_is_plotted_without_a_current_value(chromium, node, web, tmp_path):
    web.write({"agent.series.house": {"pattern": "plant.#"}})
    command = [sys.executable, "-m", "kvnode", "agent", "run", "series", "house", "--node", node.address]
    with subprocess.Popen([*command, "--data", tmp_path / "series"]) as agent, new_tab(chromium, web.url) as tab:
        try:
            while not at_node(node, lambda kv: Past(kv).agents()):
                assert agent.poll() is None
            for days, span in ((20, "Last 31 days"), (800, "Last 10 years")):
                rows = "".join(f"{int(time.time()) - (days - n) * 86_400},{n}\n" for n in range(10))
                to = ("--to", f"plant.old{days}", "--node", node.address)
                run_kv("series", "import", "-", *to, input=f"time,value\n{rows}")
                page = tab.open(f"#/value/plant.old{days}")
                expect(page.locator(".period-steps")).to_contain_text(span)
                expect(page.locator(".plot canvas")).to_be_visible()
            tab.check("imported")
            with page.expect_response("**/series/plant?period=3653d"):
                tab.open("#/value/plant")
            tab.settle()
            expect(page.get_by_role("group", name="Time span")).to_have_count(0)
        finally:
            agent.terminate()


def test_a_restricted_user_gets_plots_from_the_series_agent(node, web, tmp_path):
    web.write({"agent.series.house": {"pattern": "plant.#"}, "plant.open": 0, "plant.hidden": 0})
    user = Admin(node).bearer("user", [[["plant.open"], [], mode] for mode in ("read", "write")])
    command = [sys.executable, "-m", "kvnode", "agent", "run", "series", "house", "--node", node.address]
    with subprocess.Popen([*command, "--data", tmp_path / "series"]) as agent:
        try:
            for value in range(1, 300):  # the node itself keeps only the last one
                web.ask("PUT", "entries/plant.open", value, user)
                if len(points := web.ask("GET", "series/plant.open", headers=user).data["mean"]) > 2:
                    break
                time.sleep(0.2)
            assert len(points) > 2
            assert web.ask("GET", "series/plant.hidden", headers=user).status == 403
        finally:
            agent.terminate()


def test_an_announced_lamp_is_adopted_and_gets_one_card(tab, node, web, tmp_path):
    device = {"identifiers": ["0x01"], "name": "Reading lamp", "manufacturer": "Acme"}
    common = {"device": device, "state_topic": "z/lamp"}
    light = {"name": None, "unique_id": "l", "schema": "json", "brightness": True, "command_topic": "z/lamp/set"}
    link = {"name": "Linkquality", "unique_id": "q", "entity_category": "diagnostic"}
    link["value_template"] = "{{ value_json.linkquality }}"
    retained = {
        "mqtt.homeassistant.light.lamp.config": common | light,
        "mqtt.homeassistant.sensor.link.config": common | link,
        "mqtt.z.lamp": {"state": "ON", "brightness": 255, "linkquality": 87},
    }
    web.write({path: json.dumps(value) for path, value in retained.items()} | {"agent.mqtt.house": {}})
    command = [sys.executable, "-m", "kvnode", "agent", "run", "mqtt", "house", "--node", node.address]
    with subprocess.Popen([*command, "--data", tmp_path / "mqtt"]) as agent:
        try:
            page = tab.open("#/setup")
            button(page, "Adopt Reading lamp").click()
            page.get_by_label("Room").fill("Study")
            page.keyboard.press("Enter")
            expect(button(page, "Adopt Reading lamp")).to_have_count(0)
            study = tab.open().locator(".room", has_text="Study")
            expect(study.locator(".name")).to_have_text(["Reading lamp"])
            expect(study.get_by_role("switch")).to_be_checked()
            study.get_by_role("link").click()
            expect(page.get_by_role("slider", name="Brightness")).to_have_value("100")
            page.get_by_text("Settings and diagnostics").click()
            expect(page.locator("details", has_text="Settings and diagnostics").get_by_text("87")).to_be_visible()
            tab.check("adopted")
        finally:
            agent.terminate()
