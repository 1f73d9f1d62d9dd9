"""The record of the outputs that a rule has set, and of the values with which the rule would end. Pure.

A rule's *footprint* has one :class:`Setting` for each output set by the rule, for as long as the rule is active or in
the middle of a run. The footprint is stored, and can be read without the rule's text. So the footprint still says what
to do with an output after the text has been edited, broken or deleted. Every interruption goes by the footprint; see
docs/internals/interruptions.md.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from datetime import datetime
from typing import Any, Final, NamedTuple, Self

from kvagents.rules.checking.meaning import value_text
from kvagents.rules.checking.returns import needs_owner
from kvagents.rules.model.stored import Correction, as_time
from kvagents.rules.parsing.rule import Rule, Write
from kvnode.core.path import Path

_FLAGS: Final = {
    "temporary": "is_temporary",
    "borrowed": "is_borrowed",
    "dropped": "is_dropped",
    "runs": "needs_owner",
    "undoes": "is_undo",
    "timed": "is_timed",
}
_HOLD: Final = "hold "


class Undone(NamedTuple):
    """A value that an interruption has taken back, and the time."""

    value: Any
    time: datetime


@dataclass(slots=True)
class Setting:
    """The `value` that a rule has given to one output, and the `time` of the step that set the output."""

    command: Path
    device: Path
    value: Any
    time: datetime
    source: str
    """The text of the action; see :func:`source_of`."""
    is_temporary: bool = False
    """True if a later step or ``else`` would set the output again."""
    end: Any = None
    """The value that would end the setting now. None for an unknown value, and for a value that would move a door."""
    is_borrowed: bool = False
    """True if that value comes from ``restore``, and so may change until then."""
    undone: Undone | None = None
    """The value to set again if the run goes on."""
    is_dropped: bool = False
    """True once the rule has given the output up, until the output has got its end."""
    needs_owner: bool = False
    """True for a safety hold that runs a device, and so must not outlast its rule."""
    is_undo: bool = False
    """True if the `end` undoes a sequence that is in progress, and so may even switch on."""
    is_timed: bool = False
    """True for a value that a timer has switched on."""

    @classmethod
    def of(cls, rule: Rule, write: Write, value: Any, time: datetime) -> Self:
        """Record an action that has been carried out."""
        runs = rule.is_safety and needs_owner(rule, write, value)
        return cls(write.command, write.device, value, time, source_of(rule, write), needs_owner=runs)

    @property
    def protects(self) -> bool:
        """True for a safety rule's value that no edit may take back."""
        return self.source.startswith(_HOLD) and not self.needs_owner

    def entry(self) -> dict[str, Any]:
        """Return the form that is stored in the tree."""
        paths = {"command": str(self.command), "device": str(self.device)}
        optional: dict[str, Any] = {key: True for key, name in _FLAGS.items() if getattr(self, name)}
        if self.end is not None:
            optional["end"] = self.end
        if self.undone is not None:
            optional["undone"] = self.undone._asdict()
        return {**paths, "value": self.value, "time": self.time, "source": self.source, **optional}

    @classmethod
    def from_entry(cls, entry: Any) -> Self:
        """Read what :meth:`entry` wrote."""
        optional: dict[str, Any] = {name: bool(entry.get(key)) for key, name in _FLAGS.items()}
        if "undone" in entry:
            optional["undone"] = Undone(entry["undone"]["value"], as_time(entry["undone"]["time"]))
        return cls(
            command=Path.parse(entry["command"]),
            device=Path.parse(entry["device"]),
            value=entry["value"],
            time=as_time(entry["time"]),
            source=str(entry["source"]),
            end=entry.get("end"),
            **optional,
        )

    def corrected(self, correction: Correction) -> Self:
        """Return a copy with corrected times."""
        undone = self.undone and self.undone._replace(time=correction.past(self.undone.time))
        return replace(self, time=correction.past(self.time), undone=undone)


def source_of(rule: Rule, write: Write) -> str:
    """Return a text that changes if an edit gives an action another value, or turns the action into a safety hold."""
    text = value_text(rule, write)
    return _HOLD + text if rule.as_written.is_safety else text


def is_level(rule: Rule, write: Write) -> bool:
    """Return True if an action may be carried out late or twice, unlike a press, a toggle or a door's value."""
    if write.is_action or write.dimming is not None or write.profile.needs_cause(write.value):
        return False
    return not rule.toggles(write)
