"""Keeps a command from becoming a plain write while its device is configured, but not yet declared by its agent.

That is so until the agent runs, has read the entry, and has the rights for it. Only a path without a value is checked,
because the check reads the whole configuration. A refused command leaves no value, so the next one is checked too.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Any, Final

import anyio

from kvnode.core.path import Path, PathError, Pattern
from kvnode.data.subtrees import SOURCES

from .entries import Entries
from .errors import NotFound, Refused, refused
from .items import Change
from .time_limits import time_left

_AGENTS: Final = Path(("agent",))
_AGENT_DEPTH: Final = 3


async def await_declaration(client: Entries, path: Path, timeout_s: float) -> bool:
    """Wait if `path`, which has no source, is that of a configured output. Return True once it is declared.

    The wait takes at most half of `timeout_s`. Raises Refused (``read_only``) if the agent stays silent.
    """
    entry = await _configuring_entry(client, path)
    if entry is None:
        return False
    with anyio.move_on_after(time_left(timeout_s) / 2):
        async with client.follow([Pattern.below(SOURCES / path)], events=False) as stream:
            while not any(map(_is_declaration, await stream.take())):
                pass
        return True
    reason = f"the agent {entry[1]}/{entry[2]} has not started {entry} yet"
    raise refused("read_only", f"nothing was switched: {path} is a device, but {reason}; see kv doctor")


def _is_declaration(item: object) -> bool:
    return isinstance(item, Change) and isinstance(item.value, dict) and "agent" in item.value


async def _configuring_entry(client: Entries, path: Path) -> Path | None:
    """Return the entry that configures an output at a path without a value, as far as the user may read."""
    if path[:1] in (("@",), _AGENTS):
        return None
    with suppress(Refused):
        with suppress(NotFound):
            await client.get(path)
            return None
        async with client.tree(_AGENTS) as rows:
            entries = {row.path: row.value async for row in rows if isinstance(row.value, dict)}
        return next((entry for entry, shown_at in configured_outputs(entries) if shown_at == path), None)
    return None


def configured_outputs(entries: Mapping[Path, Mapping[str, Any]]) -> Iterator[tuple[Path, Path]]:
    """Yield each enabled entry that has a ``src``, with the path at which it shows its value. Pure.

    Attributes are inherited from the entries above. An inherited path is extended by the rest of the entry's path.
    """
    parents = {entry[:size] for entry in entries for size in range(_AGENT_DEPTH, len(entry))}
    for entry in entries.keys() - parents:
        givers: dict[str, Path] = {}
        for size in range(_AGENT_DEPTH, len(entry) + 1):
            givers |= dict.fromkeys(entries.get(Path(entry[:size]), ()), Path(entry[:size]))
        attributes = {key: entries[giver][key] for key, giver in givers.items()}
        if not attributes.get("src") or attributes.get("enabled") is False:
            continue
        key = "dest" if attributes.get("dest") else "state"
        base = attributes.get(key)
        if isinstance(base, (str, Path)):
            with suppress(PathError):
                yield entry, (Path.parse(base) if isinstance(base, str) else base) / entry[len(givers[key]) :]
