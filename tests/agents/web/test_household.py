"""The pages of a house that was adopted and not arranged, in Chromium."""

import json
import re
from pathlib import Path as FilePath

import pytest

from kvnode.core.path import Path
from kvnode.model.applied import record_of
from tests.agents.web.adopted import ADOPTED, device
from tests.agents.web.house import MARKUP, THEN, button
from tests.support.browser import DESKTOP, PHONE, expect, new_tab

pytestmark = [pytest.mark.integration, pytest.mark.needs("chromium")]

CUT_OFF = """[...document.querySelectorAll(".tile :is(.name, .big, .status)")].filter((text) => {
  const [range, card] = [document.createRange(), text.closest(".tile").getBoundingClientRect()];
  range.selectNodeContents(text);
  const box = range.getBoundingClientRect();
  return box.right > card.right || box.bottom > card.bottom || text.scrollWidth > text.clientWidth + 1;
}).map((text) => text.textContent)"""


@pytest.fixture(scope="module")
def tab(chromium, web):
    web.write(ADOPTED | {"@.history.home": {"pattern": "home.#", "versions": 10}})
    with new_tab(chromium, web.url) as opened:
        yield opened


@pytest.fixture
def own_tab(chromium, tab, web):
    """A tab that has no form, request or stopped clock of another test."""
    with new_tab(chromium, web.url) as opened:
        yield opened


def card(page, name):
    return page.locator(".tile", has=page.get_by_role("link", name=name))


def test_each_device_has_one_card_in_its_room(tab, web):
    page = tab.open("#/")
    expect(page.locator(".room h2")).to_have_text(["Cellar", "Hall", "Living room"])
    names = ["Meter", MARKUP, "Hall motion and climate sensor", "Ceiling lamp", "Blind", "Thermostat"]
    expect(page.locator(".tile .name")).to_have_text(names)
    expect(card(page, "Meter")).to_contain_text("98,221.37 kWh")
    expect(page.get_by_text("Linkquality")).to_have_count(0)
    tab.check("rooms")
    tab.press(page.get_by_role("link", name="Ceiling lamp"))
    page.get_by_role("slider").fill("30")
    web.wait_for("home.lamp.light.brightness.set", 30)
    tab.press(button(tab.open(), "Down: Blind"))
    web.wait_for("home.living_room.blind.move.set", True)
    tab.press(page.get_by_role("link", name="Thermostat"))
    tab.press(button(page, "Raise Thermostat"))
    web.wait_for("home.living_room.thermostat.setpoint.set", 21.5)

    expect(card(tab.open(), "Meter")).to_contain_text("kWh")
    page.set_viewport_size(PHONE)
    page.evaluate("document.body.style.cssText = 'font-family: monospace; letter-spacing: 0.2em'")
    assert page.evaluate(CUT_OFF) == []
    page.evaluate("document.body.style.cssText = ''")
    expect(page.get_by_role("searchbox")).to_be_hidden()
    button(page, "More").click()
    button(page, "Search").click()
    page.keyboard.insert_text("living lamp")
    expect(page.locator(".tile .name")).to_have_text(["Ceiling lamp"])
    button(page, "Cancel").click()
    expect(page.locator(".tile .name")).to_have_text(names)
    page.set_viewport_size(DESKTOP)


def test_a_devices_page_explains_it_and_moves_it_to_another_room(tab, web):
    lamp = "home.lamp.light.switch"
    run = {"why": "while motion", "wrote": {lamp: True}, "inputs": {"motion": {"of": "home.pir.motion", "value": True}}}
    rule = {"in": "home.pir", "while": "motion", "do": {lamp: True}}
    web.write({"agent.rules.house.evening": rule, "@.rules.house.evening": {"runs": [run]}})
    web.write({"agent.rules.house.talk": {"when": "home.bell", "do": {"event": {"home.notify": f"See {lamp}"}}}})
    web.ask("PUT", f"entries/{lamp}.set?author=rules/house.evening", True)
    page = tab.open(f"#/value/{lamp}")
    expect(page.locator("h1")).to_have_text("Ceiling lamp")
    expect(page.get_by_text("Linkquality")).to_be_hidden()
    page.get_by_text("Settings and diagnostics").click()
    for text in (
        "Set to on by the rule evening",
        "sensor detects motion",
        "on requested by the rule evening",
        "Linkquality",
    ):
        expect(page.get_by_text(text).first).to_be_visible()
    expect(page.locator(".card", has_text="Used by").get_by_role("link")).to_have_text(["Rule eveningsets it"])
    expect(page.get_by_text("Conflict policy")).to_be_hidden()
    expect(button(page, "Delete")).to_have_count(0)
    tab.check("lamp")
    tab.press(button(page, "Name and room"))
    page.get_by_label("Room", exact=True).fill("Study")
    page.keyboard.press("Enter")
    web.wait_for("@.about.home.lamp", {"name": "Ceiling lamp", "area": "Study"})


