"""``modbus.write_register`` and ``modbus.write_coil``, as commands to a value of the hub that has moved. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final, NamedTuple, Self

from kvagents.rules.home_assistant.definitions import object_id
from kvagents.rules.home_assistant.syntax import is_number, number

WRITES: Final = {"modbus.write_register": "value", "modbus.write_coil": "state"}
"""The services, each with the key of what it writes."""
DEFAULT_HUB: Final = "modbus_hub"


class ModbusWrite(NamedTuple):
    """A write to one register or coil. For a list, Home Assistant uses the function for several."""

    hub: str
    unit: int
    address: int
    is_coil: bool
    is_list: bool
    value: Any

    @classmethod
    def of(cls, service: str, data: Mapping[str, Any]) -> Self | None:
        """Read a call. Return None if its place is computed, or if it writes several values."""
        unit = data.get("slave", data.get("unit", 1))
        address = data.get("address")
        value = data.get(WRITES[service])
        values = value if isinstance(value, list) else [value]
        if not is_number(unit) or not is_number(address) or len(values) != 1:
            return None
        hub = str(data.get("hub", DEFAULT_HUB))
        return cls(hub, int(number(unit)), int(number(address)), service.endswith("coil"), values is value, values[0])

    @property
    def entity(self) -> str:
        """The entity id that stands for the register or coil."""
        table = "coil" if self.is_coil else "register"
        return f"modbus.{object_id(self.hub)}_{self.unit}_{table}{'s' if self.is_list else ''}_{self.address}"


def calls_among(nodes: Iterable[Any]) -> Iterator[tuple[str, dict[str, Any]]]:
    """Yield the service and the data of each action that writes to a hub."""
    for node in nodes:
        service = str(node.get("action", node.get("service"))) if isinstance(node, dict) else ""
        if service in WRITES:
            parts = (node.get("data"), node.get("data_template"))
            yield service, {key: value for part in parts if isinstance(part, dict) for key, value in part.items()}
