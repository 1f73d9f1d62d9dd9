"""An edit of a house, and its consequences. :mod:`.consequences` works them out, which loads all agents."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from contextlib import suppress
from typing import Any, Final, NamedTuple, Self

from kvagents.framework.tree.reads import entries_below
from kvnode.client import Client, Del, Put, Refused
from kvnode.core.path import Path
from kvnode.model.about import ABOUT
from kvnode.model.sources import SOURCES
from kvnode.model.wording import listed

_USERS: Final = (Path(("agent",)), Path(("web", "board")))
_ANNOUNCEMENTS: Final = (Path(("mqtt", "homeassistant")), Path(("mqtt", "tasmota", "discovery")))
_SORTS: Final = {("agent", "rules"): "rule", ("web", "board"): "dashboard", ABOUT: "group"}


class Edit(NamedTuple):
    """Entries that are written and deleted together."""

    written: Mapping[Path, Any]
    deleted: Collection[Path] = ()

    @classmethod
    def of(cls, writes: Iterable[Put | Del]) -> Self:
        """Describe a batch."""
        by_path = {Path(write.path): write for write in writes}
        written = {path: write.value for path, write in by_path.items() if isinstance(write, Put)}
        return cls(written, by_path.keys() - written.keys())

    @property
    def paths(self) -> set[Path]:
        """The paths that it changes."""
        return {*self.written, *self.deleted}

    @property
    def may_affect_others(self) -> bool:
        """False if it only writes values, rules and dashboards."""
        providers = (path for path in self.written if path[:1] == ("agent",) or path.is_below(ABOUT))
        return bool(self.deleted) or any(path[:2] != ("agent", "rules") for path in providers)


class Affected(NamedTuple):
    """An entry that will act on other things than before. All names are those that people know."""

    entry: Path
    name: str
    loses: list[str]
    gains: list[str]
    stops: bool = False
    """True if it will not run at all."""

    @property
    def sort(self) -> str:
        """The word for such an entry."""
        return _SORTS.get(Path(self.entry[:2]), "entry")

    def row(self) -> dict[str, Any]:
        """Return it as JSON."""
        return self._asdict() | {"entry": str(self.entry), "sort": self.sort}

    def __str__(self) -> str:
        changes = ["stop"] if self.stops else []
        if self.loses:
            changes.append(f"lose {listed(self.loses)}")
        if self.gains:
            changes.append(f"also use {listed(self.gains)}")
        return f"{self.entry}: the {self.sort} “{self.name}” will {', and '.join(changes)}"


class Consequences(NamedTuple):
    """The entries that an edit affects, and the rules that must be written with it in order to follow it."""

    affected: list[Affected]
    following: dict[Path, Any]


async def read_surroundings(kv: Client, edit: Edit | None = None) -> dict[Path, Any]:
    """Read what decides who uses what, as far as the user may. It is empty if nothing uses anything. Raises KvError."""
    entries = await _visible_below(kv, _USERS)
    if not entries:
        return {}
    entries |= await _visible_below(kv, (ABOUT, SOURCES))
    if edit is not None and any(path[:2] == ("agent", "mqtt") for path in edit.written):
        entries |= await _visible_below(kv, _ANNOUNCEMENTS)
    return entries


async def _visible_below(kv: Client, tops: Iterable[Path]) -> dict[Path, Any]:
    entries: dict[Path, Any] = {}
    for top in tops:
        with suppress(Refused):
            entries |= await entries_below(kv, top)
    return entries
