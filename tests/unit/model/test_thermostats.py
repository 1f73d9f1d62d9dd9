"""The mode decides between two setpoints, and the model picks neither of two parts that it cannot tell apart."""

from __future__ import annotations

import pytest

from kvnode.model.device_model import find_devices
from tests.unit.model.test_devices import P, house

HALL = P("home.hall")
RANGE = ("setpoint_low", "setpoint_high")


def thermostat(*setpoints: str, is_declared: bool = True, has_mode: bool = True):
    values = {f"home.hall.{name}": "setpoint" for name in setpoints} | {"home.hall.temperature": "temperature"}
    if has_mode:
        values["home.hall.mode"] = "climate"
    if is_declared:
        return house(values, path="home.hall", type="climate")
    return house(values, {"home.hall": {"type": "climate"}})


@pytest.mark.parametrize("is_declared", [True, False])
@pytest.mark.parametrize(
    ("setpoints", "mode", "meant"),
    [
        (RANGE, "heat", "setpoint_low"),
        (RANGE, "cool", "setpoint_high"),
        (("heating_setpoint", "cooling_setpoint"), "heat", "heating_setpoint"),
        ((*RANGE, "away"), "heat", "setpoint_low"),
        ((*RANGE, "setpoint"), "cool", "setpoint"),
        (("heating_setpoint",), "auto", "heating_setpoint"),
        (("setpoint", "away"), "auto", "setpoint"),
    ],
)
def test_a_number_goes_to_the_setpoint_of_the_mode(setpoints, mode, meant, is_declared):
    points = thermostat(*setpoints, is_declared=is_declared)
    assert points.commanded(HALL, 21, mode) == points.commanded(HALL / "setpoint", 21, mode) == HALL / meant
    assert points.commanded(HALL, "off", mode) == HALL / "mode"


@pytest.mark.parametrize("has_mode", [True, False])
@pytest.mark.parametrize("is_declared", [True, False])
@pytest.mark.parametrize(
    ("setpoints", "mode"),
    [(RANGE, "auto"), (RANGE, "off"), (RANGE, None), ((*RANGE, "setpoint"), "heat_cool"), (("day", "night"), "heat")],
)
def test_a_number_that_could_mean_two_setpoints_is_refused(setpoints, mode, is_declared, has_mode):
    points = thermostat(*setpoints, is_declared=is_declared, has_mode=has_mode)
    assert points.commanded(HALL, 21, mode) == HALL
    assert all(f"home.hall.{name}" in points.misdirected(HALL, mode) for name in setpoints[:2])


@pytest.mark.parametrize(
    ("type", "kind", "part"),
    [("light", "brightness", "brightness"), ("cover", "cover", "position"), ("fan", "percent", "speed")],
)
def test_neither_of_two_parts_of_one_kind_is_picked(type, kind, part):
    def device(*names: str):
        values = {f"home.hall.{name}": {"kind": kind, "set": HALL / name / "set"} for name in names}
        return house(values, path="home.hall", type=type)

    assert device("upper").commanded(HALL / part, 50) == HALL / "upper"
    points = device("upper", "lower")
    assert find_devices(points)[HALL].part(part) is None
    for path in (HALL, HALL / part):
        assert points.commanded(path, 50) == path
        assert points.misdirected(path)
