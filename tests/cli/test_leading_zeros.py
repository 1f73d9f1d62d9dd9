"""A whole number with leading zeros stays text, unless a number is wanted. Against a real node."""

from __future__ import annotations

from pathlib import Path as FilePath

import pytest

from kvnode.client.sync import SyncClient
from tests.cli.test_scripts import Kv, kv, tree

__all__ = ["kv", "tree"]


def written(folder: FilePath, name: str, text: str) -> str:
    (folder / name).write_text(text)
    return str(folder / name)


def test_every_command_keeps_the_zeros(kv: Kv, tree: SyncClient, tmp_path: FilePath) -> None:
    commands = {
        "by.set": ("set", "by.set", "0042"),
        "by.load": ("load", written(tmp_path, "load.yaml", "by.load: 0042\n")),
        "by.yaml": ("import", "yaml", written(tmp_path, "tree.yaml", "by:\n  yaml: 0042\n")),
        "by.csv": ("import", "csv", written(tmp_path, "rows.csv", "path,value\nby.csv,0042\n")),
    }
    for path, command in commands.items():
        assert kv(*command).code == 0
        assert tree.get(path).value == "0042"
    assert kv("edit", "door", "pin=0042").code == 0
    assert tree.get("door").value == {"pin": "0042"}


def test_get_prints_what_set_reads_back(kv: Kv, tree: SyncClient) -> None:
    tree.set("door.pin", "0042")
    assert kv("set", "door.copy", kv("get", "door.pin").out).code == 0
    assert tree.get("door.copy").value == "0042"


@pytest.mark.parametrize("command", [("dump",), ("list", "--format", "yaml"), ("list", "--format", "jsonl")])
def test_a_saved_text_loads_unchanged(kv: Kv, tree: SyncClient, tmp_path: FilePath, command: tuple[str, ...]) -> None:
    kv("set", "door.pin", "0042")
    file = written(tmp_path, "saved", kv(*command, "door").out)
    tree.delete("door.pin")
    assert kv("load", file).code == 0
    assert tree.get("door.pin").value == "0042"


@pytest.mark.parametrize(
    "declaration", [("set", "@.about.hall.level", '{"kind": "percent"}'), ("type", "set", "t", "hall.+", "--min", "00")]
)
def test_a_declared_number_is_a_number(
    kv: Kv, tree: SyncClient, tmp_path: FilePath, declaration: tuple[str, ...]
) -> None:
    assert kv(*declaration).code == 0
    assert "hall.level = 50 " in kv("set", "hall.level", "050").out
    assert tree.get("hall.level").value == 50
    assert kv("wait", "hall.level", "--equals", "050", "--timeout", "20").code == 0
    assert kv("load", written(tmp_path, "load.yaml", "hall.level: 060\n")).code == 0
    assert tree.get("hall.level").value == 60
