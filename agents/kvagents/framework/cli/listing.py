"""``list``, ``scan``, ``read`` and ``watch`` for every kind of agent.

The kind gives its columns, and finds the rows::

    @meter.subcommand("list", examples=("kv meter list",))
    @listing({"METER": "name", "POWER": lambda row: f"{row['power']} W"}, empty="no meters")
    async def _list(console: Console) -> Rows:
        return [{"name": "grid", "power": 230}]
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from functools import wraps
from typing import Any

from kvagents.framework.cli.console import Columns, Console
from kvnode.data.text.value_text import cell_text

Rows = Sequence[Any]
"""Rows as :meth:`Console.show` takes them: maps, or pairs of cells and a value for machine formats."""
Report = Callable[[Sequence[object], Any], None]
"""Prints the next line of a watch, given its cells and its value for machine formats."""
Action = Callable[..., Awaitable[None]]


def listing(columns: Columns, *, empty: str = "") -> Callable[[Callable[..., Awaitable[Rows]]], Action]:
    """Turn a function that returns rows into a command that prints them. `empty` replaces an empty table."""

    def decorate(find: Callable[..., Awaitable[Rows]]) -> Action:
        @wraps(find)
        async def run(console: Console, **given: Any) -> None:
            console.show(columns, await find(console, **given), empty=empty)

        return run

    return decorate


def watching(follow: Action) -> Action:
    """Turn a function into a command that runs until Ctrl-C. It is given the console and a :data:`Report`."""

    @wraps(follow)
    async def run(console: Console, **given: Any) -> None:
        def report(cells: Sequence[object], value: Any) -> None:
            console.record(value, "  ".join(map(cell_text, cells)))

        console.endless = True
        await follow(console, report, **given)

    return run
