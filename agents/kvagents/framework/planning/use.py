"""The terms in which a kind declares itself: its role, its tie to a host, and the paths that it uses. Pure."""

from __future__ import annotations

import dataclasses
from collections.abc import Iterator
from enum import Enum, auto
from typing import Any, Final, NamedTuple

from kvagents.framework.planning.attributes import Input, Output
from kvnode.core.path import Path, Pattern
from kvnode.model.roles import Role as Role  # kvagents.framework exports it from here

READS: Final = "reads"
WRITES: Final = "writes"
ADOPTS: Final = "adopts"
"""The name of a driver's use of the subtree in which it puts the devices that it finds."""


class Tie(Enum):
    """The way in which an agent reaches the world outside the tree."""

    NONE = auto()
    DIALS = auto()
    """It connects to its devices or services, which works from any host."""
    DIALLED = auto()
    """Its devices connect to it."""
    HOST = auto()
    """It opens the devices or files of one host, or runs programs there."""


class Use(NamedTuple):
    """An entry reads or writes a path, or with `below` that subtree, or the matches of a pattern."""

    entry: Path
    mode: str
    target: Path | Pattern
    below: bool = False
    is_needed: bool = False
    """True if something else must provide the path."""
    name: str = ""
    """The entry's own word for the path."""
    unit: str | None = None
    """The unit to which the value must be convertible."""
    is_exclusive: bool = False
    """True for a setpoint that a second writer would fight over."""
    takes_commands: bool = False
    """True for a path at which the agent follows commands, and which it advertises for them."""
    annotation: Path | None = None
    """The entry below ``@.about`` that it follows from, if any."""
    members: frozenset[Path] | None = None
    """The only matches of its pattern that count, such as the windows of one room."""
    found_as: str = ""
    """The word by which a rule has found the path in its room. An item of ``use`` can tie that word to the path."""

    @property
    def pattern(self) -> Pattern:
        """The paths that it covers."""
        if isinstance(self.target, Pattern):
            return self.target
        return Pattern.below(self.target) if self.below else Pattern.exact(self.target)

    def row(self, place: Path) -> tuple[str, str, str]:
        """Return its entry, mode and pattern, for a list of the users of `place`. A member there names the pattern."""
        member = min((str(path) for path in self.members or () if path.is_below(place)), default=None)
        return str(self.entry), self.mode, member or self.pattern.text

    def covers(self, path: Path) -> bool:
        """Return True if it reads or writes this value."""
        return self.pattern.matches(path) if self.members is None else path in self.members

    def names(self, path: Path) -> bool:
        """Return True if it names `path` or something below it, rather than matching it by a wildcard."""
        return (self.target.prefix if isinstance(self.target, Pattern) else self.target).is_below(path)


def uses_of(*flows: Input | Output | None) -> Iterator[Use]:
    """Yield the uses of inputs and outputs."""
    for flow in flows:
        if isinstance(flow, Input):
            yield Use(flow.path, WRITES, flow.dest)
        elif flow is not None:
            yield Use(flow.path, READS, flow.src, takes_commands=True)
            yield from (Use(flow.path, WRITES, path) for path in (flow.state, flow.turn) if path is not None)


def mentioned(entry: Path, spec: Any) -> Iterator[Use]:
    """Yield each path and pattern in the specification of a kind that does not say what it does with them."""
    if isinstance(spec, (Input, Output)):
        yield from uses_of(spec)
    elif isinstance(spec, Pattern):
        yield Use(entry, READS, spec)
    elif isinstance(spec, Path):
        if spec and spec[0] != "agent":
            yield Use(entry, READS, spec, below=True)
    elif isinstance(spec, (dict, tuple, list)):
        for item in spec.values() if isinstance(spec, dict) else spec:
            yield from mentioned(entry, item)
    elif dataclasses.is_dataclass(spec):
        for field in dataclasses.fields(spec):
            yield from mentioned(entry, getattr(spec, field.name, None))
