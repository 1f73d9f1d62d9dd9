"""Converts Home Assistant's ``modbus:`` section: each hub becomes a connection, and each point a value."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from functools import partial
from typing import Any, Final

from kvagents.modbus.importing.home_assistant import (
    DEFAULT_INTERVAL_S,
    PLATFORMS,
    connection_problem,
    line_of,
    points_of,
    with_copies,
)
from kvagents.rules.home_assistant.definitions import object_id, sections
from kvagents.rules.home_assistant.modbus_writes import DEFAULT_HUB, ModbusWrite, calls_among
from kvagents.rules.home_assistant.ownership import nodes_in
from kvagents.rules.home_assistant.syntax import Unreadable, listed
from kvhouse.importing.draft import STATE, Draft, DraftPart, Entity
from kvnode.data.text.host_port import join_host
from kvnode.model.device_classes import BINARY_KINDS

_TIMEOUT_S: Final = 3
"""Home Assistant's default."""


def add_modbus(draft: Draft) -> None:
    """Add all hubs, with their entities."""
    for domain, section in sections(draft.source.folder.config):
        for hub in listed(draft.source.revealed(section)) if domain == "modbus" else ():
            if isinstance(hub, dict):
                _add_hub(draft, hub)
            else:
                expected = "expected the settings of a hub, such as {type: tcp, host: meter.lan, port: 502}"
                draft.left.append(f"modbus: {hub.reason if isinstance(hub, Unreadable) else expected}")


def _add_hub(draft: Draft, hub: Mapping[str, Any]) -> None:
    own_name = str(hub.get("name", DEFAULT_HUB))
    if own_name in draft.staying_hubs:
        return
    name = object_id(hub.get("name", "hub"))
    while (key := f"modbus.house.{name}") in draft.agents:
        name += "_2"
    line, problems = line_of(hub)
    draft.left += [f"modbus: {name}: {problem}" for problem in problems]
    count = len(draft.entities)
    for platform in PLATFORMS:
        entities = list(with_copies(platform, hub.get(platform)))
        draft.add_all("modbus", PLATFORMS[platform].domain, entities, partial(_convert, hub, platform, key))
    if not connection_problem(hub):
        draft.entities += _written(draft, own_name, key)
    if len(draft.entities) > count:
        pace = {"timeout": _TIMEOUT_S, "interval": DEFAULT_INTERVAL_S}
        draft.agents[key] = _address(hub, name, draft.pending) | pace | line


def _written(draft: Draft, hub: str, agent: str) -> Iterator[Entity]:
    """Yield a value for each register and coil of a hub that an action writes."""
    writes = (ModbusWrite.of(*call) for call in calls_among(nodes_in(draft.source.folder.config)))
    for entity, write in sorted({write.entity: write for write in writes if write and write.hub == hub}.items()):
        table = "coil" if write.is_coil else "register"
        binding: dict[str, Any] = {"register": write.address, "unit_id": write.unit, "action": True}
        if write.is_coil:
            binding["register_type"] = "coil"
        if write.is_list:
            binding["write_function"] = 16
        part = DraftPart(STATE, {"kind": "switch"} if write.is_coil else {}, agent, binding, is_write_only=True)
        yield Entity("modbus", entity, {"name": f"{hub} {table} {write.address}"}, [part], [])


def leave_written_hubs(remaining: Mapping[str, Any], staying: dict[str, str]) -> bool:
    """Add the hubs to `staying` that Home Assistant still writes to. Returns True if there are new ones."""
    count = len(staying)
    for title, user in remaining.items():
        for _, data in calls_among(nodes_in(user)):
            staying.setdefault(str(data.get("hub", DEFAULT_HUB)), f'"{title}" still writes to it there')
    return len(staying) > count


def _address(hub: Mapping[str, Any], name: str, pending: dict[str, str]) -> dict[str, Any]:
    host, port = hub.get("host"), hub.get("port", 502)
    framing = {"framing": "rtu"} if hub.get("type") == "rtuovertcp" else {}
    if hub.get("type") == "serial" and isinstance(port, str):
        return {"port": port}
    if isinstance(host, str) and str(port).isdecimal():
        return {"host": join_host(host, int(port))} | framing
    pending[f"modbus.house.{name}"] = f"In house.yaml, replace the host of modbus.house.{name} with its address."
    return {"host": f"{name}.invalid".replace("_", "-")} | framing


def _convert(
    hub: Mapping[str, Any], platform: str, agent: str, domain: str, given: Mapping[str, Any]
) -> tuple[list[DraftPart], list[str]]:
    if problem := connection_problem(hub):
        raise ValueError(problem)
    points, lacking = points_of(platform, given)
    parts = []
    for suffix, point in points.items():
        write = point.pop("write", False)
        own = {key: point.pop(key) for key in ("kind", "unit") if key in point} | ({"set": True} if write else {})
        if domain == "binary_sensor" and str(given.get("device_class")) in BINARY_KINDS:
            own["kind"] = BINARY_KINDS[given["device_class"]]
        usual = {"interval": DEFAULT_INTERVAL_S, "unit_id": 1, "register_type": "holding"}
        binding = {key: value for key, value in point.items() if usual.get(key) != value}
        parts.append(DraftPart(suffix.lstrip(".") or STATE, own, agent, binding, is_write_only=write == "only"))
    return parts, [f"lacks {', '.join(lacking)}"] if lacking else []
