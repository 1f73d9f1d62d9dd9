"""The embedded store beside rows in SQLite and VictoriaMetrics: ``python -m bench.series`` (Linux only).

docs/reference/performance.md describes the data and the method.
"""

from __future__ import annotations

import math
import os
import random
import shutil
import sqlite3
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import closing
from datetime import UTC, datetime, timedelta
from pathlib import Path as FilePath
from tempfile import TemporaryDirectory
from typing import Final

import anyio

from bench.flash import written_by
from bench.history import cpu_ms
from kvagents.framework.past import Past
from kvagents.framework.past.track import DAY, HOUR, SECOND, Track, edges_of, summarized
from kvagents.series import edits
from kvagents.series.formats.line_protocol import line
from kvagents.series.meaning import About
from kvagents.series.store import MOST_OPEN, Store
from kvnode.client import Put, connect
from kvnode.core.path import Path
from kvnode.testing.processes import NodeProcess
from tests.agents.series.databases import HASS_TABLES, Victoria

SENSORS: Final = [Path(("home", f"s{number}")) for number in range(200)]
LONG: Final = Path(("home", "long"))
START: Final = 1_704_067_200 * SECOND
END: Final = START + 365 * DAY
SAMPLED: Final = 10_000
LIVE: Final = 40_000

Readings = list[tuple[int, int, float]]


def readings() -> Iterator[tuple[int, int, float]]:
    """Temperatures, humidities, powers and meters, each read every 10 s with up to 20 ms of jitter."""
    rng, levels = random.Random(1), [20.0] * len(SENSORS)
    for count in range(MOST_OPEN):
        at = count % len(SENSORS)
        levels[at] += rng.uniform(0, 0.004) if at % 4 == 3 else rng.gauss(0, (0.03, 0.1, 15)[at % 4])
        steps = (16, 10, 1, 1000)[at % 4]
        yield at, START + count * 50_000 + rng.randrange(20) * 1_000, round(levels[at] * steps) / steps


def year() -> Track:
    """One sensor: every 5 minutes for a year, every 10 s on the last day."""
    times = [*range(START, END - DAY, 300 * SECOND), *range(END - DAY, END, 10 * SECOND)]
    return Track(times, [round(15 + 8 * math.sin(at / DAY * math.tau), 2) for at in times])


def best_ms(query: Callable[[], object], pid: int | None = None) -> float:
    """Return the least CPU time of nine runs, in the server with this `pid` or else in this process."""
    pids = [pid or os.getpid()]
    found = []
    for _ in range(9):
        began = cpu_ms(pids)
        if not query():
            raise RuntimeError("a query returned nothing")
        found.append(cpu_ms(pids) - began)
    return min(found)


def embedded(folder: FilePath, data: Readings, long: Track) -> list[float]:
    """As the agent uses it: an append each second, a sync every ten."""
    with closing(Store(folder, START)) as store:
        store.name((path, About()) for path in (*SENSORS, LONG))
        empty, before = store.size(), written_by(os.getpid())
        for first in range(0, len(data), 20):
            store.append(data[first][1], [(SENSORS[at], t, value) for at, t, value in data[first : first + 20]])
            if first % 200 == 0:
                store.sync()
        store.db.execute("PRAGMA wal_checkpoint")
        sizes = [(store.size() - empty) / len(data), (written_by(os.getpid()) - before) / len(data)]
        edits.insert(store, LONG, None, long)
        day = best_ms(lambda: store.read(LONG, END - DAY, END).times)
        return [*sizes, day, best_ms(lambda: store.spans(LONG, edges_of(START, END, "day"), END))]


