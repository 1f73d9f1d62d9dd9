"""One input of a rule, and the reasons why an expression may have no result. Pure."""

from __future__ import annotations

from dataclasses import dataclass, replace
from datetime import datetime
from typing import Any, ClassVar, Final

from kvnode.model.literals import Domain, Misfit
from kvnode.model.sources import Quality


@dataclass(frozen=True, slots=True)
class Fact:
    """A current value. If it cannot be trusted, `problem` is its quality and `reason` says why."""

    value: Any = None
    time: datetime | None = None
    author: str = ""
    problem: str = ""
    reason: str = ""
    dot: str = ""
    """The ID of the write."""
    is_remote: bool = False
    """True if the rules roam, and it was written on another host."""
    is_explained: bool = False
    """True if its problem needs no error from the rules, because its agent has one or its device is new."""
    at_rest: Any = None
    """If the point has events rather than a state, its value between them: false, or an empty text."""
    problem_since: datetime | None = None
    remembered_since: datetime | None = None
    """If its device has not reported since an outage, when that has ended."""

    @property
    def is_live(self) -> bool:
        """True if it can be trusted, and has been reported since the last outage."""
        return not self.problem and self.remembered_since is None

    @property
    def complaint(self) -> str:
        """The problem, with the reason if that adds anything."""
        is_plain = self.problem in (Quality.MISSING, Quality.STALE) or not self.reason
        return self.problem if is_plain else f"{self.problem} ({self.reason})"


MISSING: Final = Fact(problem="missing")
IN_DOUBT: Final = Fact(problem=Quality.UNKNOWN)
"""Stands for an input that may have had any value at a late change."""


class Unknown(Exception):
    """An expression has no result, because an input cannot be trusted or the evaluation failed."""

    code: ClassVar[str] = "input"
    """The code of the rule's error."""


class Undecided(Unknown):
    """The quality of the inputs or the time of day is not known yet, which is not an error."""

    code = "undecided"


class Explained(Unknown):
    """The inputs are lacking for a cause that has its own error, or that needs none."""

    code = "explained"


class Unseen(Undecided):
    """The result depends on an input that has changed since a late change. See ``hindsight``, which has the error."""

    code = Explained.code


INPUT_CODES: Final = (Unknown.code, Undecided.code, Explained.code)


def fitted(fact: Fact, domain: Domain) -> Fact:
    """Read a text that a person has stored where a number, a boolean or an option belongs."""
    if not isinstance(fact.value, str) or domain.type not in ("boolean", "number", "choice"):
        return fact
    try:
        return replace(fact, value=domain.fit(fact.value))
    except Misfit as error:
        is_new_option = domain.type == "choice"
        return fact if is_new_option or fact.problem else replace(fact, problem=Quality.FAULT, reason=str(error))