def test_setting_up_adopts_a_device_and_lists_batteries_and_dead_devices(tab, web):
    adopt = {"path": "agent.mqtt.house.plug", "value": {"adopt_device": "plug_1", "dest": "home.plug"}}
    down = [{"path": {"$path": "agent.bus.house.home.cellar.meter"}, "quality": "lost", "reason": "no answer"}]
    status = ADOPTED["@.status.agent.bus.house"]
    web.write({"@.mqtt.discovered.house.plug": {"name": MARKUP, "maker": "Acme", "adopt": adopt}})
    web.write({"@.status.agent.bus.house": status | {"down": down}})
    page = tab.open("#/setup")
    expect(page.locator(".list li")).to_have_text([re.compile("Meter.*no contact", re.S), re.compile("9 %")])
    tab.check("setup")
    tab.press(button(page, f"Adopt {MARKUP}"))
    page.get_by_label("Room").fill("Hall")
    page.keyboard.press("Enter")
    web.wait_for(adopt["path"], adopt["value"])
    assert web.read("@.about.home.plug") == {"name": MARKUP, "area": "Hall"}
    web.write({"@.status.agent.bus.house": status})


def test_a_meter_alone_fills_the_energy_page(tab, web):
    for energy in (98221.5, 98223.5):
        web.write({"home.cellar.meter.energy": energy})
    page = tab.open("#/energy")
    expect(page.locator(".flow")).to_contain_text("3.4 kW")
    tab.press(button(page, "Price per kWh"))
    page.get_by_label("Price per kWh").fill("0,50")
    page.keyboard.press("Enter")
    expect(page.get_by_role("row", name="From the grid")).to_contain_text(re.compile(r"2\.\d\d kWh\s*€1\.0\d"))
    tab.check("meter")


def test_a_plug_is_not_taken_for_the_grid(tab, web):
    washer = device("home.washer", {"switch": ("switch", True, "set"), "power": ("power", 1900)}, name="Washer")
    web.write(washer | {"web.energy": {"meter": False}})
    page = tab.open("#/energy")
    rows = [re.compile("Meter.*3.4 kW", re.S), re.compile("Washer.*1.9 kW", re.S)]
    expect(page.locator(".costs tbody tr")).to_have_text(rows)
    expect(page.locator(".flow")).to_have_count(0)
    page.get_by_label("Which meter").select_option("home.cellar.meter.power")
    expect(page.locator(".flow")).to_contain_text(re.compile("Grid"))
    web.ask("POST", "batch", {"writes": [{"path": path, "delete": True} for path in washer]})


def test_a_stored_choice_of_the_meter_keeps_its_meaning(tab, web):
    lines = (FilePath(__file__).parents[2] / "fixtures/house-entries/energy-meter.jsonl").read_text().splitlines()
    page = tab.open("#/energy")
    for row, chosen in zip(map(json.loads, lines), ("none", "home.cellar.meter.power"), strict=True):
        web.write({row["path"]: row["value"]})
        expect(page.locator("#grid-meter option[selected]")).to_have_attribute("value", chosen)
    expect(page.locator(".flow")).to_contain_text("Grid")


def test_history_is_not_offered_for_a_name(tab, web):
    web.write({"@.about.shed": {"name": "Shed"}, "shed": 1})
    page = tab.open("#/value/shed")
    versions = page.locator("details section", has_text="Versions")
    expect(versions).to_contain_text("Keep history")
    tab.open("#/value/@.about.shed")
    expect(versions).to_contain_text("Shed")
    expect(versions).not_to_contain_text("Keep history")
    web.ask("POST", "batch", {"writes": [{"path": path, "delete": True} for path in ("@.about.shed", "shed")]})


