"""The result of a rule's trial so far: the entry ``@.tried.NAME.rules.RULE``. Pure."""

from __future__ import annotations

from collections import Counter
from datetime import datetime
from typing import Any, Final, Literal, Self

import msgspec

from kvagents.rules.trial.findings import Difference, Suspect, recurring
from kvnode.core.path import Path
from kvnode.data.text.plural import counted
from kvnode.model.trial import TRIED

MOST_DIFFERENCES: Final = 20
MOST_SUSPECTS: Final = 20


def tally_of(rule: Path) -> Path:
    """Return the path of a rule's tally."""
    return TRIED / (rule[2], "rules", *rule[3:])


class Tally(msgspec.Struct):
    """The occasions of the rule whose entry was `written` at that time, with the newest `differences`."""

    written: datetime | None = None
    agreed: int = 0
    differed: int = 0
    unseen: int = 0
    """The occasions whose effect cannot be seen."""
    others: int = 0
    """The changes of its devices that no rule explains."""
    differences: list[Difference] = []
    idle: int = 0
    """The occasions on which the house had its values already."""
    suspects: list[Suspect] = []
    earlier_s: dict[str, float] = {}
    """For each output, the total duration of the differences that are no longer listed."""

    @classmethod
    def from_value(cls, value: Any) -> Self:
        """Parse an entry. Anything else is an empty tally."""
        try:
            return msgspec.convert(value, cls)
        except msgspec.ValidationError:
            return cls()

    def value(self) -> dict[str, Any]:
        """Return the form that is stored in the tree."""
        return msgspec.structs.asdict(self) | {
            "differences": list(map(msgspec.structs.asdict, self.differences)),
            "suspects": list(map(msgspec.structs.asdict, self.suspects)),
            "earlier_s": dict(self.earlier_s),
        }

    def add(self, difference: Difference) -> None:
        """Count an occasion on which the house did something else."""
        self.differed += 1
        self.differences.append(difference)
        if len(self.differences) > MOST_DIFFERENCES:
            oldest = self.differences.pop(0)
            self.earlier_s[oldest.path] = self.earlier_s.get(oldest.path, 0.0) + oldest.length_s(difference.time)

    def suspect(self, change: Suspect) -> None:
        """Remember a change that may turn out to be the old controller's."""
        self.suspects = [*self.suspects, change][-MOST_SUSPECTS:]

    def clear_one(self, path: str, value: Any) -> None:
        """Forget the oldest suspect with this effect, because the house has now had it at the rule's time."""
        for suspect in self.suspects:
            if suspect.has_effect(path, value):
                self.suspects.remove(suspect)
                return

    def judged(self) -> Self:
        """Return it with the suspects that recur counted as differences, and without the others."""
        regular = recurring(self.suspects)
        were_agreed = sum(suspect.has_agreed for suspect, _ in regular)
        differences = [*self.differences, *(difference for _, difference in regular)]
        return msgspec.structs.replace(
            self,
            agreed=self.agreed - were_agreed,
            differed=self.differed + len(regular),
            others=max(self.others - (len(regular) - were_agreed), 0),
            differences=sorted(differences, key=lambda difference: difference.time),
            suspects=[],
        )

    @property
    def verdict(self) -> Literal["differs", "agrees", "untested"]:
        """The result in one word."""
        if self.differed:
            return "differs"
        return "agrees" if self.agreed else "untested"

    def apart_s(self, now: datetime) -> dict[str, float]:
        """Return for how long each output would have differed from the house's."""
        total = Counter(self.earlier_s)
        for difference in self.differences:
            total.update({difference.path: difference.length_s(now)})
        return {path: float(round(length_s)) for path, length_s in total.items() if round(length_s)}

    def __str__(self) -> str:
        compared = self.agreed + self.differed
        parts = [f"agreed {counted(self.agreed, 'time')} of {compared}" if compared else "untested"]
        if self.idle:
            parts.append(f"{counted(self.idle, 'step')} would have changed nothing")
        if self.unseen:
            parts.append(f"{counted(self.unseen, 'run')} could not be compared")
        if self.others:
            parts.append(f"{counted(self.others, 'other change')} of its devices")
        return "; ".join(parts)
