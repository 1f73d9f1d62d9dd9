"""Groups that no bus has: an annotation with ``members``, at a path where no agent provides anything. Pure.

No agent stands behind such a group. Whoever commands it writes one command for each member, under their own name and
rights, so holds and rules treat it as they treat single commands. Whoever reads it combines the members' values.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from math import fsum
from typing import Any, Final, NamedTuple

from kvnode.core.path import Path

from .outcomes import Outcome, Result
from .point import Point
from .quality import FRESH, Verdict

STOP: Final = "stop"
_ON_OR_OFF: Final = frozenset({"light", "switch", "fan"})
_WORST_FIRST: Final = (
    Outcome.FAILED, Outcome.EXPIRED, Outcome.PENDING, Outcome.OVERRULED, Outcome.ADJUSTED, Outcome.SENT, Outcome.DONE,
)  # fmt: skip


class Group(NamedTuple):
    """The `points` that a group sets. Its other members are `left_out`, since its values would mean something else."""

    kind: str | None
    points: tuple[Point, ...]
    left_out: tuple[Path, ...]
    helper: Point | None = None
    """The group's own value, if it has a kind. Rules may wait for it."""

    @property
    def targets(self) -> tuple[Point, ...]:
        """The points that get a command for the group."""
        return self.points if self.helper is None else (*self.points, self.helper)

    @property
    def paths(self) -> list[Path]:
        """The paths of its points."""
        return [point.path for point in self.points]

    @property
    def combines_by(self) -> str:
        """The name of the aggregate for its value: a lamp group is on if any is, and locks are locked if all are."""
        kind = self.points[0].kind if self.points else None
        if kind is not None and kind.type == "number":
            return "mean"
        return "all" if self.kind == "lock" else "any"


class Member(NamedTuple):
    """The value of a member, or None, and its quality."""

    value: Any
    verdict: Verdict


def group_of(members: Sequence[Point]) -> Group:
    """Return the group of these points. The first that can be set decides its kind."""
    settable = [point for point in members if point.command is not None and _has_known_values(point)]
    alike = tuple(point for point in settable if _sort_of(point) == _sort_of(settable[0]))
    kinds = {point.kind_name for point in alike}
    kind = "switch" if len(kinds) > 1 else next(iter(kinds), None)
    return Group(kind, alike, tuple(point.path for point in members if point not in alike))


def _has_known_values(point: Point) -> bool:
    is_colour = point.source is not None and point.path[-1] == "colour"  # there is no kind for that
    return point.kind_name is not None or is_colour


def _sort_of(point: Point) -> tuple[str | None, str | None]:
    return "switch" if point.kind_name in _ON_OR_OFF else point.kind_name, point.unit


def reading_of(group: Group, members: Mapping[Path, Member]) -> Member:
    """Combine the values of a group's points. It is in doubt if a member is, unless the others settle it."""
    values = [member.value for member in members.values() if isinstance(member.value, int | float)]
    trusted = [member.value for member in members.values() if member.verdict.is_fresh]
    verdict = FRESH
    for path, member in members.items():
        if not member.verdict.is_fresh:
            verdict = Verdict(member.verdict.quality, f"{path}: {member.verdict.reason}", member.verdict.since)
            break
    if not values:
        return Member(_prevailing([member.value for member in members.values()]), verdict)
    if group.combines_by == "mean":
        mean = round(fsum(values) / len(values), 2)
        return Member(int(mean) if mean.is_integer() else mean, verdict)
    decisive = group.combines_by == "any"
    if decisive in trusted:
        return Member(decisive, FRESH)
    return Member(any(values) if decisive else all(values), verdict)


def _prevailing(values: Sequence[Any]) -> Any:
    """Return the most common mode or colour, or None. Thermostats are off only if all are."""
    known = [value for value in values if value is not None]
    counts = Counter(map(str, known))
    return max(known, key=lambda value: (value != "off", counts[str(value)]), default=None)


def result_of_all(results: Mapping[Path, Result]) -> Result:
    """Return the worst result among the members. One that is held does not fail the command, as on a bus."""
    held = [path for path, result in results.items() if result.outcome is Outcome.OVERRULED]
    path, worst = min(results.items(), key=lambda item: _WORST_FIRST.index(item[1].outcome))
    if worst.outcome is Outcome.OVERRULED and len(held) < len(results):
        return Result(Outcome.ADJUSTED, f"held members were left out: {', '.join(map(str, held))}")
    if worst.is_carried_out:
        return Result(Outcome.DONE if worst.outcome is Outcome.DONE else Outcome.SENT, worst.message)
    return Result(worst.outcome, f"{path}: {worst.message}", is_retried=worst.is_retried)
