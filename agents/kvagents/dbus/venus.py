"""The items of a GX device, however it is reached.

An item is named as in the MQTT topics of Venus OS: ``TYPE/INSTANCE/PATH``, such as ``battery/512/Dc/0/Voltage``.
"""

from __future__ import annotations

import math
import re
from abc import ABC, abstractmethod
from collections import defaultdict
from collections.abc import Callable, Iterator, MutableSet
from contextlib import contextmanager
from typing import Any, Final

from kvagents.framework import Failed

ITEM: Final = re.compile(r"[\w-]{1,80}(/[\w-]{1,80}){2,15}", re.ASCII)
MAX_ITEMS: Final = 50_000
CONNECTED: Final = "Connected"
_CREDENTIAL: Final = re.compile(r"passw|passphrase|secret|token|pincode|/pin$|key$", re.IGNORECASE)
_OF_DRIVER: Final = re.compile(r"Connected|DeviceInstance|CustomName|Product(Name|Id)|Serial|\w+Version|Mgmt/.+")
"""The items that stay true while a driver has lost its device."""
_KINDS: Final = {name: name.lower() for name in ("Voltage", "Current", "Power", "Temperature", "Humidity", "Frequency")}

Listener = Callable[[str, Any], None]


def kind_of(item: str) -> str | None:
    """The kind of value that an item's name implies."""
    if item.endswith(("/Energy/Forward", "/Energy/Reverse")):
        return "energy"
    name = "" if item.startswith("settings/") or "/Alarms/" in item else item.rpartition("/")[2]
    return "battery" if name == "Soc" else _KINDS.get(name)


class Venus(ABC):
    """A connected GX device. `items` has the latest values, with None for an item that has no valid value.

    That includes the items of a device whose ``Connected`` is 0: some drivers keep showing their last readings. It
    also includes those of a driver that hangs.
    """

    def __init__(self) -> None:
        self.items: Final[dict[str, Any]] = {}
        self._reported: Final[dict[str, Any]] = {}
        self._disconnected: Final[set[str]] = set()
        self._hung: Final[set[str]] = set()
        self._listeners: dict[str | None, list[Listener]] = defaultdict(list)

    @contextmanager
    def listening(self, listener: Listener, item: str | None = None) -> Iterator[None]:
        """Report updates of one item, or of all, during the block. An item that disappears is reported as None."""
        self._listeners[item].append(listener)
        try:
            yield
        finally:
            self._listeners[item].remove(listener)

    def trouble(self, item: str) -> str | None:
        """Explain an item that has no value. Return None if its device is healthy, and merely has none at present."""
        device, _ = split_item(item)
        if item not in self.items:
            return f"the GX device has no value for {item}"
        if device in self._hung:
            return f"the GX device has no value for {item}: the driver of {device} does not answer"
        if device in self._disconnected:
            return f"the GX device has no value for {item}: {device} is disconnected"
        return None

    async def set(self, item: str, value: Any) -> None:
        """Set an item. None makes it invalid, which releases an override.

        Raises :class:`Failed` if the item does not exist or the device refuses.
        """
        if item not in self.items:
            raise Failed("no_value", f"the GX device has no item {item}")
        await self._set(item, value)

    @abstractmethod
    async def _set(self, item: str, value: Any) -> None: ...

    def _update(self, item: str, value: Any) -> None:
        if item not in self.items and (
            len(self.items) >= MAX_ITEMS or not ITEM.fullmatch(item) or _CREDENTIAL.search(item)
        ):
            return
        if value == [] or (isinstance(value, float) and not math.isfinite(value)):
            value = None
        self._reported[item] = value
        self._show(item)
        device, name = split_item(item)
        if name == CONNECTED and value is not None:
            self._mark(device, self._disconnected, is_marked=value == 0)

    def _mark(self, device: str, marked: MutableSet[str], *, is_marked: bool) -> None:
        """Add a device to the disconnected or the hung ones, or take it out, and show its items accordingly."""
        if is_marked == (device in marked):
            return
        if is_marked:
            marked.add(device)
        else:
            marked.remove(device)
        for item in [item for item in self._reported if item.startswith(f"{device}/")]:
            self._show(item)

    def _show(self, item: str) -> None:
        device, name = split_item(item)
        is_outdated = device in self._disconnected and not _OF_DRIVER.fullmatch(name)
        value = None if is_outdated or device in self._hung else self._reported[item]
        self.items[item] = value
        self._notify(item, value)

    def _notify(self, item: str, value: Any) -> None:
        for listener in (*self._listeners.get(item, ()), *self._listeners[None]):
            listener(item, value)

    def _remove(self, item: str) -> None:
        if item in self.items:
            del self.items[item]
            del self._reported[item]
            self._notify(item, None)
            device, name = split_item(item)
            if name == CONNECTED:  # its driver is leaving, so the other items are not shown again
                self._disconnected.discard(device)


def split_item(item: str) -> tuple[str, str]:
    """Return the device of an item, as ``TYPE/INSTANCE``, and its path there."""
    device_type, instance, name = item.split("/", 2)
    return f"{device_type}/{instance}", name
