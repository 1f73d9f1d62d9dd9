"""Keeps the ``state`` of an output true, if no feed reads it. A power cut or another master may change the device."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING, Any, Final, cast

import anyio

from kvagents.framework.errors import Failed
from kvagents.framework.planning.attributes import Output
from kvagents.framework.supervision.connection import Lost

if TYPE_CHECKING:
    from kvagents.framework.driving.driver import OutputDriver
    from kvagents.framework.link import Link

TRIES: Final = 3
SLOWEST: Final = 10
"""A device that keeps failing is read less often, by at most this factor."""


async def follow_read_back(link: Link, output: Output, read: Callable[[], Awaitable[Any]], every_s: float) -> None:
    """Read an output at intervals, beside ``drive``, until cancelled. `read` returns None if that is not possible."""
    if output.state is None:
        return
    failures = 0
    while True:
        await anyio.sleep(every_s * min(max(failures - TRIES, 1), SLOWEST))
        try:
            raw = await read()
            if raw is not None:
                show_read_back(link, output, raw)
        except Lost:
            raise
        except Failed as error:
            failures += 1
            if failures >= TRIES:
                link.failed(output.path, error.code, error.message)
        else:
            failures = 0
            link.works(output.path)


def show_read_back(link: Link, output: Output, raw: Any) -> None:
    """Handle a raw state that was read from the device. Raises Failed."""
    driver = cast("OutputDriver | None", link.outputs.drivers.get(output.path))
    if driver is None:
        link.overheard(output, raw)
    else:
        driver.read_again(output.converter.to_tree(raw))
