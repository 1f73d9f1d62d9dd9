"""The rows for time series, beside a table in SQLite whose key is the path and the time."""

from __future__ import annotations

import json
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from typing import Final

import anyio

from bench.features.commands import command, request
from bench.features.systems import House, Sqlite
from bench.features.trial import KVNODE, Group, Job, Row, Trial, check
from kvagents.framework.past import Past
from kvnode.client import connect

SENSORS: Final = 10
STEP: Final = timedelta(minutes=1)
STORED: Final = "stored"
"""The branch, and the database, that the reading rows share."""
DAYS: Final = 40
"""All points lie within this many days before now, so that none expires."""
_TABLE: Final = "CREATE TABLE points (time, path, value REAL, unit, PRIMARY KEY (path, time)) WITHOUT ROWID;"


def _start() -> datetime:
    return datetime.now(UTC).replace(hour=0, minute=0, second=0, microsecond=0) - timedelta(days=DAYS - 1)


def _points(trial: Trial, branch: str) -> Iterator[tuple[datetime, str, float]]:
    """Generate temperatures in order of time. Each sensor has its own second of the minute."""
    numbers = trial.random()
    start = _start()
    levels = [20.0] * SENSORS
    for number in range(trial.count):
        step, sensor = divmod(number, SENSORS)
        levels[sensor] += numbers.gauss(0, 0.05)
        yield start + step * STEP + timedelta(seconds=sensor), f"{branch}.sensor{sensor}", round(levels[sensor], 2)


def write_points(trial: Trial, branch: str, suffix: str) -> str:
    """Write the trial's points as ``kv series export`` does, and return the name of the file."""
    file = trial.folder / f"points.{suffix}"
    with file.open("w", encoding="utf-8") as out:
        if suffix == "csv":
            out.write("time,path,value,unit\n")
        for time, path, value in _points(trial, branch):
            stamp = time.isoformat().replace("+00:00", "Z")
            if suffix == "csv":
                out.write(f"{stamp},{path},{value},°C\n")
            elif suffix == "jsonl":
                out.write(json.dumps({"time": stamp, "path": path, "value": value, "unit": "°C"}) + "\n")
            else:
                out.write(f"temp,path={path} value={value} {time.timestamp():.0f}000000000\n")
    return file.name


def _house(trial: Trial) -> House:
    house = House(trial, agents={"series": {}})

    async def until_recording() -> None:
        async with connect(house.address) as kv:
            with anyio.fail_after(60):
                while not await Past(kv).agents():  # another process starts
                    await anyio.sleep(0.1)

    anyio.run(until_recording)
    return house


def _filled_house(trial: Trial) -> House:
    house = _house(trial)
    house.run("series", "import", write_points(trial, STORED, "csv"))
    return house


def _importing(suffix: str) -> Job:
    def job(house: House) -> None:
        file = write_points(house.trial, f"branch{next(house.trial.serial_numbers)}", suffix)
        with house.trial.timed():
            answer = house.run("series", "import", file, "--format", "json")
        check(json.loads(answer)["points"], house.trial.count)

    return job


def _rename(house: House) -> None:
    branch = f"branch{next(house.trial.serial_numbers)}"
    house.run("series", "import", write_points(house.trial, branch, "csv"))
    with house.trial.timed():
        house.run("series", "rename", branch, f"{branch}x")
    check(f"{branch}x.sensor0" in house.run("series", "list"), expected=True)


def _check_lines(trial: Trial, file: str) -> None:
    with (trial.folder / file).open(encoding="utf-8") as lines:
        check(sum(STORED in line for line in lines), trial.count)


def _exporting(file: str) -> Job:
    def job(house: House) -> None:
        with house.trial.timed():
            house.run("series", "export", f"{STORED}.#", "--file", file)
        _check_lines(house.trial, file)

    return job


def _query_by_day(house: House) -> None:
    with house.trial.timed():
        table = house.run("series", "query", f"{STORED}.#", "--since", f"{DAYS}d", "--by", "day", "--format", "csv")
    check(f"{STORED}.sensor{SENSORS - 1}" in table, expected=True)


def _changes(house: House) -> None:
    async def read() -> int:
        count = 0
        async with connect(house.address) as kv:
            with house.trial.timed():
                async for _ in Past(kv).changes(f"{STORED}.#", _start() - STEP, datetime.now(UTC)):
                    count += 1
        return count

    check(anyio.run(read), house.trial.count)


def _plot_http(house: House) -> None:
    with house.http() as http, house.trial.timed():
        plots = [http.ask("GET", f"series/{STORED}.sensor{sensor}?start={DAYS}d") for sensor in range(SENSORS)]
    check(all(plot["times"] for plot in plots), expected=True)


def _sqlite_fill(sqlite: Sqlite, database: str, file: str) -> None:
    sqlite.script(database, [_TABLE, f".import --csv --skip 1 {file} points"])


def _filled_sqlite(trial: Trial) -> Sqlite:
    sqlite = Sqlite(trial)
    _sqlite_fill(sqlite, STORED, write_points(trial, STORED, "csv"))
    return sqlite


def _sqlite_import(sqlite: Sqlite) -> None:
    database = f"branch{next(sqlite.trial.serial_numbers)}"
    file = write_points(sqlite.trial, database, "csv")
    with sqlite.trial.timed():
        _sqlite_fill(sqlite, database, file)
    check(int(sqlite.script(database, ["SELECT count(*) FROM points;"])), sqlite.trial.count)


def _sqlite_export(sqlite: Sqlite) -> None:
    with sqlite.trial.timed():
        sqlite.script(STORED, [".mode csv", ".output out.csv", "SELECT * FROM points ORDER BY time;"])
    _check_lines(sqlite.trial, "out.csv")


def _sqlite_by_day(sqlite: Sqlite) -> None:
    query = "SELECT path, date(time), avg(value), min(value), max(value) FROM points GROUP BY 1, 2;"
    with sqlite.trial.timed():
        table = sqlite.script(STORED, [query])
    check(f"{STORED}.sensor{SENSORS - 1}" in table, expected=True)


POINTS: Final = (5_000, 50_000, 500_000)
IMPORTING: Final = Group(
    "points",
    POINTS,
    {KVNODE: _house, "SQLite": Sqlite},
    (
        Row("kv series import", _importing("csv"), _sqlite_import),
        Row("kv series import, JSON lines", _importing("jsonl")),
        Row("kv series import, line protocol", _importing("lp")),
        Row("kv series rename", _rename),
    ),
)
QUERYING: Final = Group(
    "points",
    POINTS,
    {KVNODE: _filled_house, "SQLite": _filled_sqlite},
    (
        Row("kv series export", _exporting("out.csv"), _sqlite_export),
        Row("kv series export, JSON lines", _exporting("out.jsonl")),
        Row("kv series export, line protocol", _exporting("out.lp")),
        Row("kv series query by day", _query_by_day, _sqlite_by_day),
        command("series list", prints=f"{STORED}.sensor0"),
        command("series plot", f"{STORED}.sensor0 --since {DAYS}d", prints=f"{STORED}.sensor0"),
        command("series delete", f"{STORED}.# --above 0 --since {DAYS}d", prints="would delete", note="preview"),
        request(f"totals/{STORED}.sensor0?start={DAYS}d&by=day", has="rows"),
        Row("series changes, async", _changes),
        Row("series plots, HTTP", _plot_http),
    ),
)
