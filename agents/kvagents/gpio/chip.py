"""The interface of real and simulated GPIO chips. Levels are logical: ``active_low`` is already applied."""

from __future__ import annotations

import errno
from collections.abc import Iterator, Sequence
from contextlib import AbstractAsyncContextManager, contextmanager
from dataclasses import dataclass
from typing import Final, Protocol

from kvagents.framework import Failed, Lost, first_error

GONE: Final = frozenset({errno.ENODEV, errno.ECONNRESET, errno.EPIPE, errno.ECONNREFUSED})
"""The errors of a chip that has been removed, or whose simulator has stopped."""
UNANSWERED: Final = frozenset({errno.ENXIO, errno.EIO, errno.ETIMEDOUT, 121})
"""The errors of a failed transfer to an expander. 121 is Linux's EREMOTEIO."""
POLLED: Final = "polled"


@dataclass(frozen=True, slots=True)
class LineInfo:
    """The current state of a line. `used_by` is empty if the line is free."""

    number: int
    name: str
    is_output: bool
    active_low: bool = False
    used_by: str = ""


@dataclass(frozen=True, slots=True)
class Settings:
    """The settings for a line request. An output keeps its direction and level until it is first set."""

    is_output: bool = False
    edges: str = "both"
    """Edges to report: ``rising``, ``falling`` or ``both``.

    With :data:`POLLED`, an input reports none. With ``none`` and no bias, the line also keeps its direction.
    """
    active_low: bool = False
    bias: str | None = None
    drive: str = "push-pull"
    debounce_s: float = 0.0


@dataclass(frozen=True, slots=True)
class Edge:
    """A change of level at the monotonic time `time_s`.

    `number` counts the line's edges since it was requested, including lost ones.
    """

    is_active: bool
    time_s: float
    number: int


class GpioLine(Protocol):
    """A line held by this process."""

    async def get(self) -> bool:
        """Return True if the line is active."""
        ...

    async def set(self, active: bool) -> None:
        """Make it an output with this level."""
        ...

    async def edges(self) -> Sequence[Edge]:
        """Wait for the next edges."""
        ...


class Chip(Protocol):
    """An open chip. All its methods raise OSError."""

    async def lines(self) -> Sequence[LineInfo]:
        """List all lines."""
        ...

    def request(self, line: int, settings: Settings, user: str) -> AbstractAsyncContextManager[GpioLine]:
        """Hold a line exclusively for the duration of the block."""
        ...

    async def watch(self) -> None:
        """Wait until the chip disappears, then raise."""
        ...


async def find(chip: Chip, wanted: int | str) -> LineInfo:
    """The line of that number or name. Raises :class:`Failed`."""
    lines = await chip.lines()
    found = [line for line in lines if wanted in (line.number, line.name)]
    if not found and isinstance(wanted, str) and wanted.isascii() and wanted.isdecimal():
        found = [line for line in lines if line.number == int(wanted)]
    if len(found) == 1:
        return found[0]
    if found:
        numbers = ", ".join(str(line.number) for line in found)
        raise Failed("line", f"the lines {numbers} are all called {wanted}: give a number")
    raise Failed("line", f"the chip has no line {wanted}; its {len(lines)} lines count from 0")


@contextmanager
def translating_errors(what: str, user: str = "") -> Iterator[None]:
    """Translate an OS error about a chip or line into an agent error.

    Only a chip that is gone is :class:`Lost`. Any other fault stays with its line, so the others keep their commands.
    """
    try:
        yield
    except (OSError, ExceptionGroup) as raised:
        error = first_error(raised)
        if not isinstance(error, OSError):
            raise
        if error.errno == errno.EBUSY:
            raise Failed("busy", f"{what} is used by {user or 'another program'}") from None
        if error.errno in GONE:
            raise Lost("unplugged", f"{what} is gone: {error.strerror or error}") from None
        if error.errno in UNANSWERED:
            raise Failed("no_answer", f"{what} does not answer: {error.strerror or error}") from None
        if error.errno in (errno.EACCES, errno.EPERM):
            raise Failed("denied", f"{what} cannot be opened: add the user to the group gpio; see kv doctor") from None
        raise Failed("gpio", f"{what}: {error.strerror or error}") from None