def test_a_rule_is_made_from_a_recipe_after_a_replay(tab, web):
    for motion in (False, True):
        web.write({"home.pir.motion": motion})
    page = tab.open("#/rules")
    tab.press(button(page, "New rule"))
    page.get_by_label("Recipe").select_option("Light on motion")
    expect(page.get_by_label("Light", exact=True)).to_have_value("")
    page.get_by_label("Sensor").select_option("home.pir.motion")
    page.get_by_label("Light", exact=True).select_option(label="Ceiling lamp")
    page.get_by_label("Name").fill("hall light")
    page.get_by_label("Minutes until off").fill("2,5")
    button(page, "Try on last week").click()
    expect(page.locator(".replay")).to_contain_text(re.compile(r"While Hall motion.*turn Ceiling lamp on", re.S))
    expect(page.locator(".replay")).to_contain_text("Ceiling lamp is also set by “Evening”")
    expect(page.locator(".replay li").last).to_contain_text("Ceiling lamp: on")
    page.get_by_label("It outranks").check()
    tab.check("recipe")
    assert web.read("agent.rules.house.hall_light") is None
    button(page, "Save").click()
    expect(page.get_by_role("article", name="house.hall_light")).to_contain_text("Its agent is not running")
    saved = web.read("agent.rules.house.hall_light")
    assert (saved["linger"], saved["rank"]) == ("2.5 min", 1)


def test_saving_an_old_thermostat_mends_it_and_its_second_rule_follows_it(chromium, tab, web):
    use = {"temp": "home.barn.temp", "heater": "home.lamp.light.switch"}
    old = {
        "use": use,
        "while": "temp < 20.7",
        "until": "temp > 21.3",
        "do": {"heater": True},
        "else": {"heater": False},
    }
    web.write({"@.about.home.barn.temp": {"kind": "temperature"}, "agent.rules.barn.warm": old})
    page = tab.open("#/rules/barn")
    edit = page.get_by_role("button", name="Edit barn.warm", exact=True)
    for goal in (18, 23):
        edit.click()
        page.get_by_label("Target temperature").fill(str(goal))
        button(page, "Save").click()
        limit = {"while": f"heater and temp > {goal}.3", "for": "10 min", "repeat": "10 min", "do": {"heater": False}}
        web.wait_for("agent.rules.barn.warm_limit", limit | {"use": use})
        expect(page.get_by_role("article", name="barn.warm_limit")).to_contain_text(f"{goal}.3")
    assert web.read("agent.rules.barn.warm")["repeat"] == "10 min"
    web.write({"agent.rules.barn.warm": old | {"while": "temp < 69.5 °F", "until": "temp > 70.5 °F"}})
    web.write({"agent.rules.barn.warm_limit": limit | {"use": use, "while": "heater and temp > 70.5 °F"}})
    web.write({"@.locale": "en-US"})
    try:
        with new_tab(chromium, web.url) as american:  # a browser remembers the household's locale
            other = american.open("#/rules/barn")
            other.get_by_role("button", name="Edit barn.warm", exact=True).click()
            other.get_by_label("Target temperature").fill("68")
            button(other, "Save").click()
            web.wait_for("agent.rules.barn.warm_limit", limit | {"use": use, "while": "heater and temp > 68.5 °F"})
    finally:
        assert web.ask("POST", "batch", {"writes": [{"path": "@.locale", "delete": True}]}).status == 200
    expect(page.get_by_role("article", name="barn.warm_limit")).to_contain_text("68.5")
    edit.click()
    button(page, "Delete").click()
    button(page.get_by_role("dialog"), "Delete").click()
    web.wait_for("agent.rules.barn.warm_limit", None)
    web.ask("POST", "batch", {"writes": [{"path": "@.about.home.barn.temp", "delete": True}]})


