"""The commands for scripts, and ``kv type``, against a real node."""

from __future__ import annotations

import csv
import json
import os
import subprocess
import sys
from collections.abc import AsyncIterator, Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path as FilePath
from typing import Any

import anyio
import pytest
import trio
from trio.testing import MockClock

from kvnode.cli.commands import move
from kvnode.cli.commands.add import add_to
from kvnode.cli.connecting.session import CommandSession
from kvnode.cli.entries.loading import Counts, Loader
from kvnode.cli.errors import CliError
from kvnode.cli.inputs.lines import Item
from kvnode.client import Change, Put, connect, sync
from kvnode.client.sync import SyncClient
from kvnode.core.path import Path
from kvnode.data.text.value_text import parse_value
from kvnode.testing.processes import environment
from kvnode.transport.memory import MemoryTransport
from tests.harness.inprocess import WAIT_S, eventually
from tests.harness.served import served_client
from tests.support.commands import Result
from tests.support.secured_agents import SecuredHouse
from tests.support.secured_agents import secured as secured
from tests.unit.client.test_sync import served

Kv = Callable[..., Result]


@pytest.fixture
def tree(monkeypatch: pytest.MonkeyPatch) -> Iterator[SyncClient]:
    with served() as address, sync.connect(address) as client:
        monkeypatch.setenv("KV_NODE", address)
        yield client


@pytest.fixture
def kv(tree: SyncClient, kv_here: Kv) -> Kv:
    return kv_here


@pytest.fixture
def once_watched(tree: SyncClient) -> Iterator[Callable[..., None]]:
    """Writes values to the path `a` as soon as the command watches. None deletes."""

    def write(*values: Any) -> None:
        anyio.run(eventually, lambda: tree.status()["clients"]["watches"] > 0)
        for value in values:
            tree.delete("a") if value is None else tree.set("a", value)

    jobs: list[Future[None]] = []
    with ThreadPoolExecutor(1) as pool:
        yield lambda *values: jobs.append(pool.submit(write, *values))
    for job in jobs:
        job.result()


def values(tree: SyncClient) -> dict[str, Any]:
    return {str(reading.path): reading.value for reading in tree.tree() if reading.path[0] != "@"}


def test_get_keeps_one_line_for_each_path(kv: Kv, tree: SyncClient) -> None:
    tree.batch([Put("a", "x\ny"), Put("c", [1])])
    assert kv("get", "c", "b", "a") == Result(1, '[1]\n\n"x\\ny"\n', "kv: no value at b\n")
    assert [row["path"] for row in kv("get", "c", "b", "a", "--format", "json").json] == ["c", "a"]


def test_csv_keeps_values_and_has_no_formulas(kv: Kv, tree: SyncClient) -> None:
    given = [-5, "21", "=1+1", 'a,"b"\r\n', None, "", {"on": True}, b"\0", "Küche"]
    tree.batch([Put(f"a.v{n}", value) for n, value in enumerate(given)], author="=A1")
    rows = list(csv.DictReader(kv("list", "a", "--format", "csv").out.splitlines()))
    assert [parse_value(row["value"]) for row in rows] == given
    assert not [cell for row in rows for cell in row.values() if cell.startswith("=")]
    assert len(kv("watch", "a", "--snapshot", "--format", "csv").out.splitlines()) == 1 + len(given)
    assert kv("list", "nothing", "--format", "csv").out.startswith("path,value,")
    assert kv("set", "b", "1", "--format", "csv").out.startswith("path,dot\nb,")


def test_templates(kv: Kv, tree: SyncClient) -> None:
    tree.set("a", {"t": [21.46], "s": "off"})
    template = r"{path}\t{value.t.0:.1f}|{value.s:4.1f}|{value.s!j}|{value.__class__}|{{"
    for words in (["get"], ["list"], ["watch", "--snapshot"]):
        assert kv(*words, "a", "--template", template).out == 'a\t21.5| off|"off"||{\n'


@pytest.mark.slow
@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("list --template {", "unmatched brace"),
        ("list --template {vlaue}", "no field"),
        ("list --template {value:99999999}", "invalid format"),
        ("list --template x --format csv", "cannot be combined"),
        ("dump --format csv", "kv list"),
        ("watch a true", "PATH -- COMMAND"),
        ("watch -- echo true", "PATH -- COMMAND"),
        ("watch a -- ./missing", "not found"),
        ("add a 1,5", "not a number"),
        ("wait a --timeout 3x", "not a duration"),
        ("move a a", "the same"),
        ("type set t a --max 9 --good 10", "good sample 1 is refused"),
        ("type set t a --max 9 --bad 9", "bad sample 1 is accepted"),
    ],
)
def test_mistakes_are_named(kv: Kv, line: str, message: str) -> None:
    done = kv(*line.split())
    assert (done.code, done.err.count("\n"), message in done.err) == (2, 1, True), done


