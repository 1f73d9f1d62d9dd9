"""The rows for values, beside etcd: reading and writing many at once, and one at a time."""

from __future__ import annotations

import json
from collections.abc import AsyncIterable, Callable, Iterator, Sequence
from itertools import takewhile
from typing import Any, Final, TypeVar
from urllib.parse import quote

import anyio

from bench.features.commands import command
from bench.features.systems import Etcd, House
from bench.features.trial import KVNODE, Group, Job, Row, Trial, check
from kvnode.client import Client, Put, Uptodate, connect, sync

T = TypeVar("T")
Values = list[tuple[str, float]]
STORED: Final = "stored"
"""The branch that the reading rows share."""
BATCH: Final = 1_000
PER_ROOM: Final = 50


def values_of(trial: Trial, branch: str) -> Values:
    """Generate the trial's paths and values below a branch."""
    numbers = trial.random()
    return [
        (f"{branch}.room{number // PER_ROOM}.sensor{number % PER_ROOM}", round(numbers.uniform(-20, 40), 2))
        for number in range(trial.count)
    ]


def _batches(items: Sequence[T], size: int) -> Iterator[Sequence[T]]:
    return (items[first : first + size] for first in range(0, len(items), size))


def _fresh_branch(trial: Trial) -> str:
    """Name a branch that no earlier row or round has used."""
    return f"branch{next(trial.serial_numbers)}"


# -- kvnode: writing -------------------------------------------------------------------------------------------------


def _fill(house: House, branch: str) -> None:
    with sync.connect(house.address) as kv:
        for batch in _batches(values_of(house.trial, branch), BATCH):
            kv.batch([Put(path, value) for path, value in batch], timeout=60)


def _filled_house(trial: Trial) -> House:
    house = House(trial)
    _fill(house, STORED)
    return house


def _count(house: House, branch: str) -> int:
    with sync.connect(house.address) as kv:
        return sum(1 for _ in kv.tree(branch))


def _writing(write: Callable[[House, Values], None]) -> Job:
    """Make a job of a function that writes new values, and times that."""

    def job(house: House) -> None:
        branch = _fresh_branch(house.trial)
        write(house, values_of(house.trial, branch))
        check(_count(house, branch), house.trial.count)

    return job


def _load(house: House, values: Values) -> None:
    lines = (json.dumps({"path": path, "value": value}) + "\n" for path, value in values)
    (house.trial.folder / "values.jsonl").write_text("".join(lines))
    with house.trial.timed():
        house.run("load", "values.jsonl")


def _import_csv(house: House, values: Values) -> None:
    lines = (f"{path},{value}\n" for path, value in values)
    (house.trial.folder / "values.csv").write_text("path,value\n" + "".join(lines))
    with house.trial.timed():
        house.run("import", "csv", "values.csv")


def _as_tree(trial: Trial, branch: str) -> str:
    rooms: dict[str, dict[str, float]] = {}
    for path, value in values_of(trial, branch):
        _, room, sensor = path.split(".")
        rooms.setdefault(room, {})[sensor] = value
    return json.dumps({branch: rooms}, indent=1)


def _with_slashes(trial: Trial, branch: str) -> dict[str, str]:
    return {path.replace(".", "/"): str(value) for path, value in values_of(trial, branch)}


def _as_etcd(trial: Trial, branch: str) -> str:
    pairs = _with_slashes(trial, branch).items()
    return json.dumps({"header": {}, "kvs": [Etcd.fields(key=key, value=value) for key, value in pairs]})


def _as_consul(trial: Trial, branch: str) -> str:
    pairs = _with_slashes(trial, branch).items()
    return json.dumps([{"key": key, "flags": 0, **Etcd.fields(value=value)} for key, value in pairs])


def _as_redis(trial: Trial, branch: str) -> str:
    return json.dumps({path.replace(".", ":"): str(value) for path, value in values_of(trial, branch)})


def _as_mosquitto(trial: Trial, branch: str) -> str:
    return "".join(f"{topic} {payload}\n" for topic, payload in _with_slashes(trial, branch).items())


_EXPORTS: Final = {
    "json": _as_tree,
    "yaml": _as_tree,
    "etcd": _as_etcd,
    "consul": _as_consul,
    "redis": _as_redis,
    "mosquitto": _as_mosquitto,
}


def _batches_async(house: House, values: Values) -> None:
    async def write(kv: Client) -> None:
        for batch in _batches(values, BATCH):
            await kv.batch([Put(path, value) for path, value in batch], timeout=60)

    _timed_async(house, write)


