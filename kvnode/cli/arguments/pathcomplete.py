"""Shell completion of paths. Queries the node, and stays silent if it does not answer."""

from __future__ import annotations

import asyncio
import contextlib
import logging
import threading
from typing import Final

import anyio

from kvnode.cli.connecting.address import node_address
from kvnode.cli.errors import CliError
from kvnode.core.path import ROOT, Path, PathError, typed

LIMIT_S: Final = 2.0
"""Short, because the user is waiting at the prompt."""
MOST: Final = 500
_NOWHERE: Final = logging.NullHandler()
"""A handler keeps logging from falling back to standard error. Logging is not disabled instead, because the query
thread may outlive the completion.
"""


def complete_path(incomplete: str, node: str | None) -> list[str]:
    """Complete a path by one element.

    A path that also has children is listed twice, the second time with a dot, so that shells do not treat it as
    complete.
    """
    found: list[str] = []
    with contextlib.suppress(CliError, PathError):
        incomplete = typed(incomplete)
        path, _ = split(incomplete)
        address = node_address(node)
        # click calls this inside the running event loop, so the query needs a thread with its own loop.
        worker = threading.Thread(target=lambda: found.extend(_ask(address, path)), daemon=True)
        worker.start()
        worker.join(2 * LIMIT_S)
    hidden = not incomplete.startswith("@")
    return [text for text in found if text.startswith(incomplete) and not (hidden and text.startswith("@"))]


def split(incomplete: str) -> tuple[Path, str]:
    """Split the input into complete elements and the start of the next. Raises PathError."""
    at = len(incomplete)
    while (at := incomplete.rfind(".", 0, at)) > 0:
        colons = len(incomplete[:at]) - len(incomplete[:at].rstrip(":"))
        if colons % 2 == 0:  # else the dot is escaped, part of an element
            return Path.parse(incomplete[:at]), incomplete[at + 1 :]
    return ROOT, incomplete


def _ask(address: str, path: Path) -> list[str]:
    logging.root.addHandler(_NOWHERE)
    try:
        return asyncio.run(_children(address, path))
    except Exception:  # completion must not print errors
        return []


async def _children(address: str, path: Path) -> list[str]:
    from kvnode.cli.connecting.session import open_client

    out: list[str] = []
    with anyio.move_on_after(LIMIT_S):
        async with open_client(address, LIMIT_S) as client:
            for child in await client.children(path, limit=MOST):
                if child.is_entry:
                    out.append(str(child.path))
                if child.has_more:
                    out.append(f"{child.path}.")
    return out
