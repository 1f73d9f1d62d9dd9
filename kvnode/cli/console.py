"""The object that ``kv`` passes to every command. It imports its parts on demand."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Iterable, Mapping, Sequence
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from typing import TYPE_CHECKING, Any

import asyncclick as click

from .settings import GlobalOptions

if TYPE_CHECKING:
    from pathlib import Path as FilePath

    from kvnode.cli.connecting.session import CommandSession
    from kvnode.cli.output.progress import Progress
    from kvnode.cli.output.render import Output
    from kvnode.client import Client
    from kvnode.core.path import Path

Columns = Mapping[str, str | Callable[[Any], object]] | Sequence[str]
"""The headings of a table. As a map, it also has the key of each column in a row, or a function of the row."""


class Console(GlobalOptions):
    """The global options, and ways to connect, to read files and to print. It is the ``obj`` of the root context."""

    __slots__ = ()

    def session(self) -> AbstractAsyncContextManager[CommandSession]:
        """Connect to the selected node. The session provides ``client``, and ``limit()`` for the timeout."""
        from kvnode.cli.connecting.session import open_session

        return open_session(self)

    @asynccontextmanager
    async def client(self, extra_s: float = 0.0) -> AsyncIterator[Client]:
        """Connect to the selected node, and apply the timeout to the whole block."""
        async with self.session() as link:
            with link.limit(extra_s):
                yield link.client

    def output(self) -> Output:
        """Return a printer for the selected format."""
        from kvnode.cli.output.render import Output

        return Output(self.format)

    async def enrol(self, kind: str, name: str, folder: FilePath, *, operator: bool = False) -> str | None:
        """Give an agent a user and a key in `folder`. Returns the name for its grants; None without an admin key."""
        from kvnode.cli.trust.admin import administering, is_admin
        from kvnode.cli.trust.agent_keys import enrol_agent

        if not is_admin():
            return None
        async with administering(self) as (link, admin):
            return await enrol_agent(admin, kind, name, link.client.node, folder, operator=operator)

    async def entries(self, file: str) -> AsyncIterator[tuple[Path, Any]]:
        """Yield the paths and values of a file as ``kv load`` reads it (``-``: standard input). Raises CliError."""
        from kvnode.cli.inputs.file_rows import rows_of
        from kvnode.cli.inputs.lines import item_of, opened

        with opened(file) as (fd, name):
            async for where, row in rows_of(fd, name):
                item = item_of(where, row)
                if item is not None:
                    yield item.path, item.value

    def show(self, columns: Columns, rows: Iterable[Any], *, empty: str = "") -> None:
        """Print rows as a table, or in a machine format. `empty` replaces an empty table.

        If `columns` is a map, it picks the cells from each row. If it has only headings, a row is a pair of its cells
        and its value for machine formats.
        """
        from kvnode.cli.output.table import print_rows
        from kvnode.data.text.value_text import cell_text, to_data

        def shown(row: Any) -> tuple[list[str], Any]:
            if isinstance(columns, Mapping):
                cells = [row.get(pick) if isinstance(pick, str) else pick(row) for pick in columns.values()]
            else:
                cells, row = row
            return [cell_text(cell) for cell in cells], to_data(row)

        print_rows(self.output(), list(columns), map(shown, rows), empty=empty)

    def answer(self, value: Any, text: str) -> None:
        """Print a single result: `text`, which may have several lines, or `value` in a machine format."""
        from kvnode.data.text.printable import printable
        from kvnode.data.text.value_text import to_data

        self.output().one(to_data(value), lambda: printable(text, multiline=True))

    def record(self, value: Any, text: str) -> None:
        """Print the next result of an endless stream immediately. Ctrl-C then counts as a normal exit."""
        from kvnode.data.text.value_text import to_data

        self.endless = True
        self.output().record(to_data(value), lambda: text)

    def progress(self, total: int | None = None) -> Progress:
        """Show progress on a terminal. The result's ``show(text, done)`` can be called at any rate."""
        from kvnode.cli.output.progress import Progress

        return Progress(total)


def console_of(ctx: click.Context) -> Console:
    """Return the console provided by ``kv``. Raises UsageError if the command runs outside ``kv``."""
    found: Console | None = ctx.find_root().obj
    if found is None:
        raise click.UsageError("this command runs within kv")
    return found
