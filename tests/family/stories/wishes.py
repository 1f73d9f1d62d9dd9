"""Two days with six everyday wishes. Their rules and helpers are read from the manual, and run as it prints them."""

from __future__ import annotations

import json
import re
import signal
import time
from datetime import UTC, datetime, timedelta
from zoneinfo import ZoneInfo

from kvnode.client import sync
from kvnode.data.text.yaml_text import documents
from kvnode.model.sources import state_of
from tests.failover.lan import until
from tests.family import clock, models
from tests.family.devices import BLIND, CONTACT, LIGHT, MOTION, RADIATOR, SWITCH, THERMOMETER
from tests.family.family import Family
from tests.houses.recipe_stories import COOKBOOK, RULES

START = datetime(2027, 6, 21, 4, 30, tzinfo=ZoneInfo("Europe/Berlin"))
"""A Monday."""
RECIPES = ("week", "window", "absent", "remote", "cosy", "facade", "water", "quiet", "pump", "landing")
HELPERS = ("home.away", "home.holiday", "home.den.scene", "home.living_room.heating")
MORE_DEVICES = {
    "Living room radiator": ("Living room", models.SONOFF_RADIATOR_VALVE, RADIATOR),
    "Living room window": ("Living room", models.SONOFF_CONTACT, CONTACT),
    "Den lamp": ("Den", models.IKEA_BULB, LIGHT),
    "Den button": ("Den", models.AQARA_BUTTON, None),
    "Office blind": ("Office", models.KADRILJ, BLIND),
    "Office climate": ("Office", models.SONOFF_THERMOMETER, THERMOMETER),
    "Garden valve": ("Garden", models.SONOFF_WATER_VALVE, SWITCH),
    "Weather station": ("Garden", models.SHELLY_WEATHER_STATION, None),
    "Entrance door": ("Entrance", models.SONOFF_CONTACT, CONTACT),
    "Well pump": ("Well", models.IKEA_PLUG, SWITCH),
    "Landing motion": ("Landing", models.SONOFF_MOTION, MOTION),
    "Landing lamp": ("Landing", models.IKEA_BULB, LIGHT),
}
HOLD, SINGLE, DOUBLE, RELEASE = 0, 1, 2, 255
LONGEST_SKIP_S = 7200
"""A longer gap would begin the record of the rain anew."""
RECONNECTED_S = 25
"""A skip ends this long before a rule acts, because the broker drops its clients after a suspension."""
PUMP_MESSAGE, DOOR_MESSAGE = "The pump has been running for an hour", "The door has not moved for two days"


def story(home: Family) -> None:
    _apply_recipes(home)
    _landing_at_night(home)

    _pass_time(home, "06:00")
    home.check({"Living room radiator": 21, "Garden valve": True})
    _pass_time(home, "06:25")
    home.check({"Garden valve": False})

    _heating(home)
    _remote(home)
    _landing_by_day(home)
    _shade_and_pump(home)
    _rain_and_door(home)


def _apply_recipes(home: Family) -> None:
    (printed,) = documents(re.findall(r"^```yaml\n(values:.*?)^```", COOKBOOK.read_text(), re.DOTALL | re.MULTILINE)[0])
    house = {
        "agents": {"rules": {"place": [52.5, 13.4]}},
        "values": {path: printed["values"][path] for path in HELPERS},
        "rules": {name: RULES[name] for name in RECIPES},
    }
    home.zigbee["Garden valve"].report("genOnOff", onOff=0)
    home.zigbee["Weather station"].report(models.RAIN, precipitation=1200)
    home.apply("wishes.yaml", json.dumps(house))
    until(lambda: " new " not in home.kv("rules", "list"), "the rules")
    home.check({"Garden valve": False, "Living room radiator": 17})


def _landing_at_night(home: Family) -> None:
    home.zigbee["Landing motion"].sense(True)
    home.check({"Landing motion": True, "Landing lamp": True})
    until(lambda: _brightness(home, "Landing lamp") == 10, "a dim lamp")
    home.zigbee["Landing motion"].sense(False)
    home.check({"Landing motion": False})
    clock.skip(300 - RECONNECTED_S)
    _wait_for_agents(home)
    home.check({"Landing lamp": False})


def _heating(home: Family) -> None:
    window = home.zigbee["Living room window"]
    window.sense(True)
    home.check({"Living room window": True, "Living room radiator": 7})
    _pass_time(home, "08:30")
    until(lambda: "= 17, held back by window" in home.kv("rules", "trace", "week"), "the week's next time")
    home.check()
    window.sense(False)
    home.check({"Living room window": False, "Living room radiator": 17})

    home.zigbee["Living room radiator"].report("hvacThermostat", occupiedHeatingSetpoint=1900)
    home.check({"Living room radiator": 19})
    home.kv("set", "home.holiday", "on")
    home.check({"Living room radiator": 7})
    home.kv("set", "home.holiday", "off")
    home.check({"Living room radiator": 19})


