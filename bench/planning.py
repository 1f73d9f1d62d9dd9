"""The CPU time that an agent takes to plan a large configuration: ``python -m bench.planning``."""

from __future__ import annotations

import statistics
import time
from collections.abc import Callable, Mapping
from typing import Any, Final

from kvagents.framework.planning.config import Config
from kvagents.framework.running import registry
from kvagents.framework.running.planned import planned
from kvnode.core.path import Path

ENTRIES: Final = 10_000
ROUNDS: Final = 7

KINDS: Final[Mapping[str, tuple[dict[str, Any], Callable[[int], dict[str, Any]]]]] = {
    "onewire": ({"server": "127.0.0.1"}, lambda n: {"device": f"28.{n + 1:012X}"}),
    "knx": ({"host": "127.0.0.1"}, lambda n: {"address": f"{1 + n // 2048}/{n // 256 % 8}/{n % 256}", "dpt": "9.001"}),
    "modbus": ({"host": "127.0.0.1"}, lambda n: {"register": n, "type": "s16", "scale": 0.1}),
}
"""For each kind, the attributes of its connection and those of point number n."""


def configuration(name: str) -> Config:
    """Return points on one connection, each with a ``dest`` and a ``src`` of its own."""
    root, (connection, point) = Path(("agent", name, "house")), KINDS[name]
    points = {root / f"p{n}": {**point(n), "dest": f"home.p{n}", "src": f"set.p{n}"} for n in range(ENTRIES)}
    return Config(root, {root: connection, **points})


def planning_s(name: str) -> float:
    """Plan a new configuration once."""
    kind, config = registry.load(name), configuration(name)
    start = time.process_time()
    plan = planned(kind, config).plan
    taken_s = time.process_time() - start
    assert not plan.problems, plan.problems[0]
    return taken_s


def main() -> None:
    """Print the median for each kind."""
    for name in KINDS:
        print(f"{name}: {ENTRIES} entries in {statistics.median(planning_s(name) for _ in range(ROUNDS)):.2f} s")


if __name__ == "__main__":
    main()