def test_a_rule_is_changed_in_the_form_of_its_recipe(own_tab, web):
    lamp = "home.lamp.light.switch"
    rule = {"use": {"device": lamp}, "during": "18:00..23:00", "do": {"device": True}, "else": {"device": False}}
    web.write({"agent.rules.shed.lamp": rule | {"zone": "UTC", "enabled": False}})
    page = own_tab.open("#/rules/shed")
    button(page, "Edit shed.lamp").click()
    expect(page.get_by_label("From")).to_have_value("18:00")
    page.get_by_label("Until").fill("22:30")
    button(page, "Try on last week").click()
    button(page, "Save").click()
    web.wait_for("agent.rules.shed.lamp", rule | {"during": "18:00..22:30", "zone": "UTC", "enabled": False})
    button(page, "Edit shed.lamp").click()
    button(page, "Delete").click()
    button(page.get_by_role("dialog"), "Delete").click()
    web.wait_for("agent.rules.shed.lamp", None)


def test_a_verdict_that_arrives_while_save_is_pressed_does_not_lose_the_click(own_tab, web):
    rule = {"in": "home.pir", "when": "motion", "if": "humidity < 40", "again": "ignore", "do": {"home.valve": True}}
    web.write({"agent.rules.shed.water": rule})
    page = own_tab.open("#/rules/shed")
    held = []
    page.route("**/rules.check", lambda route: held.append(route))
    button(page, "Edit shed.water").click()
    page.get_by_role("group", name="Only if").get_by_label("Value").fill("35")
    while not any("35" in route.request.post_data for route in held):
        own_tab.settle()
    button(page, "Save").hover(position={"x": 20, "y": 3})
    page.evaluate("{ const now = performance.now(); performance.now = () => now; } 0")  # the press is short
    page.mouse.down()
    with page.expect_request_finished(lambda request: request == held[-1].request):
        held[-1].continue_()
    own_tab.settle()
    page.unroute("**/rules.check")
    page.mouse.up()
    web.wait_for("agent.rules.shed.water", rule | {"if": "humidity < 35"})


def test_any_other_rule_is_changed_field_by_field_and_keeps_the_rest(own_tab, web):
    steps = [{"home.valve": True, "event": {"home.notify": "Wet " * 1200}}, "20 min", {"home.valve": False}]
    rule = {"in": "home.pir", "when": "motion", "if": "humidity < 40", "again": "ignore", "do": steps}
    web.write({"agent.rules.shed.garden.water": rule})  # too large for a watch
    page = own_tab.open("#/rules/shed")
    button(page, "Edit shed.garden.water").click()
    page.get_by_role("group", name="Only if").get_by_label("Value").fill("35")
    then = page.get_by_role("group", name="Then")
    then.get_by_label("Wait", exact=True).fill("7,5")
    button(then, "Device").click()
    then.get_by_role("combobox", name="Device").select_option(label="Living room thermostat")
    then.get_by_role("textbox", name="Value").fill("19,5")
    own_tab.check("editor")
    button(page, "As text").click()
    text = page.get_by_label("The rule as text")
    written = text.input_value()
    assert [typed for typed in ("< 35", "450 s", "19.5") if typed not in written] == []
    text.fill(written.replace("< 35", "<"))
    button(page, "Save").click()
    expect(page.locator("form").get_by_role("alert")).to_contain_text("not a valid expression")
    text.fill(written.replace("ignore", "restart"))
    expect(page.locator("form .sentence")).to_contain_text("19.5")
    button(page, "Save").click()
    steps = [steps[0], "450 s", steps[2] | {"home.living_room.thermostat.setpoint": 19.5}]
    web.wait_for("agent.rules.shed.garden.water", rule | {"if": "humidity < 35", "again": "restart", "do": steps})


def test_typed_text_outlasts_a_move_of_its_form_and_the_late_answer_to_another(own_tab, web):
    rule = {"in": "home.pir", "when": "motion", "again": "ignore", "do": {"home.horn": True}}
    web.write({"agent.rules.loft.one": rule, "agent.rules.loft.two": rule})
    page = own_tab.open("#/rules/loft")
    held = []
    page.route("**/edits", lambda route: held.append(route), times=1)
    button(page, "Edit loft.one").click()
    expect(page.locator("form .sentence")).to_be_visible()
    button(page, "Save").click()
    while not held:
        own_tab.settle()
    button(page, "Edit loft.two").press("Enter")
    form = page.get_by_role("form", name="Two")
    expect(form.locator(".sentence")).to_be_visible()
    held[0].continue_()
    expect(page.locator(".toast")).to_contain_text("Saved.")
    assert form.is_visible()

    button(form, "As text").click()
    text = form.get_by_label("The rule as text")
    text.fill(text.input_value().replace("ignore", "restart"))
    page.get_by_label("Filter rules").fill("no such rule")
    expect(page.get_by_role("article")).to_have_count(0)
    assert "restart" in text.input_value()


