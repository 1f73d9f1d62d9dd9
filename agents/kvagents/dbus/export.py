"""The server side of ``com.victronenergy.BusItem``: makes a connection look like a device driver of Venus OS."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from dbus_fast import Message, MessageType, NameFlag, RequestNameReply, Variant

from kvagents.dbus.access import VICTRON
from kvagents.dbus.bus import Bus
from kvagents.dbus.values import to_variant
from kvagents.framework import Failed

BUS_ITEM: Final = f"{VICTRON}.BusItem"
OWN_PREFIX: Final = "kvnode_"
"""Starts the last part of the service names that the agent publishes."""
_INVALID: Final = Variant("ai", [])


class Export:
    """Read-only items by object path. Each device needs its own connection, because signals carry no service name."""

    def __init__(self, bus: Bus, values: Mapping[str, Any]) -> None:
        self.bus: Final = bus
        self.values: Final = dict(values)
        bus.raw.add_message_handler(self._on_message)

    async def register(self, name: str) -> None:
        """Take a service name, which makes the device appear on the bus."""
        result = await self.bus.daemon("RequestName", "su", name, NameFlag.DO_NOT_QUEUE.value)
        if result != RequestNameReply.PRIMARY_OWNER.value:
            raise Failed("refused", f"another connection still holds the name {name}")

    def update(self, values: Mapping[str, Any]) -> None:
        """Change items, and signal those that differ. None makes an item invalid."""
        changed = {path: value for path, value in values.items() if self.values.get(path) != value}
        self.values.update(changed)
        if changed and self.bus.raw.connected:
            self.bus.raw.send(Message.new_signal("/", BUS_ITEM, "ItemsChanged", "a{sa{sv}}", [_items(changed)]))

    def answer(self, call: Message) -> tuple[str, Any] | None:
        """The signature and result for a call, or None if there is no such method or object."""
        path, method = str(call.path), call.member
        if path in self.values:
            value = self.values[path]
            answers = {"GetValue": ("v", _value(value)), "GetText": ("s", _text(value).value), "SetValue": ("i", 1)}
            return answers.get(str(method))
        if (path, method) == ("/", "GetItems"):
            return "a{sa{sv}}", _items(self.values)
        prefix = path.rstrip("/") + "/"
        wrap = _value if method == "GetValue" else _text
        below = {
            name.removeprefix(prefix): wrap(value) for name, value in self.values.items() if name.startswith(prefix)
        }
        return ("v", Variant("a{sv}", below)) if below and method in ("GetValue", "GetText") else None

    def _on_message(self, message: Message) -> Message | None:
        answer = self.answer(message) if message.message_type is MessageType.METHOD_CALL else None
        return None if answer is None else Message.new_method_return(message, answer[0], [answer[1]])


def _value(value: Any) -> Variant:
    try:
        return to_variant(int(value) if isinstance(value, bool) else value)
    except Failed:
        return _INVALID


def _text(value: Any) -> Variant:
    return Variant("s", "---" if _value(value) is _INVALID else str(value))


def _items(values: Mapping[str, Any]) -> dict[str, dict[str, Variant]]:
    return {path: {"Value": _value(value), "Text": _text(value)} for path, value in values.items()}
