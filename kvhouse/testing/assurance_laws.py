"""The law that compares what kvnode says with what its devices do. Pure.

docs/internals/laws.md lists the assurances. The law reads them as a person does: from outcomes, warnings and errors.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Any, Final

from .journal import Journal
from .laws import REACTION_S
from .wallbox import LOOK_S
from .wiring import Channel

_STAYS: Final = re.compile(r"(\S+) stays (on|off|at -?\d+(?:\.\d+)?)")
_AT_THE_OLD_ADDRESS: Final = "at the old address"
_LEVELS: Final = ("relay", "setpoint")


def assurances_hold(journal: Journal) -> Iterator[str]:
    """Whatever kvnode asserts of a device is true of that device."""
    yield from _false_outcomes(journal)
    yield from _false_warnings(journal)
    yield from _false_holds(journal)
    yield from _false_all_clears(journal)


def _has_value(output: Channel, value: Any, begin: float, end: float) -> bool:
    tolerance = 1 if output.attributes.get("kind") == "brightness" else 0
    return any(abs(real - value) <= tolerance for real in output.between(begin, end))


def _false_outcomes(journal: Journal) -> Iterator[str]:
    """``done`` means that the device had the value by the time of that answer."""
    done = [command for command, outcome in journal.answers if outcome == "done"]
    for command in (*done, *journal.acknowledged_holds):
        output = journal.channels.get(command.path)
        if output is None or output.role not in _LEVELS:
            continue
        sampling_s = LOOK_S if journal.kinds[output.device] == "ocpp" else 0.0
        if not _has_value(output, command.value, command.time, journal.answered_at[command.time] + sampling_s):
            yield f"{output.path} = {command.value} was called done at {command.time:.1f} s, but never arrived"


def _false_warnings(journal: Journal) -> Iterator[str]:
    """A device that "stays" at a value keeps it until the next edit, or until something else has a say."""
    first_seen: dict[str, float] = {}
    for look in journal.looks:
        for text in look.errors.values():
            first_seen.setdefault(text, look.time)
    said = [(time, text) for time, warnings in journal.edits for text in warnings]
    for time, text in [*said, *((time, text) for text, time in first_seen.items())]:
        for path, words in _STAYS.findall(text):
            output = journal.channels.get(path)
            if _AT_THE_OLD_ADDRESS in text:
                output = journal.replaced.get(time, output)
            if output is None:
                continue
            value = float(words.removeprefix("at ")) if words.startswith("at ") else words == "on"
            if set(output.between(time, _left_alone_until(journal, output, time))) != {value}:
                yield f'"{path} stays {words}" was said at {time:.1f} s, but it did not'


def _left_alone_until(journal: Journal, output: Channel, since: float) -> float:
    """Return the last moment before an edit, a person, a power cut or a rule that still runs may move an output."""
    times = [time for time, _ in journal.edits] + journal.pauses_end
    times += [version.time for versions in journal.versions.values() for version in versions]
    times += [command.time for command in journal.commands if command.path == output.path]
    times += [move.time for move in output.moves if move.cause in ("hand", "power", "group")]
    for rule in journal.rules:
        if rule.output == output.path:
            times += [move.time for move in journal.channels[rule.input].moves]
    return min([journal.end, *(time - 0.001 for time in times if time > since)])


def _false_holds(journal: Journal) -> Iterator[str]:
    """A device has the value at which ``kv holds`` lists it, unless an error is open or a fault has yet to show."""
    for look in journal.looks:
        begin = look.time - REACTION_S
        end = look.time + REACTION_S
        faults = [fault for fault in journal.troubles(begin, end) if not fault.program.startswith("rules/")]
        has_error = any(not path.startswith("rules.") or "not_held" in text for path, text in look.errors.items())
        if faults or has_error:
            continue
        for path, value in look.holds.items():
            output = journal.channels.get(path)
            if output is not None and output.role in _LEVELS and not _has_value(output, value, begin, end):
                yield f"{look.host} lists {path} as held at {value} at {look.time:.1f} s, but it is not"


def _false_all_clears(journal: Journal) -> Iterator[str]:
    """An alarm that is ``fresh`` shows its last report, if the broker and its node were there to take that."""
    for alarm in journal.channels.values():
        if alarm.role != "alarm":
            continue
        for look in journal.looks:
            reports = [move for move in alarm.moves if move.time < look.time - REACTION_S]
            if alarm.path not in look.fresh or not reports:
                continue
            faults = journal.troubles(reports[-1].time, look.time)
            was_taken = all(fault.program.startswith(("mqtt/", "rules/")) for fault in faults)
            is_running = all(fault.end < look.time - REACTION_S for fault in faults)
            if was_taken and is_running and look.values[alarm.path] not in alarm.between(reports[-1].time, look.time):
                yield f"{look.host} shows {alarm.path} as a fresh {look.values[alarm.path]} at {look.time:.1f} s"


LAWS: Final = (assurances_hold,)