def rows(file: FilePath, data: Readings, long: Track) -> list[float]:
    """As Home Assistant's recorder writes: a row per state, a commit every 5 s. Writes are sampled at the end."""
    insert = "INSERT INTO states VALUES (NULL, ?, ?, ?, ?, ?, ?)"
    states = [(at, t / SECOND, str(v), at, n - 200, t.to_bytes(8) * 2) for n, (at, t, v) in enumerate(data)]
    with closing(sqlite3.connect(file)) as db:
        db.executescript(f"PRAGMA journal_mode = WAL; PRAGMA synchronous = NORMAL; {HASS_TABLES}")
        with db:
            db.executemany(insert, states[:-SAMPLED])
        before = written_by(os.getpid())
        for first in range(len(states) - SAMPLED, len(states), 100):
            with db:
                db.executemany(insert, states[first : first + 100])
        db.execute("PRAGMA wal_checkpoint")
        sizes = [file.stat().st_size / len(data), (written_by(os.getpid()) - before) / SAMPLED]
        db.executemany(insert, [(999, t / SECOND, str(v), 0, 0, b"") for t, v in zip(*long, strict=True)])
        hours = [(hour.start / SECOND, *hour[2:5]) for hour in summarized(long, range(START, END + 1, HOUR))]
        db.executemany("INSERT INTO statistics VALUES (1, ?, ?, ?, ?, NULL, NULL)", hours)
        day = "SELECT last_updated_ts, state FROM states WHERE metadata_id = 999 AND last_updated_ts >= ?"
        days = "SELECT min(min), avg(mean), max(max) FROM statistics GROUP BY CAST(start_ts / 86400 AS INTEGER)"
        day_ms = best_ms(lambda: db.execute(day, ((END - DAY) / SECOND,)).fetchall())
        return [*sizes, day_ms, best_ms(lambda: db.execute(days).fetchall())]


def victoria(folder: FilePath, data: Readings, long: Track) -> list[float]:
    """Over HTTP. Its writes depend on real time passing, so they are not measured."""
    server = Victoria(folder)
    with server:
        ordered = sorted(data)
        server.fetch("/write", "".join(line(f"s{at}", (), t, value) for at, t, value in ordered).encode())
    size = sum(file.stat().st_size for file in folder.glob("data/data/**/*.bin"))
    with server:
        server.fetch("/write", "".join(line("long", (), *point) for point in zip(*long, strict=True)).encode())
    with server:
        day = {"match[]": "long_value", "start": (END - DAY) // SECOND, "end": END // SECOND}
        days = {"query": "rollup(long_value[1d])", "start": START // SECOND, "end": END // SECOND, "step": "1d"}
        day_ms = best_ms(lambda: server.fetch("/api/v1/export", None, **day), server.process.pid)
        year_ms = best_ms(
            lambda: b"values" in server.fetch("/api/v1/query_range", None, nocache=1, **days), server.process.pid
        )
        return [size / len(data), math.nan, day_ms, year_ms]


async def live(address: str, pid: int) -> str:
    """The whole agent as a process, fed through a node."""
    async with connect(address) as kv:
        past, since = Past(kv), datetime.now(UTC)
        await kv.set("agent.series.bench", {"pattern": "home.#"})
        await kv.set(LONG, 0)
        with anyio.fail_after(60):
            while not await past.agents():  # another process starts
                await anyio.sleep(0.2)
        await anyio.sleep(1)
        before = cpu_ms([pid])
        for first in range(0, LIVE, 20):
            await kv.batch([Put(SENSORS[n % 200], n / 10) for n in range(first, first + 20)], timeout=60)
        await anyio.sleep(2)
        used = (cpu_ms([pid]) - before) / 1000
        count = len([change async for change in past.changes(SENSORS, since, since + timedelta(days=1))])
        return f"agent: recorded {count} of {LIVE} changes, {count / used:.0f} per second of CPU"


def main() -> None:
    """Print the table, with ratios to the embedded store."""
    data, long = list(readings()), year()
    with TemporaryDirectory(dir=".") as name:  # /tmp may be in memory
        folder = FilePath(name).resolve()
        print("| | bytes per point at rest | bytes written per point | a day, raw (ms) | a year by day (ms) |")
        ours: list[float] = []
        for measure in (embedded, rows, *([victoria] if shutil.which("victoria-metrics") else [])):
            found = measure(folder / measure.__name__, data, long)
            ours = ours or found
            cells = [f"{value:.1f} ({value / (own or math.nan):.1f}x)" for value, own in zip(found, ours, strict=True)]
            print(f"| {measure.__name__} | {' | '.join(cells)} |", flush=True)
        with NodeProcess("n", folder) as node:
            words = ["agent", "run", "series", "bench", "--node", node.address, "--data", str(folder / "live")]
            with subprocess.Popen([sys.executable, "-m", "kvnode", *words, "--log-level", "error"]) as agent:
                try:
                    print(anyio.run(live, node.address, agent.pid))
                finally:
                    agent.terminate()


if __name__ == "__main__":
    main()
