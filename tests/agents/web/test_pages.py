"""Each page's main task, by keyboard, in Chromium. test_browser_proof.py has the rarer cases."""

import json
from datetime import UTC, datetime
from pathlib import Path as FilePath

import pytest

from kvnode.core.path import Path, Pattern
from kvnode.data.text.value_text import to_data
from kvnode.model.sources import PartOf, Source
from kvnode.security.rights import Rights, Rule
from kvnode.testing.processes import NodeProcess
from tests.agents.web.house import HOUSE, MARKUP, button, fill
from tests.agents.web.users import at_node
from tests.support.browser import expect, new_tab
from tests.support.point_examples import SOURCE

pytestmark = [pytest.mark.integration, pytest.mark.needs("chromium")]

EXAMPLES = json.loads(FilePath(__file__).with_name("examples.json").read_text(encoding="utf-8"))


@pytest.fixture(scope="module")
def tab(chromium, web):
    """One tab for all tests, which also exercises going from page to page."""
    web.write(HOUSE)
    with new_tab(chromium, web.url) as opened:
        yield opened


def test_the_board_fills_itself_sends_commands_and_is_arranged(tab, web):
    page = tab.open("#/")
    light, temp = page.locator(".tile", has_text="Light"), page.locator(".tile", has_text="Temperature")
    expect(temp).to_contain_text("21.5 °C")
    expect(temp.get_by_role("button")).to_have_count(0)
    tab.press(light.get_by_role("switch"), "Space")
    expect(light).to_contain_text("waiting")
    web.wait_for("home.set.hall", True)
    assert web.read("home.hall.light") is False
    web.write({"home.hall.light": True})
    expect(light).not_to_contain_text("waiting")
    expect(light.get_by_role("switch")).to_be_focused()
    tab.check("board")

    tab.press(button(page, "Arrange"), "Enter")
    tab.type(page.get_by_label("Path of a value"), "home.note")
    page.keyboard.press("Enter")
    expect(page.locator(".tile")).to_have_count(4)
    # Both happen within one frame, as on a slow phone. The moved tile must not take the focus back.
    controls = [button(light, "Move left").element_handle(), button(page, "Save").element_handle()]
    page.evaluate("([move, save]) => { move.click(); save.focus(); }", controls)
    tab.settle()
    page.keyboard.press("Enter")
    expect(page.locator(".tile .name")).to_have_text(["Hall", "Attic", "Target", "Note"])
    expect(page.locator(".tile").last).to_contain_text(MARKUP)
    assert web.read("web.board.home")["tiles"][0]["path"] == "home.hall.light"


def test_a_value_is_edited_plotted_and_restored(tab, web):
    page = tab.open("#/value/home.target")
    tab.press(button(page, "Edit"))
    tab.type(page.get_by_role("textbox"), "23")
    tab.press(button(page, "Save"))
    web.wait_for("home.target", 23)
    tab.press(button(page, "Range"))
    tab.press(button(page, "Last hour"))
    expect(page.locator(".plot canvas")).to_be_visible()
    tab.check("value")
    tab.press(page.get_by_text("Details"))
    tab.press(button(page, "Restore 20"))
    web.wait_for("home.target", 20)


def test_a_conflict_is_resolved_an_error_acknowledged_and_the_link_shown(tab, web, node, tmp_path):
    with NodeProcess("shed", tmp_path) as shed:
        at_node(shed, lambda kv: kv.set("home.disputed", 2**60 + 1))
        web.write({"home.disputed": 18})
        shed.kill()
        shed.peers = (node.listen,)
        shed.start()
        at_node(shed, lambda kv: kv.set("linked", True))
        web.wait_for("linked", True)

        page = tab.open("#/nodes")
        expect(page.get_by_role("row", name="shed")).to_contain_text("linked")
        expect(page.get_by_text("shed cut off from n for 5 min")).to_be_visible()
        with page.expect_response("**/doctor"):
            tab.press(button(page, "Check again"))
        tab.check("nodes")

    tab.open("#/inbox")
    expect(page.locator(".version")).to_have_count(2)
    tab.check("inbox")
    tab.press(button(page, f"Keep this: {2**60 + 1}"))
    web.wait_for("home.disputed", 2**60 + 1)
    tab.press(button(page, "Acknowledge"))
    tab.type(page.get_by_label("Comment"), "cable ordered")
    page.keyboard.press("Enter")
    expect(page.get_by_text("All is well")).to_be_visible()
    assert web.read("@.acknowledged.onewire.house.roof")["comment"] == "cable ordered"


