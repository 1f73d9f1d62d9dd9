"""The command that ``kv watch`` runs for each change. Data reaches it by environment and standard input only."""

from __future__ import annotations

import os
from collections.abc import Sequence
from contextlib import suppress
from typing import TYPE_CHECKING, Final

import anyio

from kvnode.cli.errors import complain, usage
from kvnode.cli.output.render import json_line
from kvnode.data.system.input_file import input_file

if TYPE_CHECKING:
    from kvnode.client import Change

MAX_VARIABLE_BYTES: Final = 64 << 10
"""Linux refuses to start a program with a variable above 128 KiB."""
STOP_GRACE_S: Final = 2.0


def check_program(name: str) -> None:
    """Raise CliError if there is no such program."""
    import shutil  # it loads the libraries for archives

    if shutil.which(name) is None:
        raise usage(f"{name}: not found or not executable; for shell syntax, use -- sh -c '...'")


class Handler:
    """Runs `command`, and counts its `failures`. Raises CliError if there is no such program."""

    def __init__(self, command: Sequence[str], *, keys: bool) -> None:
        check_program(command[0])
        self._command: Final = command
        self._keys: Final = keys
        self.failures = 0

    async def run(self, change: Change, address: str) -> bool:
        """Run it for a change from the node at `address`, and return True if it succeeds."""
        from kvnode.client.rows import change_row

        row = change_row(change, keys=self._keys)
        variables = {
            "KV_NODE": address,
            "KV_EVENT": "delete" if change.deleted else "stale" if change.expired else "set",
            "KV_PATH": row["path"],
            "KV_VALUE": row["value"] if isinstance(row.get("value"), str) else None,
            "KV_TIME": row["time"],
            "KV_AUTHOR": row["author"],
            "KV_ORIGIN": row["node"],
        }
        if "value" in row and variables["KV_VALUE"] is None:
            variables["KV_VALUE"] = json_line(row["value"])
        env = {name: text for name, text in os.environ.items() if name not in variables}
        env |= {name: os.fsdecode(text.encode()) for name, text in variables.items() if _fits(text)}
        if code := await self._execute(env, f"{json_line(row)}\n".encode()):
            self.failures += 1
            how = f"exited with code {code}" if code > 0 else f"was killed by signal {-code}"
            complain(f"{self._command[0]} {how} for {change.path}")
        return code == 0

    async def _execute(self, env: dict[str, str], line: bytes) -> int:
        with input_file(line) as stdin:
            process = await anyio.open_process(self._command, stdin=stdin, stdout=None, stderr=None, env=env)
        async with process:
            try:
                return await process.wait()
            finally:
                if process.returncode is None:
                    with anyio.move_on_after(STOP_GRACE_S, shield=True), suppress(ProcessLookupError):
                        process.terminate()
                        await process.wait()


def _fits(text: str | None) -> bool:
    return text is not None and "\0" not in text and len(text.encode()) <= MAX_VARIABLE_BYTES
