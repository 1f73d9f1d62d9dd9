"""The configuration of the ``ocpp`` agent. Pure."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from kvagents.framework import (
    IDENTITY,
    AttributeProblem,
    Config,
    Details,
    Filter,
    Input,
    Output,
    attribute_path,
    read_meaning,
    read_path,
    read_rules,
    read_turn,
)
from kvagents.framework.control import finite
from kvnode.client import Address, AddressError, parse_address
from kvnode.core.path import Path
from kvnode.model.sources import PartOf

PORT: Final = 8887
MIN_CURRENT: Final = 6
MAX_CURRENT: Final = 80
MIN_TIMEOUT_S: Final = 10
LIVE: Final = ("power", "current", "voltage")
LIVE_STALE_S: Final = 60.0
_KINDS: Final = {"state": "text", "connected": "presence", "soc": "battery"}


@dataclass(frozen=True, slots=True)
class Charger:
    """One wallbox. `server` is the entry that gives `listen`."""

    path: Path
    server: Path
    listen: Address
    id: str
    dest: Path
    output: Output
    safe_current: float
    timeout_s: float
    connector: int
    phases: int
    remote_start: bool
    tags: tuple[str, ...] | None
    phases_output: Output | None = None

    def input(self, part: str) -> Input:
        """The flow of one reading, such as ``current.l1``."""
        below = tuple(part.split("."))
        kind, unit = read_meaning({"kind": _KINDS.get(part, below[0])})
        filter, stale_s = (Filter(heartbeat_s=4), LIVE_STALE_S) if kind in LIVE else (Filter(), None)
        details = Details(device=PartOf(self.dest, "charger"))
        return Input(self.path / below, self.dest / below, IDENTITY, filter, stale_s, kind, unit, details=details)


def listen_address(text: str) -> Address:
    """Read ``HOST`` or ``HOST:PORT``. Raises ValueError."""
    address = parse_address(text, PORT)
    if address.kind != "tcp":
        raise AddressError(f"expected HOST:PORT, not {text!r}")
    return address


def read_charger(config: Config, path: Path) -> Charger | None:
    """Read an entry that has an ``id``. Raises :class:`AttributeProblem`."""
    own, given = config.own(path), config.inherited(path)
    if "id" not in own:
        if path == config.root or config.has_below(path):
            return None
        raise AttributeProblem("id", "missing: give the charge point ID that is set in the wallbox")
    server, dest = config.above(path, "listen"), read_path(config, path, "dest")
    if server is None:
        raise AttributeProblem("listen", f"missing: give the address to listen on, such as 0.0.0.0:{PORT}")
    if dest is None:
        raise AttributeProblem("dest", "missing: give the path to write the values below")
    first = next(one for one in config if config.own(one).get("id") == own["id"])
    if first != path:
        raise AttributeProblem("id", f"{first} has the same id")
    try:
        listen = listen_address(given["listen"])
    except ValueError as error:
        raise AttributeProblem("listen", str(error)) from None
    safe = finite(given.get("fail_safe", MIN_CURRENT))
    if safe is None or not (safe == 0 or MIN_CURRENT <= safe <= MAX_CURRENT):
        raise AttributeProblem("fail_safe", f"expected 0, or {MIN_CURRENT} to {MAX_CURRENT} A")
    timeout_s = given.get("timeout", 180)
    if 0 < timeout_s < MIN_TIMEOUT_S:
        raise AttributeProblem("timeout", f"expected 0, or at least {MIN_TIMEOUT_S} seconds")
    src = attribute_path("src", own["src"]) if "src" in own else dest / ("limit", "set")
    rules = read_rules({"restore": True, **given, "fail_safe": safe})
    details = Details(0, MAX_CURRENT, PartOf(dest, "charger"))
    return Charger(
        path=path,
        server=server,
        listen=listen,
        id=own["id"],
        dest=dest,
        output=Output(path / "limit", src, dest / "limit", IDENTITY, rules, read_turn(given), "current", "A", details),
        safe_current=safe,
        timeout_s=timeout_s,
        connector=given.get("connector", 1),
        phases=given.get("phases", 3),
        remote_start=given.get("remote_start", False),
        tags=tuple(tag.upper() for tag in given["tags"]) if "tags" in given else None,
        phases_output=_phases_output(path, dest) if given.get("switch_phases") else None,
    )


def _phases_output(path: Path, dest: Path) -> Output:
    """It has no fail-safe value, because the safe current is safe on any number of phases."""
    state = dest / "phases"
    rules = read_rules({"restore": True})
    details = Details(min=1, max=3, device=PartOf(dest, "charger"))
    return Output(path / "phases", state / "set", state, IDENTITY, rules, kind="count", details=details)
