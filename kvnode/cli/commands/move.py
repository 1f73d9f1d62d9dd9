"""``kv move``: move a value or a subtree in one atomic batch."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Final

import asyncclick as click

from kvnode.cli.arguments.rows import PATH, ack_option
from kvnode.cli.command import command
from kvnode.cli.connecting.session import WRITE_GRACE_S
from kvnode.cli.console import Console
from kvnode.cli.entries.counter_hints import warn_of_partial_reset
from kvnode.cli.entries.readings import readings
from kvnode.cli.entries.writing import print_unacked
from kvnode.cli.errors import CliError, Exit, reported, usage
from kvnode.cli.halfway import halfway, portion
from kvnode.codec.values import ValueCodecError, pack
from kvnode.core.path import Path, PathError
from kvnode.data.text.plural import counted

if TYPE_CHECKING:
    from kvnode.client import Client, Del, Put, Reading

MAX_VALUES: Final = 5_000
"""Each moved value uses two of the 10,000 changes allowed in a batch."""
MAX_MIB: Final = 2


@command(
    "move",
    help=f"""Move the value at SOURCE, and everything below it, to DEST.

    The move is one atomic batch of up to {MAX_VALUES} values and {MAX_MIB} MiB. Nothing is moved if a destination
    has a value, or if a source has a conflict or changes meanwhile. Leases keep their remaining time. History stays
    at the old paths, and references to them are not updated: the command first names the rules that use the old
    paths. To update those too, use kv rename instead.""",
    examples=("kv move home.attic home.studio", "kv move home.draft home.plan --force"),
)
@click.argument("source", type=PATH)
@click.argument("dest", type=PATH)
@click.option("--force", is_flag=True, help="Overwrite values at the destination.")
@ack_option
async def move(console: Console, source: Path, dest: Path, force: bool, ack: str) -> None:
    """Move a subtree in one batch."""
    from kvnode.cli.checks.dependents import known_to_agents, warn_of_edit
    from kvnode.cli.trust.access import warn_of_move
    from kvnode.client import AckTimeout, CasFailed, KvError, Put

    if not source or source == dest:
        raise usage("SOURCE and DEST are the same" if source else "the root cannot be moved")
    out = console.output()
    old = await _read(console, source)
    sources = set(old)
    async with console.session() as link:
        with link.limit():
            writes = await _plan(link.client, old, partial(_moved, source=source, dest=dest), force=force)
        if await known_to_agents(link, source, below=True):
            written = {Path(write.path): write.value for write in writes if isinstance(write, Put)}
            await warn_of_edit(link, written, sources - written.keys())
        try:
            with (
                halfway(f"kv list {dest} shows whether they have arrived"),
                portion("moving", len(sources), "value"),
                link.limit(extra_s=WRITE_GRACE_S),
            ):
                await link.client.batch(writes, ack=ack, timeout=link.timeout_s)
        except CasFailed as error:
            path = Path.parse(error.fields["path"])
            why = (
                "changed meanwhile; try again"
                if sources & {path, path.parent}
                else "has a value; --force overwrites it"
            )
            raise CliError(f"nothing was moved: {path} {why}", Exit.REFUSED) from None
        except AckTimeout as error:
            print_unacked(out, dest, error)
            raise
        if any(reading.is_counter for reading in old.values()):
            await warn_of_partial_reset(link)
        with link.limit(), suppress(KvError):
            await warn_of_move(link.client, {path: _moved(path, source, dest) for path in old})
    row = {"source": str(source), "dest": str(dest), "moved": len(sources)}
    out.one(row, lambda: f"{counted(len(sources), 'value')} moved from {source} to {dest}")


def _moved(path: Path, source: Path, dest: Path) -> Path:
    with reported(PathError, subject=f"{path} cannot be moved"):
        return Path((*dest, *path[len(source) :]))


async def _read(console: Console, source: Path) -> dict[Path, Reading]:
    """Read the values to move. Raises CliError if there are none, or too many."""
    old = {}
    size = 0
    async with readings(console, source, None, None) as rows:
        async for reading in rows:
            with reported(ValueCodecError, subject=f"{reading.path} cannot be moved"):
                old[reading.path] = reading
                size += len(pack(reading.value))
            if len(old) > MAX_VALUES or size > MAX_MIB << 20:
                limit = f"{MAX_VALUES} values or {MAX_MIB} MiB"
                raise CliError(f"{source} holds more than {limit}; move it in parts", Exit.REFUSED)
    if not old:
        raise CliError(f"no value at or below {source}", Exit.NOT_FOUND)
    return old


async def _plan(
    client: Client, values: dict[Path, Reading], moved: Callable[[Path], Path], *, force: bool
) -> list[Put | Del]:
    """Return the batch that moves these values, with a counter's shares. A source can also be a destination."""
    from kvnode.client import ABSENT, Del
    from kvnode.client.counters import stored_entries
    from kvnode.client.entries import reading_or_none
    from kvnode.client.updates import successor

    old: dict[Path, Reading] = {}
    overwritten: dict[Path, Reading] = {}
    for path, reading in values.items():
        if not reading.is_counter:
            old[path] = reading
            continue
        old |= await stored_entries(client, path)
        target = await reading_or_none(client, moved(path))
        if target is None or target.path in values:
            continue
        if not force:
            raise CliError(f"nothing was moved: {target.path} has a value; --force overwrites it", Exit.REFUSED)
        overwritten |= await stored_entries(client, target.path) if target.is_counter else {target.path: target}
    new = {moved(path): reading for path, reading in old.items()}
    vacant = None if force else ABSENT
    puts = [successor(reading, path, reading.value, old.get(path, vacant)) for path, reading in new.items()]
    return [*puts, *(Del(path, reading) for path, reading in (old | overwritten).items() if path not in new)]
