"""``kv version``: the command form of ``--version``."""

from __future__ import annotations

from kvnode.cli.command import command
from kvnode.cli.console import Console
from kvnode.data.system.versions import installed_version, is_compiled, software


@command("version", local=True, examples=("kv version", "kv version --format json"))
async def version(console: Console) -> None:
    """Print the version, as kv --version does."""
    row = {"version": installed_version(), "compiled": is_compiled()}
    console.output().one(row, lambda: f"kvnode {software()}")
