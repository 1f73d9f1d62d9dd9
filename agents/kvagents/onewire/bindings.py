"""The agent's bindings: one per device entry, so that changing an entry restarts nothing else. Pure.

Bindings that read from the same owserver share it; see :mod:`.owserver`.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace

from kvagents.onewire.config import DEFAULT_RESCAN_S, DevicePlan, ServerPlan
from kvnode.core.path import Path


@dataclass(frozen=True, slots=True)
class Polled:
    """An owserver, with the intervals of its device search and its alarm search."""

    host: str
    port: int
    rescan_s: float = DEFAULT_RESCAN_S
    alarm_s: float | None = None


@dataclass(frozen=True, slots=True)
class Reads:
    """A binding to the owserver configured at `server`: either `devices` or, with `found`, unconfigured ones."""

    server: Path
    polled: Polled
    devices: tuple[DevicePlan, ...] = ()
    found: ServerPlan | None = None
    may_write: bool = True


def bindings(servers: Mapping[Path, ServerPlan], entries: Iterable[Path]) -> dict[Path, Reads]:
    """Return one binding per device entry, and one per server that reads unconfigured devices."""
    known, found = set(entries), dict[Path, Reads]()
    for path, server in servers.items():
        polled = Polled(server.host, server.port, server.rescan_s, server.alarm_s)
        if server.base is not None:
            found[path] = Reads(path, polled, found=replace(server, devices=()))
        for device in server.devices:
            entry = device.path
            while entry not in known:  # a quantity without an entry belongs to its device's
                entry = Path(entry[:-1])
            before = found.get(entry)
            if before is None:
                found[entry] = Reads(path, polled, (device,))
            else:
                found[entry] = replace(before, devices=(*before.devices, device))
    return found
