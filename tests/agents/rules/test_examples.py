"""The automations of docs/how-to/automate.md do what the page says, over a simulated day."""

from __future__ import annotations

import re
from pathlib import Path as FilePath
from typing import Any

from ruamel.yaml import YAML

from kvnode.core.path import Path
from tests.agents.rules.house import House, problems

PAGE = FilePath(__file__).parents[3] / "docs/how-to/automate.md"


def examples() -> dict[str, Any]:
    """All rules of the page."""
    found: dict[str, Any] = {}
    for block in re.findall(r"^```yaml\n(.*?)^```", PAGE.read_text(encoding="utf-8"), re.DOTALL | re.MULTILINE):
        found |= YAML(typ="safe", pure=True).load(block)
    del found["values"]
    return found


RULES = examples()


def house(*names: str, now: str = "00:00", **values: Any) -> House:
    return House({name: RULES[name] for name in names}, now, **values)


def test_all_of_them_go_together():
    lamps = {
        f"home.{room}.lamp": "light" for room in ("hall", "stairs", "porch", "living_room", "bedroom", "den", "office")
    }
    others = {
        "home.bedroom.alarm": "time_of_day",
        "home.bedroom.window": "open",
        "home.entrance.battery": "battery",
        "home.loft.temp": "temperature",
    }
    assert len(RULES) == 44
    assert problems(RULES, about={**lamps, **others, "home.den.lamp.brightness": "brightness"}) == []


def test_light_that_follows_people():
    home = house("hall", hall__motion=False, hall__lux=7, hall__lamp=False)
    home.set("21:00", "home.hall.motion", True)
    home.set("21:00:01", "home.hall.lux", 200)  # the lamp lights its sensor
    home.set("21:02", "home.hall.motion", False)
    home.set("21:04", "home.hall.motion", True)
    home.set("21:10", "home.hall.motion", False)
    home.set("22:00", "home.hall.motion", True)  # it is still light
    home.until("23:00")
    assert home.log() == ["21:00:00 home.hall.lamp = True", "21:15:00 home.hall.lamp = False"]


def test_heating_with_some_slack():
    home = house("bath", bath__temp=21.0, bath__goal=21.0, bath__valve=False)
    for minute, temp in enumerate([20.8, 20.6, 20.8, 21.2, 21.4, 21.2, 20.8, 20.69]):
        home.set(f"06:{minute:02}", "home.bath.temp", temp)
    assert home.log() == [f"06:{minute} home.bath.valve = {on}" for minute, on in
                          (("01:00", True), ("04:00", False), ("07:00", True))]  # fmt: skip


def test_the_porch_light():
    home = house("porch")
    home.until("23:59")
    on, off = home.log()
    assert (on[:5], on[9:], off) == ("21:42", "home.porch.lamp = True", "23:00:00 home.porch.lamp = False")


def test_shade_against_the_heat():
    home = house("shade", living_room__sunlight=0, living_room__temp=25, living_room__blind=100)
    for clock, light in {"12:00": 60000, "12:05": 30000, "12:06": 60000, "13:00": 10000, "13:10": 50000}.items():
        home.set(clock, "home.living_room.sunlight", light)
    home.set("18:00", "home.living_room.sunlight", 5000)
    home.until("20:00")
    assert home.log() == ["12:16:00 home.living_room.blind = 20", "18:20:00 home.living_room.blind = 100"]


def test_nobody_at_home():
    home = house("away", people__ann=True, people__bob=False)
    home.set("08:00", "home.people.ann", False)
    home.set("08:05", "home.people.bob", True)
    home.set("08:06", "home.people.bob", False)
    home.set("17:00", "home.people.eve", True)
    assert home.log() == ["08:16:00 home.away = True", "17:00:00 home.away = False"]


def test_the_fridge_is_open():
    home = house("fridge", kitchen__fridge=False)
    home.set("10:00", "home.kitchen.fridge", True)
    home.set("10:01", "home.kitchen.fridge", False)
    home.set("11:00", "home.kitchen.fridge", True)
    home.set("11:10", "home.kitchen.fridge", False)
    assert home.log() == ["11:03:00 home.notify ! The fridge is open"]


def test_the_washing_is_done():
    home = house("washing", cellar__washer__power=0, cellar__washer__energy=5)
    for clock, power in {"09:00": 2000, "09:30": 2, "09:31": 300, "10:00": 1}.items():
        home.set(clock, "home.cellar.washer.power", power)
    home.until("12:00")
    assert home.log() == ["09:00:00 home.cellar.start = 5", "10:03:00 home.notify ! Washing done, 0.0 kWh"]


def test_blinds_up_in_the_morning():
    home = house("blinds", bedroom__blind=0)
    home.until("23:00")
    home.advance(home.now.replace(day=8))  # Friday, a weekend, and Monday morning is still to come
    assert home.log() == ["07:00:00 home.bedroom.blind = 100"] * 3


def test_water_the_garden():
    home = house("garden", garden__rain=0.5)
    home.until("12:00")
    assert home.log() == ["06:00:00 home.garden.valve = True", "06:20:00 home.garden.valve = False"]
    home.set("13:00", "home.garden.rain", 8)
    home.advance(home.now.replace(day=5))
    assert home.log() == []


def test_a_button_for_a_lamp():
    home = house("button", office__button=False, office__lamp=False)
    for clock, pressed in {"08:00": True, "08:00:01": False, "09:00": True, "09:00:01": False}.items():
        home.set(clock, "home.office.button", pressed)
    assert home.log() == ["08:00:00 home.office.lamp = True", "09:00:00 home.office.lamp = False"]


def test_the_door_bell():
    home = house("bell", "guest", entrance__bell=False, entrance__expected=False)
    home.set("10:00", "home.entrance.bell", True)
    assert home.log() == ["10:00:00 home.notify ! Somebody is at the door"]
    home.set("11:00", "home.entrance.bell", False)
    home.set("15:00", "home.entrance.expected", True)
    home.set("15:10", "home.entrance.bell", True)
    home.until("16:00")
    assert home.log() == [
        "15:10:00 home.notify ! Somebody is at the door",
        "15:10:00 home.entrance.opener = True",
        "15:10:03 home.entrance.opener = False",
    ]


def test_storm_and_frost():
    home = house("storm", "frost", terrace__wind=3, shed__temp=9)
    for clock, path, value in (("01:00", "terrace.wind", 14), ("02:00", "shed.temp", 3), ("03:00", "shed.temp", 8)):
        home.set(clock, f"home.{path}", value)
    assert home.log() == [
        "01:00:00 home.terrace.awning = 0",
        "02:00:00 home.shed.heater = True",
        "03:00:00 home.shed.heater = False",
    ]


def test_irrigation_stops_at_its_volume():
    home = house("mark", "zones", "rain", lawn__meter=5000, lawn__raining=False)
    home.set("06:25", "home.lawn.meter", 5801)
    assert [home.value(Path.parse(f"home.lawn.{valve}")) for valve in ("master", "front", "back")] == [False] * 3
    assert "06:20:00 home.lawn.back = True" in home.log()
    home.until("12:00")
    assert home.log() == []