def test_rules_are_sentences_and_computed_values_are_shown(tab, web):
    sensor = "Hall motion and climate sensor"
    sentences = {
        f"While {sensor} detects no motion and ({sensor} temperature is below 19.5 °C or it is 22:00 or later).": {
            "while": "not motion and (temperature < 19.5 or hour >= 22)"
        },
        f"While {sensor} humidity plus 1 % is above 2 times limit or away is off.": {
            "while": "humidity + 1 > 2 * limit or not away"
        },
        "At 07:00 Mon\N{EN DASH}Fri or at sunset: set Living room blind to 40 %, wait 90 s, trigger scene.": {
            "at": ["07:00 mon-fri", "sunset"],
            "do": [{"home.living_room.blind.position": 40}, 90, {"event": {"home.scene": True}}],
        },
        "When remote reports command “toggle”.": {"when": "remote", "match": {"command": "toggle"}},
        "Every minute, if any battery is below 20 %: set Living room thermostat to 21 °C.": {
            "use": {"low": "names battery in home where value < 20"},
            "at": "every 1 min",
            "if": "low",
            "do": {"home.living_room.thermostat.setpoint": 21.0},
        },
        f"When {sensor} detects motion, if it is between 22:30 and 06:00 and it is Sat or Sun: toggle Ceiling lamp.": {
            "when": "motion",
            "if": "value and (hour >= 22.5 or hour < 6) and day_of_week in ('sat', 'sun')",
            "do": {"home.lamp.light.switch": {"expr": "not home.lamp.light.switch"}},
        },
        f"Keep dew equal to {sensor} temperature minus 9.5 °C.": {"compute": {"dew": "temperature - 9.5"}},
    }
    web.write({f"agent.rules.words.r{n}": {"in": "home.pir"} | rule for n, rule in enumerate(sentences.values())})
    web.write({"home.pir.dew": 12})
    web.write({"@.about.home.lamp": {"name": "Ceiling lamp", "area": "Study"}})
    page = tab.open("#/rules/words")
    for number, sentence in enumerate(sentences):
        expect(page.get_by_role("article", name=f"words.r{number}").locator(".rule-head + p")).to_have_text(sentence)
    expect(page.locator(".rules-of-room > h2")).to_have_text(["Hall", "Living room", "Study", "Whole house"])
    computed = page.get_by_role("article", name=f"words.r{len(sentences) - 1}")
    expect(computed).to_contain_text("Dew: 12")
    expect(computed).not_to_contain_text("Has not run")


def test_a_rule_for_a_room_names_its_devices_and_the_editor_offers_no_diagnostics(tab, web):
    web.write(
        {
            "agent.rules.rooms.dusk": {
                "in": "Living room",
                "at": "sunset",
                "do": {"blind": 40, "home.living_room.thermostat": 19},
            }
        }
    )
    page = tab.open("#/rules/rooms.dusk")
    expect(page.locator("article")).to_contain_text(
        "set Living room blind to 40 %, set Living room thermostat to 19 °C"
    )
    button(page, "Edit rooms.dusk").click()
    expect(page.locator("option", has_text="Ceiling lamp").first).to_be_attached()
    page.get_by_role("combobox", name="Device").first.select_option(label="Ceiling lamp")
    expect(page.get_by_label("Part").locator("option")).to_have_text(["Switch", "Brightness"])
    expect(page.locator("option", has_text="Linkquality")).to_have_count(0)
    button(page, "Cancel").click()
    button(page.get_by_role("dialog"), "Discard").click()