def test_an_agents_form_shows_what_is_inherited_and_is_checked_before_saving(tab, web):
    page = tab.open("#/agents/onewire/house")
    expect(page.get_by_role("link", name="home.attic.temp")).to_contain_text("21.5 °C")
    tab.press(button(page, "attic"))
    interval = page.get_by_label("interval", exact=True)
    expect(interval).to_have_attribute("placeholder", "7")
    tab.type(interval, "often")
    page.keyboard.press("Enter")
    expect(interval).to_have_attribute("aria-invalid", "true")
    entry = "agent.onewire.house.attic"
    assert web.read(entry) == HOUSE[entry]
    tab.check("agents")
    tab.type(interval, "30")
    page.keyboard.press("Enter")
    web.wait_for(entry, HOUSE[entry] | {"interval": 30})


def test_saving_an_entry_shows_the_warnings_of_kv_edit(tab, web):
    web.write({"agent.gpio.house.gate": {"chip": "c", "line": 2, "dest": "home.gate"}})
    web.write({"agent.gpio.house.door": {"chip": "c", "line": 1, "dest": "home.door"}})
    page = tab.open("#/agents/gpio/house")
    tab.press(button(page, "door"))
    tab.type(page.get_by_label("dest", exact=True), "home.gate")
    with page.expect_response("**/warnings/*"):
        page.keyboard.press("Enter")
    expect(page.get_by_text("writes home.gate too")).to_be_visible()


def test_an_agent_with_instances_is_listed_by_them(tab, web):
    web.write({"agent.each.house": {}, "@.status.agent.each.house.attic": {"agent": "each/house/attic"}})
    page = tab.open("#/agents/each/house")
    expect(page.get_by_role("heading", name="Configuration")).to_be_visible()
    expect(page.get_by_role("link", name="each/house/attic")).to_be_visible()
    assert page.get_by_role("link", name="each/house").count() == 1
    expect(page.get_by_text("Start it on the host")).to_have_count(0)


def test_the_tree_draws_only_visible_rows_once_a_frame(tab, web, node):
    page = tab.open("#/tree")
    expect(page.get_by_role("treeitem", name="21.5 °C")).to_be_visible()
    tab.check("tree")
    fill(node, "many.:{}", 10_000)
    page.keyboard.press("/")
    page.keyboard.insert_text("many")
    page.keyboard.press("Enter")
    expect(page.get_by_role("tree")).to_be_focused()
    expect(page.locator(".space")).to_have_css("height", f"{10_001 * 34}px")
    page.keyboard.press("End")
    page.evaluate("""() => {
      window.before = {...kvnode.counts, ticks: 0};
      const tick = () => window.before && (before.ticks++, requestAnimationFrame(tick));
      tick();
    }""")
    web.write({f"many.:{n}": "new" for n in range(9_500, 10_000)})
    expect(page.locator(".row.active")).to_contain_text("9999new")
    assert page.locator("*").count() < 400
    draws, frames, _ = page.evaluate("[kvnode.counts.draws - before.draws, before.ticks, delete window.before]")
    assert 0 < draws <= frames
    page.keyboard.press("ArrowUp")
    page.keyboard.press("Enter")
    expect(page.locator("h1")).to_have_text("9998")
    page.get_by_role("searchbox").clear()


def test_a_page_watches_again_after_it_was_too_slow(tab, web):
    web.write({"slow.value": "unchanged"})
    page = tab.open("#/value/slow.value")
    expect(page.locator("main")).to_contain_text("unchanged")
    assert page.evaluate("""() => {
      const {live} = kvnode.kv, problem = {code: "overloaded", detail: "too slow"};
      for (const {number} of live.watches.values()) {
        live.socket.dispatchEvent(new MessageEvent("message", {data: JSON.stringify({watch: number, problem})}));
      }
      return !live.get("slow.value");
    }""")
    page.wait_for_function("() => [...kvnode.kv.live.watches.values()].every((one) => one.isComplete && !one.problem)")
    assert page.evaluate("kvnode.kv.live.get('slow.value').value") == "unchanged"
    web.write({"slow.value": "newer"})
    expect(page.locator("main")).to_contain_text("newer")


