"""List the contents of a bus for ``kv dbus scan``."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from fnmatch import fnmatchcase
from typing import Any, Final

from dbus_fast import is_bus_name_valid

from kvagents.dbus.access import Address
from kvagents.dbus.agent import open_venus
from kvagents.dbus.bus import DAEMON, PROPERTIES, Bus, connect
from kvagents.dbus.config import default_object
from kvagents.dbus.values import from_dbus, is_object_path
from kvagents.framework import Failed, Machine

Row = dict[str, Any]
_HOUSE_SECTIONS: Final = ("dbus.house", "dbus")


class ScanSecrets(Machine):
    """Reads the secrets file of an agent, or the agent's part of a house's file."""

    def secret(self, name: str) -> Mapping[str, Any]:
        """See :meth:`Machine.secret`."""
        for section in _HOUSE_SECTIONS:
            entry = super().secret(section).get(name)
            if isinstance(entry, dict):
                return entry
        return super().secret(name)


async def scan(address: Address, name: str | None, path: str | None, machine: Machine | None) -> list[Row]:
    """Devices or services; with `name`, the matching items or the members of a service. Raises :class:`Failed`."""
    is_service = is_bus_name_valid(name) if name else not address.host
    if is_service and not address.is_mqtt:
        async with connect(address) as bus:
            if name:
                return await _members(bus, name, path or default_object(name))
            return [{"service": found} for found in sorted(await bus.daemon("ListNames")) if not found.startswith(":")]
    async with open_venus(address, machine) as venus:
        items = dict(sorted(venus.items.items()))
    if name:
        glob = f"{name.lower().strip('/')}/*"
        return [
            {"item": item, "value": value} for item, value in items.items() if fnmatchcase(f"{item.lower()}/", glob)
        ]
    devices: dict[str, Row] = {}
    for item in items:
        device = "/".join(item.split("/")[:2])
        product = items.get(f"{device}/CustomName") or items.get(f"{device}/ProductName")
        devices.setdefault(device, {"device": device, "name": product, "items": 0})["items"] += 1
    return list(devices.values())


async def _members(bus: Bus, service: str, path: str) -> list[Row]:
    if not is_object_path(path):
        raise Failed("usage", "expected an object path, such as /org/bluez/hci0")
    node = await bus.introspect(service, path)
    rows: list[tuple[Any, ...]] = [("object", None, f"{path.rstrip('/')}/{n.name}", None, None) for n in node.nodes]
    for interface in (interface for interface in node.interfaces if not interface.name.startswith(f"{DAEMON}.")):
        name, values = interface.name, {}
        with suppress(Failed):  # the members are still worth listing
            (values,) = from_dbus(await bus.call(service, path, f"{PROPERTIES}.GetAll", "s", [name], "a{sv}"))
        rows += [("property", name, p.name, p.signature, values.get(p.name)) for p in interface.properties]
        rows += [("call", name, method.name, method.in_signature, None) for method in interface.methods]
        rows += [("signal", name, signal.name, signal.signature, None) for signal in interface.signals]
    return [dict(zip(("role", "interface", "name", "type", "value"), row, strict=True)) for row in rows]
