"""A command that stops halfway says what it has done, and a real node holds just that."""

from __future__ import annotations

import asyncio
import json
import resource
import signal
import subprocess
import sys
import tracemalloc
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from kvagents.framework.cli.storing import store
from kvnode.cli.connecting.session import CommandSession
from kvnode.cli.console import Console
from kvnode.cli.errors import CliError, Exit
from kvnode.cli.halfway import halfway, portion, step
from kvnode.client import errors, sync
from kvnode.core.path import Path as TreePath
from kvnode.testing.processes import NodeProcess, environment
from tests.cli.fake import FakeClient
from tests.support.commands import Result
from tests.support.nodes import wait_for

Kv = Callable[..., Result]
ROWS = [{"path": f"d.k{number:04}", "value": number} for number in range(600)]
BAD = {"path": "d.bad"}
UNSAVED = "after writing 2 values, up to b, and while writing 3 values, which the node has applied but not saved;"


def as_lines(rows: list[dict]) -> str:
    return "".join(f"{json.dumps(row)}\n" for row in rows)


FORMATS = {
    "jsonl": as_lines,
    "array": json.dumps,
    "indented": lambda rows: json.dumps(rows, indent=2),
    "yaml": lambda rows: "".join(f"- {json.dumps(row)}\n" for row in rows),
    "map": lambda rows: json.dumps({row["path"] + ("" if "value" in row else ".."): 1 for row in rows}),
}


@pytest.mark.parametrize(
    ("error", "said"),
    [
        (errors.refused("denied", "no"), "after writing 2 values, up to b;"),
        (errors.unavailable("gone"), "after writing 2 values, up to b;"),
        (OSError(28, "full"), "after writing 2 values, up to b;"),
        (errors.error("ack_timeout", "late"), "after writing 5 values, up to e;"),
        (errors.error("store_unavailable", "full"), "after writing 2 values, up to b;"),
        (errors.error("store_unavailable", "full", {"dots": [("a", 1)]}), UNSAVED),
        (errors.error("ack_timeout", "late", {"level": "disk"}), UNSAVED),
        (errors.unavailable("gone", errors.UNKNOWN), "up to b, and while writing 3 values, which may have succeeded;"),
        (CliError("no answer", Exit.UNREACHABLE), "which may have succeeded"),
        (asyncio.CancelledError(), "which may have succeeded"),
    ],
)
def test_a_request_is_done_not_done_or_in_doubt(error: BaseException, said: str, capsys) -> None:
    def work() -> None:
        with portion("writing", 2, "value", last="b"):
            pass
        with portion("writing", 3, "value", last="e"):
            raise error

    with pytest.raises(type(error)), halfway():
        work()
    assert said in capsys.readouterr().err


def test_a_command_that_has_changed_nothing_adds_no_line(capsys) -> None:
    with pytest.raises(errors.Refused), halfway(), step("writing"):
        raise errors.refused("denied", "no")
    assert capsys.readouterr().err == ""


@pytest.mark.parametrize("format", FORMATS)
def test_a_file_is_checked_before_anything_is_written(kv: Kv, fake: FakeClient, tmp_path: Path, format: str) -> None:
    (tmp_path / "f").write_text(FORMATS[format]([*ROWS[:300], BAD]))
    done = kv("load", str(tmp_path / "f"))
    assert (done.code, done.err.count("\n"), fake.entries) == (2, 1, {})


@pytest.mark.slow
def test_the_check_does_not_keep_the_file(kv: Kv, fake: FakeClient, tmp_path: Path) -> None:
    (tmp_path / "f").write_text(as_lines([*({"path": "d.k", "value": "x" * 20_000} for _ in range(1000)), BAD]))
    kv("load", str(tmp_path / "f"))  # imports
    tracemalloc.start()
    done = kv("load", str(tmp_path / "f"))
    _, peak = tracemalloc.get_traced_memory()
    tracemalloc.stop()
    assert "line 1001" in done.err
    assert peak < (tmp_path / "f").stat().st_size / 4


@pytest.fixture
def node(tmp_path: Path) -> Iterator[NodeProcess]:
    with NodeProcess("a", tmp_path) as running:
        yield running


def stored(node: NodeProcess) -> int:
    with sync.connect(node.address) as client:
        return len(list(client.tree("d")))


def start(node: NodeProcess, *words: str, stdin=subprocess.PIPE) -> subprocess.Popen[str]:
    command = [sys.executable, "-m", "kvnode", *words, "--node", node.address]
    return subprocess.Popen(command, env=environment({}), stdin=stdin, stderr=subprocess.PIPE, text=True)


