"""Plots and bills over HTTP, from five years of 200 sensors: ``python -m bench.history`` (Linux only).

docs/reference/performance.md describes the data and the method.
"""

from __future__ import annotations

import argparse
import re
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from itertools import count
from pathlib import Path as FilePath
from statistics import median
from tempfile import TemporaryDirectory
from typing import Any, Final, NamedTuple

from bench import five_years
from kvagents.framework.past import Past
from kvagents.framework.past.track import micros
from kvagents.series.store import FILE
from kvnode.testing.processes import NodeProcess, environment
from tests.agents.web.adopted import STATUS, device
from tests.agents.web.server import WebProcess
from tests.agents.web.users import at_node

ZONE: Final = "Europe/Berlin"
ROUNDS: Final = 5
IDLE_MS: Final = 5.0
"""Servers that use less than this in half a second have finished starting."""
NIGHT_RATE: Final = {"price": 0.3249, "rates": [{"from": "22:00", "to": "06:00", "price": 0.21}]}
HOURLY_PRICES: Final = {"price": "home.spot.price"}
_FEED_IN_PRICES: Final = count(0.08, 0.0001)


class Row(NamedTuple):
    """A request, and a check that its answer is no empty one."""

    call: str
    is_answered: Callable[[Any], object]
    tariff: Mapping[str, Any] = NIGHT_RATE
    is_new: bool = False
    """True if each round has another price for feed-in, so that the agent has kept no sums for it."""


def _has_points(answer: Any) -> bool:
    return len(answer["times"]) > 1


def _has_totals(answer: Any) -> bool:
    return any(row["value"] for row in answer["rows"])


def _has_costs(answer: Any) -> bool:
    return bool(answer["total"]["balance"]) and len(answer["total"]["consumers"]) == 40


ROWS: Final = {
    "a plot, readings every 10 s": Row("series/home.room7.temperature?", _has_points),
    "a plot, readings every second": Row("series/home.grid.power?", _has_points),
    "a plot of a motion detector": Row("series/home.room7.motion?", _has_points),
    "a counter's bars": Row("totals/home.plug7.energy?", _has_totals),
    "one sensor by day": Row("totals/home.plug7.power?by=day&", _has_totals),
    "the bill with a night rate, at first": Row("energy?", _has_costs, is_new=True),
    "the bill with a night rate, again": Row("energy?", _has_costs),
    "the bill with hourly prices, at first": Row("energy?", _has_costs, HOURLY_PRICES, is_new=True),
    "the bill with hourly prices, again": Row("energy?", _has_costs, HOURLY_PRICES),
}
PERIODS: Final = {"a day": 1, "two days": 2, "a week": 7, "a month": 31, "a year": 365, "five years": five_years.DAYS}
"""Their days. The first two end yesterday, so that they are whole; the others also have today."""


def cpu_ms(pids: Sequence[int]) -> float:
    """Return the CPU time of some processes, more exactly than /proc has it."""
    return 1000 * sum(time.clock_gettime((~pid << 3) | 2) for pid in pids)  # see clock_getcpuclockid(3)


def peak_mb(pids: Sequence[int]) -> float:
    """Return the sum of the largest resident sets since the last call."""
    total_kb = 0
    for pid in pids:
        total_kb += int(re.findall(r"VmHWM:\s*(\d+)", FilePath(f"/proc/{pid}/status").read_text())[0])
        FilePath(f"/proc/{pid}/clear_refs").write_text("5")
    return total_kb / 1000


def house() -> dict[str, Any]:
    """Return the entries that declare the sensors."""
    entries = STATUS | {"agent.series.house": {"pattern": "home.#"}}
    for sort in five_years.SORTS:
        for path in sort.paths:
            owner, _, part = path.rpartition(".")
            entries |= device(owner, {part: (sort.about.kind, None)}) if sort.about.kind else {}
    return entries


@contextmanager
def servers(folder: FilePath, store: FilePath) -> Iterator[tuple[WebProcess, list[int]]]:
    """Run a node, ``kv web`` and the series agent. Yields once they are idle."""
    with NodeProcess("n", folder) as node, WebProcess(node.address, folder=folder) as web:
        web.write(house())
        run = ["agent", "run", "series", "house", "--node", node.address, "--data", str(store), "--log-level", "error"]
        with subprocess.Popen([sys.executable, "-m", "kvnode", *run], env=environment({"TZ": ZONE})) as agent:
            try:
                pids = [node.pid, web.process.pid, agent.pid]
                used_ms = 0.0
                while cpu_ms(pids) - used_ms > IDLE_MS or not at_node(node, lambda kv: Past(kv).agents()):
                    used_ms = cpu_ms(pids)
                    time.sleep(0.5)  # the time over which idleness is measured
                yield web, pids
            finally:
                agent.terminate()


def measure(web: WebProcess, pids: Sequence[int], row: Row, period: str) -> float:
    """Return the median CPU time of a request, in milliseconds."""
    used: list[float] = []
    while len(used) < ROUNDS:
        if row.is_new or not used:
            web.write(
                {"web.energy": {"tariffs": [{**row.tariff, "feed_in": next(_FEED_IN_PRICES), "monthly_fee": 12}]}}
            )
        before = cpu_ms(pids)
        answer = web.ask("GET", f"/api/v1/{row.call}period={period}&zone={ZONE}")
        used.append(cpu_ms(pids) - before)
        if answer.status != 200 or not row.is_answered(answer.data):
            raise RuntimeError(f"{row.call}period={period} answers {answer.data!r:.500}")
    return median(used)


def report(web: WebProcess, pids: Sequence[int]) -> None:
    """Print the table. Short periods come first, so that memory kept from a long one cannot hide a growth."""
    yesterday = datetime.now(UTC).date() - timedelta(days=1)
    cells: dict[str, list[str]] = {name: [] for name in (*ROWS, "peak memory")}
    for days in PERIODS.values():
        period = f"{yesterday - timedelta(days=days - 1)}..{yesterday if days <= 2 else 'today'}"
        peak_mb(pids)
        for name, row in ROWS.items():
            cells[name].append(f"{measure(web, pids, row, period):.0f} ms")
        cells["peak memory"].append(f"{peak_mb(pids):.0f} MB")
    print(f"| | {' | '.join(PERIODS)} |")
    for name, figures in cells.items():
        print(f"| {name} | {' | '.join(figures)} |")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--store", type=FilePath, help="keep the store in this folder, and use it again")
    options = parser.parse_args()
    with TemporaryDirectory() as name, TemporaryDirectory(dir=".") as on_disk:  # /tmp may be in memory
        store = options.store or FilePath(on_disk)
        if not (store / FILE).exists():
            size = five_years.fill(store, micros(datetime.now(UTC)), options.seed)
            print(f"the store has {size / 1e9:.1f} GB", flush=True)
        with servers(FilePath(name), store.resolve()) as (web, pids):
            report(web, pids)


if __name__ == "__main__":
    main()