def test_add(kv: Kv, tree: SyncClient) -> None:
    assert [kv("add", "a", n).out for n in ("2", "-2", "0.1", "0.2")] == ["2\n", "0\n", "0.1\n", "0.3\n"]
    tree.set("a", True)
    assert kv("add", "a", "1").code == 4


def test_competing_additions_are_not_lost() -> None:
    async def compete() -> Any:
        async with served_client() as (node, client):
            async with anyio.create_task_group() as tasks:
                for _ in range(20):
                    tasks.start_soon(add_to, CommandSession(client, "", WAIT_S), Path(("n",)), 1, "memory")
            return node.get("n")

    assert anyio.run(compete) == 20


def test_concurrent_values_are_never_dropped_or_overlooked(kv: Kv, tree: SyncClient, tmp_path: FilePath) -> None:
    with served("other") as other:
        kv("set", "a", "99", "--node", other)
        (tmp_path / "dump").write_text(kv("dump", "a", "--records", "--node", other).out)
    tree.set("a", 1)
    kv("load", str(tmp_path / "dump"), "--versions")
    assert "concurrent" in kv("add", "a", "1").err
    assert "concurrent" in kv("move", "a", "b").err
    kv("type", "set", "t", "a", "--max", "9")
    assert "got 99" in kv("type", "check").out


def test_move_is_all_or_nothing(kv: Kv, tree: SyncClient, monkeypatch: pytest.MonkeyPatch) -> None:
    tree.batch([Put("a", 1, ttl_ms=3_600_000), Put("a.x", 2), Put("b.x", 3)])
    assert "b.x has a value" in kv("move", "a", "b").err
    assert values(tree) == {"a": 1, "a.x": 2, "b.x": 3}
    assert kv("move", "a", "b", "--force").out == "2 values moved from a to b\n"
    assert tree.get("b").lease is not None
    kv("move", "b", "b.x")
    assert values(tree) == {"b.x": 1, "b.x.x": 2}
    assert kv("move", "a", "c").code == 1
    monkeypatch.setattr(move, "MAX_VALUES", 1)
    assert "in parts" in kv("move", "b", "c").err


def test_wait(kv: Kv, once_watched: Callable[..., None], tmp_path: FilePath) -> None:
    once_watched(True, "1", 1.0, 2)
    assert kv("wait", "a", "--equals", "1", "--timeout", "1min") == Result(0, "1.0\n", "")
    assert kv("wait", "a").code == kv("wait", "b", "--absent").code == 0
    assert "timed out after 0.1 s" in kv("wait", "a", "--absent", "--timeout", "100ms").err
    assert kv("wait", "a", "--timeout", "50ms", "--node", f"unix:{tmp_path}/s").code == 3


def test_watch_runs_a_command_for_each_change(
    kv: Kv, tree: SyncClient, once_watched: Callable[..., None], tmp_path: FilePath
) -> None:
    given = ["$(echo x); ü", [1], "x" * 200_000, "\0", None]
    tree.set("a", "before")
    once_watched(*given)
    script = 'cat >>"$0/in"; echo "$KV_EVENT $KV_PATH ${KV_VALUE-unset}" >>"$0/env"'
    assert kv("watch", "a", "--count", "5", "--", "sh", "-c", script, str(tmp_path)) == Result(0, "", "")
    assert [json.loads(line).get("value") for line in (tmp_path / "in").read_bytes().splitlines()] == given
    seen = (tmp_path / "env").read_text(encoding="utf-8").splitlines()
    assert seen == ["set a $(echo x); ü", "set a [1]", "set a unset", "set a unset", "delete a unset"]


def test_watch_names_the_members_of_a_group(kv: Kv, tree: SyncClient) -> None:
    lamps = ["home.desk", "home.sofa"]
    tree.batch([Put(f"@.about.{lamp}", {"kind": "light"}) for lamp in lamps])
    tree.set("@.about.home.all", {"members": lamps})
    done = kv("watch", "home.all", "--snapshot")
    assert (done.code, done.err.count("\n")) == (0, 1)
    assert done.err.endswith("watch its members: home.desk, home.sofa\n")


def test_watch_continues_after_a_command_fails_without_reading(kv: Kv, tree: SyncClient) -> None:
    tree.batch([Put("a.x", "x" * 500_000), Put("a.y", 1)])
    done = kv("watch", "a", "--snapshot", "--", "false")
    assert (done.code, done.err.count("exited with code 1")) == (70, 2), done


