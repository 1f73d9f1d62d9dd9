"""The trial, in which a house switches nothing: the entries at and below ``@.trial``. Pure.

::

    @.trial                         true
    @.trial.agent.rules.house.hall  {"of": agent.rules.house.hall, "paths": [agent.rules.house.hall, home.hall.lamp]}

Each entry below the first is a *hand-over*. The values and configuration entries at and below its ``paths`` work as
they would without a trial. One that has turned off an automation outlasts the trial, without paths.
"""

from __future__ import annotations

import zlib
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final, Self

from kvnode.core.path import Path

from .outcomes import Outcome, Result

TRIAL: Final = Path(("@", "trial"))
TRIED: Final = Path(("@", "tried"))
"""The rules agents keep the commands and the results of their rules on trial below this."""
HELD_BACK: Final = Result(Outcome.OVERRULED, "this is a trial, so nothing was sent; see kv trial report")
NOTICE: Final = "this is a trial: kvnode switches only what has been handed over"


@dataclass(frozen=True, slots=True)
class HandOver:
    """The hand-over `of` a rule, a device or an entry. `automation` was turned off in Home Assistant for it."""

    of: Path
    paths: tuple[Path, ...]
    automation: str | None = None

    def devices_only(self) -> HandOver:
        """Return it without its subject, for the moment in which only the devices of a rule are free."""
        return HandOver(self.of, tuple(path for path in self.paths if path != self.of), self.automation)

    def ended(self) -> HandOver | None:
        """Return what remains of it when a trial starts or ends: the record of its automation, if it has one."""
        return None if self.automation is None else HandOver(self.of, (), self.automation)

    def value(self) -> dict[str, Any]:
        """Return the form that is stored in the tree."""
        return {"of": self.of, "paths": list(self.paths), "entity": self.automation}

    @classmethod
    def from_value(cls, value: Any) -> Self | None:
        """Parse an entry. Return None for anything else."""
        match value:
            case {"of": Path() as of, "paths": [*paths]}:
                return cls(of, tuple(path for path in paths if isinstance(path, Path)), value.get("entity"))
        return None


def hand_overs_in(entries: Mapping[Path, Any]) -> dict[Path, HandOver]:
    """Return the hand-overs among these entries."""
    parsed = {path: HandOver.from_value(value) for path, value in entries.items() if path[:2] == TRIAL}
    return {path: hand_over for path, hand_over in parsed.items() if hand_over is not None}


@dataclass(frozen=True, slots=True)
class HouseTrial:
    """The state of a trial. `live` are the paths that have been handed over."""

    is_on: bool = False
    live: frozenset[Path] = frozenset()

    @classmethod
    def of(cls, entries: Mapping[Path, Any]) -> Self:
        """Read the entries. Any value but false starts a trial, so that a typo switches nothing."""
        if entries.get(TRIAL, False) is False:
            return cls()
        return cls(True, frozenset(path for hand_over in hand_overs_in(entries).values() for path in hand_over.paths))

    def holds_back(self, *paths: Path | None) -> bool:
        """Return True during a trial, unless one of these paths has been handed over."""
        if not self.is_on:
            return False
        return not any(path[: size + 1] in self.live for path in filter(None, paths) for size in range(len(path)))

    @property
    def checksum(self) -> str | None:
        """The text by which an agent's status shows that it follows this state."""
        return f"{zlib.crc32(str(sorted(map(str, self.live))).encode()):08x}" if self.is_on else None
