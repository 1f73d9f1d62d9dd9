"""The proof: real releases of Home Assistant show this tree and switch things in it, whatever restarts or dies.

``make proof-hass``; see install.py for what it needs. It all happens in a network of its own, which has only loopback.
"""

from __future__ import annotations

from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from kvnode.client import ABSENT
from kvnode.testing.processes import run_kv
from tests.agents.hass.proof.house import NAME, PORT, House
from tests.agents.hass.proof.install import RELEASES, install
from tests.agents.hass.proof.network import only_loopback
from tests.agents.hass.proof.server import HomeAssistant, name_hosts
from tests.support.meters import STORIES

pytestmark = [pytest.mark.proof, pytest.mark.integration, pytest.mark.timeout(1_800)]
COVER_CAN_STOP = 8


@pytest.fixture(scope="module")
def network() -> Iterator[None]:
    with only_loopback():
        yield


@pytest.fixture(scope="module", params=RELEASES)
def release(request: pytest.FixtureRequest):
    install(RELEASES[request.param])
    return RELEASES[request.param]


@pytest.fixture(scope="module")
def house(release, network, tmp_path_factory) -> Iterator[House]:
    made = House(tmp_path_factory.mktemp("house"))
    with made.running():
        made.says("running")
        made.write(
            {"agent.hass.house": {"pattern": "home.#"}, "@.about.home.attic": {"name": "Loft", "area": "Upstairs"}}
        )
        yield made


@pytest.fixture(scope="module")
def hass(release, house, tmp_path_factory) -> Iterator[HomeAssistant]:
    """New, told nothing but the four fields."""
    name_hosts(release)
    made = HomeAssistant(release, tmp_path_factory.mktemp("hass"), "energy:\n")
    with made.running():
        made.onboard()
        made.add_mqtt(NAME, PORT)
        yield made


def test_values_appear_with_names_units_and_areas(house: House, hass: HomeAssistant):
    house.add("home.attic.temp", 21.46, "temperature", stale_after=660)
    house.add("home.attic.window", True, "open")
    hass.shows({"home.attic.temp": "21.46", "home.attic.window": "on"})
    wanted = {"friendly_name": "Loft Temperature", "unit_of_measurement": "°C", "state_class": "measurement"}
    hass.says("home.attic.temp", **wanted)
    (device,) = [found for found in hass.command("config/device_registry/list") if found["name"] == "Loft"]
    assert device["area_id"] == "upstairs"
    house.write({"home.attic.temp": 22.5})
    hass.shows({"home.attic.temp": "22.5"})


def test_a_week_has_the_households_unit(house: House, hass: HomeAssistant):
    week = "mon-fri 06:00 21, 22:00 17; sat-sun 08:00 22.5"
    house.write({"@.about.home.den.week": {"kind": "week", "unit": "°C"}, "home.den.week": week})
    hass.shows({"home.den.week": week})
    house.write({"@.locale": "en-US"})
    hass.shows({"home.den.week": "mon-fri 06:00 70 °F, 22:00 63 °F; sat-sun 08:00 73 °F"})
    house.write({"@.locale": ABSENT})
    hass.shows({"home.den.week": week})


def test_nothing_is_found_missing(house: House, hass: HomeAssistant):
    house.add("home.attic.temp", 21.46, "temperature", stale_after=660)
    hass.shows({"home.attic.temp": "21.46"})
    done = run_kv("--node", house.hosts[1].node.listen, "hass", "check")
    assert done.stdout.startswith("no problems")


def test_things_are_set_and_answer(house: House, hass: HomeAssistant):
    house.add("home.hall.fan", False, "switch", "home.hall.set.fan")
    house.add("home.hall.target", 20, "setpoint", "home.hall.set.target")
    house.add("home.hall.blind", 100, "cover", "home.hall.set.blind")
    house.add("home.hall.door", True, "lock", "home.hall.set.door")
    shown = {"home.hall.fan": "off", "home.hall.target": "20", "home.hall.blind": "open", "home.hall.door": "locked"}
    hass.shows(shown)

    hass.call("switch.turn_on", "home.hall.fan")
    house.wait_for("home.hall.set.fan", True)
    hass.shows({"home.hall.fan": "off"})  # it has not answered yet
    house.write({"home.hall.fan": True})
    hass.shows({"home.hall.fan": "on"})

    hass.call("number.set_value", "home.hall.target", value=21.5)
    house.wait_for("home.hall.set.target", 21.5)
    hass.call("cover.set_cover_position", "home.hall.blind", position=30)
    house.wait_for("home.hall.set.blind", 30)
    hass.call("cover.close_cover", "home.hall.blind")
    house.wait_for("home.hall.set.blind", 0)
    hass.call("lock.unlock", "home.hall.door")
    house.wait_for("home.hall.set.door", False)


