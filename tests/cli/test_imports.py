"""``kv import moat``: a file onto a real node, its report, and files that will not do."""

from __future__ import annotations

import json
from collections.abc import Callable
from pathlib import Path

import pytest

from kvnode.testing.processes import NodeProcess, run_kv
from tests.cli.conftest import Result
from tests.support.moat import MoatFile

Kv = Callable[..., Result]

pytestmark = pytest.mark.integration


def saved(folder: Path) -> Path:
    file = MoatFile()
    file.state()
    file.entry(value="Initial data")
    for room in ("attic", "cellar"):
        file.entry("home", room, "temp", value=21.5)
        file.entry("home", room, "gone")
    file.entry("knx", 1, 2, 3, value=True)
    file.entry(None, "conv", "x", value={"a": 1})
    (folder / "state.save").write_bytes(file.data)
    return folder / "state.save"


def test_a_saved_state_is_taken_over_once(tmp_path: Path, kv_here: Kv) -> None:
    file = str(saved(tmp_path))
    with NodeProcess("n", tmp_path) as node:
        where = ("--node", node.address, "--format", "json")
        first = json.loads(run_kv("import", "moat", file, *where).stdout)
        again = kv_here("import", "moat", file, *where).json
        below = kv_here("import", "moat", file, "--below", "old", *where).json
        listed = kv_here("list", "--node", node.address, "--format", "jsonl").lines
    root = {"path": ":", "why": "the root cannot hold a value"}
    counts = {"paths": 4, "written": 4, "unchanged": 0, "hidden": 1, "deleted": 2, "skipped": [root], "dry_run": False}
    counts |= {"commands": 0, "readings": 0}
    assert first == counts
    assert again == counts | {"written": 0, "unchanged": 4}
    assert below == counts
    have = {row["path"]: row["value"] for row in listed if not row["path"].startswith("@.nodes")}
    wanted = {"home.attic.temp": 21.5, "home.cellar.temp": 21.5, "knx.:1.:2.:3": True}
    hidden = "@.moat.conv.x"
    assert have.pop(hidden, {"a": 1}) == {"a": 1}
    assert have == wanted | {f"old.{path}": value for path, value in (wanted | {hidden: {"a": 1}}).items()}


def test_what_the_node_refuses_stays_behind(tmp_path: Path, kv_here: Kv) -> None:
    file = MoatFile()
    file.entry("large", value="x" * 2000)
    file.entry("small", value=1)
    (tmp_path / "state.save").write_bytes(file.data)
    with NodeProcess("n", tmp_path, args=["--limits-max-value-bytes", "1024"]) as node:
        where = ("--node", node.address, "--format", "json")
        done = kv_here("import", "moat", str(tmp_path / "state.save"), *where).json
        assert kv_here("get", "small", *where).json == 1
    (skipped,) = done["skipped"]
    assert (done["written"], done["unchanged"], skipped["path"]) == (1, 0, "large")
    assert "limits.max_value_bytes" in skipped["why"]


def test_a_dry_run_asks_no_node(tmp_path: Path, kv_here: Kv) -> None:
    done = kv_here("import", "moat", str(saved(tmp_path)), "--dry-run", "--node", "127.0.0.1:1")
    report = [
        "4 values: would be written where they differ",
        "1 of them is internal to moat-kv, kept below @.moat for reference only",
        "2 deleted entries left out",
        "1 entry skipped:",
        "  :: the root cannot hold a value",
    ]
    assert (done.code, done.out.splitlines()) == (0, report)


def test_a_file_that_breaks_off_needs_a_word(tmp_path: Path, kv_here: Kv) -> None:
    file = saved(tmp_path)
    file.write_bytes(file.read_bytes()[:-3])
    done = kv_here("import", "moat", str(file), "--dry-run")
    assert done.code == 2
    assert done.err.count("\n") == 1
    assert "use --partial to import the intact part" in done.err
    done = kv_here("import", "moat", str(file), "--dry-run", "--partial")
    assert done.out.startswith("3 values")


@pytest.mark.parametrize(
    ("data", "says"), [(b"", "contains no moat-kv records"), (b"{}", "not a moat-kv record"), (None, "No such file")]
)
def test_other_files_are_refused_in_one_line(tmp_path: Path, kv_here: Kv, data: bytes | None, says: str) -> None:
    file = tmp_path / "x"
    if data is not None:
        file.write_bytes(data)
    done = kv_here("import", "moat", str(file))
    assert (done.code, done.out) == (2, "")
    assert says in done.err
    assert done.err.count("\n") == 1


def test_agents_are_converted_unless_declined(tmp_path: Path, kv_here: Kv) -> None:
    file = MoatFile()
    file.entry(".moat", "kv", "onewire", 0x28, 1, "temperature", value={"dest": ["home", "temp"]})
    (tmp_path / "state.save").write_bytes(file.data)
    command = ("import", "moat", str(tmp_path / "state.save"), "--dry-run")
    assert "agent.onewire.house: 1 entry (kv agent run onewire house)" in kv_here(*command).out
    assert kv_here(*command, "--no-convert", "--format", "json").json["paths"] == 1


def test_a_table_is_imported_once_and_refusals_are_reported(tmp_path: Path, kv_here: Kv) -> None:
    (tmp_path / "a.csv").write_text(f"path;value\nattic.temp;21,5\nlarge;{'x' * 2000}\n")
    with NodeProcess("n", tmp_path, args=["--limits-max-value-bytes", "1024"]) as node:
        command = ("import", "csv", str(tmp_path / "a.csv"), "--below", "old", "--node", node.address)
        assert "old.attic.temp = 21.5" in kv_here(*command, "--dry-run").out
        assert kv_here(*command).out.startswith("2 values: 1 written, 0 unchanged\n1 skipped:\n  old.large: ")
        assert kv_here(*command).out.startswith("2 values: 0 written, 1 unchanged")
        assert kv_here("get", "old.attic.temp", "--node", node.address, "--format", "json").json == 21.5


def test_an_oversized_file_is_refused(tmp_path: Path, kv_here: Kv) -> None:
    (tmp_path / "a.yaml").write_bytes(b"#" * (5 << 20))
    done = kv_here("import", "yaml", str(tmp_path / "a.yaml"), "--dry-run")
    assert done.code == 2
    assert "larger than 4 MiB" in done.err
