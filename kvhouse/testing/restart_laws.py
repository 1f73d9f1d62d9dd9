"""A restart puts back what it took. Pure; it shares no code with nodes or agents.

An *interruption* is an orderly stop of programs, until the last of them is back, or an edit that has no bearing on any
output. These laws judge one that no other fault is near, and the outputs that nothing else may have moved meanwhile.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final, NamedTuple

from .journal import Command, Journal
from .laws import REACTION_S, ROUNDING_S, _channels
from .wiring import Channel

SOON_S: Final = 60.0
"""An agent that is back within this time restores its outputs."""
MARGIN_S: Final = 10.0
"""The time that stopping and starting may add to an absence, or take from it."""
SETTLE_S: Final = 25.0
"""The time after a return in which devices reconnect, and get their values."""


class _Interruption(NamedTuple):
    begin: float
    end: float
    programs: frozenset[str]
    """The programs that were stopped. An edit has none."""

    @property
    def settled(self) -> float:
        """The time by which all outputs have their values."""
        return self.end + SETTLE_S

    def stops_agent_of(self, journal: Journal, output: Channel) -> bool:
        """Return True if it includes all instances of an output's agent."""
        agent = f"{journal.kinds[output.device]}/{output.device}"
        return all(f"{agent}@{host}" in self.programs for host in journal.hosts_of[output.device])


def restarts_put_back(journal: Journal) -> Iterator[str]:
    """After an unrelated edit, or a stop of less than a minute, each output is as before, or as commanded since.

    Meanwhile it takes no value but that and its fail-safe value.
    """
    for interruption in _interruptions(journal):
        if interruption.end - interruption.begin > SOON_S - MARGIN_S:
            continue
        for output in _quiet_outputs(journal, interruption):
            commands = _commands(journal, output, interruption.begin, interruption.settled)
            if any(command.form != "set" or command.time > interruption.end for command in commands):
                continue
            before = output.at(interruption.begin - ROUNDING_S)  # the fail-safe value may be sent at once
            wanted = commands[-1].value if commands else before
            allowed = {before, output.attributes.get("fail_safe"), *(command.value for command in commands)}
            what = "restart" if interruption.programs else "edit"
            if output.at(interruption.settled) != wanted:
                yield f"{output.path} is not {wanted} after the {what} at {interruption.begin:.1f} s"
            elif not allowed.issuperset(output.between(interruption.begin, interruption.settled)):
                yield f"{output.path} made a detour in the {what} at {interruption.begin:.1f} s"


def late_returns_stay_safe(journal: Journal) -> Iterator[str]:
    """An agent that was stopped for over a minute leaves the fail-safe value, unless a rule or a hold wants another."""
    for interruption in _interruptions(journal):
        if interruption.end - interruption.begin < SOON_S + MARGIN_S:
            continue
        for output in _quiet_outputs(journal, interruption):
            if output.attributes.keys() != {"fail_safe"} or not interruption.stops_agent_of(journal, output):
                continue
            is_commanded = bool(_commands(journal, output, interruption.begin, interruption.settled))
            if is_commanded or _sensors(journal, output) or _is_held(journal, output, interruption.settled):
                continue
            values = output.between(interruption.begin + MARGIN_S, interruption.settled)
            if set(values) != {output.attributes["fail_safe"]}:
                yield f"{output.path} did not keep its fail-safe value after the stop at {interruption.begin:.1f} s"


LAWS: Final = (restarts_put_back, late_returns_stay_safe)


def _interruptions(journal: Journal) -> Iterator[_Interruption]:
    for time in journal.unrelated_edits:
        edit = _Interruption(time, time, frozenset())
        if edit.settled <= journal.end and not journal.troubles(time, edit.settled):
            yield edit
    for begin, stopped_at in journal.stops:
        faults = [fault for fault in journal.faults if fault.kind == "stopped" and begin <= fault.begin <= stopped_at]
        if not faults:  # it was stopped already
            continue
        stop = _Interruption(begin, max(fault.end for fault in faults), frozenset(fault.program for fault in faults))
        is_alone = all(fault in faults for fault in journal.troubles(begin, stop.settled))
        has_agent = any(not program.startswith(("node@", "broker/")) for program in stop.programs)
        if stop.settled <= journal.end and is_alone and has_agent and not _has_edit(journal, stop):
            yield stop


def _has_edit(journal: Journal, stop: _Interruption) -> bool:
    times = [time for time, _ in journal.edits]
    times += [version.time for versions in journal.versions.values() for version in versions]
    return any(stop.begin - REACTION_S <= time <= stop.settled for time in times)


def _quiet_outputs(journal: Journal, interruption: _Interruption) -> Iterator[Channel]:
    """Yield the outputs that no timer, controller, wall switch or input has had a reason to move."""
    begin = interruption.begin - REACTION_S
    end = interruption.settled
    for output in _channels(journal, "relay", "setpoint"):
        if not _is_untimed(journal, output):
            continue
        earlier = _commands(journal, output, 0, interruption.begin)
        if any(begin <= command.time + command.seconds <= end for command in earlier):
            continue
        moves = [move for channel in (output, *_sensors(journal, output)) for move in channel.moves]
        if not any(move.cause != "agent" and begin <= move.time <= end for move in moves):
            yield output


def _is_untimed(journal: Journal, output: Channel) -> bool:
    """Return True if only commands to the output itself, and the states of inputs, decide its value."""
    if output.attributes.keys() & {"turn", "src", "kind"} or output.path in journal.trials:
        return False
    if output.path in journal.rests or journal.kinds[output.device] == "ocpp":
        return False
    if _channels(journal, "group") or f"{output.path}.brightness" in journal.channels:
        return False
    timed = [rule.output for rule in journal.rules if rule.seconds]
    timed += [version.output for versions in journal.versions.values() for version in versions if version.seconds]
    return output.path not in timed


def _sensors(journal: Journal, output: Channel) -> list[Channel]:
    """Return the inputs of an output's rules. One whose rule the laws cannot read may depend on any contact."""
    if output.path in journal.orphaned_at:
        return _channels(journal, "contact")
    paths = [rule.input for rule in journal.rules if rule.output == output.path]
    paths += [term.path for rule in journal.conditions if rule.output == output.path for term in rule.terms]
    for source, versions in journal.versions.items():
        if any(version.output == output.path for version in versions):
            paths.append(source)
    return [journal.history_of(path) for path in paths]


def _commands(journal: Journal, output: Channel, begin: float, end: float) -> list[Command]:
    return [command for command in journal.commands if command.path == output.path and begin <= command.time <= end]


def _is_held(journal: Journal, output: Channel, time: float) -> bool:
    return any(command.time + command.seconds > time for command in _commands(journal, output, 0, time))