def _remote(home: Family) -> None:
    def press(gesture: int) -> None:
        home.zigbee["Den button"].report("genMultistateInput", presentValue=gesture)

    press(SINGLE)
    home.check({"Den lamp": True})
    home.kv("set", "home.den_lamp.brightness", "100")
    for _ in range(2):  # the scene starts again, although it was the last one
        before = _brightness(home, "Den lamp")
        press(HOLD)
        until(lambda before=before: _brightness(home, "Den lamp") <= before - 10, "two steps of dimming")
        press(RELEASE)
        until(lambda: "chose no case" in home.kv("rules", "trace", "remote").split("\n\n")[1], "the release")
        press(DOUBLE)
        until(lambda: _brightness(home, "Den lamp") == 30, "the scene")
    press(SINGLE)
    home.check({"Den lamp": False})


def _landing_by_day(home: Family) -> None:
    home.zigbee["Landing motion"].sense(True)
    until(lambda: _brightness(home, "Landing lamp") == 100, "a bright lamp")
    home.kv("set", "home.away", "on")
    home.check({"Landing motion": True, "Landing lamp": False})


def _shade_and_pump(home: Family) -> None:
    _warm_office(home, 25)
    home.kv("set", "home.well_pump", "on")
    home.check({"Office climate": 25, "Well pump": True})
    _warm_office(home, 21)
    assert _count(home, PUMP_MESSAGE) == 0

    _pass_time(home, "14:00")
    home.check({"Office climate": 21})
    until(lambda: _count(home, PUMP_MESSAGE) == 1, "the message about the pump")
    _warm_office(home, 25)
    home.check({"Office climate": 25, "Office blind": 20})
    assert "azimuth" in home.kv("why", "home.office_blind")


def _rain_and_door(home: Family) -> None:
    home.zigbee["Weather station"].report(models.RAIN, precipitation=1240)
    _warm_office(home, 21)
    clock.skip(600 - RECONNECTED_S)
    _wait_for_agents(home)
    home.check({"Office climate": 21, "Office blind": 100})

    _report_temperatures(home)
    _pass_time(home, "06:00", day=1)
    until(lambda: "skipped" in home.kv("rules", "trace", "water"), "the decision not to water")
    home.check({"Living room radiator": 21})
    assert _count(home, DOOR_MESSAGE) == 0

    _report_temperatures(home)
    home.signal_agent("rules", signal.SIGKILL)
    clock.skip(_seconds_until("06:00", day=2))
    _wait_for_agents(home)
    home.check({"Garden valve": True})
    until(lambda: _count(home, DOOR_MESSAGE) == 1, "the message about the door")
    assert _count(home, PUMP_MESSAGE) == 1


def _report_temperatures(home: Family) -> None:
    """A thermometer that is silent for 25 hours is no longer trusted."""
    cooler = {truth.name: truth.value - 1 for truth in home.zigbee.truths() if truth.sort == "temperature"}
    for name, degrees in cooler.items():
        home.zigbee[name].report("msTemperatureMeasurement", measuredValue=round(100 * degrees))
    home.check(cooler)


def _warm_office(home: Family, degrees: int) -> None:
    home.zigbee["Office climate"].report("msTemperatureMeasurement", measuredValue=100 * degrees)
    until(lambda: float(home.kv("get", "home.office_climate.temperature")) == degrees, "the office's temperature")


def _pass_time(home: Family, until_time: str, day: int = 0) -> None:
    """Skip to a time in steps, after each of which the rules take note."""

    with sync.connect(home.admin.node) as client:

        def is_recorded() -> bool:
            (record,) = client.get("@.rules.house.water").value["past"].values()
            return record["time"] > time.time() - 1800

        while (seconds := _seconds_until(until_time, day)) > 1:
            clock.skip(min(seconds, LONGEST_SKIP_S))
            until(is_recorded, "the record of the rain")
    _wait_for_agents(home)


def _wait_for_agents(home: Family) -> None:
    """Wait until each agent has renewed its status, which looks old after a skip."""
    with sync.connect(home.admin.node, patient=True) as client:  # the node may be starting again
        for kind in ("mqtt", "knx", "esphome", "homekit", "notify", "rules"):
            path = f"@.status.agent.{kind}.house"
            until(lambda path=path: state_of(client.get(path).value, datetime.now(UTC)) == "running", path)


def _seconds_until(clock_time: str, day: int) -> float:
    hour, minute = map(int, clock_time.split(":"))
    return (START.replace(hour=hour, minute=minute) + timedelta(days=day)).timestamp() - RECONNECTED_S - time.time()


def _brightness(home: Family, lamp: str) -> int:
    return round(home.zigbee[lamp].attribute("genLevelCtrl", "currentLevel") / 2.54)


def _count(home: Family, text: str) -> int:
    return sum(text in message for message in home.phone.messages)
