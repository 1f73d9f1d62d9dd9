"""Configuration that is valid, and wrong in relation to something else."""

from __future__ import annotations

import json

import pytest

from kvagents.framework.running.start_options import warn_of_options
from kvhouse.files.compiling import compile_house
from kvhouse.files.folder import merge
from kvhouse.planning.checks import check
from kvnode.testing.processes import NodeProcess

VALUES = "values: {home.hall.temp: {kind: temperature}, home.hall.lamp: {kind: light}}"
GPIO = "gpio: {chip: c}, gpio.house.a: "
METER = "modbus: {host: meter.example, device: eastron-sdm630, dest: home.meter"
ADOPTING = "mqtt.house.all: {adopt: 'z/#', dest: home}"
MQTT = "mqtt.house.a: {topic: t, dest: a.b, "
COIL = "modbus: {host: m.example, register_type: coil}, modbus.house.a: {register: 1, src: a.b}, modbus.house.b: "
RULE = "rules.house.a: {while: home.hall.temp < 20, "
SERIAL = "modbus.house.a: {port: /dev/ttyS9, register: 1, dest: a.b, "
TEXT = "modbus: {host: m.example, order: dcba}, modbus.house.a: {register: 1, dest: a.b, type: text, "
BOILER = (
    "heat: {dest: home.heat, outside: home.hall.temp}, heat.house.floor: {type: circuit, at: home.floor}, "
    "heat.house.boiler: {type: boiler, at: home.boiler, "
)
MAIL = "notify.house.a: {mail: a@m.example, smtp: 'm.example:465', "


@pytest.fixture
def node(tmp_path):
    process = NodeProcess("n", tmp_path)
    process.start()
    yield process
    process.kill()


def warnings_of(agents):
    return check(compile_house(merge({"house.yaml": f"{VALUES}\nagents: {{{agents}}}"}))).warnings