def test_watch_says_nothing_about_a_command_that_does_not_read(tree: SyncClient) -> None:
    tree.batch([Put(f"a.{name}", "x" * 500_000) for name in "xyz"])
    words = ["watch", "a", "--snapshot", "--node", os.environ["KV_NODE"], "--", "true"]
    done = subprocess.run([sys.executable, "-m", "kvnode", *words], capture_output=True, env=environment(), check=True)
    assert done.stderr == b""


def test_stopping_the_watch_stops_the_command(tree: SyncClient) -> None:
    tree.set("a", 1)
    words = ["watch", "a", "--initial", "--node", os.environ["KV_NODE"], "--", "sh", "-c", "cat; exec sleep 600"]
    with subprocess.Popen([sys.executable, "-m", "kvnode", *words], stdout=subprocess.PIPE, env=environment()) as watch:
        assert watch.stdout is not None
        assert json.loads(watch.stdout.readline())["value"] == 1
        watch.terminate()
        assert watch.communicate(timeout=WAIT_S)[0] == b""  # a surviving command would hold the pipe open


def test_load_writes_every_line_while_the_pipe_is_open(kv: Kv, tree: SyncClient, tmp_path: FilePath) -> None:
    os.mkfifo(tmp_path / "pipe")

    def feed() -> list[Any]:
        changes = (item.value for item in tree.watch("a") if isinstance(item, Change))
        with (tmp_path / "pipe").open("wb", buffering=0) as pipe:
            pipe.write(b'{"path": "a", "value": 1}\n{"path": "a", "value": 2}\n')
            anyio.run(eventually, lambda: values(tree) == {"a": 2})
            pipe.write(b'{"path": "a", "value": 3}\noops\n')
        return [next(changes), next(changes)]

    with ThreadPoolExecutor(1) as pool:
        fed = pool.submit(feed)
        assert "line 4" in kv("load", str(tmp_path / "pipe")).err
    assert (fed.result(), values(tree)) == ([1, 2], {"a": 3})


def test_load_waits_for_a_restart_longer_than_a_read_would() -> None:
    async def items() -> AsyncIterator[Item]:
        yield Item(Path(("a",)), 1, b"\x01", None)

    async def load_early() -> None:
        async with connect("memory:a", transport=MemoryTransport(), patient=True) as client:
            with pytest.raises(CliError, match="within 60 s"):
                await Loader(CommandSession(client, "a", 60), Counts(), "memory", lambda: None).write(items())

    trio.run(load_early, clock=MockClock(autojump_threshold=0))


def test_type_from_set_to_delete(kv: Kv, tree: SyncClient) -> None:
    tree.batch([Put("a.old", 99), Put("a.fine", 1), Put("b", 99)])
    assert kv("type", "set", "t", "a.+", "--min", "-5", "--max", "9", "--good", "-5", "--bad", "on").code == 0
    assert "min -5, max 9" in kv("type", "list").out
    assert kv("set", "a.new", "10").code == 4
    found = "a.old (type t): expected at most 9, got 99\n"
    assert kv("type", "check") == Result(1, found, "kv: 2 values checked, 1 problem\n")
    assert kv("type", "check", "a.fine", "--format", "json") == Result(0, "[]\n", "")
    assert [kv("type", "delete", "t").code for _ in range(2)] == [0, 1]
    assert kv("set", "a.new", "10").code == 0


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
@pytest.mark.parametrize("text", ['\r\n{"enum": ["on", "Küche"]}\r\n', "# modes\r\nenum: [on, Küche]\r\n"])
def test_schema_files(kv: Kv, tmp_path: FilePath, text: str, encoding: str) -> None:
    (tmp_path / "schema").write_bytes(text.encode(encoding))
    kv("type", "set", "t", "a", "--schema", str(tmp_path / "schema"))
    assert kv("type", "list", "--format", "json").json[0]["schema"] == {"enum": ["on", "Küche"]}


def test_rights(secured: SecuredHouse) -> None:
    secured.kv("type", "set", "t", "a", "--max", "9")
    secured.kv("grant", "guest", "write", "a")
    assert secured.kv("set", "a", "10", user="guest", code=4).err == "kv: the value for a does not fit its type\n"
    secured.kv("grant", "guest", "read", "@.types.#")
    assert "at most 9" in secured.kv("set", "a", "10", user="guest", code=4).err
    secured.kv("type", "delete", "t", user="guest", code=4)
    secured.kv("wait", "hidden", "--absent", user="guest", code=4)
