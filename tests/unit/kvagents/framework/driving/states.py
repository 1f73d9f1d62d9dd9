"""Parts in given states, for the modules that only judge them."""

from __future__ import annotations

from dataclasses import replace
from datetime import timedelta

from kvagents.framework.driving.commands import Command, Record
from kvagents.framework.driving.machine import DeviceMachine
from kvagents.framework.driving.parts import Delivery, SharedWrite
from kvagents.framework.driving.target import Cause, Target
from kvnode.model.holds import Mark, is_automatic
from tests.unit.kvagents.framework.driving.bench import RULE, T0, traits

SECOND = timedelta(seconds=1)
WISH = f"{RULE} [wish]"
SWITCH = traits("on", "switch")
LIGHT = traits("on", "light")
BRIGHTNESS = traits("brightness", "brightness")
BLIND = traits("on", "cover")
DOOR = traits("on", "cover", opens_a_way=True)
GATE_RELAY = traits("on", "switch", opens_a_way=True)
LOCK = traits("on", "lock")
THERMOSTAT = traits("on", "setpoint")
NUMBER = traits("on", "power")
BUTTON = traits("on", "button", is_action=True)
MOVE = traits("move", "move", is_action=True)
STOP = traits("stop", is_action=True)
TILT = traits("tilt", "percent")


def with_rules(described, **rules):
    return replace(described, rules=replace(described.rules, **rules))


def command(value, author="eva", dot="1", *, at_s=0, lease_s=None):
    return Command(value, T0 + at_s * SECOND, dot, author, Mark.of(author), is_automatic(author), lease_s)


def device_of(*described, record=None):
    """A device whose bindings have caught up at the time 0, and its parts."""
    device = DeviceMachine(lambda: 0.0)
    device.tick(0.0, T0)
    parts = [device.start(one.src, one, record or Record()) for one in described]
    for part in parts:
        device.impose(part, None)
        part.binding.catch_up()
    return device, *parts


def part_of(described, reported=None):
    _, part = device_of(described)
    part.reports.value = reported
    return part


def delivery_of(value, cause=Cause.COMMAND, order=None, **fields):
    return Delivery(Target(value, cause, order, is_due=False), value, cause, order, **fields)


def shared(described, value, cause=Cause.COMMAND, order=None):
    return SharedWrite(described, delivery_of(value, cause, order))
