"""Configuration that is valid, and wrong in relation to something else."""

from __future__ import annotations

import json

import pytest

from kvagents.framework.running.start_options import warn_of_options
from kvhouse.files.compiling import compile_house
from kvhouse.files.folder import merge
from kvhouse.planning.checks import check

VALUES = "values: {home.hall.temp: {kind: temperature}, home.hall.lamp: {kind: light}}"
GPIO = "gpio: {chip: c}, gpio.house.a: "
METER = "modbus: {host: meter.example, device: eastron-sdm630, dest: home.meter"
ADOPTING = "mqtt.house.all: {adopt: 'z/#', dest: home}"


def warnings_of(agents):
    return check(compile_house(merge({"house.yaml": f"{VALUES}\nagents: {{{agents}}}"}))).warnings


@pytest.mark.parametrize(
    ("agents", "expected"),
    [
        (GPIO + "{line: 1, mode: write, src: a.b, renew_within: 5}", "renew_within: has no effect without fail_safe"),
        (GPIO + "{line: 1, mode: count, dest: a.b, rate_scale: 5}", "rate_scale: has no effect without rate"),
        (GPIO + "{line: 1, mode: write, src: a.b, t_on: 5}", "t_on: has no effect without mode: oneshot or pulse"),
        (GPIO + "{line: 1, dest: a.b, fail_safe: false}", "fail_safe: has no effect without src"),
        (GPIO + "{dest: a.b}", "dest: has no effect without line"),
        ("mqtt.house.a: {adopt_device: a, dest: a.b, fail_safe: false}", "no effect beside adopt or adopt_device"),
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
        ("series.house.a: {keep: 30d}", "keep: has no effect"),
        ("job.house.a: {program: a, interval: 60, where: nowhere}", "where: there is no host nowhere"),
        ("series: {pattern: home.hal.#}", "no value matches home.hal.#; did you mean home.hall?"),
        ("series: {pattern: home.hall}", "write home.hall.#"),
        ("homekit: {exclude: [home.hall.*]}", "is not a wildcard"),
        ("homekit: {doors: home.gate}", "doors: nothing provides home.gate"),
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
        "series: {pattern: [home.+.temp, mqtt.#]}",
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
def test_the_commands_on_a_tree_agree(node, kv_here):
    def kv(*words):
        return kv_here("--node", node.address, *words)

    node.start()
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
        ("agent.gpio.a.pump", "renew_within=1min", "has no effect without fail_safe"),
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