def test_a_safety_hold_is_named_and_offers_no_hold(tab, web):
    record = "@.commands.bus.house.home.living_room.blind.position.set"
    web.write({record: {"choice": None, "safety": "rules/house.storm"}})
    hero = tab.open("#/value/home.living_room.blind.position").locator(".hero")
    expect(hero).to_contain_text("Held for safety by the rule storm.")
    expect(button(hero, "Keep for 2 hours")).to_have_count(0)
    web.write({record: {"choice": None}})
    expect(button(hero, "Keep for 2 hours")).to_be_visible()


def test_a_safety_hold_says_what_follows_and_offers_to_keep_its_value(tab, web):
    src = "home.living_room.blind.position.set"
    entries = {
        f"@.commands.bus.house.{src}": {"choice": None, "safety": "rules/house.storm", "afterwards": 0},
        f"@.holds.{src}.rules/house:.storm": {"value": 100, "rank": 0},
    }
    web.write(entries)
    hero = tab.open("#/value/home.living_room.blind.position").locator(".hero")
    expect(hero).to_contain_text("When that ends, it will be closed.")
    button(hero, "Keep it open afterwards").click()
    web.wait_for(src, 100)
    web.write({f"@.commands.bus.house.{src}": {"choice": None}})
    web.ask("POST", "batch", {"writes": [{"path": list(entries)[1], "delete": True}]})


def test_the_page_says_that_a_device_stays_off_after_an_alarm(tab, web):
    switch = "home.lamp.light.switch"
    rule = {"level": "safety", "while": "home.barn.leak", "do": {switch: False}}
    web.write({"@.about.home.barn.leak": {"kind": "leak"}, "agent.rules.cellar.leak": rule})
    page = tab.open("#/rules/cellar")
    expect(page.locator("article")).to_contain_text("When that ends: leave Ceiling lamp unchanged.")
    web.write({"agent.rules.cellar.leak": rule | {"while": "home.barn.storm"}})
    expect(page.locator("article")).to_contain_text("When that ends: return Ceiling lamp to what was last asked for.")
    web.ask("POST", "batch", {"writes": [{"path": "agent.rules.cellar.leak", "delete": True}]})


def test_the_recipe_for_a_leak_stays_shut_and_sends_a_message(tab, web):
    web.write({"@.about.home.barn.leak": {"kind": "leak"}, "@.about.home.barn.valve": {"kind": "switch"}})
    web.write({"home.barn.leak": False, "home.barn.valve": True})
    page = tab.open("#/rules")
    tab.press(button(page, "New rule"))
    page.get_by_label("Recipe").select_option("Shut off at a leak")
    page.get_by_label("Sensor").select_option("home.barn.leak")
    page.get_by_label("Valve").select_option("home.barn.valve")
    page.get_by_label("Message").fill("Water")
    page.get_by_label("Name").fill("flood")
    button(page, "Save").click()
    expect(page.get_by_role("article", name="house.flood")).to_contain_text("send “Water” as urgent")
    saved = web.read("agent.rules.house.flood")
    assert (saved["level"], saved["else"]) == ("safety", {"valve": False})
    paths = ("agent.rules.house.flood", "home.barn.leak", "home.barn.valve", "@.about.home.barn.valve")
    web.ask("POST", "batch", {"writes": [{"path": path, "delete": True} for path in paths]})


def test_the_first_rooms_are_shown_before_any_watch_answers(chromium, tab, web):
    with new_tab(chromium, web.url, viewport=PHONE) as slow:
        slow.page.add_init_script("WebSocket.prototype.send = () => {}")
        page = slow.open()
        expect(card(page, "Thermostat")).to_contain_text("19.6 °C")
        expect(page.get_by_role("link", name="Agents")).to_be_hidden()
        button(page, "More").click()
        page.get_by_role("link", name="Agents").click()
        expect(page.locator("h1")).to_have_text("Agents")


def test_every_recipe_makes_a_valid_rule(tab, web):
    web.write(device("home.door", {"contact": ("open", False)}))
    web.write(device("home.water", {"wet": ("leak", False), "valve": ("switch", True, "set")}))
    page = tab.open("#/rules")
    button(page, "New rule").click()
    page.get_by_label("Name").fill("trial")
    for number, recipe in enumerate(page.get_by_label("Recipe").locator("option").all_text_contents()[1:]):
        page.get_by_label("Recipe").select_option(recipe)
        if number:
            button(page.get_by_role("dialog"), "Discard").click()
        tab.settle()
        for choice in page.locator("select.device").all():
            choice.select_option(index=1)
        for message in page.get_by_role("textbox", name="Message").all():
            message.fill("The door is open")
        with page.expect_response("**/rules.replay") as answer:
            button(page, "Try on last week").click()
        assert answer.value.ok, answer.value.text()
    button(page, "Cancel").click()
    button(page.get_by_role("dialog"), "Discard").click()


