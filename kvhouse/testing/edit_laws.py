"""The laws of a rule that is edited while it runs. Pure; it shares no code with nodes or agents.

A small model follows the versions of each rule, its input and the wall switches, and lists the changes that the outputs
should make. They must make just these. The only faults that it knows are restarts of the rules, between two events.

An edit starts nothing. So a mirrored relay, which its rule keeps off, stays off when the rule drops it.
"""

from __future__ import annotations

import math
from collections.abc import Iterator
from dataclasses import replace
from itertools import pairwise
from typing import Any, Final, NamedTuple

from .editing import BAND
from .journal import RESTORE, Journal, Look, Version
from .laws import REACTION_S, ROUNDING_S
from .wiring import Channel, Move


class _Wish(NamedTuple):
    """A value that a rule has for an output. A door's is withheld if an edit has caused it."""

    time: float
    value: Any
    is_withheld: bool


class _Model:
    """One rule through all its versions."""

    def __init__(self, journal: Journal, versions: list[Version]) -> None:
        self._channels: Final = journal.channels
        self.expected: Final[dict[str, list[Move]]] = {version.output: [] for version in versions}
        """The changes of each output."""
        self.wanted: Final[dict[str, list[_Wish]]] = {path: [] for path in self.expected}
        self._values: Final = {path: journal.channels[path].moves[0].value for path in self.expected}
        self._rule = versions[0]
        self._is_active = False
        self._began: float | None = None
        """When the rule took its output, for as long as it has it."""
        self._borrowed: Any = None
        self._is_overruled = False
        self.kept_off: Final[list[tuple[float, str]]] = []
        """The time and path of each relay that the rule has dropped while it kept it off."""

    def advance(self, time: float) -> None:
        """End a run whose time is up."""
        if self._began is not None and self._rule.seconds and self._began + self._rule.seconds <= time:
            self._end(max(self._began + self._rule.seconds, self._rule.time))

    def on_version(self, new: Version) -> None:
        """Hand the rule's value over to its new output, unless the edit ends the rule."""
        old = self._rule
        has_new_output = self._began is not None and new.output != old.output
        if has_new_output:
            if not self._is_overruled:
                self._drop_output(new.time)
            self._is_overruled = False
            self._borrowed = self._values[new.output]
        self._rule = new
        self.advance(new.time)
        self.evaluate(new.time, by_edit=True)
        if self._began is not None and not self._is_overruled:
            self._set(new.value, new.time, by_edit=True)

    def _drop_output(self, time: float) -> None:
        output = self._channels[self._rule.output]
        if _is_mirrored_relay(output) and not self._rule.seconds:  # a sequence is undone either way
            self.kept_off.append((time, output.path))
        else:
            self._set(self._end_value(), time, by_edit=True)

    def on_wall_switch(self, path: str, value: Any) -> None:
        """Note a manual change, which an edit must leave alone."""
        if path == self._rule.output and value != self._values[path]:
            self._is_overruled = True
        self._values[path] = value

    def evaluate(self, time: float, *, by_edit: bool = False) -> None:
        """Begin or end the rule."""
        rule = self._rule
        reading = self._channels[rule.input].at(time)
        if not self._is_active and reading > rule.limit:
            self._is_active = True
            self._is_overruled = False
            self._began = time
            self._borrowed = self._values[rule.output]
            self._set(rule.value, time, by_edit=by_edit)
        elif self._is_active and reading < rule.limit - BAND:
            self._is_active = False
            self._end(time, by_edit=by_edit)

    def _end(self, time: float, *, by_edit: bool = False) -> None:
        if self._began is not None:
            self._set(self._end_value(), time, by_edit=by_edit)
        self._began = None

    def _end_value(self) -> Any:
        return self._borrowed if self._rule.end == RESTORE else self._rule.end

    def _set(self, value: Any, time: float, *, by_edit: bool) -> None:
        path = self._rule.output
        is_withheld = by_edit and self._channels[path].role == "door"
        self.wanted[path].append(_Wish(time, value, is_withheld))
        if value != self._values[path] and not is_withheld:
            self._values[path] = value
            self.expected[path].append(Move(time, value, "agent"))


def edits_take_effect(journal: Journal) -> Iterator[str]:
    """The outputs of an edited rule follow its present text, and one that it has dropped is not left on."""
    for output, expected, _ in _expectations(journal):
        for move in expected:
            if not any(_answers(journal, change, move) for change in _changes(output)):
                yield f"{output.path} was not set to {move.value} at {move.time:.1f} s"


def edits_change_nothing_else(journal: Journal) -> Iterator[str]:
    """An edit moves no door, undoes no manual change, and lets no output flicker."""
    for output, expected, wanted in _expectations(journal):
        if output.role == "door":
            yield from _extra_commands(journal, output, wanted)
        for change in _changes(output):
            if not any(_answers(journal, change, move) for move in expected):
                yield f"{output.path} was set to {change.value} at {change.time:.1f} s, which no version asks for"


