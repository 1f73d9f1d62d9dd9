"""``kv modbus import``, on files in the forms of evcc and Home Assistant."""

from __future__ import annotations

import pytest

from kvagents.modbus.descriptions import DescriptionError
from kvagents.modbus.importing.convert import convert
from tests.agents.modbus.counterparts import Server, Unit

EVCC = """\
template: roof-box
params:
  - {name: usage, choice: [grid, pv]}
  - {name: modbus, choice: [rs485], baudrate: 4800, comset: 8E1}
  - {name: strings, default: 2}
  - {name: reserve}
render: |
  type: custom
  {{- if eq .usage "grid" }}
  power:
    source: modbus
    {{- include "modbus" . | indent 2 }}
    connectdelay: 10ms
    register: {address: 0x0A, type: input, decode: int32s}
    scale: -1
  energy:
    source: go
  {{- else }}
  power:
    source: calc
    add:
    - source: modbus
      {{- include "modbus" . | indent 4 }}
      register: {address: 20, type: holding, decode: uint16nan}
      scale: 0.5
    {{- if or (eq .strings "2") (not .strings) }}
    - source: modbus
      {{- include "modbus" . | indent 4 }}
      register: {address: 21, type: holding, decode: uint16nan}
    {{- end }}
  curtail:
    value: -{{ .reserve }} # %
    scale: {{ divf .reserve 3 }}
  {{- end }}
"""
HASS = """\
homeassistant: {packages: !include_dir_named packages}
modbus:
  - name: pump
    type: tcp
    host: !secret pump
    delay: 0
    sensors:
      - {name: Vorlauf Küche, address: 1, scale: 0.1, precision: 1, device_class: temperature, unit_of_measurement: °C}
      - {name: Total, address: 2, data_type: uint32, swap: word, device_class: energy, unit_of_measurement: Wh}
      - {name: Absent, address: 4, nan_value: "0x8000", virtual_count: 1}
      - {name: Half, address: 6, data_type: float16}
      - {name: Faulty, address: 70000}
    binary_sensors:
      - {name: Running, address: 3, input_type: discrete_input, icon: mdi:fan}
    switches:
      - {name: Boost, address: 8, write_type: holdings, command_on: 5, verify: }
    climates:
      - {name: Hall, address: 1, scale: 0.1, target_temp_register: 9}
"""


def read(kv_here, tmp_path, text: str, unit: Unit, encoding: str = "utf-8"):
    given, made = tmp_path / "given.yaml", tmp_path / "made.yaml"
    given.write_bytes(text.replace("\n", "\r\n").encode(encoding))
    done = kv_here("modbus", "import", str(given), "--output", str(made))
    assert done.code == 0, done.err
    assert "File exists" in kv_here("modbus", "import", str(given), "--output", str(made)).err
    with Server(unit) as server:
        rows = kv_here("modbus", "read", server.address, "--device", str(made), "--format", "jsonl").lines
    return {row["point"]: (row["value"], row["unit"]) for row in rows}, done.err.splitlines()


@pytest.mark.parametrize(("strings", "power"), [((100, 7), 57), ((100, 0xFFFF), 50), ((0xFFFF, 0xFFFF), None)])
def test_an_evcc_template_reads_a_device(kv_here, tmp_path, strings, power):
    unit = Unit(input={10: 0xFF38, 11: 0xFFFF}, holding=dict(enumerate(strings, 20)))
    values, told = read(kv_here, tmp_path, EVCC, unit)
    assert values == {"grid.power": (200, "W"), "pv.power": (power, "W")}
    assert told == [
        "left out: grid.energy: the source go is not supported",
        "left out: pv.curtail: only readings are converted",
    ]


def test_parameters_choose_a_part_of_a_template():
    draft = convert(EVCC, "t", {"usage": "pv", "strings": "1", "id": "7"})
    assert draft.line == {"unit_id": 7, "baud": 4800, "parity": "E", "stop_bits": 1}
    assert (list(draft.groups["computed"]["read"]), list(draft.groups["computed"]["values"])) == (["r1"], ["power"])


@pytest.mark.parametrize("encoding", ["utf-8-sig", "cp1252"])
def test_a_hub_of_home_assistant_reads_a_device(kv_here, tmp_path, encoding):
    unit = Unit(holding={1: 215, 2: 1, 3: 2, 4: 0x8000, 5: 3, 8: 5, 9: 200}, discrete={3: 1})
    values, told = read(kv_here, tmp_path, HASS, unit, encoding)
    assert values == {
        "vorlauf_küche": (21.5, "°C"),
        "total": (0x20001, "Wh"),
        "absent": (None, None),
        "absent_1": (3, None),
        "running": (True, None),
        "boost": (True, None),
        "hall.temperature": (21.5, "°C"),
        "hall.setpoint": (20, "°C"),
    }
    assert [line.split(": ")[1] for line in told] == ["Half", "Faulty", "Running"]


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("just text", "expected a meter template"),
        ("a: [", "line 1"),
        ("modbus: !include modbus.yaml", "import the file that it names"),
        ("- {name: a}\n- {name: b}", "--set hub=NAME; it has a, b"),
        ("render: 'type: mbmd'", "in evcc's driver mbmd"),
        ("render: '{{ range .x }}{{ end }}'", "range }} is not supported"),
        ("render: '{{ if semver .x }}{{ end }}'", "semver .x }} is not supported"),
        ("render: '{type: custom, power: &a {source: cached, value: *a}}'", "a value that contains it"),
    ],
)
def test_other_files_are_refused_with_the_cause(text, message):
    with pytest.raises(DescriptionError, match=message):
        convert(text, "file", {})


def test_a_unit_that_is_a_secret_is_left_to_the_user():
    units = ("!secret inverter", "!secret inverter", "!secret other", "200")
    sensors = "".join(f"  - {{name: s{n}, address: {n}, slave: {unit} }}\n" for n, unit in enumerate(units))
    draft = convert(f"- delay: 2\n  timeout: !secret wait\n  sensors:\n{sensors}", "file", {})
    assert {path: point.get("unit_id") for path, point in draft.points.items()} == {"s0": None, "s1": None, "s3": 200}
    assert draft.line == {"connect_delay": 2}
    assert [line.split(":")[0] for line in draft.left_out] == ["the connection", "the unit ID", "s2"]
