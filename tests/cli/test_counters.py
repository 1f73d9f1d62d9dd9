"""The commands treat a counter as one value."""

from __future__ import annotations

import json

import pytest

from kvnode.client import Del, Put
from tests.cli.test_scripts import kv, tree

__all__ = ["kv", "tree"]

FIRST = "plant.starts.cellar~0000000000000001"
SECOND = "plant.starts.cellar~0000000000000002"


@pytest.fixture(autouse=True)
def counter_of_42(tree):
    tree.batch([Put("plant.starts", 2), Put(FIRST, 10), Put(SECOND, 20)])
    tree.increment("plant.starts", 10)


def test_commands_read_the_total(kv):
    assert kv("get", "plant.starts").out == kv("wait", "plant.starts", "--equals", "42").out == "42\n"
    for words in (("list", "plant"), ("watch", "plant", "--snapshot"), ("history", "plant.starts")):
        rows = map(json.loads, kv(*words, "--format", "jsonl").out.splitlines())
        assert [row["value"] for row in rows if "value" in row] == [42]
    assert kv("tree", "plant", "--format", "json").json["below"] == [{"element": "starts", "value": 42}]
    assert "42" in kv("why", "plant.starts").out


def test_commands_write_the_whole_counter(kv, tree):
    assert kv("add", "plant.starts", "1").out == "43\n"
    assert "is a counter" in kv("undo", "plant.starts").err
    assert kv("set", "plant.starts", "7").code == 0
    assert tree.increment("plant.starts") == 8
    assert kv("delete", "plant.starts").code == 0
    assert tree.increment("plant.starts") == 1
    assert kv("delete", "-r", "plant", "--yes").out == "1 value at and below plant deleted\n"
    assert tree.counter("plant.starts") == 0


@pytest.mark.parametrize("occupied", ["yard.starts", "yard.starts.garage~0000000000000003"])
def test_a_move_does_not_merge_a_counter_with_its_destination(kv, tree, occupied):
    tree.set(occupied, 100)
    assert "yard.starts has a value" in kv("move", "plant", "yard").err
    assert kv("move", "plant", "yard", "--force").out == "1 value moved from plant to yard\n"
    assert (tree.counter("plant.starts"), tree.counter("yard.starts")) == (0, 42)
    assert tree.get("yard.starts").is_counter


@pytest.mark.parametrize("batch_paths", [1, 256])
@pytest.mark.parametrize("export", ["dump", "list"])
def test_an_export_restores_the_total_after_a_fold(kv, tree, tmp_path, monkeypatch, export, batch_paths):
    file = tmp_path / "plant.jsonl"
    file.write_text(kv(export, "plant", "--format", "jsonl").out)
    assert " 0 written" in kv("load", str(file)).out
    monkeypatch.setattr("kvnode.cli.entries.loading.BATCH_PATHS", batch_paths)
    tree.batch([Put("plant.starts.cellar", 10), Del(FIRST)])
    tree.increment("plant.starts", 5)
    assert kv("load", str(file)).code == 0
    assert tree.counter("plant.starts") == 42