def edits_blame_only_unmoved_doors(journal: Journal) -> Iterator[str]:
    """An error names the door of an edited rule only while that door is not where the rule would have sent it."""
    for door, _, wanted in _expectations(journal):
        if door.role != "door":
            continue
        for look in journal.looks:
            if _is_unmoved(door, wanted, look.time) or _is_unmoved(door, wanted, look.time - REACTION_S):
                continue
            for text in look.errors.values():
                if door.path in text:
                    yield f"{door.path} is where it belongs at {look.time:.1f} s, but an error says: {text}"


LAWS: Final = (edits_take_effect, edits_change_nothing_else, edits_blame_only_unmoved_doors)


def edits_name_what_stays(journal: Journal) -> Iterator[str]:
    """An error names a relay that an edit has left off, until a person switches it, or its rule takes it back."""
    for model in _models(journal):
        for time, path in model.kept_off:
            ends = [move.time for move in journal.channels[path].moves if move.cause == "hand"]
            ends += [version.time for version in _versions_for(journal, path)]
            end = min((later for later in ends if later > time), default=math.inf)
            for look in journal.looks:
                is_named = any(_left_output(text) == path for text in look.errors.values())
                if time + REACTION_S < look.time < end and not is_named:
                    yield f"{path} was left off at {time:.1f} s, and no error names it at {look.time:.1f} s"


def without_due_errors(journal: Journal) -> Journal:
    """Return the journal without the errors about mirrored relays that their rules have dropped.

    On or off, such a relay stays as it is. :func:`edits_name_what_stays` demands its error, so that error is right.
    """
    return replace(journal, looks=[_without_due_errors(journal, look) for look in journal.looks])


def _without_due_errors(journal: Journal, look: Look) -> Look:
    due = [text for text in look.errors.values() if _is_dropped(journal, _left_output(text), look.time)]
    errors = {path: text for path, text in look.errors.items() if text not in due}
    has_only_due_errors = bool(due) and not errors
    findings = () if has_only_due_errors else look.findings
    return look._replace(errors=errors, findings=findings)


def _left_output(error: str) -> str:
    """Return the path that an error with the code ``left`` names, and an empty text for other errors."""
    return error.split()[1] if error.startswith("left: ") else ""


def _is_dropped(journal: Journal, path: str, time: float) -> bool:
    """Return True for a mirrored relay that its rule has dropped, and has not had back for long."""
    if path not in journal.channels or not _is_mirrored_relay(journal.channels[path]):
        return False
    for versions in journal.versions.values():
        outputs = [version.output for version in versions if version.time <= time]
        settled = [version.output for version in versions if version.time <= time - REACTION_S]
        if path in outputs:
            return outputs[-1] != path or (path in settled and settled[-1] != path)
    return False


def _is_mirrored_relay(output: Channel) -> bool:
    return output.role == "relay" and output.mirror is not None


def _versions_for(journal: Journal, path: str) -> list[Version]:
    return [version for versions in journal.versions.values() for version in versions if version.output == path]


def _is_unmoved(door: Channel, wanted: list[_Wish], time: float) -> bool:
    earlier = [wish for wish in wanted if wish.time <= time]
    if not earlier:
        return False
    return earlier[-1].is_withheld and earlier[-1].value != door.at(time)


def _extra_commands(journal: Journal, door: Channel, wanted: list[_Wish]) -> Iterator[str]:
    """Require a cause of its own for each write to a door, even for one that changes nothing."""
    unused = [wish for wish in wanted if not wish.is_withheld]
    for write in door.writes:
        cause = next((wish for wish in unused if _answers(journal, write, wish)), None)
        if cause is None:
            yield f"{door.path} was set to {write.value} at {write.time:.1f} s without a cause"
        else:
            unused.remove(cause)


def _expectations(journal: Journal) -> Iterator[tuple[Channel, list[Move], list[_Wish]]]:
    for model in _models(journal):
        for path, expected in model.expected.items():
            yield journal.channels[path], expected, model.wanted[path]


def _models(journal: Journal) -> Iterator[_Model]:
    """Yield the model of each rule, after its last event."""
    for source, versions in journal.versions.items():
        model = _Model(journal, versions)
        events: list[tuple[str, Version | Move]] = [(source, version) for version in versions]
        for path in (source, *model.expected):
            events += [(path, move) for move in journal.channels[path].moves if move.cause == "hand"]
        for path, event in sorted(events, key=lambda event: event[1].time):
            model.advance(event.time)
            if isinstance(event, Version):
                model.on_version(event)
            elif path != source:
                model.on_wall_switch(path, event.value)
            elif event.time >= versions[0].time:
                model.evaluate(event.time)
        model.advance(math.inf)
        yield model


def _changes(output: Channel) -> list[Move]:
    """Return the writes that have changed an output. A motor counts as being where it was sent."""
    moves = [move for move in output.moves if move.cause != "motor"]
    return [move for before, move in pairwise(moves) if move.cause == "agent" and move.value != before.value]


def _answers(journal: Journal, change: Move, due: Move | _Wish) -> bool:
    restarts = [fault.end for fault in journal.faults if fault.begin - REACTION_S <= due.time <= fault.end]
    latest = max([due.time, *restarts]) + REACTION_S
    return change.value == due.value and due.time - ROUNDING_S <= change.time <= latest
