"""Reads the files that are parsed as a whole, so that a wrong file cannot exhaust the memory."""

from __future__ import annotations

import errno
from pathlib import Path as FilePath
from typing import Final

from kvnode.data.text.encodings import decode_text

MAX_TEXT_BYTES: Final = 16 << 20


def read_at_most(file: FilePath, max_bytes: int) -> bytes:
    """Read a whole file. Raises OSError, also if it is too large."""
    with file.open("rb") as stream:
        data = stream.read(max_bytes + 1)
    if len(data) > max_bytes:
        raise OSError(errno.EFBIG, f"it is too large; the limit is {max_bytes >> 20} MiB", str(file))
    return data


def read_text(file: FilePath) -> str:
    """Read a file that people edit, and give it Unix line endings. Raises OSError and NotText."""
    return decode_text(read_at_most(file, MAX_TEXT_BYTES)).replace("\r\n", "\n").replace("\r", "\n")
