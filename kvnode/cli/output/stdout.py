"""Standard output that names itself in write errors; "No space left on device" alone could mean any device."""

from __future__ import annotations

import errno
import io
import os
import stat
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import TYPE_CHECKING, Final

import anyio

from kvnode.transport.tasks import background_tasks

if TYPE_CHECKING:
    from typing_extensions import Buffer

NAME: Final = "standard output"


class _Named(io.FileIO):
    """A raw stream whose write errors carry :data:`NAME` as their filename."""

    def write(self, data: Buffer) -> int:
        """Write, adding the name to any error."""
        try:
            return super().write(data)
        except OSError as exc:
            if sys.platform == "win32" and exc.errno == errno.EINVAL:  # its error for a pipe without a reader
                raise BrokenPipeError from None
            exc.filename = NAME
            raise


def name_stdout() -> None:
    """Make errors on ``sys.stdout`` use :data:`NAME` as their filename. A replaced stream is left alone.

    The stream is always buffered, because an unbuffered one (PYTHONUNBUFFERED) loses the remainder of a short write.
    """
    old = sys.stdout
    if type(old) is not io.TextIOWrapper or type(getattr(old.buffer, "raw", old.buffer)) is not io.FileIO:
        return
    old.flush()
    sys.stdout = io.TextIOWrapper(
        io.BufferedWriter(_Named(old.fileno(), "w", closefd=False)),
        encoding=old.encoding,
        errors=old.errors,
        line_buffering=old.line_buffering,
    )


@asynccontextmanager
async def while_read() -> AsyncIterator[None]:
    """Abort the block with BrokenPipeError as soon as the reader of a piped standard output exits, as ``head`` does.

    Use it when lines are far apart; otherwise only the next write would notice.
    """
    async with background_tasks() as tasks:
        if (fd := _pipe()) is not None:
            tasks.start_soon(_until_unread, fd)
        yield


def _pipe() -> int | None:
    """The descriptor of standard output, if that is a pipe. Windows can wait only for sockets."""
    if sys.platform == "win32":
        return None
    try:
        fd = sys.stdout.fileno()
        return fd if stat.S_ISFIFO(os.fstat(fd).st_mode) else None
    except (OSError, ValueError):
        return None


async def _until_unread(fd: int) -> None:
    await anyio.wait_readable(fd)  # the write end of a pipe polls as readable only once the read end is closed
    raise BrokenPipeError


def silence_stdout() -> None:
    """Discard buffered output, because the reader has gone or there is no space for it."""
    devnull = os.open(os.devnull, os.O_WRONLY)
    os.dup2(devnull, sys.stdout.fileno())
    os.close(devnull)