@pytest.mark.parametrize(
    ("agents", "expected"),
    [
        (GPIO + "{line: 1, mode: write, src: a.b, renew_within: 5}", "renew_within: applies only with fail_safe"),
        (GPIO + "{line: 1, mode: count, dest: a.b, rate_scale: 5}", "rate_scale: applies only with rate"),
        (GPIO + "{line: 1, mode: write, src: a.b, t_on: 5}", "t_on: applies only with mode: oneshot or mode: pulse"),
        (GPIO + "{line: 1, dest: a.b, fail_safe: false}", "fail_safe: applies only with src"),
        (GPIO + "{dest: a.b}", "dest: applies only with line"),
        ("mqtt.house.a: {adopt_device: a, dest: a.b, fail_safe: false}", "itself has adopt or adopt_device"),
        (METER + ", home: nowhere}", "home: there is no node nowhere"),
        (METER + ", points: powr}", "points: the device has no point powr; did you mean power?"),
        (METER + "}, modbus.house.powr: {delta: 5}", "the device has no point powr"),
        (GPIO + "{line: 1, dest: a.b}, gpio.house.b: {line: 1, dest: a.c}", "uses this line too"),
        (GPIO + "{line: 1, mode: count, dest: a.b, rate: a.b}", "two of its values go to a.b"),
        (GPIO + "{line: 1, mode: count, dest: a.b, kind: power, unit: kWh}", "kWh is not a unit of power"),
        (METER + ", interval: 60, stale_after: 30}", "stale_after: is less than interval: 60"),
        ("http: {url: 'http://a.example', dest: a.b, interval: 1h, stale_after: 90}", "is less than interval: 1h"),
        ("knx: {host: k.example, address: 1/2/3, dpt: '1.001', kind: power, dest: a.b}", "cannot carry a value in W"),
        (GPIO + "{line: 1, dest: home/door}", "did you mean home.door?"),
        ("mqtt.house.a: {adopt: 'z/*', dest: home}", "is not a wildcard"),
        ("notify.house.a: {ntfy: 'https://n.example/t', events: home.notfy}", "messages go to home.notify"),
        (MQTT + "template: '{{ value_json.t'}", "the template is not valid"),
        (MQTT + "template: '{{ value | flaot }}'}", "did you mean float?"),
        (MQTT + "template: '{{ payload.t }}'}", "there is no name payload"),
        (MQTT + "template: value_json.t}", "plain text"),
        (MQTT + "src: true, command_topic: c, command_template: '{{ value_json }}'}", "no name value_json"),
        ("mqtt.house.a: {dest: a.b, entity: {platform: sensor, state_topic: t, value_template: '{{'}}", "not valid"),
        (MQTT + "field: value_json.t}", "is not a field"),
        (MQTT + "available: 'a/*'}", "is not a wildcard"),
        ("http: {url: 'http://a.example/{date}', dest: a.b}", "{date} is not a placeholder"),
        (COIL + "{register: 1, src: a.c}", "sets the same output"),
        (COIL + "{register: 2, src: a/c}", "did you mean a.c?"),
        (COIL + "{register: 2, dest: a.c, kind: power}", "cannot carry a value in W"),
        (GPIO + "{line: 1, dest: a.b, kind: energy}", "mode: read is on or off"),
        (GPIO + "{line: 1, dest: a.b, mode: count, interval: 60, stale_after: 30}", "is less than interval"),
        (GPIO + "{line: 1, dest: 'a.#'}", "not a pattern"),
        (RULE + "until: home.hall.temp > 18, do: {home.hall.lamp: true}}", "swap the limits"),
        (RULE + "do: {event: {home.bell: 'It is {home.hall.temp}'}}}", "is sent as it is"),
        (RULE + "do: {event: {home.bell: {template: 'It is {{ home.hall.temp'}}}}", "{{ without }}"),
        (SERIAL + "baud: 960}", "did you mean 9600?"),
        (SERIAL + "baud: 9600}, modbus.house.b: {port: /dev/ttyS9, register: 2, dest: a.c}", "with baud: 9600"),
        (SERIAL + "src: true, expr: value / 10, inverse: value / 10}", "must undo expr"),
        (MAIL + "security: starttls}", "port 465 takes tls"),
        ("knx.house.a: {host: k.example, light: {switch: 1/0/1, brightness: 1/0/1}, dest: a.b}", "another type"),
        ("series.house.a: {keep: 30d}", "keep: applies only in"),
        ("job.house.a: {program: a, interval: 60, where: nowhere}", "where: there is no host nowhere"),
        ("series: {pattern: home.hal.#}", "no value matches home.hal.#; did you mean home.hall?"),
        ("series: {pattern: home.hall}", "write home.hall.#"),
        ("homekit: {exclude: [home.hall.*]}", "is not a wildcard"),
        ("homekit: {doors: home.hal.lmap}", "doors: nothing provides home.hal.lmap; did you mean home.hall.lamp?"),
        ("series: {pattern: home.+.tmp, record: false}", "did you mean home.hall.temp?"),
        ("series: {pattern: hall.#, record: false}", "did you mean home.hall?"),
        ("series: {pattern: home/hall/#}", "did you mean home.hall.#?"),
        (f"series: {{pattern: [{', '.join(f'home.room{n}.#' for n in range(50))}, home.hal.#]}}", "home.hall?"),
        ("job.house.a: {program: a, interval: 60, where: house.lan}", "there is no host house.lan"),
        (SERIAL + "src: true, flash: true, repeat: 30}", "repeat: with flash: true"),
        (TEXT + "length: 4}", "a text does not inherit order: dcba"),
        (BOILER + "rest: 10}", "rest: a bare 10 means seconds; write 10min"),
        (ADOPTING + ", homekit: {exclude: home.hall.lampe}", "did you mean home.hall.lamp?"),
        ("cal.house.a: {zone: UTC, steps: [{set: home.hall.lmap}]}", "did you mean home.hall.lamp?"),
        (
            "satellite: {port: tcp, driver: adc}, satellite.house.a: {pin: 1, dest: a.b}, "
            "satellite.house.b: {pin: 2, dest: a.b}",
            "writes a.b too",
        ),
    ],
)
def test_a_mistake_gets_a_warning(agents, expected):
    warnings = warnings_of(agents)
    assert warnings
    assert all(expected in warning for warning in warnings)


