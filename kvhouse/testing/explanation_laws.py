"""Each explanation names the true cause, and the logbook lacks none. Pure; it shares no code with nodes or agents.

A device knows what has moved it: a hand, a loss of power, an obstacle, its limit, its group, or a write.
``causes`` knows why a write was made. An explanation may name any move since the last other value that the house has
surely seen.
"""

from __future__ import annotations

import math
from collections.abc import Iterator
from itertools import pairwise
from operator import attrgetter
from typing import Any, Final, NamedTuple

from .cause_laws import OUTPUTS, _fits
from .causes import ECHO_S, Cause, causes_of, is_confirmed
from .demands import Demands
from .journal import OVERRULED, Journal, Told
from .laws import POLL_S, REACTION_S, ROUNDING_S, _channels, _is_locked
from .mechanism_laws import shut_position
from .routes import Route
from .wiring import Channel, Move

UNKNOWN: Final = "unknown"
_FAIL_SAFE: Final = "fail-safe"
_AGAIN: Final = {"restore", "rule", "hold", "safety rule"}
_NAMES: Final = {
    "set": {"person"},
    "lease": {"person"},
    "hold": {"hold"},
    "release": {"end of a hold", "rule"},
    "end of a hold": {"end of a hold"},
    "rule": {"rule"},
    "time": {"rule"},
    "end of a run": {"rule"},
    "hand-over": {"rule", "safety rule"},
    "interrupted run": {"rule", "restore"},
    "safety rule": {"safety rule"},
    "wall switch against a safety rule": {"safety rule"},
    "end of a safety rule": {"end of a hold"},
    "fail-safe": {_FAIL_SAFE},
    "end of a lease": {"fail-safe without a writer"},
    "held member of a group": {"restore"},
    "power cut": _AGAIN,
    "unnoticed wall switch": _AGAIN,
    "end of the fail-safe": _AGAIN,
    "short stop": {"restore"},
    "outdated host": _AGAIN,
    "return of the newer host": _AGAIN,
}
"""The explanations that are true of each reason for a write. A lost value may come back by a new wish or hold."""
_REQUESTS: Final = ("set", "lease", "hold", "rule", "time", "safety rule")
_MOTORS: Final = ("blind", "door")
_KEEP_RECORDS: Final = ("refuses", "clock", "garbles")
"""The faults that keep no agent from seeing and recording the effect of its write."""
_STORED_S: Final = 120.0
"""A line of the logbook is on the disk and at the other hosts within this time."""
_ONE_TRAVEL_S: Final = 30.0 + REACTION_S
"""A motor or a dimmer that someone moves again within this time may have only one line."""


class _Rest(NamedTuple):
    """A value that an output has kept for long enough to be seen."""

    begin: float
    end: float
    value: Any


def explanations_are_true(journal: Journal) -> Iterator[str]:
    """``kv why`` and the logbook name the cause of each value, unless a fault has hidden it."""
    for told, true in judged(journal):
        if told.cause not in true:
            said = f"{told.reader} explains {told.path} = {told.value} at {told.time:.1f} s by {told.cause}"
            yield f"{said} {told.author}".rstrip() + f", instead of: {', '.join(sorted(true))}"


def changes_are_logged(journal: Journal) -> Iterator[str]:
    """In a healthy house, the logbook has a line for each value at which an output has come to rest."""
    if journal.recorded is None or any(fault.kind == "clock" for fault in journal.faults):
        return
    for channel in _channels(journal, "relay", "setpoint", "blind"):
        lines = sorted((told for told in journal.logbook if told.path == channel.path), key=attrgetter("time"))
        for before, rest in pairwise(_rests(channel, journal.end)):
            if rest.value == before.value or journal.troubles(before.begin, rest.begin + _STORED_S):
                continue
            logged = [told.value for told in lines if before.end - ROUNDING_S <= told.time < rest.end - ROUNDING_S]
            if not logged or not _is_near(channel, rest.value, logged[-1]):
                yield f"the logbook has no line for {channel.path} = {rest.value} at {rest.begin:.1f} s"


def agreement_is_not_overruled(journal: Journal) -> Iterator[str]:
    """In a healthy house, no "off" is shown as overruled at a relay that a safety rule has switched off."""
    for look in journal.looks:
        for told in look.told:
            if told.cause != OVERRULED or told.value is not False or journal.troubles(0, told.time):
                continue
            channel = journal.channels[told.path]
            is_off = not any(channel.between(told.time - REACTION_S, told.time))
            if is_off and _is_locked(journal, channel, 0, told.time) and not journal.trials:
                yield f"{told.reader} calls false overruled at {told.time:.1f} s, although {told.path} is off"


