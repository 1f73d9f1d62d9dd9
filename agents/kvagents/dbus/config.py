"""The configuration of the ``dbus`` agent. Pure."""

from __future__ import annotations

import re
import zlib
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from typing import Any, Final

from dbus_fast import SignatureTree, is_bus_name_valid, is_interface_name_valid, is_object_path_valid

from kvagents.dbus.access import Address
from kvagents.dbus.export import OWN_PREFIX
from kvagents.dbus.venus import ITEM
from kvagents.framework import (
    AttributeProblem,
    Checker,
    Config,
    Input,
    Output,
    Plan,
    attribute_errors,
    attribute_path,
    plan_bindings,
    read_input,
    read_output,
    read_path,
    shown,
)
from kvagents.framework.planning.time_attributes import seconds_of
from kvnode.core.path import Path, Pattern

HINT: Final = '{"bus": "mqtt:host=venus.local", "dest": "home.victron"}'
SYSTEMD: Final = "org.freedesktop.systemd1"
PLACEHOLDER: Final = "$value"
DEFAULT_INTERVAL_S: Final = 60.0
MIN_INTERVAL_S: Final = 0.1
DEFAULT_INSTANCE: Final = 100
_ROLES: Final = ("item", "publish", "systemd", "property", "call", "signal")
_MEMBER: Final = re.compile(r"[A-Za-z_]\w{0,254}", re.ASCII)
_UNIT: Final = re.compile(r"[\w:.@\\-]{1,240}\.[a-z]+", re.ASCII)


@dataclass(frozen=True, slots=True)
class Binding:
    """The part that all bindings share. `origin` is the entry that names the bus."""

    origin: Path
    address: Address


@dataclass(frozen=True, slots=True)
class ItemGlobs(Binding):
    """All items of a GX device that match one of `globs`."""

    dest: Path
    globs: tuple[str, ...]
    volatile: bool


@dataclass(frozen=True, slots=True)
class GxItem(Binding):
    """One item of a GX device."""

    name: str
    input: Input | None
    output: Output | None


@dataclass(frozen=True, slots=True)
class ExportedDevice(Binding):
    """Values of the tree, published as a device on a GX device."""

    type: str
    id: str
    name: str
    instance: int
    values: Mapping[str, Path]
    constants: Mapping[str, Any]


@dataclass(frozen=True, slots=True)
class Member(Binding):
    """A property, method or signal of any service, or a systemd unit; `role` is the attribute that says which."""

    role: str
    name: str
    service: str
    object: str
    interface: str
    args: list[Any]
    signature: str | None
    interval_s: float
    input: Input | None
    output: Output | None


def plan(config: Config, checker: Checker) -> Plan[Binding]:
    """One binding for each entry that has a role, and one for each mirror."""
    found = plan_bindings(config, checker, _read, HINT)
    mirrors = [spec for spec in found.bindings.values() if isinstance(spec, ItemGlobs)]
    # A mirror gets a path beside the other bindings of its bus, so that its errors do not mark their values as lost.
    bindings = {path / ("*",) if isinstance(spec, ItemGlobs) else path: spec for path, spec in found.bindings.items()}
    return Plan(bindings, found.problems, tuple(f"{Pattern.exact(m.dest).text}.#" for m in mirrors if m.volatile))


def _read(config: Config, path: Path) -> Binding | None:
    attributes, origin = config.inherited(path), config.above(path, "bus")
    roles = [role for role in _ROLES if role in config.own(path)]
    if origin is None:
        if roles:
            raise AttributeProblem("bus", "missing: give it here or in an entry above")
        return None
    with attribute_errors("bus"):
        address = Address.parse(attributes["bus"])
    if len(roles) > 1:
        raise AttributeProblem(roles[1], f"cannot be combined with {roles[0]}")
    if not roles:
        return _mirror(config, path, origin, address) if _is_mirror(config, path) else None
    (role,) = roles
    if address.is_mqtt and role != "item":
        raise AttributeProblem(role, "needs D-Bus, not MQTT: use a bus such as tcp:host=HOST,port=78")
    if role == "publish":
        return _device(attributes, path, origin, address)
    inherits_mirror = _is_mirror(config, config.above(path, "dest") or path)
    input = None if inherits_mirror else read_input(config, path, speaks=True)
    if input is not None and role == "signal":
        input = replace(input, is_event=True)
    is_action = role == "call" and PLACEHOLDER not in attributes.get("args", ())
    output = read_output(config, path, is_action=is_action)
    if input is None and (output is None or role == "signal"):
        needed = (
            "dest: the path of its events" if role == "signal" else "dest or src: the path of its value or commands"
        )
        raise AttributeProblem(role, f"needs {needed}, such as dest: home.battery.alarm")
    if role == "item":
        name = _checked("item", attributes["item"].strip("/"), ITEM.fullmatch, "vebus/276/Mode")
        if input is not None and "stale_after" not in attributes:  # the GX never repeats, and knows a dead sensor
            input = replace(input, stale_after_s=None)
        return GxItem(origin, address, name, input, output)
    return Member(origin, address, role, *_target(attributes, role), *_call(attributes), input, output)


