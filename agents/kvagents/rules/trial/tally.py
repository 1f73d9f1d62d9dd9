"""The result of a rule's trial so far: the entry ``@.tried.NAME.rules.RULE``. Pure."""

from __future__ import annotations

from datetime import datetime
from typing import Any, Final, Self

import msgspec

from kvnode.core.path import Path
from kvnode.data._trial import TRIED
from kvnode.data.text.plural import counted

MOST_DIFFERENCES: Final = 20


def tally_of(rule: Path) -> Path:
    """Return the path of a rule's tally."""
    return TRIED / (rule[2], "rules", *rule[3:])


class Difference(msgspec.Struct, frozen=True):
    """The value that the `house` gave to a path, and the one that the rule `would` have. None means nothing."""

    time: datetime
    cause: str
    path: str
    house: Any
    would: Any


class Tally(msgspec.Struct):
    """The occasions of the rule whose entry was `written` at that time, with the newest `differences`.

    `unseen` counts those whose effect cannot be seen, and `others` the changes of its devices that no rule explains.
    """

    written: datetime | None = None
    agreed: int = 0
    differed: int = 0
    unseen: int = 0
    others: int = 0
    differences: list[Difference] = []

    @classmethod
    def from_value(cls, value: Any) -> Self:
        """Parse an entry. Anything else is an empty tally."""
        try:
            return msgspec.convert(value, cls)
        except msgspec.ValidationError:
            return cls()

    def value(self) -> dict[str, Any]:
        """Return the form that is stored in the tree."""
        return msgspec.structs.asdict(self) | {"differences": list(map(msgspec.structs.asdict, self.differences))}

    def add(self, difference: Difference) -> None:
        """Count an occasion on which the house did something else."""
        self.differed += 1
        self.differences = [*self.differences, difference][-MOST_DIFFERENCES:]

    def __str__(self) -> str:
        compared = self.agreed + self.differed
        parts = [f"agreed {counted(self.agreed, 'time')} of {compared}" if compared else "untested"]
        if self.unseen:
            parts.append(f"{counted(self.unseen, 'run')} could not be compared")
        if self.others:
            parts.append(f"{counted(self.others, 'other change')} of its devices")
        return "; ".join(parts)
