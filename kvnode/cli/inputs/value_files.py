"""``--file`` of ``kv set`` and ``kv get``: a value as the exact content of a file."""

from __future__ import annotations

import sys
from pathlib import Path as FilePath
from typing import Any

from kvnode.cli.errors import CliError, Exit, usage
from kvnode.cli.inputs.stdin import STDIN_FD, read_bytes
from kvnode.codec.values import MAX_VALUE_BYTES
from kvnode.core.path import Path


async def read_value(name: str, *, as_text: bool) -> bytes | str:
    """Read a file, or standard input for ``-``. Raises CliError."""
    try:
        if name == "-":
            data = await read_bytes(MAX_VALUE_BYTES, STDIN_FD, "standard input")
        else:
            with open(name, "rb") as file:  # noqa: ASYNC230  # nothing else runs yet
                data = await read_bytes(MAX_VALUE_BYTES, file.fileno(), name)
        return data.decode() if as_text else data
    except OSError as error:
        raise usage(f"{name}: {error.strerror}") from None
    except UnicodeDecodeError as error:
        raise usage(f"{name}: not UTF-8 text (byte {error.start + 1}); without --string, it is kept as bytes") from None


def write_value(name: str, path: Path, value: Any) -> None:
    """Write bytes or text to a file, or to standard output for ``-``. Raises CliError and OSError."""
    data = value.encode() if isinstance(value, str) else value
    if not isinstance(data, bytes):
        raise CliError(f"the value at {path} is neither bytes nor text; use --format json", Exit.REFUSED)
    if isinstance(value, str):
        from kvnode.cli.arguments.file_names import ANY_TEXT, check_file_name  # kv set does without

        check_file_name(name, ANY_TEXT)
    if name == "-":
        sys.stdout.buffer.write(data)
    else:
        FilePath(name).write_bytes(data)