def test_a_lamp_is_dimmed_and_coloured(house: House, hass: HomeAssistant):
    house.add("home.den.lamp", False, "light", "home.den.set.lamp")
    house.add("home.den.lamp.level", 10, "brightness", "home.den.set.level")
    house.add("home.den.lamp.colour", 2700, "colour_temp", "home.den.set.colour")
    hass.says("home.den.lamp", supported_color_modes=["color_temp"])
    hass.shows({"home.den.lamp": "off"})
    hass.call("light.turn_on", "home.den.lamp", brightness_pct=40, color_temp_kelvin=4000)
    house.wait_for("home.den.set.lamp", True)
    house.wait_for("home.den.set.level", 40)
    house.wait_for("home.den.set.colour", 4000)
    house.write({"home.den.lamp": True, "home.den.lamp.level": 40, "home.den.lamp.colour": 4000})
    hass.shows({"home.den.lamp": "on"})
    hass.says("home.den.lamp", brightness=102, color_temp_kelvin=4000)


def test_a_fan_is_switched_and_its_speed_set(house: House, hass: HomeAssistant):
    house.add("home.gym.fan", False, "fan", "home.gym.set.fan")
    house.add("home.gym.fan.speed", 24.6, "percent", "home.gym.set.speed")
    hass.says("home.gym.fan", percentage=25)
    hass.shows({"home.gym.fan": "off"})
    hass.call("fan.turn_on", "home.gym.fan", percentage=60)
    house.wait_for("home.gym.set.fan", True)
    house.wait_for("home.gym.set.speed", 60)
    house.write({"home.gym.fan": True, "home.gym.fan.speed": 60})
    hass.shows({"home.gym.fan": "on"})
    hass.says("home.gym.fan", percentage=60)
    hass.call("fan.turn_off", "home.gym.fan")
    house.wait_for("home.gym.set.fan", False)


def test_slats_are_stopped_if_the_blind_can_stop(house: House, hass: HomeAssistant):
    house.add("home.study.blind.stop", ABSENT, "button", "home.study.blind.stop.set")
    for blind in ("home.study.blind", "home.study.shade"):
        house.add(blind, ABSENT, "cover", f"{blind}.set")
        house.add(f"{blind}.tilt", ABSENT, "percent", f"{blind}.tilt.set")
        house.write({blind: 100, f"{blind}.tilt": 50})
    hass.shows({"home.study.blind": "open", "home.study.shade": "open", "home.study.blind.stop": "unknown"})
    for blind in ("home.study.shade", "home.study.blind"):
        hass.says(blind, current_tilt_position=50)
        hass.call("cover.set_cover_tilt_position", blind, tilt_position=30)
        hass.call("cover.stop_cover_tilt", blind)
    house.wait_for("home.study.blind.stop.set", True)
    house.wait_for("home.study.blind.tilt.set", 30)
    house.wait_for("home.study.shade.tilt.set", 30)
    assert "refused" not in house.broker_logs()

    house.write({"home.study.blind.stop.set": ABSENT})
    hass.call("cover.stop_cover", "home.study.blind")
    house.wait_for("home.study.blind.stop.set", True)
    assert not hass.state("home.study.shade")["attributes"]["supported_features"] & COVER_CAN_STOP


