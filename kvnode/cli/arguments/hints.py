"""Hints for users who type wildcards or slashes as they would in MQTT, shells or file paths."""

from __future__ import annotations

import shlex
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from kvnode.cli.errors import CliError, Exit, complain
from kvnode.core.path import ROOT, Path, Pattern

if TYPE_CHECKING:
    from kvnode.cli.connecting.session import CommandSession
    from kvnode.cli.console import Console
    from kvnode.client import Reading

DOTS: Final = "dots separate the elements of a path, as in home.attic"
_PATTERN: Final = "wildcards need --pattern, as in --pattern home.+.temp"
_WILDCARDS: Final = frozenset({"#", "+", "*", "**"})
_MISSPELT: Final = 0.75
"""The similarity of "lmap" and "lamp"."""


def nothing_below(path: Path, pattern: Pattern | None) -> str:
    """Return the "nothing found" message if `path` seems to use another tool's syntax; else empty."""
    hint = how_written(path, pattern)
    return hint and f"no values at or below {path}: {hint}"


def how_written(path: Path, pattern: Pattern | None) -> str:
    """Explain the ``kv`` equivalent of the wildcards or slashes in `path`; empty if there are none."""
    if pattern is None and any(element in _WILDCARDS for element in path):
        return _PATTERN
    return DOTS if has_slash(path) else ""


def warn_if_outside(path: Path, pattern: Pattern | None) -> None:
    """Warn of a pattern that can match nothing at or below `path`, since a watch would wait for ever."""
    if pattern is not None and not (pattern.prefix.is_below(path) or path.is_below(pattern.prefix)):
        complain(f"warning: --pattern {pattern.text} matches nothing below {path}; a pattern covers the whole path")


def has_slash(path: Path) -> bool:
    """Return whether an element contains a slash, which is legal but rarely intended."""
    return any(isinstance(element, str) and "/" in element for element in path)


async def existing(link: CommandSession, path: Path) -> Reading:
    """Read the value at `path`. Raises NotFound.

    If there are values below `path`, or it contains slashes, raises CliError with a hint and the same exit code.
    """
    from kvnode.client import NotFound

    try:
        return await link.client.get(path)
    except NotFound as exc:
        if await link.client.children(path, limit=1):
            below = f"kv list {shlex.quote(str(path))}" if path else "kv list"
            raise CliError(f"{exc}, but there are some below it: {below}", Exit.NOT_FOUND) from exc
        if has_slash(path):
            raise CliError(f"{exc}: {DOTS}", Exit.NOT_FOUND) from exc
        raise


async def warn_if_unknown(link: CommandSession, path: Path, *tops: Path, what: str = "no values at or below") -> None:
    """Warn if nothing is stored at or below `path`. With `tops`, it is looked for below each of these instead."""
    from kvnode.client import KvError

    if not path:
        return
    with suppress(KvError, CliError):  # the command itself has succeeded
        for top in tops or (ROOT,):
            if await _is_stored(link, top / path):
                return
        hint = DOTS if has_slash(path) else ""
        for top in tops or (ROOT,):
            if not hint and (meant := await similar(link, top / path)) and meant.is_below(top):
                hint = f"did you mean {Path(meant[len(top) :])}?"
        complain(f"warning: {what} {path}" + (f"; {hint}" if hint else ""))


async def warn_if_no_point(console: Console, path: Path) -> None:
    """Warn if no value at or below `path` is stored, provided by an agent, or described."""
    from kvnode.data.subtrees import ABOUT, SOURCES

    if path:
        async with console.session() as link:
            await warn_if_unknown(link, path, ROOT, SOURCES, ABOUT)


async def _is_stored(link: CommandSession, path: Path) -> bool:
    from kvnode.client.points import visible

    with link.limit():
        return bool(await link.client.children(path, limit=1)) or await visible(link.client, path) is not None


async def similar_output(link: CommandSession, path: Path) -> Path | None:
    """Suggest a point beside `path` that takes commands and has a similar name, unless `path` is already in use."""
    from difflib import get_close_matches

    from kvnode.client.points import load_subtree, visible
    from kvnode.data.subtrees import ABOUT, SOURCES
    from kvnode.model.points import Points

    points = Points()
    with link.limit():
        await load_subtree(link.client, points, SOURCES / path.parent, 1)
        beside = {str(one[-1]): one for one, source in points.sources.items() if source.set and one != path.parent}
        found = get_close_matches(str(path[-1]), beside, n=1, cutoff=_MISSPELT)
        if not found or await visible(link.client, path) or await visible(link.client, ABOUT / path):
            return None
    return beside[found[0]]


async def similar(link: CommandSession, path: Path) -> Path | None:
    """Suggest an existing path if one element of `path` is misspelt."""
    from difflib import get_close_matches

    with link.limit():
        for at, element in enumerate(path):
            below = [child.path[at] for child in await link.client.children(Path(path[:at]))]
            if element in below:
                continue
            names = {str(name): name for name in below}
            found = get_close_matches(str(element), names, n=1)
            return Path((*path[:at], names[found[0]])) if found else None
    return None