@pytest.mark.integration
def test_standard_input(node: NodeProcess, tmp_path: Path) -> None:
    (tmp_path / "f").write_text(as_lines([*ROWS, BAD]))
    with (tmp_path / "f").open() as file:
        assert "line 601" in start(node, "load", "-", stdin=file).communicate()[1]
    assert "item 601" in start(node, "load", "-").communicate(FORMATS["yaml"]([*ROWS, BAD]))[1]
    assert stored(node) == 0
    _, said = start(node, "load", "-").communicate(as_lines([*ROWS, BAD]))
    assert "stopped after writing 600 values, up to d.k0599; send the remaining lines again" in said
    assert stored(node) == 600


@pytest.mark.integration
@pytest.mark.parametrize("cause", ["SIGINT", "SIGTERM", "node"])
def test_an_interrupted_load(node: NodeProcess, cause: str) -> None:
    with start(node, "load", "-", "--timeout", "1") as load:
        for rows in (ROWS[:-1], ROWS[-1:]):  # the second batch shows that the first has been answered
            load.stdin.write(as_lines(rows))
            load.stdin.flush()
            wait_for(lambda rows=rows: stored(node) > rows[-1]["value"], "the lines")
        if cause == "node":
            node.terminate()
            _, said = load.communicate(as_lines([{"path": "d.more", "value": 1}]))
        else:
            load.send_signal(signal.Signals[cause])
            said = load.stderr.read()
    assert load.returncode == {"node": 3, "SIGINT": 130, "SIGTERM": -signal.SIGTERM}[cause]
    is_last_in_doubt = "599 values, up to d.k0598, and while writing 1 value, which may have succeeded" in said
    assert "stopped after writing 600 values, up to d.k0599;" in said or is_last_in_doubt


STUCK = """
import asyncio, signal, time
from kvnode.cli import termination
from kvnode.cli.halfway import halfway, step

async def main():
    with halfway(), step("copying"):
        signal.raise_signal(signal.SIGHUP)
        time.sleep(600)

termination.GRACE_S = 0.5
signal.signal(signal.SIGHUP, signal.SIG_DFL)
asyncio.run(main())
"""


@pytest.mark.integration
def test_a_signal_ends_a_command_that_is_stuck() -> None:
    done = subprocess.run([sys.executable, "-c", STUCK], capture_output=True, text=True, check=False)
    assert done.returncode == -signal.SIGHUP
    assert done.stderr == "kv: stopped while copying, which may have succeeded; run it again for the rest\n"


@pytest.mark.integration
def test_a_load_counts_only_what_a_full_disk_has_saved(node: NodeProcess, kv_here: Kv, tmp_path: Path) -> None:
    def load(rows: str, *options: str) -> Result:
        (tmp_path / "f").write_text(rows)
        return kv_here("load", str(tmp_path / "f"), *options, "--node", node.address)

    assert load(as_lines(ROWS[:10])).code == 0
    _, most = resource.prlimit(node.pid, resource.RLIMIT_FSIZE)
    resource.prlimit(node.pid, resource.RLIMIT_FSIZE, (1, most))
    assert "stopped while writing 246 values, which the node has applied but not saved" in load(as_lines(ROWS)).err
    assert "stopped" not in load(as_lines(ROWS)).err
    records = kv_here("dump", "d", "--records", "--node", node.address).out
    for done in (load(as_lines(ROWS[:256])), load(records, "--versions")):
        assert (done.code, done.out) == (5, "")
        assert "may not have saved them" in done.err
    assert "344 written, 256 unchanged" in load(as_lines(ROWS), "--ack", "memory").out


@pytest.mark.integration
def test_a_refused_load_can_be_repeated(node: NodeProcess, kv_here: Kv, tmp_path: Path) -> None:
    (tmp_path / "f").write_text(as_lines(ROWS))
    assert kv_here("type", "set", "text", "d.k0599", "--schema", '{"type": "string"}', "--node", node.address).code == 0
    done = kv_here("load", str(tmp_path / "f"), "--node", node.address)
    assert (done.code, stored(node)) == (4, 512)
    assert "stopped after writing 512 values, up to d.k0511; run it again for the rest" in done.err
    kv_here("type", "delete", "text", "--node", node.address)
    assert "88 written, 512 unchanged" in kv_here("load", str(tmp_path / "f"), "--node", node.address).out


@pytest.mark.anyio
async def test_the_importers_of_agents_share_it(fake: FakeClient, monkeypatch: pytest.MonkeyPatch, capsys) -> None:
    entries = {TreePath(("d", number)): number for number in range(2500)}
    batch = fake.batch

    async def once(*args, **options) -> None:
        await batch(*args, **options)
        fake.fails = errors.unavailable("the node is gone")

    monkeypatch.setattr(fake, "batch", once)
    with pytest.raises(errors.Unavailable):
        await store(Console(), CommandSession(fake, "a", 1), entries)
    assert f"stopped after writing {len(fake.entries)} values" in capsys.readouterr().err
