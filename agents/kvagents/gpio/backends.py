"""Choose the backend of a chip by its name: the kernel or a simulator."""

from __future__ import annotations

from contextlib import AbstractAsyncContextManager, suppress
from typing import Final

from kvagents.framework import Failed
from kvagents.gpio.chip import Chip

SIMULATED: Final = "sim:"
"""The prefix of a simulated chip's name. HOST:PORT follows it."""


def missing_chip(name: str) -> str:
    """Say that this machine has no such chip. The text is empty if it has, or if that cannot be found out."""
    if name.startswith(SIMULATED):
        return ""
    with suppress(Failed, OSError):
        from kvagents.gpio.kernel import has_chip

        if not has_chip(name):
            return f"this host has no chip {name}; kv gpio list shows its chips"
    return ""


def ambiguous_chip(name: str) -> str:
    """Say which chip is used, if several have this label. Otherwise the text is empty."""
    if name.startswith(SIMULATED):
        return ""
    with suppress(Failed, OSError):
        from kvagents.gpio.kernel import devices_named

        used, *others = devices_named(name)
        if others:
            what = f"{len(others) + 1} chips have the label {name}: {used} is used, not {' or '.join(others)}"
            return f"{what}; give the device instead of the label"
    return ""


def open_chip(name: str) -> AbstractAsyncContextManager[Chip]:
    """Open the chip of that label or device, or a simulated one. Raises OSError or :class:`Failed`."""
    if name.startswith(SIMULATED):
        from kvagents.gpio.remote import open_remote

        return open_remote(name.removeprefix(SIMULATED))
    from kvagents.gpio.kernel import open_kernel

    return open_kernel(name)
