"""The items of a GX device, however it is reached.

An item is named as in the MQTT topics of Venus OS: ``TYPE/INSTANCE/PATH``, such as ``battery/512/Dc/0/Voltage``.
"""

from __future__ import annotations

import math
import re
from abc import ABC, abstractmethod
from collections import defaultdict
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any, Final

from kvagents.framework import Failed

ITEM: Final = re.compile(r"[\w-]{1,80}(/[\w-]{1,80}){2,15}", re.ASCII)
MAX_ITEMS: Final = 50_000
_CREDENTIAL: Final = re.compile(r"passw|passphrase|secret|token|pincode|/pin$|key$", re.IGNORECASE)
_KINDS: Final = {name: name.lower() for name in ("Voltage", "Current", "Power", "Temperature", "Humidity", "Frequency")}

Listener = Callable[[str, Any], None]


def kind_of(item: str) -> str | None:
    """The kind of value that an item's name implies."""
    if item.endswith(("/Energy/Forward", "/Energy/Reverse")):
        return "energy"
    name = "" if item.startswith("settings/") or "/Alarms/" in item else item.rpartition("/")[2]
    return "battery" if name == "Soc" else _KINDS.get(name)


class Venus(ABC):
    """A connected GX device. `items` has the latest values, with None for an item that has no valid value."""

    def __init__(self) -> None:
        self.items: Final[dict[str, Any]] = {}
        self._listeners: dict[str | None, list[Listener]] = defaultdict(list)

    @contextmanager
    def listening(self, listener: Listener, item: str | None = None) -> Iterator[None]:
        """Report updates of one item, or of all, during the block. An item that disappears is reported as None."""
        self._listeners[item].append(listener)
        try:
            yield
        finally:
            self._listeners[item].remove(listener)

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
        self.items[item] = value
        for listener in (*self._listeners.get(item, ()), *self._listeners[None]):
            listener(item, value)

    def _remove(self, item: str) -> None:
        self._update(item, None)
        self.items.pop(item, None)
