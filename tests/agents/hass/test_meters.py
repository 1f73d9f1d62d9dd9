"""A meter that takes commands is a number, and also a sensor for the Energy dashboard."""

from datetime import UTC, datetime

import pytest

from kvagents.hass.changes import next_step
from kvagents.hass.devices import MOST
from kvagents.hass.messages import DEVICE, messages_of, read_message
from tests.agents.hass.fake_hass import FakeHass
from tests.agents.hass.house import P, show, source


def meter(kind="energy", *, is_settable=True):
    return {"home.grid.total": source(kind, "home.grid.total.set" if is_settable else None, stale_after=60)}


@pytest.mark.parametrize("kind", ["energy", "gas", "water"])
def test_a_settable_meter_keeps_its_number_and_has_the_sensor_of_any_meter(kind):
    (device,) = show(meter(kind))
    (read_only,) = show(meter(kind, is_settable=False))
    number, sensor = device.entities
    assert (number.key, number.platform, number.config["uniq_id"]) == ("total", "number", "kv_home.grid.total")
    assert number.config["cmd_t"] == "kv/home/grid/total/set"
    assert number.config["max"] > 2**32  # a total in Wh
    assert sensor.config == read_only.entities[0].config
    assert sensor.config["stat_cla"] == "total_increasing"
    assert len(device.values) == 1


@pytest.mark.parametrize("kind", ["count", "current", "setpoint"])
def test_other_numbers_get_no_sensor(kind):
    (device,) = show(meter(kind))
    assert [entity.platform for entity in device.entities] == ["number"]


def test_the_sensor_takes_no_other_values_key():
    (device,) = show(meter() | {"home.grid.total.reading": source("energy")})
    assert len({entity.key for entity in device.entities}) == 3


def test_sensors_displace_no_number_from_a_full_device():
    (device,) = show({f"home.grid.m{n}": source("energy", f"home.grid.m{n}.set") for n in range(MOST - 1)})
    assert (len(device.values), len(device.entities)) == (MOST - 1, MOST)


@pytest.mark.parametrize("form", [DEVICE, "component"])
def test_the_sensor_outlasts_changes_of_set(form):
    hass = FakeHass()
    shown = {}
    for is_settable, platforms in ((False, {"sensor"}), (True, {"sensor", "number"}), (False, {"sensor"})):
        wanted = messages_of(show(meter(is_settable=is_settable)), "homeassistant", form=form)
        for _ in range(3):
            step = next_step(shown, wanted, (), datetime(2030, 1, 1, tzinfo=UTC))
            for topic, payload in step.messages.items():
                hass.receive(topic, payload or "")
                shown.pop(topic, None)
                if payload:
                    shown[topic] = read_message(P("mqtt") / topic.split("/"), payload)
        assert hass.registry == {(platform, "kv_home.grid.total") for platform in platforms}
    assert not hass.complaints
