"""The laws between a command and its device. Pure; like :mod:`.laws`, it shares no code with nodes or agents."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from typing import Final

from .journal import Journal
from .laws import COMMAND_AGE_S, POLL_S, REACTION_S, _channels, _clear_edges, _edges, _is_calm_around, _rules
from .wiring import Channel

RESEND_S: Final = 25.0
"""The time in which a value gets through a bad radio."""
LATE_S: Final = 2 * COMMAND_AGE_S + 3 * REACTION_S
"""The age at which a rule's command cannot act any more: it may wait for a node, and then for its device."""


def lamps_are_whole(journal: Journal) -> Iterator[str]:
    """No rule dims a lamp that is held, or one that it switches off in the same step."""
    for _, lamp, source in _rules(journal, "follows"):
        dimmer = journal.channels.get(f"{lamp.path}.brightness")
        for move in [] if dimmer is None else dimmer.writes:
            touches = [one.time for one in lamp.moves if one.cause != "agent" and one.time <= move.time]
            orders = [one for one in journal.commands if one.path == lamp.path and one.time <= move.time]
            last = orders[-1] if orders and orders[-1].time > touches[-1] else None
            is_held = last is not None and last.form == "hold" and REACTION_S < move.time - last.time < last.seconds
            is_dark = not any(source.between(move.time - REACTION_S, move.time))
            if (is_held or is_dark) and not journal.troubles(last.time if last else 0, move.time):
                yield f"{lamp.path} was dimmed at {move.time:.1f} s, although it was to be off"


def wishes_arrive(journal: Journal) -> Iterator[str]:
    """A wish gets through a radio that loses, delays or repeats messages."""
    for _, output, source in _rules(journal, "follows"):
        for edge in _clear_edges(source):
            begin, end = edge.time - REACTION_S, edge.time + RESEND_S
            is_only_radio = {fault.kind for fault in journal.troubles(begin, end)} == {"radio"}
            is_alone = len(set(source.between(edge.time, end))) == 1 and not _is_touched_in(journal, output, begin, end)
            if is_only_radio and is_alone and edge.value not in output.between(edge.time, end):
                yield f"{output.path} did not follow its rule at {edge.time:.1f} s"


def failed_is_final(journal: Journal) -> Iterator[str]:
    """An action or a lock does not act on a command that has failed. Any other relay does so for its age limit only."""
    for command, outcome in journal.answers:
        output = journal.channels.get(command.path)
        if outcome not in ("failed", "expired") or output is None:
            continue
        is_final = output.role == "action" or _is_lock(output)
        if not is_final and not _takes_only_commands(journal, output):
            continue
        last_try = command.time + (POLL_S if is_final else COMMAND_AGE_S + REACTION_S)
        others = [one.time for one in journal.commands if one.path == output.path and one is not command]
        others += [edge.time for _, to, source in _rules(journal, "fires") if to is output for edge in _edges(source)]
        for move in output.writes:
            is_explained = any(0 <= move.time - time <= LATE_S for time in others)
            if move.time > last_try and move.value == command.value and not is_explained:
                yield f"{output.path} acted at {move.time:.1f} s on the command that failed at {command.time:.1f} s"


def slow_is_not_failed(journal: Journal) -> Iterator[str]:
    """In a healthy house, neither a slow lock nor a dimmer that rounds has an error, or is sent a value twice."""
    for output in _channels(journal, "relay", "setpoint"):
        if not (_is_lock(output) or output.attributes.get("kind") == "brightness"):
            continue
        for command, outcome in journal.answers:
            if command.path == output.path and outcome == "failed" and _is_calm_around(journal, command.time):
                yield f"the command to {output.path} at {command.time:.1f} s has failed"
        until = min((fault.begin for fault in journal.faults), default=journal.end)
        causes = sum(one.time < until for one in journal.commands) + sum(
            edge.time < until for _, _, source in _rules(journal, "follows", "glows") for edge in _edges(source)
        )
        if sum(move.time < until for move in output.writes) > causes + len(_rules(journal, "unlocks")):
            yield f"{output.path} was sent a value again in a healthy house"


def commands_are_not_writes(journal: Journal) -> Iterator[str]:
    """A command for a part that a device lacks is refused."""
    for command, outcome in journal.answers:
        is_lacking = command.path not in journal.channels and command.path.rpartition(".")[0] in journal.channels
        if is_lacking and _is_calm_around(journal, command.time):
            yield f"the command to {command.path}, which does not exist, was {outcome}"


def one_cause_one_error(journal: Journal) -> Iterator[str]:
    """A device that is offline has one error, however many points and failed commands it has."""
    for look in journal.looks:
        causes = Counter(text for text in look.errors.values() if text.startswith("offline: "))
        for text, count in causes.items():
            if count > 1:
                yield f"{look.host} shows {count} errors at {look.time:.1f} s for one cause: {text}"


LAWS: Final = (
    lamps_are_whole,
    wishes_arrive,
    failed_is_final,
    slow_is_not_failed,
    commands_are_not_writes,
    one_cause_one_error,
)


def _is_lock(output: Channel) -> bool:
    return output.attributes.get("kind") == "lock"


def _takes_only_commands(journal: Journal, output: Channel) -> bool:
    """Return True for a relay that no rule, hold or fail-safe value can set, in a house whose clocks are right."""
    is_ruled = any(rule.output == output.path for rule in journal.rules)
    is_held = any(one.path == output.path and one.form != "set" for one in journal.commands)
    is_timed = all(fault.kind != "clock" for fault in journal.faults)
    return output.role == "relay" and not output.attributes and is_timed and not is_ruled and not is_held


def _is_touched_in(journal: Journal, output: Channel, begin: float, end: float) -> bool:
    """Return True if a person has operated an output between two times, or held it then."""
    is_commanded = any(
        one.path == output.path and begin <= one.time + one.seconds and one.time <= end for one in journal.commands
    )
    return is_commanded or any(move.cause == "hand" and begin <= move.time <= end for move in output.moves)
