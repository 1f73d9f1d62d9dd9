"""Entry points: listing them, and the consistency of those in pyproject.toml."""

from __future__ import annotations

import os
import re
import shlex
import sys
import tomllib
from importlib.metadata import EntryPoint, EntryPoints
from pathlib import Path
from typing import Any

import pytest

from kvnode.cli.main import HOUSE_COMMANDS
from kvnode.data.system.entry_points import AGENTS, COMMANDS, DEMOS, PAGES, complaint, installed
from kvnode.data.system.extras import install_command

ROOT = Path(__file__).parents[3]


@pytest.fixture(scope="module")
def project() -> dict[str, Any]:
    return tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["project"]


def test_entry_points_are_listed_by_name_even_if_they_cannot_load(monkeypatch: pytest.MonkeyPatch):
    named = {"other": "no_such_package.agent:X", "gone": "kvagents.gone.agent:X"}
    entries = EntryPoints(EntryPoint(name, value, AGENTS) for name, value in named.items())
    monkeypatch.setattr("kvnode.data.system.entry_points._read", lambda group, folders: entries.select(group=group))
    assert [entry.name for entry in installed(AGENTS)] == ["gone", "other"]
    assert installed(DEMOS) == []


def test_each_kind_has_an_extra_and_all_has_them_all(project: dict[str, Any]):
    extras = project["optional-dependencies"]
    points = project["entry-points"]
    assert set(points[AGENTS]) | {"web"} <= set(extras)
    assert set(points[COMMANDS]) - {"agent", *HOUSE_COMMANDS} <= set(extras)
    everything = {name for line in extras["all"] for name in re.findall(r"[a-z]+", line.removeprefix("kvnode"))}
    assert everything == set(extras) - {"all", "bench", "dev", "docs", "test"}


def test_an_entry_point_is_named_as_its_folder(project: dict[str, Any]):
    for group in (AGENTS, COMMANDS, DEMOS, PAGES):
        for name, value in project["entry-points"][group].items():
            assert name in {"agent", "house", "plan", "restore", *value.partition(":")[0].split(".")}, (group, name)


def test_our_own_load(project: dict[str, Any]):
    found = [entry for group in project["entry-points"] for entry in installed(group)]
    assert {"onewire", "agent"} <= {entry.name for entry in found}
    for entry in found:
        assert entry.load(), entry
        assert entry.module in sys.modules


def test_what_is_missing_comes_with_the_extra():
    lacks = ModuleNotFoundError("No module named 'pyownet'")
    ours, other = (EntryPoint("onewire", f"{package}.agent:X", AGENTS) for package in ("kvagents.onewire", "other"))
    assert complaint(ours, lacks) == f"No module named 'pyownet'; install it with {install_command('onewire')}"
    assert sys.executable in shlex.split(install_command("onewire"))
    assert re.match(r"pyownet.*>=", shlex.split(install_command("onewire"))[-1])
    assert complaint(other, lacks) == "No module named 'pyownet'"
    assert complaint(ours, ValueError()) == "ValueError"


def test_packages_are_read_again_only_after_an_installation(tmp_path, monkeypatch: pytest.MonkeyPatch):
    os.utime(tmp_path, (0, 0))
    monkeypatch.syspath_prepend(tmp_path)
    assert installed(AGENTS)[0] is installed(AGENTS)[0]
    (tmp_path / "valves-1.dist-info").mkdir()
    (tmp_path / "valves-1.dist-info/entry_points.txt").write_text("[kvnode.agents]\nvalves = valves:Valves\n")
    assert "valves" in [entry.name for entry in installed(AGENTS)]
