"""A GX device over D-Bus: follows every ``com.victronenergy`` service."""

from __future__ import annotations

import logging
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from typing import Any, Final

import anyio
from anyio.abc import TaskGroup
from dbus_fast import Message, Variant

from kvagents.dbus.access import VICTRON, Address
from kvagents.dbus.bus import DAEMON, Bus, connect, owner_change
from kvagents.dbus.export import BUS_ITEM, OWN_PREFIX
from kvagents.dbus.values import from_dbus, is_object_path, to_variant
from kvagents.dbus.venus import Venus
from kvagents.framework import Failed, Lost, shown

log = logging.getLogger(__name__)

RESCAN_S: Final = 60.0
"""Services are read again this often: some items never signal a change, and a driver can hang."""
FIRST_RESCAN_S: Final = 1.0
"""Drivers may take their name before they have added their items."""


@dataclass(slots=True)
class _Service:
    name: str
    owner: str
    device: str | None = None
    """``TYPE/INSTANCE``, once it is known."""
    types: dict[str, str | None] = field(default_factory=dict)
    """The signature of each item's last valid value, by object path."""
    signalled: dict[str, Variant] = field(default_factory=dict)
    """Changes since the last scan began, which may be newer than its result."""
    scanned: anyio.Event = field(default_factory=anyio.Event)
    scope: anyio.CancelScope = field(default_factory=anyio.CancelScope)


class DbusVenus(Venus):
    """A GX device on D-Bus. Create it with :meth:`open`."""

    def __init__(self, bus: Bus, tasks: TaskGroup) -> None:
        super().__init__()
        self._bus = bus
        self._tasks = tasks
        self._services: dict[str, _Service] = {}
        self._devices: dict[str, _Service] = {}

    @classmethod
    @asynccontextmanager
    async def open(cls, address: Address) -> AsyncIterator[Venus]:
        """Connect, and read all items."""
        async with connect(address) as bus, anyio.create_task_group() as tasks:
            venus = cls(bus, tasks)
            with bus.signals(venus._on_signal):
                await bus.match(interface=BUS_ITEM)
                await bus.match(sender=DAEMON, member="NameOwnerChanged", arg0namespace=VICTRON)
                for name in filter(_is_device, sorted(await bus.daemon("ListNames"))):
                    if (owner := await bus.owner(name)) and name not in venus._services:
                        venus._set_owner(name, owner)
                for service in list(venus._services.values()):
                    await service.scanned.wait()
                yield venus
            tasks.cancel_scope.cancel()

    async def _set(self, item: str, value: Any) -> None:
        device_type, instance, path = item.split("/", 2)
        service = self._devices[f"{device_type}/{instance}"]
        variant = Variant("ai", []) if value is None else to_variant(value, service.types[f"/{path}"])
        result = await self._bus.call(service.name, f"/{path}", f"{BUS_ITEM}.SetValue", "v", [variant])
        if any(result):
            raise Failed("refused", f"{item} refused the value {shown(value)} (code {shown(result[0])})")

    def _on_signal(self, message: Message) -> None:
        if (change := owner_change(message)) and _is_device(change[0]):
            self._set_owner(*change)
        signal = (message.interface, message.member, message.signature)
        if signal == (BUS_ITEM, "ItemsChanged", "a{sa{sv}}"):
            changes = _values(message.body[0])
        elif signal == (BUS_ITEM, "PropertiesChanged", "a{sv}"):
            changes = _values({str(message.path): message.body[0]})
        else:
            return
        for service in self._services.values():
            if service.owner == message.sender:
                service.signalled |= changes
                self._apply(service, changes)

    def _set_owner(self, name: str, owner: str) -> None:
        if old := self._services.pop(name, None):
            old.scope.cancel()
            old.scanned.set()
            self._replace(old, {})
        if owner:
            self._services[name] = _Service(name, owner)
            self._tasks.start_soon(self._follow, self._services[name])

    async def _follow(self, service: _Service) -> None:
        pause_s = FIRST_RESCAN_S
        with service.scope:
            while True:
                service.signalled = {}
                try:
                    values = await self._scan(service.name) | service.signalled
                except Lost:
                    raise
                except Failed as error:
                    log.log(logging.WARNING if service.device else logging.DEBUG, "%s", error)
                    values = {}
                if not service.scope.cancel_called:
                    self._replace(service, values)
                service.scanned.set()
                await anyio.sleep(pause_s)
                pause_s = min(pause_s * 4, RESCAN_S)

    async def _scan(self, name: str) -> dict[str, Variant]:
        try:
            return _values((await self._bus.call(name, "/", f"{BUS_ITEM}.GetItems", returns="a{sa{sv}}"))[0])
        except Failed as error:
            if error.code != "refused":
                raise
        (tree,) = await self._bus.call(name, "/", f"{BUS_ITEM}.GetValue", returns="v")  # older services
        return (
            {f"/{path.lstrip('/')}": value for path, value in tree.value.items()} if tree.signature == "a{sv}" else {}
        )

    def _replace(self, service: _Service, values: Mapping[str, Variant]) -> None:
        """Replace all items of a service."""
        instance = from_dbus(values.get("/DeviceInstance", 0))
        device = f"{service.name.split('.')[2]}/{instance}" if values and isinstance(instance, int) else None
        if device and self._devices.get(device, service) is not service:
            log.warning("ignoring %s: %s is already %s", service.name, self._devices[device].name, device)
            device = None
        for path in [path for path in service.types if device != service.device or path not in values]:
            del service.types[path]
            self._remove(f"{service.device}{path}")
        self._devices.pop(service.device or "", None)
        service.device = device
        if device:
            self._devices[device] = service
            self._apply(service, values)

    def _apply(self, service: _Service, values: Mapping[str, Variant]) -> None:
        for path, variant in values.items():
            if service.device and (path in service.types or is_object_path(path)):
                value = from_dbus(variant)
                service.types[path] = service.types.get(path) if value == [] else variant.signature
                self._update(service.device + path, value)


def _is_device(name: str) -> bool:
    """Return whether a service is a Victron device that this agent did not publish itself."""
    return name.startswith(f"{VICTRON}.") and f".{OWN_PREFIX}" not in name


def _values(items: Mapping[str, Mapping[str, Variant]]) -> dict[str, Variant]:
    return {path: properties["Value"] for path, properties in items.items() if "Value" in properties}