def _is_mirror(config: Config, path: Path) -> bool:
    own = config.own(path)
    by_default = "dest" in own and own.get("bus") not in (None, "system", "session")
    return bool(own.get("mirror", by_default)) and own.keys().isdisjoint(_ROLES)


def _mirror(config: Config, path: Path, origin: Path, address: Address) -> ItemGlobs:
    dest, globs = read_path(config, path, "dest"), config.own(path).get("mirror")
    if dest is None or len(dest) < 2:
        raise AttributeProblem("dest", "a mirror needs its own subtree, such as home.victron; or set mirror to false")
    volatile = config.inherited(path).get("volatile", True)
    return ItemGlobs(origin, address, dest, tuple(globs) if isinstance(globs, list) else ("*",), volatile)


def _device(attributes: Mapping[str, Any], path: Path, origin: Path, address: Address) -> ExportedDevice:
    def items(key: str) -> dict[str, Any]:
        given = attributes.get(key, {}).items()
        return {_checked(key, f"/{str(at).strip('/')}", is_object_path_valid, "/Ac/Power"): it for at, it in given}

    values = {item: attribute_path("values", source) for item, source in items("values").items()}
    if not values:
        raise AttributeProblem("values", 'missing: for example {"/Temperature": "home.attic.temp"}')
    device_type = _checked("publish", attributes["publish"], _MEMBER.fullmatch, "temperature")
    unique = f"{OWN_PREFIX}{re.sub(r'[^A-Za-z0-9]', '_', str(path[-1]))[:32]}_{zlib.crc32(str(path).encode()):08x}"
    name = attributes.get("name", str(path[-1]))
    instance = int(attributes.get("instance", DEFAULT_INSTANCE))
    return ExportedDevice(origin, address, device_type, unique, name, instance, values, items("constants"))


def default_object(service: str) -> str:
    """The object path that a service has by convention."""
    return "/" + service.replace(".", "/").replace("-", "_")


def _target(attributes: Mapping[str, Any], role: str) -> tuple[str, str, str, str]:
    if role == "systemd":
        unit = attributes[role] if "." in attributes[role] else f"{attributes[role]}.service"
        return _checked(role, unit, _UNIT.fullmatch, "web.service"), SYSTEMD, default_object(SYSTEMD), f"{SYSTEMD}.Unit"
    service = _checked("service", attributes.get("service", ""), is_bus_name_valid, "org.freedesktop.UPower")
    return (
        _checked(role, attributes[role], _MEMBER.fullmatch, "State"),
        service,
        _checked("object", attributes.get("object", default_object(service)), is_object_path_valid, "/org/bluez/hci0"),
        _checked("interface", attributes.get("interface", service), is_interface_name_valid, "org.bluez.Adapter1"),
    )


def _call(attributes: Mapping[str, Any]) -> tuple[list[Any], str | None, float]:
    interval_s = seconds_of(attributes, "interval", DEFAULT_INTERVAL_S, least=MIN_INTERVAL_S)
    try:
        SignatureTree(attributes.get("signature", ""))
    except ValueError:
        raise AttributeProblem("signature", "expected a D-Bus signature, such as ss") from None
    return attributes.get("args", []), attributes.get("signature"), interval_s


def _checked(key: str, name: str, is_valid: Callable[[str], object], example: str) -> str:
    if not (name.isprintable() and is_valid(name)):
        raise AttributeProblem(key, f"expected a name such as {example}, not {shown(name)}")
    return name
