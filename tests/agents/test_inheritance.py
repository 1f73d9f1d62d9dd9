"""What a point takes from its device's entry: only what means something for its type, and never another's fault."""

from __future__ import annotations

import pytest

from kvagents.framework import NOTHING, Config, Input, Output
from kvagents.gpio.agent import Gpio
from kvagents.knx.agent import Knx
from kvagents.modbus.agent import Modbus
from kvagents.mqtt.agent import Mqtt
from kvagents.onewire.agent import OneWire
from kvagents.wago.agent import Wago
from kvnode.core.path import Path

ROOT = Path.parse("agent.x.t")
NUMERIC = {"scale": 0.5, "offset": 3, "digits": 1}
SWITCHES = [
    (Gpio, {"chip": "c"}, {"line": 1, "mode": "write"}),
    (Wago, {"host": "h"}, {"card": 1, "channel": 1, "mode": "write"}),
    (Knx, {"host": "h"}, {"address": "1/1/1", "dpt": "1.001"}),
    (Modbus, {"host": "h", "type": "f32"}, {"register": 1, "register_type": "coil"}),
    (Modbus, {"host": "h", "type": "s16"}, {"register": 1, "bit": 3}),
    (Modbus, {"host": "h"}, {"register": 1, "kind": "switch"}),
    (OneWire, {"server": "h:4304"}, {"device": "29.67452301EF00", "attr": "PIO.1"}),
    (Mqtt, {}, {"topic": "a", "command_topic": "a/set", "kind": "switch"}),
]


def planned(kind, device, **points):
    return kind().plan(Config(ROOT, {ROOT: device, **{ROOT / (name,): one for name, one in points.items()}}))


def flows(kind, device, point):
    plan = planned(kind, device, point={"dest": "home.point", "src": True, **point})
    assert not plan.problems
    return [flow for spec in plan.bindings.values() for flow in kind().flows(spec) if flow is not None]


@pytest.mark.parametrize(("kind", "device", "point"), SWITCHES)
def test_a_switch_is_not_scaled_with_the_numbers_of_its_device(kind, device, point):
    found = flows(kind, device | NUMERIC, point)
    assert {flow.converter.to_device(True) for flow in found if isinstance(flow, Output)} == {True}
    assert all(flow.converter.to_tree(False) is False for flow in found)


def test_numbers_inherit_the_conversion_and_a_table_of_texts_does_not():
    def reading(point):
        [found] = [flow for flow in flows(Modbus, {"host": "h", **NUMERIC}, point) if isinstance(flow, Input)]
        return found.converter.to_tree(2)

    assert reading({"register": 1}) == 4
    assert reading({"register": 1, "table": {2: "heating"}}) == "heating"
    assert reading({"register": 1, "kind": "switch", "expr": "value > 3", "inverse": "value"}) is True


def test_a_coil_has_no_range_no_scale_factor_and_no_mark_for_missing():
    device = {"host": "h", "dest": "home", "src": True, "min": 5, "scale_register": 9, "missing": 0}
    plan = planned(Modbus, device, number={"register": 1}, coil={"register": 1, "register_type": "coil"})
    coil, number = (plan.bindings[ROOT / (name,)] for name in ("coil", "number"))
    assert (coil.range, coil.factor, coil.missing) == ((None, None), None, ())
    assert (number.range, number.factor.address, number.missing) == ((5, None), 9, (0,))


@pytest.mark.parametrize(
    ("kind", "device", "point"),
    [(Gpio, {"chip": "c"}, {"line": 1}), (Wago, {"host": "h"}, {"card": 1, "channel": 1})],
)
def test_the_fail_safe_value_of_relays_does_not_reset_the_meter_beside_them(kind, device, point):
    relays = {"fail_safe": 0, "restore": True, "repeat": 60}
    [preset] = [flow for flow in flows(kind, device | relays, point | {"mode": "count"}) if isinstance(flow, Output)]
    assert (preset.rules.fail_safe, preset.rules.restore, preset.rules.repeat_s) == (NOTHING, False, None)


def test_what_one_point_cannot_use_is_its_own_error_while_another_works():
    device = {"chip": "c", "dest": "home", "mode": "write"}
    plan = planned(Gpio, device, lamp={"line": 1, "src": True}, door={"line": 2})
    [problem] = plan.problems
    assert (problem.path, list(plan.bindings)) == (ROOT / ("door",), [ROOT / ("lamp",)])
    assert f"inherited from {ROOT}" in problem.message
