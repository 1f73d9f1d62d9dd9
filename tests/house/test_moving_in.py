"""``kv init --from``: from the folder of a Home Assistant to a running house."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from xknx.dpt.payload import DPTArray, DPTBinary

from kvagents.knx.datapoints import address_number
from kvagents.knx.simulated import Installation
from kvhouse.files.documents import parse
from kvhouse.importing.house import Imported, import_house
from kvhouse.importing.source import read_source
from kvhouse.importing.writing import File
from kvnode.cli.errors import CliError
from kvnode.cli.main import main
from kvnode.client import sync
from tests.agents.knx.counterparts import Simulated
from tests.agents.modbus.counterparts import Server, Unit
from tests.house.test_up import Machine
from tests.house.test_up import root as root
from tests.support.houses import end_trial
from tests.support.nodes import wait_for

CONFIGURATION = """\
homeassistant:
  time_zone: Europe/Oslo
  packages: !include_dir_named packages
knx: !include knx.yaml
automation: !include automations.yaml
input_boolean: {away: {name: Away}}
mqtt:
  - light: {name: Desk, command_topic: desk/set, state_topic: desk, brightness_command_topic: desk/dim}
  - lock: {name: Door, command_topic: door/set, payload_unlock: !secret door_code}
scene:
  - {name: Dark, entities: {light.kuche: "off"}}
"""
KNX = """\
binary_sensor:
  - {name: Hall motion, state_address: 1/0/9, device_class: motion}
light:
  - {name: Küche, address: 1/0/1, state_address: 1/1/1, brightness_address: 1/2/1}
switch:
  - {name: Valve, address: 1/0/2, invert: yes}
cover:
  - {name: Blind, move_long_address: 2/0/1, move_short_address: 2/1/1, position_address: 2/2/1, angle_address: 2/3/1}
  - {name: Awning, move_long_address: 2/0/2, position_address: 2/2/2, invert_updown: true, invert_position: true}
scene:
  - {name: Film, address: 5/0/1, scene_number: 3}
button:
  - {name: Reset, address: 5/0/2, payload: 0}
fan:
  - {name: Hood, address: 6/0/1, max_step: 3}
select:
  - {name: Level, address: 6/0/2, payload_length: 1, options: [{option: Low, payload: 4}, {option: High, payload: 9}]}
"""
PUMP = """\
modbus:
  - name: pump
    type: tcp
    host: !secret pump_host
    port: !secret pump_port
    sensors:
      - {name: Power, address: 1, scale: 0.1, unit_of_measurement: kW, device_class: power, scan_interval: 1}
    switches:
      - {name: Boost, address: 2, command_on: 5}
"""
AUTOMATIONS = """\
- alias: Hall
  triggers: {trigger: state, entity_id: binary_sensor.hall_motion, to: "on"}
  conditions: {condition: numeric_state, entity_id: sensor.power, above: 2}
  actions:
    - {action: light.turn_on, entity_id: light.kuche}
    - {action: switch.turn_on, entity_id: switch.boost}
    - {action: scene.turn_on, entity_id: scene.film}
- alias: Away
  triggers: {trigger: state, entity_id: input_boolean.away, to: "on"}
  actions: {action: light.turn_off, entity_id: [light.desk, light.hue]}
- alias: Shell
  triggers: {trigger: time, at: "07:00:00"}
  actions: {action: shell_command.backup}
