"""``kv modbus import``, on files in the forms of evcc, Home Assistant and MoaT."""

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


def described(tmp_path, kv_here, platform: str, entity: str) -> str:
    given, made = tmp_path / "given.yaml", tmp_path / "made.yaml"
    given.write_text(f"- {platform}: [{{name: x, {entity}}}]", encoding="utf-8")
    done = kv_here("modbus", "import", str(given), "--output", str(made))
    assert done.code == 0, done.err
    return str(made)


@pytest.mark.parametrize(
    ("keys", "command", "raw", "temperature"),
    [
        ("current_temp_scale: 0.1, target_temp_scale: 0.5", "21", 42, (70, "°C")),
        ("scale: 0.1, target_temp_offset: 10", "21", 110, (70, "°C")),
        ("scale: 0.1, temperature_unit: F, min_temp: 50, max_temp: 90", "68", 680, (70, "°F")),
    ],
)
def test_a_setpoint_keeps_its_own_scale_and_unit(kv_here, tmp_path, keys, command, raw, temperature):
    made = described(tmp_path, kv_here, "climates", f"address: 1, target_temp_register: 2, {keys}")
    with Server(unit := Unit(holding={1: 700, 2: 0})) as server:
        assert kv_here("modbus", "write", server.address, "x.setpoint", command, "--device", made).code == 0
        rows = kv_here("modbus", "read", server.address, "--device", made, "--format", "jsonl").lines
    assert unit.holding[2] == raw
    assert [(row["value"], row["unit"]) for row in rows] == [temperature, (float(command), temperature[1])]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("platform", "keys", "table", "on", "off"),
    [
        ("switches", "command_on: 256, command_off: 512, verify: {state_on: 1, state_off: 0}", "holding", 256, 512),
        ("switches", "write_type: coil, command_on: 0, command_off: 1, verify: {input_type: input}", "coil", 0, 1),
        ("switches", "verify: {address: 2, input_type: discrete_input}", "holding", 1, 0),
        ("covers", "state_open: 7", "holding", 7, 0),
        ("covers", "input_type: coil, status_register: 2, state_open: 0, state_closed: 1", "coil", 0, 1),
    ],
)
def test_commands_are_written_as_home_assistant_writes_them(
    kv_here, tmp_path, monkeypatch, platform, keys, table, on, off
):
    monkeypatch.setattr("kvagents.framework.driving.obedience.OBEY_S", 0)  # this unit never shows a state
    made = described(tmp_path, kv_here, platform, f"address: 1, {keys}")
    unit = Unit(holding={1: 0, 2: 0}, coil={1: 0}, input={1: 0}, discrete={2: 0})
    with Server(unit) as server:
        for command, code in (("true", on), ("false", off)):
            kv_here("modbus", "write", server.address, "x", command, "--device", made)
            assert getattr(unit, table)[1] == code


def sensor(keys: str):
    return convert(f"- sensors: [{{name: x, address: 1, {keys}}}, {{name: other, address: 9}}]", "file", {})


@pytest.mark.parametrize(
    ("keys", "missing"),
    [
        ('data_type: uint16, nan_value: "1000"', 1000),
        ('data_type: uint16, nan_value: "FFFF"', 65535),
        ('nan_value: "8000"', [8000, -8000]),
        ("nan_value: 0x8000", -32768),
        ("nan_value: 0xFFFF", None),
        ("data_type: float32, nan_value: -9999", [-9999, 9999]),
    ],
)
def test_nan_value_is_compared_with_the_decoded_number(keys, missing):
    assert sensor(keys).points["x"].get("missing") == missing


@pytest.mark.parametrize(
    "keys",
    ["reverse_order: true", "swap: words", "virtual_count: .nan", "data_type: int16, count: 2", "structure: '>f'"],
)
def test_a_point_goes_with_a_key_that_is_not_understood(keys):
    draft = sensor(keys)
    assert list(draft.points) == ["other"]
    assert [line.partition(":")[0] for line in draft.left_out] == ["x"]


def test_an_evcc_reading_goes_with_its_bit_mask():
    power, soc = "{source: sunspec, value: '103:W'}", "{source: sunspec, value: '103:St', bitmask: 4}"
    draft = convert(f'render: "{{type: custom, power: {power}, soc: {soc}}}"', "file", {})
    assert (list(draft.points), draft.left_out) == (["power"], ["soc: its bitmask cannot be converted"])


def test_yaml_means_what_it_means_to_home_assistant():
    text = """
    a: &a {scale: 2, offset: 3}
    b: &b {scale: 4, data_type: uint16}
    modbus:
      sensors: {<<: *a, <<: *b, name: x, address: 5, address: 010}
    """
    (point,) = convert(text, "file", {}).points.values()
    assert [point[key] for key in ("register", "type", "scale", "offset")] == [8, "u16", 4, 3]


MOAT_METER = """\
dev:
  regs:
    default: {reg_type: h}
    power: {register: 0, type: sint, len: 2, scale: -1, factor: 2, unit: W}
    alarm: {register: 2, reg_type: i, type: invbit}
    ratio: {register: 3, type: int, scale_reg: 7}
    cell:
      repeat: {n: 2, start: 1, offset: 2, data: {volt: {register: 4, type: uint, offset: 10, unit: V}}}
      2: {volt: {scale: 1}}
"""
MOAT_GATEWAY = """\
inc: {meter: {include: meters/small.yaml}}
slots: {fast: {read_delay: 2}}
hosts:
  cellar.lan:
    7:
      ref: !P inc.meter
      dev: {regs: {power: {slot: fast, src: !P a.b, dest: !P a.c}}}
    8: {ref: inc.meter}
"""


def test_a_description_of_moat_reads_a_device(kv_here, tmp_path):
    unit = Unit(holding={0: 0xFF9C, 1: 0xFFFF, 2: 0, 3: 0, 4: 5, 5: 0, 6: 6}, input={2: 4})
    values, told = read(kv_here, tmp_path, MOAT_METER, unit)
    assert values == {"power": (-20, "W"), "alarm": (False, None), "cell.1.volt": (15, "V"), "cell.2.volt": (70, "V")}
    assert told == ["left out: ratio: its scale_reg cannot be converted"]


def test_a_unit_of_a_moat_gateway_has_the_registers_that_it_uses(kv_here, tmp_path):
    gateway = tmp_path / "gateway.yaml"
    gateway.write_text(MOAT_GATEWAY)
    assert "includes meters/small.yaml, which is missing" in kv_here("modbus", "import", str(gateway)).err
    (tmp_path / "meters").mkdir()
    (tmp_path / "meters/small.yaml").write_text(MOAT_METER)
    assert "it has cellar.lan/7, cellar.lan/8" in kv_here("modbus", "import", str(gateway)).err
    (answer,) = kv_here("modbus", "import", str(gateway), "--set", "unit=cellar.lan/7", "--format", "jsonl").lines
    made = answer["description"]
    assert (made["line"], list(made["points"])) == ({"unit_id": 7}, ["power"])
    assert (made["points"]["power"]["interval"], made["points"]["power"]["write"]) == (2, True)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("a: {ref: b, x: {register: 1}}", "ref b: there is no such map"),
        ("a: {b: {ref: a}, x: {register: 1}}", "contains itself"),
        ("a: {repeat: {n: 1000000000, offset: 1, data: {register: 1}}}", "more than 100000 maps"),
        ("a: {repeat: {n: 1001, offset: 1, data: {register: 1}}}", "--set below=PATH; it has a"),
    ],
)
def test_a_faulty_description_of_moat_is_refused(text, message):
    with pytest.raises(DescriptionError, match=message):
        convert(text, "file", {})