LAWS: Final = (explanations_are_true, changes_are_logged, agreement_is_not_overruled)


def _rests(channel: Channel, end: float) -> Iterator[_Rest]:
    for move, after in pairwise([*channel.moves, Move(end, None, "agent")]):
        may_go_on = channel.role != "relay" and after.cause != "agent"
        if after.time - move.time > (_ONE_TRAVEL_S if may_go_on else REACTION_S):
            yield _Rest(move.time, after.time, move.value)


def _is_near(channel: Channel, true: Any, shown: Any) -> bool:
    if channel.attributes.get("contacts"):
        shut = shut_position(channel)
        return bool((true == shut) == (shown == shut)) or shown not in (0, 100)
    if channel.attributes.get("kind") == "brightness":  # it is reported one step off
        return true in (shown, shown - 1)
    return bool(true == shown)


def judged(journal: Journal) -> Iterator[tuple[Told, set[str]]]:
    """Yield each explanation of an output, with the causes that it may rightly name."""
    all_told = [(told, look.host) for look in journal.looks for told in look.told if told.cause != OVERRULED]
    if not any(fault.kind == "clock" for fault in journal.faults):  # the time of a line is that of its host
        all_told += [(told, "") for told in journal.logbook]
    for channel in _channels(journal, *OUTPUTS):
        own = [(told, host) for told, host in all_told if told.path == channel.path]
        if own and not journal.is_edited(channel.path):
            history = _History(Demands(journal, channel))
            yield from ((told, history.true_of(told, host)) for told, host in own)