"""


def folder_of(place: Path, files: dict[str, str]) -> Path:
    for name, text in files.items():
        (place / name).parent.mkdir(parents=True, exist_ok=True)
        (place / name).write_text(text, encoding="utf-8")
    return place


def stored(key: str, *items: dict) -> str:
    return json.dumps({"data": {key: items}})


def sample(place: Path, knx_port: int = 3671, modbus_port: int = 502) -> Path:
    gateway = {"connection_type": "tunneling", "host": "127.0.0.1", "port": knx_port}
    files = {
        "configuration.yaml": CONFIGURATION,
        "knx.yaml": KNX,
        "packages/pump.yaml": PUMP,
        "automations.yaml": AUTOMATIONS,
        "secrets.yaml": f"pump_host: 127.0.0.1\npump_port: {modbus_port}\ndoor_code: sesame\n",
        ".storage/core.config_entries": stored("entries", {"domain": "knx", "data": gateway}),
    }
    return folder_of(place, files)


def imported(place: Path, configuration: str, **storage: str) -> Imported:
    files = {"configuration.yaml": configuration} | {f".storage/core.{name}": text for name, text in storage.items()}
    return import_house(read_source(folder_of(place, files)), {}, "UTC")


def values_of(found: Imported, file: str) -> dict:
    return parse(file, found.texts[file])[0]["values"]


def test_entities_are_values_and_automations_use_them(tmp_path: Path) -> None:
    found = import_house(read_source(sample(tmp_path)), {}, "UTC")
    lamp = {"kind": "light", "name": "Küche", "set": True, "knx": {"address": "1/0/1", "state_address": "1/1/1"}}
    assert values_of(found, "knx.yaml")["home.light.kuche"] == lamp
    assert found.texts["mqtt.yaml"].count("desk/dim") == 1
    assert "zone: Europe/Oslo" in found.texts["house.yaml"]
    assert list(values_of(found, "unconnected.yaml")) == ["home.light.hue"]
    assert list(values_of(found, "helpers.yaml")) == ["home.input_boolean.away", "home.scene.dark"]
    assert [line.split(": ")[:2][-1][:10] for line in found.left] == ["lock.door"]
    assert "    hass:\n      allow: [shell_command.backup]\n" in found.texts["house.yaml"]
    assert not any("sesame" in text for text in found.texts.values())


@pytest.mark.parametrize(
    ("entity", "value"),
    [
        ("type: pressure_2byte", {"kind": "air_pressure"}),
        ("type: temperature, state_class: measurement", {"kind": "temperature"}),
        ("type: temperature", {"kind": "temperature", "stale_after": None}),
        ("type: power_2byte, device_class: power", {"kind": "power", "unit": "kW", "dpt": "9.024"}),
        ("type: percent, device_class: battery, sync_state: every 5", {"kind": "battery", "read": 300}),
        ("type: pulse, sync_state: false", {"unit": "counter pulses", "dpt": "5.010", "read": False}),
    ],
)
def test_the_type_of_a_knx_sensor_decides_its_unit(tmp_path: Path, entity: str, value: dict) -> None:
    found = imported(tmp_path, f"knx: {{sensor: {{name: X, state_address: 1/2/3, {entity}}}}}")
    (made,) = values_of(found, "knx.yaml").values()
    assert made.pop("knx") | made == {"name": "X", "address": "1/2/3"} | value


def test_passive_knx_addresses_are_listened_to(tmp_path: Path) -> None:
    configuration = """
    knx:
      light: {name: A, address: [1/0/1, 0/0/1], state_address: [1/1/1, 1/1/2]}
      cover: {name: B, move_long_address: [2/0/1, 0/0/2], stop_address: [2/1/1, 0/0/3]}
    """
    found = imported(tmp_path, configuration)
    values = values_of(found, "knx.yaml")
    assert values["home.light.a"]["knx"] == {"address": ["1/0/1", "0/0/1"], "state_address": ["1/1/1", "1/1/2"]}
    blind = values["home.cover.b.position"]["knx"]
    assert (blind["address"], blind["travel"]["stop"]) == (["2/0/1", "0/0/2"], ["2/1/1", "0/0/3"])
    assert found.left == []


def test_the_time_that_home_assistant_sends_becomes_the_clock_of_the_bus(tmp_path: Path) -> None:
    configuration = """
    knx:
      expose:
        - {type: time, address: 0/0/1}
        - {type: time, address: 1/0/1}
        - {type: datetime, address: 0/0/3}
        - {type: temperature, entity_id: sensor.outside, address: 0/0/4}
    """
    found = imported(tmp_path, configuration)
    agents = parse("house.yaml", found.texts["house.yaml"])[0]["agents"]
    assert agents["knx"]["clock"] == {"time": ["0/0/1", "1/0/1"], "datetime": "0/0/3"}
    assert [line.split(": ")[2] for line in found.left] == ["sensor.outside"]


def test_the_other_platforms_of_knx(tmp_path: Path) -> None:
    configuration = """
    knx:
      climate:
        name: A
        target_temperature_address: 3/0/1
        target_temperature_state_address: 3/0/2
        setpoint_shift_address: 3/0/3
        setpoint_shift_state_address: 3/0/8
        setpoint_shift_mode: DPT6010
        temperature_step: 0.5
      number: {name: B, address: 3/0/4, type: temperature, device_class: temperature}
      text: {name: C, address: 3/0/5, type: string}
      time: {name: D, address: 3/0/6}
      weather: {name: E, address_wind_speed: 3/0/7}
    """
    values = values_of(imported(tmp_path, configuration), "knx.yaml")
    made = {
        path: (one.get("kind"), one["knx"].get("dpt"), "set" in one) for path, one in values.items() if "knx" in one
    }
    assert made == {
        "home.climate.a.setpoint": ("setpoint", None, True),
        "home.climate.a.shift": (None, "6.010", True),
        "home.number.b": ("setpoint", None, True),
        "home.text.c": (None, "16.000", True),
        "home.time.d": (None, "10.001", True),
        "home.weather.e.wind_speed": ("wind_speed", None, False),
    }
    assert values["home.climate.a.shift"]["knx"]["scale"] == 0.5


def test_a_limit_is_converted_to_the_unit_of_the_tree(tmp_path: Path) -> None:
    configuration = """
    knx: {sensor: {name: Air, state_address: 1/2/3, type: pressure_2byte}}
    input_boolean: {storm: }
    automation:
      triggers: {trigger: numeric_state, entity_id: sensor.air, below: 98000}
      actions: {action: input_boolean.turn_on, entity_id: input_boolean.storm}
    """
    rules = imported(tmp_path, configuration).texts["rules.yaml"]
    assert "< 980" in rules
    assert "98000" not in rules


@pytest.mark.parametrize(
    ("section", "reason"),
    [
        ("knx: {binary_sensor: {name: X, state_address: 1/2/3, debounce: 2}}", "debounce cannot be converted"),
        ("knx: {switch: {name: X, address: i-inside}}", "expected a group address"),
        ("knx: {sensor: {name: X, state_address: 1/2/3, type: temperature, unit_of_measurement: °F}}", "its unit"),
        ("knx: {light: !include missing.yaml}", "missing.yaml"),
        ("modbus: {type: udp, host: a, port: 1, sensors: {name: X, address: 1}}", "UDP"),
        ("modbus: {host: a, sensors: {name: X, address: 1, slave: !secret unit}}", "secrets.yaml has no unit"),
        ("modbus: {host: a, sensors: {name: X, address: 70000}}", "register"),
        ("modbus: {type: serial, port: /dev/x, parity: Q, sensors: {name: X, address: 1}}", "parity"),
        ("mqtt: {camera: {name: X, topic: a}}", "not supported"),
    ],
)
def test_a_faulty_entity_costs_only_itself(tmp_path: Path, section: str, reason: str) -> None:
    found = imported(tmp_path, f"{section}\nlight: [{{platform: mqtt, name: Good, command_topic: a}}]")
    assert reason in found.left[0]
    assert list(values_of(found, "mqtt.yaml")) == ["home.light.good"]
    assert found.texts.keys().isdisjoint(("knx.yaml", "modbus.yaml"))


def test_entities_have_the_ids_that_home_assistant_gave_them(tmp_path: Path) -> None:
    def known(entity: str, address: str, name: str) -> dict:
        return {"id": entity, "entity_id": entity, "platform": "knx", "unique_id": address, "original_name": name}

    names = ("Hall", "Porch", "Twin", "Twin", "Bøgen Straße")
    lights = ", ".join(f"{{name: {name}, address: 1/0/{number}}}" for number, name in enumerate(names))
    registry = stored(
        "entities",
        known("light.porch", "1/0/0", "Hall") | {"area_id": "out"},
        known("light.twin_2", "1/0/2", "Twin"),
        known("light.twin", "1/0/3", "Twin"),
        known("light.clicked", "knx_es_1", "Clicked"),
    )
    areas = stored("areas", {"id": "out", "name": "Outside"})
    found = imported(tmp_path, f"knx: {{light: [{lights}]}}", entity_registry=registry, area_registry=areas)
    values = values_of(found, "knx.yaml")
    assert [path.split(".")[2] for path in values] == ["porch", "porch_2", "twin_2", "twin", "bogen_strasse"]
    assert values["home.light.porch"]["area"] == "Outside"
    assert found.left == ["knx: light.clicked: it is not in the YAML files"]


@pytest.mark.parametrize(("text", "message"), [(None, "which has configuration.yaml"), ("a: [", "line 1")])
def test_another_folder_is_refused(tmp_path: Path, text: str | None, message: str) -> None:
    with pytest.raises(CliError, match=message):
        read_source(folder_of(tmp_path, {} if text is None else {"configuration.yaml": text}))


def test_the_command_writes_a_house_without_mistakes_or_else_nothing(tmp_path: Path, capsys) -> None:
    house, config = str(tmp_path / "house"), str(sample(tmp_path / "config"))
    assert main(["init", house, "--from", config, "--place", "north"]) == 2
    assert main(["init", house, "--from", str(tmp_path)]) == 2
    assert not Path(house).exists()
    assert main(["init", house, "--from", config, "--zone", "Asia/Tokyo", "--place", "35.7,139.7"]) == 0
    assert "zone: Asia/Tokyo" in Path(house, "house.yaml").read_text()
    assert "lock.door" in Path(house, "import-report.txt").read_text()
    assert main(["init", house, "--from", config]) == 2
    main(["--node", f"unix:{tmp_path}/none", "plan", house])
    assert "has no mistakes" in capsys.readouterr().err


TEXTS = st.text(max_size=12) | st.sampled_from(["1/2/3", "1e3", "5 min", "off", "a #b", "a: b", "12:30", "°C", "0x1"])


@settings(max_examples=40)
@given(
    st.dictionaries(
        TEXTS.filter(lambda key: key != "<<"), TEXTS | st.lists(TEXTS, max_size=12), min_size=1, max_size=4
    ),
    TEXTS,
)
def test_any_text_is_read_back_as_it_was_written(value: dict, title: str) -> None:
    file = File("A heading.")
    file.add("values", "a", value)
    file.add_rule("b", value, None, title)
    assert parse("file", file.text()) == [{"values": {"a": value}, "rules": {"b": value}}]


@pytest.mark.integration
@pytest.mark.timeout(400)
def test_an_imported_house_runs_in_a_simulation(root: Path) -> None:
    machine, house = Machine(root / "a", "house"), root / "house"
    assert "automations: 3" in machine.kv("init", house, "--from", sample(root / "config"))
    with machine.up(house, "--simulate", "--free-ports"), sync.connect(machine.env["KV_NODE"]) as client:
        machine.until("home.binary_sensor.hall_motion", "false")
        machine.until("home.sensor.power", "0")
        machine.kv("set", "--raw", "home.sensor.power", "3")
        machine.kv("set", "--raw", "home.binary_sensor.hall_motion", "true")
        machine.until("home.light.kuche", "true")
        machine.until("home.switch.boost", "true")
        assert client.get("@.sources.home.light.desk.brightness").value["kind"] == "brightness"


TELEGRAMS = [
    ("switch.valve", "true", "1/0/2", DPTBinary(0)),
    ("light.kuche.brightness", "40", "1/2/1", DPTArray(102)),
    ("cover.blind.position", "80", "2/2/1", DPTArray(51)),
    ("cover.blind.tilt", "80", "2/3/1", DPTArray(51)),
    ("cover.blind.move", "true", "2/0/1", DPTBinary(1)),
    ("cover.blind.stop", "true", "2/1/1", DPTBinary(1)),
    ("cover.awning.position", "80", "2/2/2", DPTArray(204)),
    ("cover.awning.move", "true", "2/0/2", DPTBinary(0)),
    ("button.reset", "true", "5/0/2", DPTBinary(0)),
    ("fan.hood.speed", "66", "6/0/1", DPTArray(2)),
    ("select.level", "High", "6/0/2", DPTArray(9)),
]
"""Commands, and what Home Assistant sends for them."""


@pytest.mark.proof
@pytest.mark.timeout(400)
def test_an_imported_house_drives_its_devices_as_home_assistant_did(root: Path) -> None:
    machine, house = Machine(root / "a", "house"), root / "house"
    with Simulated(Installation()) as bus, Server(pump := Unit(holding={1: 25, 2: 0})) as server:

        def sent(address: str, payload: DPTArray | DPTBinary) -> None:
            wait_for(lambda: (address_number(address), payload) in bus.house.telegrams, f"{payload} at {address}")

        machine.kv("init", house, "--from", sample(root / "config", bus.port, int(server.address.split(":")[1])))
        end_trial(house)
        with machine.up(house, "--free-ports"):
            machine.until("home.sensor.power", "2.5")
            for path, value, address, payload in TELEGRAMS:
                machine.kv("set", f"home.{path}", value, code=None)
                sent(address, payload)
            for motion in (False, True):
                bus.say("1/0/9", DPTBinary(motion))
                machine.until("home.binary_sensor.hall_motion", json.dumps(motion))
            sent("1/0/1", DPTBinary(1))
            sent("5/0/1", DPTArray(2))
            wait_for(lambda: pump.holding[2] == 5, "the boost")
