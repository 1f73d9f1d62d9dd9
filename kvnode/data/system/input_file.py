"""Standard input for a program that need not read it.

A pipe would break if the program exits first, and Python before 3.11.4 then prints a traceback that cannot be caught.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager
from typing import IO


@contextmanager
def input_file(data: bytes) -> Iterator[IO[bytes]]:
    """Provide an unnamed file with this content. On Linux, it is only in memory."""
    with _unnamed_file() as file:
        file.write(data)
        file.seek(0)
        yield file


def _unnamed_file() -> IO[bytes]:
    if hasattr(os, "memfd_create"):
        return open(os.memfd_create("input"), "w+b")
    from tempfile import TemporaryFile  # it is slow to import

    return TemporaryFile()