def _batches_blocking(house: House, values: Values) -> None:
    with sync.connect(house.address) as kv, house.trial.timed():
        for batch in _batches(values, BATCH):
            kv.batch([Put(path, value) for path, value in batch], timeout=60)


def _batches_http(house: House, values: Values) -> None:
    with house.http() as http, house.trial.timed():
        for batch in _batches(values, BATCH):
            http.ask("POST", "batch", {"writes": [{"path": path, "value": value} for path, value in batch]})


def _singly_async(house: House, values: Values) -> None:
    async def write(kv: Client) -> None:
        for path, value in values:
            await kv.set(path, value)

    _timed_async(house, write)


def _singly_blocking(house: House, values: Values) -> None:
    with sync.connect(house.address) as kv, house.trial.timed():
        for path, value in values:
            kv.set(path, value)


def _delete(house: House) -> None:
    branch = _fresh_branch(house.trial)
    _fill(house, branch)
    with house.trial.timed():
        house.run("delete", "--recursive", "--yes", branch)
    check(_count(house, branch), 0)


def _move(house: House) -> None:
    source = _fresh_branch(house.trial)
    destination = _fresh_branch(house.trial)
    _fill(house, source)
    with house.trial.timed():
        house.run("move", source, destination)
    check(_count(house, destination), house.trial.count)


# -- kvnode: reading -------------------------------------------------------------------------------------------------


def _timed_async(house: House, use: Callable[[Client], Any]) -> Any:
    async def run() -> Any:
        async with connect(house.address) as kv:
            with house.trial.timed():
                return await use(kv)

    return anyio.run(run)


def _printing(*words: str) -> Job:
    """Make a job of a command that prints a line for each stored value."""

    def job(system: House | Etcd) -> None:
        with system.trial.timed():
            output = system.run(*words)
        check(sum(f"{STORED}.room" in line for line in output.splitlines()), system.trial.count)

    return job


def _saving(*words: str) -> Job:
    """Make a job of a command that writes a file."""

    def job(system: House | Etcd) -> None:
        file = system.trial.folder / f"backup{next(system.trial.serial_numbers)}"
        with system.trial.timed():
            system.run(*words, file.name)
        check(file.stat().st_size > system.trial.count, expected=True)

    return job


def _check_backup(house: House) -> None:
    file = f"backup{next(house.trial.serial_numbers)}"
    house.run("store", "backup", file)
    with house.trial.timed():
        report = house.run("store", "check", file)
    check("nothing is lost" in report, expected=True)


async def _length(items: AsyncIterable[Any]) -> int:
    """Count the items of a listing, or those of a watch's snapshot."""
    count = 0
    async for item in items:
        if isinstance(item, Uptodate):
            break
        count += 1
    return count


def _reading_async(method: str) -> Job:
    def job(house: House) -> None:
        async def read(kv: Client) -> int:
            async with getattr(kv, method)(STORED) as items:
                return await _length(items)

        check(_timed_async(house, read), house.trial.count)

    return job


def _reading_blocking(method: str) -> Job:
    def job(house: House) -> None:
        with sync.connect(house.address) as kv, house.trial.timed(), getattr(kv, method)(STORED) as items:
            count = sum(1 for _ in takewhile(lambda item: not isinstance(item, Uptodate), items))
        check(count, house.trial.count)

    return job


def _list_http(house: House) -> None:
    route = f"entries?path={STORED}&limit={BATCH}"
    with house.http() as http, house.trial.timed():
        page = http.ask("GET", route)
        count = len(page["rows"])
        while page.get("next"):
            page = http.ask("GET", f"{route}&after={quote(page['next'])}")
            count += len(page["rows"])
    check(count, house.trial.count)


def _get_async(house: House) -> None:
    values = values_of(house.trial, STORED)

    async def read(kv: Client) -> Values:
        return [(path, (await kv.get(path)).value) for path, _ in values]

    check(_timed_async(house, read), values)


def _get_blocking(house: House) -> None:
    values = values_of(house.trial, STORED)
    with sync.connect(house.address) as kv, house.trial.timed():
        read = [(path, kv.get(path).value) for path, _ in values]
    check(read, values)


def _get_http(house: House) -> None:
    values = values_of(house.trial, STORED)
    with house.http() as http, house.trial.timed():
        read = [(path, http.ask("GET", f"entries/{path}")["value"]) for path, _ in values]
    check(read, values)


# -- etcd ------------------------------------------------------------------------------------------------------------


