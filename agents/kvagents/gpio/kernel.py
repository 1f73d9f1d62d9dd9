"""Local GPIO chips, accessed through the kernel's character devices."""

from __future__ import annotations

import errno
import os
from collections.abc import AsyncGenerator, Sequence
from contextlib import asynccontextmanager
from datetime import timedelta
from typing import Any, Final

import anyio

from kvagents.framework import Failed
from kvagents.gpio.chip import POLLED, Edge, LineInfo, Settings
from kvnode.data.system.extras import install_command

try:
    import gpiod
    from gpiod.line import Bias, Direction, Drive, Value
    from gpiod.line import Edge as Edges
except ImportError as error:  # gpiod exists only on Linux
    raise Failed("no_gpiod", f"chips of this machine need the package gpiod: {install_command('gpio')}") from error

LOOK_S: Final = 1.0
"""The interval between checks that the chip still exists."""
MAX_EVENTS: Final = 1024
"""The size of the kernel's edge buffer for a line. Dropped edges still get sequence numbers."""
BIASES: Final = {"up": Bias.PULL_UP, "down": Bias.PULL_DOWN, "none": Bias.DISABLED, None: Bias.AS_IS}
DRIVES: Final = {"push-pull": Drive.PUSH_PULL, "open-drain": Drive.OPEN_DRAIN, "open-source": Drive.OPEN_SOURCE}
EDGES: Final = {
    "rising": Edges.RISING,
    "falling": Edges.FALLING,
    "both": Edges.BOTH,
    "none": Edges.NONE,
    POLLED: Edges.NONE,
}


def devices() -> list[tuple[str, str, int]]:
    """Device, label and number of lines of each chip that may be opened."""
    return _chips()[0]


def has_chip(name: str) -> bool:
    """Return True if a chip has this device or label. Raises OSError if the labels cannot be read."""
    try:
        return os.path.exists(devices_named(name)[0])
    except OSError as error:
        if error.errno in (errno.ENODEV, errno.ENOENT):
            return False
        raise


def _chips() -> tuple[list[tuple[str, str, int]], list[str]]:
    """Return the result of :func:`devices`, and the devices of the chips that may not be opened."""
    chips = []
    forbidden = []
    for entry in os.scandir("/dev"):
        if entry.name.startswith("gpiochip") and gpiod.is_gpiochip_device(entry.path):
            try:
                with gpiod.Chip(entry.path) as chip:
                    info = chip.get_info()
                    chips.append((entry.path, info.label, info.num_lines))
            except PermissionError:
                forbidden.append(entry.path)
            except OSError:
                continue
    return sorted(chips), forbidden


def devices_named(name: str) -> list[str]:
    """Find the device with this name, or all with this label. Expanders of one type have the same label."""
    path = name if name.startswith("/") else f"/dev/{name}"
    if os.path.exists(path):
        return [path]
    chips, forbidden = _chips()
    if labelled := [device for device, label, _ in chips if label == name]:
        return labelled
    if forbidden and not name.startswith(("/", "gpiochip")):  # a chip must be opened to read its label
        raise PermissionError(errno.EACCES, os.strerror(errno.EACCES), forbidden[0])
    raise OSError(errno.ENODEV, "no chip has this name or label")


@asynccontextmanager
async def open_kernel(name: str) -> AsyncGenerator[KernelChip]:
    """Open a chip by its device, such as /dev/gpiochip0, or by its label."""
    with gpiod.Chip(devices_named(name)[0]) as chip:
        yield KernelChip(chip)


class KernelChip:
    """A chip; its calls take microseconds, so no thread is needed."""

    def __init__(self, chip: gpiod.Chip) -> None:
        self._chip = chip

    async def lines(self) -> Sequence[LineInfo]:
        """List all lines."""
        infos = [self._chip.get_line_info(number) for number in range(self._chip.get_info().num_lines)]
        return [
            LineInfo(
                info.offset,
                info.name or "",
                info.direction is Direction.OUTPUT,
                info.active_low,
                (info.consumer or "the kernel") if info.used else "",
            )
            for info in infos
        ]

    @asynccontextmanager
    async def request(self, line: int, settings: Settings, user: str) -> AsyncGenerator[KernelLine]:
        """Request a line."""
        given = gpiod.LineSettings(active_low=settings.active_low)
        if not settings.is_output and (settings.edges != "none" or settings.bias is not None):
            given.direction = Direction.INPUT
            given.edge_detection = EDGES[settings.edges]
            given.bias = BIASES[settings.bias]
            given.debounce_period = timedelta(seconds=settings.debounce_s)
        with self._chip.request_lines({line: given}, consumer=user[:31], event_buffer_size=MAX_EVENTS) as request:
            yield KernelLine(request, line, settings)

    async def watch(self) -> None:
        """Poll the chip, because not every kernel wakes a process that waits on it."""
        while True:
            await anyio.sleep(LOOK_S)
            self._chip.get_line_info(0)


class KernelLine:
    """A line held by this process."""

    def __init__(self, request: Any, line: int, settings: Settings) -> None:
        self._request = request
        self._line = line
        self._settings = settings
        self._is_set = False

    async def get(self) -> bool:
        """Return True if the line is active."""
        return bool(self._request.get_value(self._line) is Value.ACTIVE)

    async def set(self, active: bool) -> None:
        """Set the level. The first call sets direction and level together, so the output never glitches."""
        value = Value.ACTIVE if active else Value.INACTIVE
        if self._is_set:
            self._request.set_value(self._line, value)
            return
        given = gpiod.LineSettings(
            direction=Direction.OUTPUT,
            active_low=self._settings.active_low,
            bias=BIASES[self._settings.bias],
            drive=DRIVES[self._settings.drive],
            output_value=value,
        )
        self._request.reconfigure_lines({self._line: given})
        self._is_set = True

    async def edges(self) -> Sequence[Edge]:
        """Wait for the next edges."""
        while not self._request.wait_edge_events(0):  # reading blocks when there are none
            await anyio.wait_readable(self._request.fd)
        rising = gpiod.EdgeEvent.Type.RISING_EDGE
        return [
            Edge(event.event_type is rising, event.timestamp_ns / 1e9, event.line_seqno)
            for event in self._request.read_edge_events(MAX_EVENTS)
        ]