def test_a_settable_meter_reaches_the_energy_dashboard(house: House, hass: HomeAssistant):
    meter = "home.grid.import"
    house.add(meter, 1200.5, "energy", stale_after=660)
    hass.shows({meter: "1200.5"})
    sensor = hass.entity(meter)

    house.add(meter, 1_200_000.5, "energy", f"{meter}.set", stale_after=660)
    hass.until(lambda: hass.state(meter, "number")["state"] == "1200000.5")
    hass.until(lambda: hass.state(meter, "sensor")["state"] == "1200000.5")
    assert hass.entity(meter, "sensor") == sensor, "so its statistics go on"
    offered = hass.command("recorder/list_statistic_ids", statistic_type="sum")
    assert sensor in [statistic["statistic_id"] for statistic in offered]
    hass.command("energy/save_prefs", device_consumption=[{"stat_consumption": sensor}])
    (issues,) = hass.command("energy/validate")["device_consumption"]
    assert {issue["type"] for issue in issues} <= {"statistics_not_defined"}  # they are compiled every five minutes

    hass.call("number.set_value", meter, value=1_200_100)
    house.wait_for(f"{meter}.set", 1_200_100)


def test_the_statistics_book_what_the_meters_have_counted(house: House, hass: HomeAssistant):
    start = datetime.now(UTC) - timedelta(minutes=5)
    for name, story in STORIES.items():
        path = f"home.meters.{name}"
        for reading in story.readings:
            house.add(path, reading, story.kind)
            is_skipped = reading == 0 and story.kind != "count"
            hass.shows({path: "unknown" if is_skipped else str(reading)})
    gains = {hass.entity(f"home.meters.{name}"): story.gain for name, story in STORIES.items()}

    def booked() -> dict[str, float]:
        asked = {"start_time": start.isoformat(), "statistic_ids": list(gains), "period": "5minute", "types": ["sum"]}
        statistics = hass.command("recorder/statistics_during_period", **asked)
        return {entity: rows[-1]["sum"] for entity, rows in statistics.items()}

    hass.until(lambda: booked() == pytest.approx(gains), patience_s=700)  # they are compiled every five minutes


def test_buttons_and_choices(house: House, hass: HomeAssistant):
    house.write({"@.about.home.desk.mode": {"options": ["eco", "comfort"]}})
    house.add("home.desk.mode", "eco", "choice", "home.desk.set.mode")
    house.add("home.desk.gong", ABSENT, "button", "home.desk.set.gong")
    house.add("home.desk.bell", ABSENT, "button")
    hass.shows({"home.desk.mode": "eco", "home.desk.gong": "unknown", "home.desk.bell": "unknown"})
    hass.call("select.select_option", "home.desk.mode", option="comfort")
    house.wait_for("home.desk.set.mode", "comfort")
    hass.call("button.press", "home.desk.gong")
    house.wait_for("home.desk.set.gong", True)
    house.send("home.desk.bell", True)
    hass.says("home.desk.bell", event_type="press")


def test_a_room_is_a_climate(house: House, hass: HomeAssistant):
    house.write({"@.about.home.bath": {"kind": "climate"}})
    house.add("home.bath.temp", 19.5, "temperature", stale_after=660)
    house.add("home.bath.target", 22, "setpoint", "home.bath.set.target")
    hass.shows({"home.bath": "heat", "home.bath.temp": "19.5"})
    hass.says("home.bath", current_temperature=19.5, temperature=22)
    hass.call("climate.set_temperature", "home.bath", temperature=23.5)
    house.wait_for("home.bath.set.target", 23.5)


def test_what_an_agent_cannot_reach_is_unavailable(house: House, hass: HomeAssistant):
    house.add("home.cellar.lamp", False, "switch", "home.cellar.set.lamp")
    hass.shows({"home.cellar.lamp": "off"})
    house.says("stopped")
    hass.shows({"home.cellar.lamp": "unavailable"})
    house.says("running")
    hass.shows({"home.cellar.lamp": "off"})


def test_a_value_stays_when_its_name_changes(house: House, hass: HomeAssistant):
    house.add("home.porch.temp", 3.5, "temperature", stale_after=660)
    hass.shows({"home.porch.temp": "3.5"})
    house.write({"@.about.home.porch.temp": {"name": "Air"}})
    hass.says("home.porch.temp", friendly_name="Porch Air")
    hass.shows({"home.porch.temp": "3.5"})


