"""The laws of a house, judged from what its devices really did. Pure; it shares no code with nodes or agents.

A law excuses what no system could know. Above all, a rule and a person cannot be put in order while a fault keeps them
apart, and an age cannot be judged by a wrong clock.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Iterator
from itertools import pairwise
from typing import Final, NamedTuple

from .journal import Fault, Journal, Rule
from .wiring import Channel, Move

REACTION_S: Final = 8.0
"""The time in which a healthy house notices a change, and acts on it."""
POLL_S: Final = 3.5
"""An input that changes back within this time may go unnoticed."""
COMMAND_AGE_S: Final = 60.0
STALE_AFTER_S: Final = 15.0
"""The age limit of sensors."""
ABSENCE_S: Final = 240.0
"""The time in which readers notice that an agent or its device is gone, whatever the kind of value."""
REPORT_S: Final = {"modbus": 20.0, "knx": 100.0}
"""The time in which an agent reports a device with a sensor that no longer answers."""
ROUNDING_S: Final = 0.01
"""Times are rounded when they are stored."""
TURN_S: Final = 30.0
STILL_S: Final = 15.0
"""The last seconds of a run, in which no output may be written."""
RETRIES: Final = 20
"""The writes that one command or fault may cause."""
DIALS_PER_S: Final = 1.0
REDIALS: Final = 60
"""The quick attempts at the start of one outage, before the pauses have grown."""

Law = Callable[[Journal], Iterator[str]]


class Broken(NamedTuple):
    """A breach of a law."""

    law: str
    text: str

    def __str__(self) -> str:
        return f"{self.law}: {self.text}"


def holds_hold(journal: Journal) -> Iterator[str]:
    """No rule moves an output that a person holds, unless it is a safety rule."""
    for hold in (command for command in journal.commands if command.form == "hold"):
        output = journal.channels.get(hold.path)
        if output is None or not _is_calm_around(journal, hold.time) or not _is_allowed(output, hold.value):
            continue
        later = [one.time for one in journal.commands if one.path == hold.path and one is not hold]
        later += [move.time for move in output.moves if move.cause != "agent"]
        end = min([hold.time + hold.seconds - ROUNDING_S, *(time for time in later if time >= hold.time - REACTION_S)])
        for trial in journal.trials.get(output.path, ()):  # it refuses a hold, and ends one
            end = min(end, trial.begin) if hold.time < trial.end else end
        if _is_locked(journal, output, hold.time - REACTION_S, end) or "fail_safe" in output.attributes:
            continue
        for move in output.writes:
            if hold.time + REACTION_S < move.time < end and move.value != hold.value:
                yield f"{output.path} was held at {hold.time:.1f} s, and moved at {move.time:.1f} s"


def interlocks_hold(journal: Journal) -> Iterator[str]:
    """An output that is locked off is not switched on, and ends off."""
    for _, output, source in _rules(journal, "locked"):
        for edge, after in pairwise([*_edges(source), Move(math.inf, False, "hand")]):
            if edge.value and _is_calm_around(journal, edge.time):
                for move in output.writes:
                    if move.value and edge.time + REACTION_S < move.time < after.time:
                        yield f"{output.path} was locked at {edge.time:.1f} s, and switched on at {move.time:.1f} s"
        # An alarm that speaks while it reaches no host is lost. `readings_survive` judges those that were heard.
        is_heard = source.role != "alarm" or any(look.values.get(source.path) for look in journal.last_looks)
        if source.value and output.value and is_heard:
            yield f"{output.path} is on although {source.path} locks it"


def limits_hold(journal: Journal) -> Iterator[str]:
    """A setpoint gets no number beyond its limits."""
    for output in (one for one in _channels(journal, "setpoint") if one.attributes.get("kind") != "brightness"):
        for move in output.writes:
            if not _is_allowed(output, move.value):
                yield f"{output.path} was set to {move.value} at {move.time:.1f} s, which is beyond its limits"


def delays_last(journal: Journal) -> Iterator[str]:
    """A delay takes its time, whatever the clocks do."""
    for rule, output, source in _rules(journal, "runs"):
        presses = [edge.time for edge in _edges(source) if edge.value]
        for press, after in pairwise([*presses, math.inf]):
            end = press + rule.seconds
            others = [fault for fault in journal.troubles(press, end + REACTION_S) if fault.kind != "clock"]
            if others or after < end + REACTION_S or not _is_calm_around(journal, press, after_s=POLL_S):
                continue
            trials = journal.trials.get(output.path, ())
            if any(trial.begin <= end + REACTION_S and press <= trial.end for trial in trials):
                continue
            is_clear = any(edge.time == press for edge in _clear_edges(source))
            if not is_clear or _is_touched(journal, output, press - REACTION_S):
                continue
            if not all(output.between(press + REACTION_S, end - 1)) or output.at(end + REACTION_S):
                yield f"{output.path} did not run for {rule.seconds:g} s after the press at {press:.1f} s"


def one_controller(journal: Journal) -> Iterator[str]:
    """An output with turns obeys one controller at a time."""
    for output in (one for one in _channels(journal, "relay") if "turn" in one.attributes):
        for edge in _edges(output)[1:]:
            if not journal.troubles(edge.time - TURN_S, edge.time):
                yield f"{output.path} changed to {edge.value} at {edge.time:.1f} s, in a healthy house"


def fresh_is_true(journal: Journal) -> Iterator[str]:
    """A value that is shown as fresh was true a moment ago. In a healthy house, every input is fresh."""
    for look in journal.looks:
        troubles = journal.troubles(look.time - REACTION_S, look.time)
        for channel in _channels(journal, "relay", "setpoint", "contact", "sensor"):
            age_s = _age_limit_s(channel, troubles)
            if channel.attributes.get("kind") == "brightness":  # it is reported one step off
                continue
            if channel.path in look.fresh:
                if look.values.get(channel.path) not in channel.between(look.time - age_s, look.time):
                    shown = look.values.get(channel.path)
                    yield f"{look.host} shows {channel.path} as a fresh {shown} at {look.time:.1f} s, which is wrong"
            elif not troubles and _is_read(journal, channel) and look.time > channel.moves[0].time + STALE_AFTER_S:
                yield f"{look.host} does not show {channel.path} as fresh at {look.time:.1f} s"


def errors_tell(journal: Journal) -> Iterator[str]:
    """A device that stays away has an open error. Once faults end, only failed commands and clocks have one."""
    for look in journal.looks:
        troubles = journal.troubles(look.time, look.time)
        for device in {channel.device for channel in _channels(journal, "sensor")}:
            kind = journal.kinds[device]
            away = [one for one in troubles if one.kind == "off" and one.end > look.time and device in one.places]
            is_due = away and look.time - away[0].begin > REPORT_S.get(kind, ABSENCE_S)
            is_reported = any(path.startswith(f"{kind}.{device}") for path in look.errors)
            if is_due and not is_reported and all(device in one.places for one in troubles):
                yield f"{look.host} shows no error at {look.time:.1f} s, although {device} is off"
    for path, text in journal.looks[-1].errors.items() if journal.looks else ():
        is_of_command = path.endswith((".command", ".clock")) or text.startswith(("late: ", "missed: "))
        if text.startswith("unseen: ") and journal.faults:  # it stays open for an hour after a gap
            continue
        if text.startswith("not_moved: ") and _has_unmoved_door(journal, text):
            continue
        if text.startswith("left: ") and journal.names_edited_door(text):
            continue
        if not is_of_command or not (journal.faults or _channels(journal, "setpoint")):
            yield f"{path} is still open: {text}"


def _has_unmoved_door(journal: Journal, error: str) -> bool:
    """Return True if an error names a door whose rule is active, and was held, outranked or hindered by a fault."""
    if journal.names_edited_door(error):
        return True
    rules = [(door, sensor) for _, door, sensor in _rules(journal, "closes", "pulses", "sets") if door.path in error]
    for door, sensor in rules:
        if sensor.value:
            began = _edges(sensor)[-1].time
            is_commanded = any(command.path == door.path for command in journal.commands)
            if is_commanded or len(rules) > 1 or journal.troubles(began, began + REACTION_S):
                return True
    return False


def counters_grow(journal: Journal) -> Iterator[str]:
    """A counter goes back only with a new card, and invents no pulses. In a healthy house, it misses none."""
    for channel in _channels(journal, "counter"):
        highest: dict[str, tuple[float, float]] = {}
        for look in (look for look in journal.looks if channel.path in look.values):
            shown = look.values[channel.path]
            since, least = highest.get(look.host, (0.0, 0))
            if any(host == look.host and since < time < look.time for time, host in journal.cards):
                least = 0
            if not journal.troubles(0, look.time):
                least = max(least, channel.at(look.time - REACTION_S))
            if not least <= shown <= channel.at(look.time):
                yield f"{look.host} shows {channel.path} = {shown} at {look.time:.1f} s, not {least} or a little more"
            highest[look.host] = look.time, shown


def retries_end(journal: Journal) -> Iterator[str]:
    """Writes and connection attempts are bounded, and writes end."""
    reasons = 1 + len(journal.commands) + len(journal.faults)
    reasons += sum(move.cause == "hand" for channel in journal.channels.values() for move in channel.moves)
    for output in _channels(journal, "relay", "action", "setpoint"):
        if output.attributes.keys() & {"repeat", "turn"}:
            continue
        if len(output.writes) > RETRIES * reasons:
            yield f"{output.path} was written {len(output.writes)} times"
        elif any(move.time > journal.end - STILL_S for move in output.writes):
            yield f"{output.path} is still being written at {output.writes[-1].time:.1f} s"
    for program, count in journal.dials.items():
        outages = sum(
            fault.kind == "loud cut" and program.partition("@")[2] in fault.places for fault in journal.faults
        )
        if "@" in program and count > RETRIES + REDIALS * outages + DIALS_PER_S * journal.end:
            yield f"{program} has dialled {count} times in {journal.end:.0f} s"


LAWS: Final[tuple[Law, ...]] = (
    holds_hold,
    interlocks_hold,
    limits_hold,
    delays_last,
    one_controller,
    fresh_is_true,
    errors_tell,
    counters_grow,
    retries_end,
)


def broken_laws(journal: Journal, more: Iterable[Law] = ()) -> list[Broken]:
    """Return the first breach of each law, including `more` laws."""
    return first_breaches(journal, (*LAWS, *more))


def first_breaches(journal: Journal, laws: Iterable[Law]) -> list[Broken]:
    """Return the first breach of each of these laws."""
    return [Broken(law.__name__, text) for law in laws if (text := next(law(journal), None))]


def _channels(journal: Journal, *roles: str) -> list[Channel]:
    return [channel for channel in journal.channels.values() if channel.role in roles]


def _rules(journal: Journal, *forms: str) -> list[tuple[Rule, Channel, Channel]]:
    """Return the rules of these forms, once for each output that hears them, with that output and the input."""
    return [
        (rule, output, journal.channels[rule.input])
        for rule in journal.rules
        if rule.form in forms
        for output in _listeners(journal, journal.channels[rule.output])
    ]


def _listeners(journal: Journal, output: Channel) -> list[Channel]:
    """Return the outputs that take their commands from the same path as this one."""
    src = output.attributes.get("src")
    return [one for one in journal.channels.values() if one is output or (src and one.attributes.get("src") == src)]


def _edges(channel: Channel) -> list[Move]:
    return [move for before, move in pairwise(channel.moves) if move.value != before.value]


def _clear_edges(channel: Channel) -> list[Move]:
    """Return the edges that polling cannot miss."""
    edges = _edges(channel)
    return [edge for edge in edges if all(other is edge or abs(other.time - edge.time) > POLL_S for other in edges)]


def _is_allowed(output: Channel, value: float) -> bool:
    low, high = output.attributes.get("min", -math.inf), output.attributes.get("max", math.inf)
    return output.role != "setpoint" or bool(low <= value <= high)


def _is_read(journal: Journal, channel: Channel) -> bool:
    """Return False for the outputs that may have no value before their first command."""
    return channel.role != "relay" and journal.kinds[channel.device] != "ocpp"


def _is_calm_around(journal: Journal, time: float, after_s: float = REACTION_S) -> bool:
    return not journal.troubles(time - REACTION_S, time + after_s)


def _is_locked(journal: Journal, output: Channel, begin: float, end: float | None = None) -> bool:
    locks = [source for _, target, source in _rules(journal, "locked") if target is output]
    return any(any(source.between(begin, end or begin)) for source in locks)


def _is_touched(journal: Journal, output: Channel, since: float) -> bool:
    """Return whether a person has operated an output since a time, or held it until then."""
    paths = {one.path for one in _listeners(journal, output)}
    is_commanded = any(
        one.path in paths and _may_act_until(journal, one.time) + one.seconds >= since for one in journal.commands
    )
    return is_commanded or any(
        move.cause == "hand" and _may_act_until(journal, move.time) >= since for move in output.moves
    )


def _may_act_until(journal: Journal, time: float) -> float:
    """Return the time by which the whole house knows of something that happened at `time`."""
    end = time + REACTION_S
    while (later := max((fault.recovered for fault in journal.troubles(time, end)), default=end)) > end:
        end = later
    return end


def _sides_at(journal: Journal, output: Channel, time: float, until: float | None = None) -> int:
    """Return the number of hosts that may rightly act on one cause: those that reach the device, but not each other."""
    cuts = [
        fault.places
        for fault in journal.faults
        if fault.kind.endswith("cut") and fault.begin - REACTION_S <= (until or time) and time <= fault.end + REACTION_S
    ]
    reaching = {host for host in journal.hosts_of.get(output.device, ()) if {host, output.device} not in cuts}
    return max(len({host for pair in cuts if pair <= reaching for host in pair}), 1)


def _age_limit_s(channel: Channel, troubles: list[Fault]) -> float:
    if not troubles:
        return REACTION_S
    if any(fault.kind == "clock" for fault in troubles):
        return math.inf
    return STALE_AFTER_S + REACTION_S if channel.role == "sensor" else ABSENCE_S