def test_a_form_asks_first_for_what_a_point_needs(tab, web):
    web.write({"agent.modbus.meter": {"host": "127.0.0.1"}})
    page = tab.open("#/agents/modbus/meter")
    button(page, "Add").click()
    expect(page.locator(".editor label").nth(1)).to_have_text("register")
    expect(page.get_by_label("parity")).to_have_count(0)


def test_an_edit_that_differs_from_the_files_is_named(tab, web):
    entries = {"agent.modbus.shed": {"host": "127.0.0.1"}, "agent.modbus.barn": {"host": "127.0.0.1"}}
    web.write(entries | {"@.house": record_of({Path.parse(path): value for path, value in entries.items()})})
    assert web.ask("GET", "drift").data == {"paths": []}
    page = tab.open("#/agents/modbus/shed")
    button(page, "General").click()
    page.get_by_label("device", exact=True).fill("sunspec-hybrid")
    page.get_by_label("dest", exact=True).fill("shed")
    page.keyboard.press("Enter")
    page.wait_for_function("async () => (await kvnode.kv.api.ask('drift')).paths.length")
    tab.open("#/setup")
    expect(page.locator(".notice", has_text="kept in files").locator(".mono")).to_have_text("agent.modbus.shed")
    web.ask("DELETE", "entries/agent.modbus.barn")
    assert web.ask("GET", "drift").data == {"paths": sorted(entries)}


def test_a_full_disk_is_named_on_every_page(tab, web):
    error = {"code": "store_failed", "message": "database or disk is full", "severity": "error", "opened": THEN}
    web.write({"@.errors.node.cellar.store": error})
    expect(tab.open("#/").get_by_role("alert")).to_contain_text("The disk of cellar is full")
    web.write({"@.errors.node.cellar.store": error | {"resolved": THEN}})
    expect(tab.page.get_by_role("alert")).to_have_count(0)


def test_a_quiet_page_probes_its_connection(tab):
    page = tab.open("#/value/home.pir.humidity")
    expect(page.locator(".state")).to_contain_text("live")
    with page.expect_websocket() as opened:
        page.evaluate("kvnode.live.giveUp()")
    assert opened.value.wait_for_event("framereceived", lambda text: "pong" in text, timeout=19_000)


def test_a_page_that_wakes_is_not_live_until_the_server_has_answered(tab, web):
    page = tab.open("#/value/home.pir.humidity")
    expect(page.locator(".state")).to_contain_text("live")
    page.evaluate("kvnode.live.socket.onmessage = null")  # as if the connection had died in silence
    web.write({"home.pir.humidity": 77})
    assert not page.evaluate("document.dispatchEvent(new Event('visibilitychange')), kvnode.live.isCurrent")
    expect(page.locator(".hero")).to_contain_text("77", timeout=30_000)  # sooner than missed heartbeats would tell
    page.evaluate("window.socket = kvnode.live.socket; kvnode.live.wake()")
    expect(page.locator(".state")).to_contain_text("live")


def test_a_german_browser_gets_german_words_and_numbers(chromium, tab, web):
    web.write({"home.target": 19.0, "@.about.home.target": {"kind": "setpoint"}})
    with new_tab(chromium, web.url, locale="de-DE") as german:
        german.allow("400")
        page = german.open("#/value/home.target")
        button(page, "Bearbeiten").click()
        page.get_by_label("Wert").fill("warm")
        button(page, "Speichern").click()
        expect(page.get_by_role("alert")).to_contain_text("Erwartet wird eine Zahl in °C")
        page.get_by_label("Wert").fill("21,5")
        button(page, "Speichern").click()
        web.wait_for("home.target", 21.5)
        expect(card(german.open("#/"), "Thermostat")).to_contain_text("19,6 °C")
        german.check("german")