def test_a_room_moves_with_its_entities(house: House, hass: HomeAssistant):
    house.add("home.old.temp", 15, "temperature", stale_after=660)
    hass.shows({"home.old.temp": "15"})
    known_as = hass.entity("home.old.temp")
    house.write({"@.about.home.new": {"id": "home.old"}, "@.sources.home.old.temp": ABSENT, "home.old.temp": ABSENT})
    house.add("home.new.temp", 16, "temperature", stale_after=660)
    hass.shows({"home.old.temp": "16"})
    assert hass.entity("home.old.temp") == known_as, "so its history goes on"


def test_each_entity_can_have_its_own_message(house: House, hass: HomeAssistant):
    """As releases before 2024.11 need it."""
    house.add("home.loft.temp", 17, "temperature", stale_after=660)
    house.add("home.loft.lamp", True, "light", "home.loft.set.lamp")
    hass.shows({"home.loft.temp": "17", "home.loft.lamp": "on"})
    known_as = hass.entity("home.loft.temp")
    for form, topic in (("component", "sensor.kv_home_loft.temp"), ("device", "device.kv_home_loft")):
        house.write({"agent.hass.house": {"pattern": "home.#", "form": form}})
        house.wait_for_any(f"mqtt.homeassistant.{topic}.config")
        hass.shows({"home.loft.temp": "17", "home.loft.lamp": "on"})
        assert hass.entity("home.loft.temp") == known_as


def test_a_thousand_values_keep_their_states_when_all_are_renamed(house: House, hass: HomeAssistant):
    paths = [f"home.room{number // 10}.v{number}" for number in range(1_000)]
    house.add_many(dict.fromkeys(paths, 20.5), "temperature", stale_after=660)

    def is_complete(name: str) -> bool:
        states = [
            found for found in hass.get("/api/states") if found["attributes"].get("friendly_name", "").startswith(name)
        ]
        return [found["state"] for found in states] == ["20.5"] * len(paths)

    hass.until(lambda: is_complete("Room"))
    house.write({f"@.about.home.room{number}": {"name": f"Chamber {number}"} for number in range(100)})
    hass.until(lambda: is_complete("Chamber"))


def test_home_assistant_restarts(house: House, hass: HomeAssistant):
    house.add("home.barn.temp", 7, "temperature", stale_after=660)
    house.add("home.barn.gate", True, "open")
    hass.shows({"home.barn.temp": "7", "home.barn.gate": "on"})
    hass.stop()
    house.write({"@.sources.home.barn.gate": ABSENT, "home.barn.gate": ABSENT, "home.barn.temp": 8})
    hass.start()
    hass.shows({"home.barn.temp": "8", "home.barn.gate": None})


def registered(hass: HomeAssistant, room: str) -> dict[str, tuple[Any, ...]]:
    """Return the ids, names and areas of the entities below a path, by unique id."""
    fields = ("id", "entity_id", "name", "area_id")
    entries = hass.command("config/entity_registry/list")
    own = [entry for entry in entries if entry["unique_id"].startswith(f"kv_{room}.")]
    return {entry["unique_id"]: tuple(entry[field] for field in fields) for entry in own}


def customise(hass: HomeAssistant, path: str) -> None:
    """Give a switch that is off an id, a name and an area, as its owner would."""
    name = path.replace(".", "_")
    area = hass.command("config/area_registry/create", name=name)["area_id"]
    settings = {"new_entity_id": f"switch.my_{name}", "name": f"My {name}", "area_id": area}
    hass.command("config/entity_registry/update", entity_id=hass.entity(path), **settings)
    hass.shows({path: "off"})


def withdraw(house: House, *paths: str) -> None:
    """Remove values, and wait until the agent has recorded that."""
    house.write({f"@.sources.{path}": ABSENT for path in paths})
    for path in paths:
        _, room, key = path.split(".")
        house.wait_for_any(f"mqtt.kvnode.removed.homeassistant.device.kv_home_{room}.{key}.switch")


