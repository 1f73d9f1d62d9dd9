"""Loading what was saved earlier moves no device, and hides no reading."""

from __future__ import annotations

import json

import pytest

from kvnode.client import NotFound
from kvnode.core.path import Path
from kvnode.data.subtrees import SOURCES
from kvnode.model.sources import Source
from tests.cli.test_scripts import kv, tree
from tests.support.moat import MoatFile

__all__ = ["kv", "tree"]

AFTERNOON = {
    "home.lock": False,
    "home.lock.set": False,
    "home.leak": False,
    "home.meter": 1200.5,
    "home.temp": 21.5,
    "home.note": "milk",
    "mqtt.cellar.leak": "dry",
    "mqtt.door.set": "unlock",
}
NIGHT = {
    "home.lock": True,
    "home.lock.set": True,
    "home.leak": True,
    "home.meter": 1207.0,
    "home.temp": 18.0,
    "mqtt.cellar.leak": "wet",
    "mqtt.door.set": "lock",
}
RECORD = "@.commands.mqtt.house.home.lock.set"
STATUS = "@.status.agent.mqtt.house"


def write(tree, values):
    for path, value in values.items():
        tree.set(path, value, raw=True)


def found(tree, paths):
    values = {}
    for path in paths:
        try:
            values[path] = tree.get(path).value
        except NotFound:
            continue
    return values


@pytest.fixture
def house(tree):
    for name, kind in {"lock": "lock", "leak": "leak", "meter": "energy", "temp": "temperature"}.items():
        point = Path(("home", name))
        command = point / "set" if name == "lock" else None
        source = Source("mqtt/house", Path(("agent", "mqtt", "house", name)), kind=kind, set=command)
        tree.set(SOURCES / point, source.value())
    write(tree, AFTERNOON | {RECORD: {"dot": "old"}, STATUS: {"state": "stopped"}})


@pytest.mark.usefixtures("house")
@pytest.mark.parametrize(
    ("save", "load"),
    [
        (("dump",), ("load",)),
        (("dump", "--format", "yaml"), ("load",)),
        (("list", "--format", "jsonl"), ("load",)),
        (("list", "--format", "json"), ("load",)),
        (("list", "--format", "csv"), ("import", "csv")),
    ],
)
def test_a_running_house_gets_back_only_its_own_values(kv, tree, tmp_path, save, load):
    (tmp_path / "saved").write_text(kv(*save).out)
    later = NIGHT | {RECORD: {"dot": "new"}, STATUS: {"state": "running"}}
    write(tree, later)
    tree.delete("home.note")
    said = kv(*load, str(tmp_path / "saved")).out
    assert found(tree, [*later, "home.note"]) == later | {"home.note": "milk"}
    assert f"{2 if save[-1] == 'csv' else 3} commands and 5 readings of devices left out" in said


@pytest.mark.usefixtures("house")
def test_an_empty_node_gets_the_totals_but_no_command(kv, tree, tmp_path):
    (tmp_path / "saved").write_text(kv("dump").out)
    for top in ("home", "mqtt", "@.sources", "@.commands", "@.status.agent"):
        tree.delete_tree(top)
    counts = kv("load", str(tmp_path / "saved"), "--format", "json").json
    assert (counts["commands"], counts["readings"]) == (3, 3)
    assert found(tree, [*AFTERNOON, RECORD]) == {"home.meter": 1200.5, "home.note": "milk", "mqtt.cellar.leak": "dry"}
    assert tree.get("@.sources.home.lock").value["kind"] == "lock"


@pytest.mark.usefixtures("house")
def test_a_line_that_a_script_has_written_still_commands(kv, tree, tmp_path):
    dumped = kv("dump", "home.note").out
    tree.delete("home.note")
    (tmp_path / "lines").write_text(dumped + json.dumps({"path": "home.lock.set", "value": True}))
    assert kv("load", str(tmp_path / "lines")).out == "2 paths read, 2 written, 0 unchanged\n"
    assert [tree.get(path).author for path in ("home.note", "home.lock.set")] == ["kv [again]", "kv"]


def test_a_second_import_from_moat_keeps_what_was_written_since(kv, tree, tmp_path):
    def import_(**values):
        file = MoatFile()
        for name, value in values.items():
            file.entry("home", name, value=value)
        (tmp_path / "state.save").write_bytes(file.data)
        return kv("import", "moat", str(tmp_path / "state.save"), "--format", "json").json

    import_(edited=1, untouched=1)
    tree.set("home.edited", 5)
    report = import_(edited=2, untouched=2, new=2)
    assert found(tree, ["home.edited", "home.untouched", "home.new"]) == {
        "home.edited": 5,
        "home.untouched": 2,
        "home.new": 2,
    }
    assert [row["path"] for row in report["skipped"]] == ["home.edited"]
