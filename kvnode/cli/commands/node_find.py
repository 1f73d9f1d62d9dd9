"""``kv node find``: nodes that announce themselves on the local network."""

from __future__ import annotations

import asyncclick as click

from kvnode.cli.arguments.durations import Seconds
from kvnode.cli.command import command
from kvnode.cli.console import Columns, Console
from kvnode.cli.errors import Exit, reported


@command("find", local=True, examples=("kv node find", "kv node find --seconds 10 --cluster house --format jsonl"))
@click.option(
    "--seconds",
    type=Seconds(min=0.1, max=600),
    default=3.0,
    show_default=True,
    metavar="DURATION",
    help="How long to listen.",
)
@click.option("--cluster", metavar="NAME", help="Only nodes of this cluster.")
@click.option("--interface", "interfaces", multiple=True, metavar="ADDRESS", help="Listen only on this local address.")
async def find(console: Console, seconds: float, cluster: str | None, interfaces: tuple[str, ...]) -> None:
    """List the nodes that announce themselves on the local network by mDNS.

    Nodes do so only if their links are encrypted. Anyone can announce anything, so treat this list as a hint, not as
    proof.
    """
    from kvnode.node.peers import mdns

    with reported(mdns.MdnsUnavailable, code=Exit.FAILED):
        found = await mdns.find(seconds, interfaces=interfaces or None)
    rows = [
        {"name": node.name, "cluster": node.cluster, "addresses": list(node.addresses)}
        for node in found
        if cluster is None or node.cluster == cluster
    ]
    columns: Columns = {"NAME": "name", "CLUSTER": "cluster", "ADDRESSES": lambda row: ", ".join(row["addresses"])}
    console.show(columns, rows, empty="no nodes found")
