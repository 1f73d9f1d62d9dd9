"""Finds the paths at which the agents' entries will show devices, before those agents have declared them. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Any, Final, NamedTuple

from kvnode.core.path import Path, PathError

AGENTS: Final = Path(("agent",))
_AGENT_DEPTH: Final = 3


class Configured(NamedTuple):
    """An entry that has an output at `path`. If it `is_adopted`, the parts of a device come at or below that."""

    entry: Path
    path: Path
    is_adopted: bool

    @property
    def agent(self) -> str:
        """The agent of the entry, as ``KIND/NAME``."""
        return f"{self.entry[1]}/{self.entry[2]}"


def configured_outputs(entries: Mapping[Path, Mapping[str, Any]]) -> Iterator[Configured]:
    """Yield each enabled entry that has a ``src`` or adopts a device, unless it takes commands at that very path.

    Attributes are inherited from the entries above. An inherited path is extended by the rest of the entry's path.
    """
    parents = {entry[:size] for entry in entries for size in range(_AGENT_DEPTH, len(entry))}
    for entry in entries:
        is_adopted = "adopt_device" in entries[entry]
        if entry in parents and not is_adopted:
            continue
        givers: dict[str, Path] = {}
        for size in range(_AGENT_DEPTH, len(entry) + 1):
            givers |= dict.fromkeys(entries.get(Path(entry[:size]), ()), Path(entry[:size]))
        attributes = {key: entries[giver][key] for key, giver in givers.items()}
        if not (attributes.get("src") or is_adopted) or attributes.get("enabled") is False:
            continue
        key = "dest" if attributes.get("dest") else "state"
        paths = {name: _extended(attributes[name], entry[len(givers[name]) :]) for name in givers.keys() & {key, "src"}}
        path = paths.get(key)
        if path is not None and path != paths.get("src"):
            yield Configured(entry, path, is_adopted)


def _extended(base: object, rest: Sequence[Any]) -> Path | None:
    """Return the path that an attribute gives to an entry `rest` below it, or None if the attribute is no path."""
    with suppress(PathError):
        if isinstance(base, (str, Path)):
            return (Path.parse(base) if isinstance(base, str) else base) / tuple(rest)
    return None
