"""``kv verify``: check that a node and its peers hold the same data."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

import anyio
import asyncclick as click
import msgspec

from kvnode.cli.arguments.durations import Seconds
from kvnode.cli.arguments.rows import below_argument
from kvnode.cli.command import command
from kvnode.cli.connecting.session import CommandSession
from kvnode.cli.console import Console
from kvnode.cli.errors import Exit
from kvnode.cli.output.render import Output
from kvnode.cli.output.table import Table
from kvnode.core.path import Path

if TYPE_CHECKING:
    from kvnode.codec.admin_messages import Verified

WAIT_S: Final = 10.0
POLL_S: Final = 0.1

MEANING: Final = {
    "equal": "holds the same values",
    "confirmed": "has confirmed all changes, through other nodes",
    "behind": "differs: changes are in transit",
    "diverged": "DIVERGED: both know the same changes, but these paths differ",
    "unlinked": "not linked, so not compared",
    "silent": "did not answer",
}
_CODES: Final = {
    "equal": Exit.OK,
    "confirmed": Exit.OK,
    "behind": Exit.NOT_FOUND,
    "unlinked": Exit.UNREACHABLE,
    "silent": Exit.UNREACHABLE,
    "diverged": Exit.DIVERGED,
}


@command("verify", examples=("kv verify", "kv verify home.heating --with cellar", "kv verify --format jsonl"))
@below_argument
@click.option("--with", "peer", metavar="NODE", help="Compare with this peer only.")
@click.option(
    "--wait",
    "wait_s",
    type=Seconds(min=0, max=60),
    default=WAIT_S,
    show_default=True,
    metavar="DURATION",
    help="How long to wait for changes in transit.",
)
async def verify(console: Console, path: Path, peer: str | None, wait_s: float) -> int:
    """Compare the values at and below PATH (default: all) with each peer of the node.

    Only fingerprints are sent where nodes agree. Changes in transit have --wait seconds to arrive. A member that
    is reached only through other nodes is not compared, but must confirm that it has every change that this node has.

    The exit code is 0 if all nodes agree, 1 if changes are still in transit, 3 if a peer did not answer, and 6 if two
    nodes know the same changes but hold different values. Please report the last case; kv diff shows the details.
    """
    out = console.output()
    async with console.session() as link:
        compared = await link.client.inspection.verify(path, peer, wait_s)
        rows = await _with_distant_members(link, compared, wait_s)
        name = link.client.node
    if out.human:
        _show(out, name, rows)
    else:
        out.many(_row(row) for row in rows)
    return max((_CODES.get(row.result, Exit.FAILED) for row in rows), default=Exit.OK)


async def _with_distant_members(link: CommandSession, rows: list[Verified], wait_s: float) -> list[Verified]:
    """Judge the members without a direct link by their acknowledgements, which the nodes in between pass on."""
    results = {row.peer: row for row in rows}
    awaited = {row.peer for row in rows if row.result == "unlinked"}
    deadline = anyio.current_time() + wait_s
    while awaited:
        with link.limit():
            peers = (await link.client.status()).get("peers", [])
        lags = {peer["name"]: peer["lag"] for peer in peers if peer["name"] in awaited and peer.get("reachable")}
        for name, lag in lags.items():
            if lag is not None:
                result = "behind" if lag else "confirmed"
                results[name] = msgspec.structs.replace(results[name], result=result, they_lack=lag)
        awaited = {name for name, lag in lags.items() if lag != 0}
        if not awaited or anyio.current_time() >= deadline:
            break
        await anyio.sleep(POLL_S)
    return list(results.values())


def _row(row: Verified) -> dict[str, Any]:
    return {
        "peer": row.peer,
        "result": row.result,
        "paths": [str(Path(path)) for path in row.paths],
        "count": row.count,
        "we_lack": row.we_lack,
        "they_lack": row.they_lack,
    }


def _show(out: Output, name: str, found: list[Verified]) -> None:
    if not found:
        out.line(f"{name} has no peers")
        return
    table = Table(out, ("PEER", "RESULT", "CHANGES IN TRANSIT"))
    for row in found:
        way = f"{row.we_lack} to {name}, {row.they_lack} to {row.peer}" if row.we_lack or row.they_lack else ""
        table.add(row.peer, MEANING.get(row.result, row.result), way)
    table.end()
    for row in found:
        _paths(out, row)


def _paths(out: Output, row: Verified) -> None:
    if not row.paths:
        return
    out.line("")
    out.line(f"paths that differ from {row.peer}:")
    for path in row.paths:
        out.line(f"  {Path(path)}")
    if row.count > len(row.paths):
        out.line("  and more")