@pytest.mark.parametrize(
    "agents",
    [
        GPIO + "{line: 1, mode: write, src: a.b, renew_within: 5, fail_safe: false}",
        GPIO + "{renew_within: 5}, gpio.house.a.b: {line: 1, mode: write, src: a.b, fail_safe: false}",
        GPIO + "{fail_safe: false}, gpio.house.a.b: {line: 1, mode: write, src: a.b, renew_within: 5}",
        GPIO + "{line: 1, dest: a.b, rate_scale: 5, enabled: false}",
        GPIO + "{line: 1, dest: a.b, restore: false}",
        METER + ", points: power.#, home: house}, modbus.house.power: {delta: 5}",
        ADOPTING + ", homekit: {doors: home.gate, exclude: [home.cellar.#, home.hall.lamp2]}",
        MQTT + "template: '{% for x in value_json %}{{ float(x) + loop.index + y | default(0) }}{% endfor %}'}",
        MQTT + "template: pressed}",
        "http: {url: 'http://a.example/{today}?query={power}', dest: a.b}",
        COIL + "{register: 1, unit_id: 2, src: a.c}",
        GPIO + "{line: 1, dest: a.b, kind: power, expr: 2000 if value else 0}",
        GPIO + "{interval: 60, dest: a}, gpio.house.a.b: {line: 1, mode: count}, "
        "gpio.house.a.c: {line: 2, stale_after: 30}",
        RULE + "until: home.hall.temp >= 20, do: {event: {home.bell: {template: '{{home.hall.temp}}'}}}}",
        SERIAL + "baud: 14400, src: true, expr: 100 - value, inverse: 100 - value}",
        MAIL + "security: tls}",
        "series: {pattern: [home.+.temp, mqtt.#]}",
        "series: {pattern: home.#}, series.house.private: {pattern: [home.people.#, home.+.camera], record: false}",
        "homekit: {doors: home.gate, exclude: home.cellar.#}",
        SERIAL + "src: true, flash: false, repeat: 30}",
        TEXT + "length: 4, order: abcd}",
        TEXT.replace("dcba", "cdab") + "length: 4}",
        BOILER + "rest: 10s, min_run: 600}",
    ],
)
def test_a_sound_configuration_gets_none(agents):
    assert warnings_of(agents) == []


def test_an_option_that_names_nothing_is_logged(caplog):
    warn_of_options("agent-rules", {"zone": "Europe/Berlin"})
    warn_of_options("agent-rules", {"zone": "Berlin"})
    (message,) = caplog.messages
    assert message.startswith("--zone: there is no time zone 'Berlin'")


@pytest.mark.integration
def test_commands_warn_of_what_they_load_or_cannot_find(node, kv_here, tmp_path):
    def warned(line):
        done = kv_here("--node", node.address, *line.split())
        assert done.code == 0
        return done.err

    file = tmp_path / "entries.yaml"
    file.write_text("home.hall.temp: 20\nagent.gpio.attic.door: {chip: c, line: 1, dest: home.door}")
    assert warned(f"load {file}") == ""
    file.write_text("agent.gpio.attic.a: {chip: c, line: 2, dest: home.a, t_on: 5}\nagent.gpio.attic.b: {lnie: 3}")
    refused, idle = warned(f"load {file}").splitlines()
    assert "lnie: unknown key" in refused
    assert "t_on: applies only with" in idle
    for command, right, wrong, message in (
        ("dump", "home.hall.temp", "home.hal", "did you mean home.hall?"),
        ("history", "home.hall.temp", "home.hall.tmp", "did you mean home.hall.temp?"),
        ("hass unexpose", "home.hall.temp", "home.hall.tmp", "did you mean home.hall.temp?"),
        ("holds", "home.hall", "home/hall", "dots separate"),
        ("errors list", "gpio.attic.door", "gpio.atic", "did you mean gpio.attic?"),
        ("errors list", "node", "home.hall", "no agent or error is called home.hall"),
        ("hass expose home.x --options a,b --kind", "choice", "power", "--options does not fit power"),
    ):
        assert warned(f"{command} {right}") == ""
        assert message in warned(f"{command} {wrong}")
    assert "did you mean home.hall?" in kv_here("--node", node.address, "uses", "home.hal").err


