"""Which bus to use, and what ``--allow`` permits on it. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass
from fnmatch import fnmatchcase
from typing import Final

from kvagents.framework import Failed, shown

VICTRON: Final = "com.victronenergy"
READ: Final = "read"
_PORTS: Final = {"tcp": 78, "mqtt": 1883, "mqtts": 8883}


@dataclass(frozen=True, slots=True)
class Address:
    """A bus. Socket paths are deliberately not accepted, because addresses come from the tree."""

    transport: str
    host: str = ""
    port: int = 0
    portal: str = ""

    @classmethod
    def parse(cls, text: str) -> Address:
        """Parse ``system``, ``session`` or ``TRANSPORT:host=HOST,...``. Raises ValueError."""
        if text in ("system", "session"):
            return cls(text)
        transport, _, rest = text.partition(":")
        keys = dict(part.strip().partition("=")[::2] for part in rest.split(","))
        host, portal = keys.pop("host", ""), keys.pop("portal", "")
        port = keys.pop("port", str(_PORTS.get(transport, "")))
        has_names = re.fullmatch(r"[\w.-]+", host, re.ASCII) and re.fullmatch(r"\w*", portal, re.ASCII)
        has_port = re.fullmatch(r"[0-9]{1,5}", port) and 0 < int(port) < 65536
        if transport not in _PORTS or keys or not (has_names and has_port):
            raise ValueError(f"expected system, session, tcp:host=HOST,port=78 or mqtt:host=HOST, not {shown(text)}")
        return cls(transport, host, int(port), portal)

    @property
    def is_mqtt(self) -> bool:
        """True for the MQTT broker of a GX device."""
        return self.transport.startswith("mqtt")

    def __str__(self) -> str:
        if not self.host:
            return f"the {self.transport} bus"
        return f"{self.transport}://{self.host}" + ("" if self.port == _PORTS[self.transport] else f":{self.port}")


def parse_allowed(text: str) -> tuple[tuple[str, str], ...]:
    """Parse ``--allow`` into pairs of a service and a glob for what may be done with it. Raises ValueError."""
    rules = []
    for word in text.replace(",", " ").split():
        match = re.fullmatch(r"([\w-]+(?:\.[\w-]+)+)(?::(.+))?", word)
        if match is None:
            raise ValueError(f"expected SERVICE, SERVICE:read or SERVICE:NAME, not {shown(word)}")
        rules.append((match[1], match[2] or "*"))
    return tuple(rules)


def require(rules: Iterable[tuple[str, str]], service: str, name: str | None = None) -> None:
    """Raise :class:`Failed` unless `rules` allow reading the service, or using its method, property or unit `name`."""
    globs = [glob for allowed, glob in rules if allowed == service]
    if not any(name is None or (glob != READ and fnmatchcase(name, glob)) for glob in globs):
        raise Failed("not_allowed", f"not allowed: start the agent with --allow {service}:{name or READ}")
