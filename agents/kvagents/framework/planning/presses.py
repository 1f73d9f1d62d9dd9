"""Tells which reports of an input are commands for another device. Pure; times are monotonic seconds.

An input may write straight to a *command path*, as a wall button with ``dest: home.fan.set`` does. What it writes there
is an event, so only a *press* may be written: a report by which someone asks for something now. The position in which
a switch is found, a retained message and a heartbeat would undo every command that was given since the last press.
"""

from __future__ import annotations

import math
from enum import Enum, auto
from typing import Any, Final

from kvagents.framework.planning.attributes import Input
from kvagents.framework.planning.deadband import Filter, Written
from kvagents.framework.planning.output_rules import DEFAULT_COMMAND_AGE_S
from kvnode.core.path import Path
from kvnode.model.kinds import kinds

SET: Final = "set"
SWITCHED_KINDS: Final = ("switch", "light", "fan", "lock", "move")
DIALLED_KINDS: Final = ("setpoint", "brightness", "colour_temp", "cover", "percent")
"""The numbers that people choose. All others are measured."""
_OTHER: Final = object()


class Report(Enum):
    """The origin of a reported value, as far as the agent knows it."""

    STATE = auto()
    """The present state, polled or pushed. It is a press if it differs from an earlier report."""
    STORED = auto()
    """A state of unknown age, such as a retained message or the answer to a read request. It is never a press."""
    CHANGE = auto()
    """A state that the device has just sent by itself. It is a press unless it repeats the last report."""
    PRESS = auto()
    """A message that the device sends for each press."""


def is_named_for_commands(path: Path) -> bool:
    """Return True for a path such as ``home.fan.set`` or ``home.set.fan``."""
    return SET in path


def may_command(input: Input) -> bool:
    """Return True if an input gives commands, provided that some point takes its commands at the input's ``dest``.

    An output can also follow a reading, as a display follows a thermometer. So at a path without ``set`` in it, a
    sensor's value stays a reading, and an event stays an event.
    """
    if input.set is not None:
        return input.dest[-1:] == (SET,)
    if is_named_for_commands(input.dest):
        return True
    is_plain = input.kind is None and input.unit is None and input.stale_after_s is None
    return not input.is_event and (is_plain or input.kind in SWITCHED_KINDS)


def _measures(input: Input) -> bool:
    kind = kinds().get(input.kind or "")
    if kind is None:
        return input.unit is not None
    return kind.type == "number" and kind.name not in DIALLED_KINDS


class Presses:
    """Picks the presses from the reports of one input.

    A measurement has no presses. A device that takes one as its command, such as a valve that is given the room's
    temperature, gets each current reading that passes the input's filter.
    """

    def __init__(self, input: Input) -> None:
        self._is_event: Final = input.is_event
        self._measures: Final = _measures(input)
        self._filter: Final = input.filter if self._measures else Filter(input.filter.delta, math.inf)
        self._baseline: Written | None = None
        """The report from which a state must differ. Those within ``delta`` of it do not replace it."""
        self._heard_at = -math.inf

    def take(self, value: Any, report: Report, now: float, *, was_lost: bool) -> bool:
        """Return True if a report is a press. The device `was_lost` if it has been out of reach since its last one."""
        is_unwatched = self._baseline is None or (was_lost and now - self._heard_at > DEFAULT_COMMAND_AGE_S)
        is_news = self._filter.wants(value, now, self._baseline)
        self._heard_at = now
        if is_news:
            self._baseline = Written(value, now)
        if report is Report.STORED:
            return False
        if report is Report.PRESS or self._is_event:
            return True
        if report is Report.STATE and is_unwatched and not self._measures:
            return False
        return is_news

    def take_other(self, now: float) -> None:
        """Note a report that has no value in the tree, such as the release of a button that its ``table`` lacks."""
        self._heard_at = now
        self._baseline = Written(_OTHER, now)