def test_a_room_outlasts_restarts_after_removals(house: House, hass: HomeAssistant):
    """The end of the repeated removals shows in an entity that was removed while Home Assistant was down."""
    paths = [f"home.garret.{name}" for name in ("lamp", "fan", "heater", "pump", "radio")]
    lamp, fan, heater, pump, radio = paths
    hut = ["home.hut.lamp", "home.hut.fan"]
    for path in (*paths, *hut):
        house.add(path, False, "switch", f"{path}.set")
    hass.shows(dict.fromkeys((*paths, *hut), "off"))
    customise(hass, lamp)
    kept = {key: entry for key, entry in registered(hass, "home.garret").items() if key in (f"kv_{lamp}", f"kv_{fan}")}
    withdraw(house, heater)
    house.write({"@.about.home.garret": {"name": "Studio"}})
    hass.says(fan, friendly_name="Studio Fan")
    hass.shows({heater: None})

    for missed in ([pump, *hut], [radio]):
        hass.stop()
        withdraw(house, *missed)
        hass.start()
        hass.shows({**dict.fromkeys([heater, *missed]), lamp: "off", fan: "off"})
        assert kept.items() <= registered(hass, "home.garret").items()
    assert registered(hass, "home.garret") == kept
    devices = {device["name"] for device in hass.command("config/device_registry/list")}
    assert devices & {"Studio", "Garret", "Hut"} == {"Studio"}
    hass.call("switch.turn_on", lamp)
    house.wait_for(f"{lamp}.set", True)

    house.add(heater, True, "switch", f"{heater}.set")
    hass.shows({heater: "on", lamp: "off", fan: "off"})


def test_a_room_that_is_removed_while_the_brokers_are_down_vanishes(house: House, hass: HomeAssistant):
    for path in ("home.tent.lamp", "home.tent.fan", "home.van.lamp", "home.van.fan"):
        house.add(path, False, "switch", f"{path}.set")
        hass.shows({path: "off"})
    for host in house.hosts:
        host.kill_broker()
    withdraw(house, "home.tent.lamp", "home.tent.fan", "home.van.fan")
    for host in house.hosts:
        host.start_broker()
    hass.shows({"home.tent.lamp": None, "home.tent.fan": None, "home.van.fan": None, "home.van.lamp": "off"})


def test_an_entity_moves_to_another_room(release, house: House, hass: HomeAssistant):
    """It must leave one device before it can join the other. Release 2025.4 then forgets what its owner has set."""
    for path in ("home.east.lamp", "home.east.fan", "home.west.lamp"):
        house.add(path, False, "switch", f"{path}.set")
        hass.shows({path: "off"})
    customise(hass, "home.east.fan")
    before = registered(hass, "home.east") | registered(hass, "home.west")
    house.write({"@.about.home.west.fan": {"id": "home.east.fan"}, "@.sources.home.east.fan": ABSENT})
    house.add("home.west.fan", True, "switch", "home.west.fan.set")
    hass.shows({"home.east.fan": "on", "home.east.lamp": "off", "home.west.lamp": "off"})
    after = registered(hass, "home.east") | registered(hass, "home.west")
    if release == RELEASES["2025.4"]:
        del before["kv_home.east.fan"]
    assert before.items() <= after.items()


def test_the_broker_restarts(house: House, hass: HomeAssistant):
    house.add("home.shed.temp", 5, "temperature", stale_after=660)
    hass.shows({"home.shed.temp": "5"})
    for host in house.hosts:
        host.kill_broker()
    hass.shows({"home.shed.temp": "unavailable"})
    house.write({"home.shed.temp": 6})
    for host in house.hosts:
        host.start_broker()
    hass.shows({"home.shed.temp": "6"})


def test_a_host_dies_and_the_other_one_takes_over(house: House, hass: HomeAssistant):
    house.add("home.yard.lamp", False, "switch", "home.yard.set.lamp")
    hass.shows({"home.yard.lamp": "off"})
    house.hosts[0].kill()
    house.write({"home.yard.lamp": True})
    hass.shows({"home.yard.lamp": "on"})
    hass.call("switch.turn_off", "home.yard.lamp")
    house.wait_for("home.yard.set.lamp", False)
    house.add("home.yard.gate", True, "open")
    hass.shows({"home.yard.gate": "on"})
    house.hosts[0].start()
