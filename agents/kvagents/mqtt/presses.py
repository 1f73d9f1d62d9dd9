"""Tells a message that someone has just caused from one that repeats a state. Pure.

This only matters for a value that goes to a command path. MQTT does not say why a message was sent, so its form
decides. A remote sends the bare value, or Zigbee2MQTT's ``action``. A switch retains its position, or sends it among
other fields, also when only one of those has changed.
"""

from __future__ import annotations

from typing import Any, Final

from kvagents.framework import Report
from kvagents.mqtt.config import TopicValue
from kvagents.mqtt.fields import parsed
from kvnode.client import Change, EventItem

_ACTION: Final = "action"
_STATE_FIELDS: Final = ("state", "power", "output")
"""The beginnings of the fields in which Zigbee2MQTT, Tasmota and Shelly report a switch."""
_SENSOR_KINDS: Final = ("open", "motion", "presence", "leak", "smoke", "problem", "running")


def report_of(message: Change | EventItem, payload: Any, spec: TopicValue) -> Report:
    """Classify a message that has just been published."""
    if isinstance(message, Change):  # a bridge gets the retained messages again when it connects
        return Report.STATE if message.author.startswith("bridge/") else Report.CHANGE
    is_sensor = spec.input is not None and spec.input.kind in _SENSOR_KINDS
    name = str(spec.field[-1]).lower() if spec.field else ""
    if name == _ACTION or (spec.template is None and not _has_other_fields(payload, spec)):
        return Report.CHANGE if is_sensor else Report.PRESS
    return Report.STATE if is_sensor or name.startswith(_STATE_FIELDS) else Report.CHANGE


def _has_other_fields(payload: Any, spec: TopicValue) -> bool:
    if not spec.field:
        return False
    try:
        return len(parsed(payload)) > 1
    except (ValueError, TypeError, RecursionError):  # reading the value reports that
        return False