def _etcd_fill(etcd: Etcd, branch: str) -> None:
    with etcd.http() as http:
        for batch in _batches(values_of(etcd.trial, branch), Etcd.MOST_OPERATIONS):
            puts = [{"requestPut": Etcd.fields(key=path, value=str(value))} for path, value in batch]
            http.ask("POST", "kv/txn", {"success": puts})


def _filled_etcd(trial: Trial) -> Etcd:
    etcd = Etcd(trial)
    _etcd_fill(etcd, STORED)
    return etcd


def _etcd_load(etcd: Etcd) -> None:
    values = values_of(etcd.trial, _fresh_branch(etcd.trial))
    batches = _batches([f"put {path} -- {value}\n" for path, value in values], Etcd.MOST_OPERATIONS)
    transactions = ["\n" + "".join(puts) + "\n\n" for puts in batches]
    with etcd.trial.timed():
        answers = [etcd.run("txn", stdin=transaction) for transaction in transactions]
    check("".join(answers).count("OK"), etcd.trial.count)


def _etcd_batches_http(etcd: Etcd) -> None:
    with etcd.trial.timed():
        _etcd_fill(etcd, _fresh_branch(etcd.trial))


def _etcd_delete(etcd: Etcd) -> None:
    branch = _fresh_branch(etcd.trial)
    _etcd_fill(etcd, branch)
    with etcd.trial.timed():
        deleted = etcd.run("del", "--prefix", f"{branch}.")
    check(int(deleted), etcd.trial.count)


def _etcd_list_http(etcd: Etcd) -> None:
    with etcd.http() as http, etcd.trial.timed():
        answer = http.ask("POST", "kv/range", Etcd.fields(key=f"{STORED}.", range_end=f"{STORED}/"))
    check(len(answer["kvs"]), etcd.trial.count)


def _etcd_get_http(etcd: Etcd) -> None:
    values = values_of(etcd.trial, STORED)
    with etcd.http() as http, etcd.trial.timed():
        answers = [http.ask("POST", "kv/range", Etcd.fields(key=path))["kvs"] for path, _ in values]
    check(len(answers), etcd.trial.count)


MANY: Final = (1_000, 10_000, 100_000)
_FILLED: Final = {KVNODE: _filled_house, "etcd": _filled_etcd}
_ETCD_LIST: Final = _printing("get", "--prefix", f"{STORED}.")
READING: Final = Group(
    "values",
    MANY,
    _FILLED,
    (
        Row("kv list", _printing("list", STORED), _ETCD_LIST),
        Row("kv list as JSON lines", _printing("list", STORED, "--format", "jsonl"), _ETCD_LIST),
        Row("kv dump", _printing("dump", STORED), _ETCD_LIST),
        Row("kv watch --snapshot", _printing("watch", STORED, "--snapshot"), _ETCD_LIST),
        Row("kv store backup", _saving("store", "backup"), _saving("snapshot", "save")),
        command("tree", STORED, prints="sensor0"),
        command("type set", f"range {STORED}.# --min -20 --max 40", prints="range"),
        command("type check", prints="0 problems"),
        command("store compact", prints="after"),
        Row("kv store check", _check_backup),
        Row("listing, async", _reading_async("tree")),
        Row("listing, blocking", _reading_blocking("tree")),
        Row("listing, HTTP", _list_http, _etcd_list_http),
        Row("watch, async", _reading_async("watch")),
        Row("watch, blocking", _reading_blocking("watch")),
    ),
)
WRITING: Final = Group(
    "values",
    MANY,
    {KVNODE: House, "etcd": Etcd},
    (
        Row("kv load", _writing(_load), _etcd_load),
        Row("kv delete --recursive", _delete, _etcd_delete),
        Row("kv import csv", _writing(_import_csv)),
        *(command(f"import {tool}", "{file}", given=given, prints="{count}") for tool, given in _EXPORTS.items()),
        Row("batches, async", _writing(_batches_async)),
        Row("batches, blocking", _writing(_batches_blocking)),
        Row("batches, HTTP", _writing(_batches_http), _etcd_batches_http),
    ),
)
ONE_AT_A_TIME: Final = Group(
    "values",
    (20, 200, 2_000),
    _FILLED,
    (
        Row("gets, async", _get_async),
        Row("gets, blocking", _get_blocking),
        Row("gets, HTTP", _get_http, _etcd_get_http),
        Row("sets, async", _writing(_singly_async)),
        Row("sets, blocking", _writing(_singly_blocking)),
        Row("kv move", _move),
    ),
)