@pytest.mark.integration
def test_the_doctor_names_an_output_that_follows_a_switch(node, kv_here):
    def advice_with(switch):
        kv_here("--node", node.address, "set", "agent.gpio.a.switch", json.dumps({"chip": "c", "line": 2, **switch}))
        lamp = {"chip": "c", "line": 1, "mode": "write", "dest": "home.lamp", "src": switch["dest"]}
        kv_here("--node", node.address, "set", "agent.gpio.a.lamp", json.dumps(lamp))
        findings = json.loads(kv_here("--node", node.address, "doctor", "--format", "json").out)
        return [(row["severity"], row["way_out"]) for row in findings if "position" in row["what"]]

    assert advice_with({"dest": "home.switch"}) == [
        ("info", "if it should, give agent.gpio.a.switch the kind running or open")
    ]
    assert advice_with({"dest": "home.switch", "kind": "running"}) == []
    assert advice_with({"dest": "home.lamp.set"}) == []


@pytest.mark.integration
def test_the_commands_on_a_tree_agree(node, kv_here):
    def kv(*words):
        return kv_here("--node", node.address, *words)

    kv("set", "home.hall.temp", "20")
    assert "did you mean home?" in kv("set", "agent.series.a", '{"pattern": "hom.#"}').err
    entries = {
        "agent.gpio.a.pump": {"chip": "c", "line": 1, "mode": "write", "src": "home.pump"},
        "agent.gpio.a.door": {"chip": "c", "line": 2, "dest": "home.door", "stale_after": "2 h"},
        "agent.mqtt.a.gate": {"topic": "gate", "dest": "home.gate"},
        "agent.rules.a.warm": {"while": "home.hall.temp > 25", "do": {"home.fan": True}},
        "agent.pid.a.hall": {"input": "home.hall.temp", "goal": 20, "output": "home.pump", "kp": 1},
    }
    for path, entry in entries.items():
        assert kv("set", path, json.dumps(entry)).err == ""
    for path, change, warning in (
        ("agent.gpio.a.pump", "renew_within=1min", "applies only with fail_safe"),
        ("agent.mqtt.a.gate", "dest=home.door", "agent.gpio.a.door writes home.door too"),
        ("agent.pid.a.hall", "input=home.hall.tmp", "nothing provides home.hall.tmp; did you mean home.hall.temp?"),
        ("agent.rules.a.warm", "while=home.hal.temp > 25", "nothing provides home.hal.temp; did you mean"),
        ("agent.gpio.a", "home=nowhere", "there is no node nowhere"),
    ):
        edited = kv("edit", path, change)
        checked = kv("agent", "check", *path.split(".")[1:3])
        assert (edited.code, checked.code) == (0, 0)
        assert warning in edited.err
        assert warning in checked.out
        assert warning in kv("doctor", "--format", "json").out
    assert "did you mean off?" in kv("edit", "agent.gpio.a.pump", "fail_safe=of").err


@pytest.mark.integration
def test_an_import_warns_like_an_edit(node, kv_here, tmp_path):
    file = tmp_path / "entries.csv"
    entry = json.dumps({"chip": "c", "line": 1, "mode": "write", "src": "home.pump", "renew_within": 5})
    file.write_text(f"path\tvalue\nagent.gpio.a.pump\t{entry}\n")
    imported = kv_here("--node", node.address, "import", "csv", str(file))
    assert imported.code == 0
    assert "renew_within: applies only with fail_safe" in imported.err


@pytest.mark.integration
def test_one_check_names_each_typo_once(node, kv_here):
    def kv(*words):
        return kv_here("--node", node.address, *words)

    kv("set", "home.hall.temp", "20")
    kv("set", "home.hall.lamp", "false")
    rule = {"while": "home.hall.tmp > 25 and home.guests", "do": {"home.hall.lmap": True, "home.fan": True}}
    kv("set", "agent.rules.a.warm", json.dumps(rule))
    checked = kv("agent", "check", "rules", "a", "--format", "json")
    assert checked.err == ""
    assert [row["message"] for row in checked.json] == [
        "nothing provides home.hall.tmp; did you mean home.hall.temp?",
        "nothing provides home.hall.lmap; did you mean home.hall.lamp?",
    ]
    assert kv("doctor", "--format", "json").out.count("nothing provides") == 2


def test_a_job_needs_a_host_with_a_job_agent():
    def warnings(where):
        house = {
            "hosts": {"attic": {"job": {}}, "cellar": {}},
            "agents": {"job.house.a": {"program": "a", "interval": 60, "where": where}},
        }
        return check(compile_house(merge({"house.yaml": json.dumps(house)}))).warnings

    assert warnings("attic") == []
    assert "cellar has no job agent" in warnings("cellar")[0]