def test_paths_and_rights_agree_with_python(tab):
    elements, order, allowed = tab.open("#/inbox").evaluate(
        """({paths: texts, patterns}) => {
          const {paths, may} = kvnode.kv;
          const elements = texts.map((text) => paths.split(text).map(paths.element));
          const rules = (pattern) => [{mode: "read", pattern, except: ["a.b"]}];
          const allowed = patterns.map((pattern) => texts.map((text) => may("read", text, rules(pattern))));
          return [elements, elements.flat().sort(paths.compare), allowed];
        }""",
        EXAMPLES,
    )
    paths = [Path.parse(text) for text in EXAMPLES["paths"]]
    assert elements == [list(path) for path in paths]
    assert order == sorted(order, key=lambda element: Path((element,)).key)
    rights = [Rights([Rule(Pattern(text), (Pattern("a.b"),), "read")]) for text in EXAMPLES["patterns"]]
    assert allowed == [[one.reads(path) for path in paths] for one in rights]


def test_units_and_limits_reach_the_page(tab, web):
    for number, case in enumerate(EXAMPLES["points"]):
        path = f"limits.x{number}"
        entries = {f"@.sources.{path}": to_data(SOURCE | case["source"]), f"@.about.{path}": case.get("about", {})}
        web.write(entries | ({"@.types.limits": {"pattern": path, **case["type"]}} if "type" in case else {}))
        tab.open(f"#/value/{path}").wait_for_function(
            "([path, wanted]) => { const found = kvnode.kv.values.about(path);"
            " return !!found.source && String([found.unit, found.min, found.max]) === String(wanted) }",
            arg=[path, [case["unit"], case["min"], case["max"]]],
        )


def test_a_target_beyond_the_range_of_its_kind_is_raised(tab, web):
    web.write({"water.target": 55.0, "@.about.water.target": {"kind": "setpoint"}})
    tab.open("#/value/water.target").get_by_role("button", name="Raise").click()
    web.wait_for("water.target", 55.5)


def test_a_device_without_values_shows_its_parts_its_quality_and_outcomes(tab, web):
    now, device = datetime.now(UTC), PartOf(Path.parse("den.lamp"), "light")
    status = {"state": "running", "seen": now, "every": 3600, "down": []}
    entries = {"@.status.agent.knx.den": status}
    for name, kind in (("switch", "light"), ("brightness", "brightness")):
        path = Path(("den", "lamp", name))
        source = Source("knx/den", Path.parse("agent.knx.den"), None, kind, None, path / "set", "level", device=device)
        entries[f"@.sources.{path}"] = source.value()
    web.write({path: to_data(value) for path, value in entries.items()})
    page = tab.open("#/value/den.lamp.switch")
    expect(page.locator("h1")).to_have_text("Lamp")
    expect(page.locator(".hero")).to_contain_text("the device has not reported it yet")
    expect(page.get_by_role("slider", name="Brightness")).to_be_visible()
    tab.allow("409")
    page.get_by_role("switch").click()
    web.wait_for("den.lamp.switch.set", True)
    last = {"dot": web.ask("GET", "entries/den.lamp.switch.set").data["dot"], "outcome": "failed", "message": "<no>"}
    web.write({"@.commands.knx.den.den.lamp.switch.set": {"last": last}})
    expect(page.locator(".hero")).to_contain_text("Last command: failed: <no>")
    expect(page.locator(".toasts")).to_contain_text("Lamp: failed: <no>")
    expect(page.get_by_role("switch")).not_to_be_checked()
    web.write({"@.commands.knx.den.den.lamp.switch.set": {"last": last | {"retried": True, "message": "away"}}})
    page.reload()
    expect(page.locator(".hero")).to_contain_text("Last command: still trying: away")
    tab.check("device")