class _History:
    """The moves of one output, and their causes."""

    def __init__(self, output: Demands) -> None:
        self._output: Final = output
        self._channel: Final = output.channel
        self._causes: Final = list(causes_of(output))
        moves = [move for move in (*self._channel.moves, *self._channel.ignored) if move.cause != "motor"]
        self._moves: Final = sorted(moves, key=lambda move: move.time)

    def true_of(self, told: Told, host: str) -> set[str]:
        """Return the causes that an explanation may name at a host, which may be cut off from the device's agent."""
        if told.cause == "choice":
            return {"choice"} if self._was_set_manually(told) else {"no such choice"}
        since = self._last_seen_otherwise(told, host)
        true = set()
        for move in self._moves:
            if since <= move.time <= told.time + ROUNDING_S and self._leads_to(move, told.value):
                true |= self.of_move(move, told.author)
        for cause in self._causes:  # a request for the value that a device has already need not reach it
            is_request = cause.why in _REQUESTS and self._is_near(cause.value, told.value)
            if is_request and since <= cause.until and cause.time <= told.time + ROUNDING_S:
                true |= self._names(cause, cause.time, told.author)
        if self._output.may_be_on_trial(since, told.time):
            true.add(UNKNOWN)
        if self._channel.role == "group" or self._channel.path in self._output.journal.derived:
            true.add("members")
        if self._channel.role == "action" and self._output.journal.troubles(0, told.time):
            true.add(UNKNOWN)  # only its last command is known, and that may have failed
        if self._channel.role == "pulse" and not told.value:
            true.add("device")  # it switches itself off
        return true or {UNKNOWN}  # other laws judge a value that the device does not have

    def _leads_to(self, move: Move, value: Any) -> bool:
        if self._channel.role in _MOTORS or self._channel.role in ("pulse", "action"):
            return True
        return self._is_near(move.value, value)

    def _last_seen_otherwise(self, told: Told, host: str) -> float:
        """Return the end of the last other value that the house has surely seen. For a motor, that of its last rest."""
        route = Route.to_device(self._output.journal, self._channel.device, desk=host)
        ends = [-math.inf]
        for move, after in pairwise(self._channel.moves):
            is_seen = min(after.time, told.time) - move.time > REACTION_S and route.is_clear(move.time)
            if is_seen and after.time <= told.time + ROUNDING_S and not self._is_near(move.value, told.value):
                ends.append(after.time)
        if self._channel.role in _MOTORS:  # it is still at rest when it gets its target
            return max((move.time for move in self._moves if move.time <= ends[-1]), default=-math.inf)
        return ends[-1]

    def _is_near(self, true: Any, shown: Any) -> bool:
        return _is_near(self._channel, true, shown)

    def of_move(self, move: Move, rule: str) -> set[str]:
        """Return the explanations that are true of a move. A rule's is true only of the one named `rule`."""
        output = self._output
        faults = output.route.between(move.time, move.time + REACTION_S)
        hidden = {UNKNOWN, "outage"} if any(fault.kind not in _KEEP_RECORDS for fault in faults) else set()
        if move is self._channel.moves[0]:
            return {UNKNOWN}
        if move.cause == "limit":
            return {"limit"} | hidden
        if move.cause == "obstacle":
            return {"device"} | hidden
        if move.cause == "power":
            return {"outage", UNKNOWN} | (set() if output.is_seen_cut(move.time) else {"device"})
        if move.cause == "hand":
            return {"device"} | hidden | self._of_writes_before(move, rule)
        if move.cause == "group":
            return self._of_relatives(move, rule) | hidden
        true = self._of_write(move, rule)
        if faults and all(fault.kind == "stopped" for fault in faults) and "fail-safe at a stop" in true:
            return true
        return true | hidden | ({"device"} if hidden and len(output.hosts) > 1 else set())

    def _of_write(self, write: Move, rule: str) -> set[str]:
        output = self._output
        if "turn" in self._channel.attributes:
            return {"controller"} | self._fail_safes(write.time)
        true = set()
        for cause in self._causes:
            if _fits(output, cause, write):
                true |= self._names(cause, write.time, rule)
        dimmer = output.journal.channels.get(f"{self._channel.path}.brightness")
        if dimmer is None:
            return true
        for dimming in dimmer.writes:
            if dimming.time == write.time:
                true |= _History(Demands(output.journal, dimmer))._of_write(dimming, rule)
        return true

    def _of_writes_before(self, move: Move, rule: str) -> set[str]:
        """A wall switch looks like the answer to a write that is still awaited."""
        true = set()
        for write in self._moves:
            is_awaited = write in self._channel.ignored or move.time - write.time <= ECHO_S + POLL_S
            if write.cause == "agent" and write.time <= move.time and is_awaited:
                true |= {UNKNOWN} | self._of_write(write, rule)
        return true

    def _of_relatives(self, move: Move, rule: str) -> set[str]:
        """Return the causes of the group's move that has switched a member, or the other way round."""
        true = set()
        for other in self._output.beside("relay" if self._channel.role == "group" else "group"):
            for its_move in other.channel.moves:
                if its_move.time == move.time and its_move.cause != "group":
                    true |= _History(other).of_move(its_move, rule)
        return true

    def _names(self, cause: Cause, time: float, rule: str) -> set[str]:
        output = self._output
        names = set(_NAMES[cause.why])
        if _FAIL_SAFE in names:
            return self._fail_safes(time)
        if cause.why == "rule" and not self._may_act(rule, cause):
            return set()
        is_wish_replaced = bool(output.states) and any(command.time < time for command in output.commands)
        if cause.why == "end of a safety rule" and is_wish_replaced:  # by a refused command, so the rule wishes anew
            names.add("rule")
        if not all(route.is_clear(time) for route in output.routes):  # a wish or a hold may go out anew, or late
            if names & {"rule", "end of a hold"}:
                names |= {"rule", "end of a hold", "restore"}
            if "hold" in names:
                names.add("restore")
        return names

    def _may_act(self, rule: str, cause: Cause) -> bool:
        """Return True for the rule of a cause, and for a rival that gets its turn when that one ends."""
        rules = self._output.journal.rules
        named = [entry for number, entry in enumerate(rules, 1) if rule == f"rule{number}"]
        return not named or named[0].input == cause.sensor or named[0].form == "sets"

    def _fail_safes(self, time: float) -> set[str]:
        """Return the reasons for a fail-safe value that the faults at this time allow."""
        faults = self._output.journal.troubles(time, time + REACTION_S)
        stops = [fault for fault in faults if fault.kind == "stopped" and abs(time - fault.begin) <= REACTION_S]
        true = {"fail-safe without a writer"}
        if stops or len(self._output.hosts) > 1:
            true.add("fail-safe at a stop")
        if any(fault.program.startswith("node@") or not fault.program for fault in faults):
            true.add("fail-safe without a node")
        if self._output.may_be_on_trial(time, time):
            true.add("fail-safe in a trial")
        return true

    def _was_set_manually(self, told: Told) -> bool:
        """Return True if a person has chosen a value, and has not surely chosen another one since.

        The value that a safety rule leaves behind counts as a manual change of that rule.
        """
        output = self._output
        if told.author.startswith("rules/") and not told.value:
            return output.may_stay_locked(0, told.time)
        if told.author == "device" or output.channel is not output.main or self._channel.role in _MOTORS:
            return True
        if self._channel.role == "group" or output.beside("group"):
            return True
        for command in reversed([command for command in output.commands if command.time <= told.time]):
            if command.value == told.value:
                return True
            if is_confirmed(output, command) and output.route_of(command).deadline(command.time) < told.time:
                return False
        return False
