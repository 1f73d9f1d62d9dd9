"""The node, the house and the framework hold no list of agent kinds, because a plug-in could not join one."""

from __future__ import annotations

import ast
from collections.abc import Iterator
from pathlib import Path

import pytest

from kvnode.data.system.entry_points import AGENTS, installed

ROOT = Path(__file__).parents[2]
KINDS = {entry.name for entry in installed(AGENTS)}
MAX_NAMED = 2
"""Two kinds may share a feature, as the two that keep series do."""
ABOUT_BUILT_IN_KINDS = ("kvhouse/testing/", "kvhouse/importing/", "kvnode/data/importing/", "kvhouse/demo.py")
"""Simulated devices, the demo, and the importers of other programs' files."""


def lists_of_kinds(source: str) -> Iterator[int]:
    """Yield the line of each collection, call or pattern that names several kinds."""
    for node in ast.walk(ast.parse(source)):
        names = set()
        for child in ast.iter_child_nodes(node):
            value = child.value if isinstance(child, ast.MatchValue) else child
            if isinstance(value, ast.Constant) and isinstance(value.value, str):
                names.add(value.value)
            elif isinstance(child, ast.keyword):
                names.add(child.arg)
        if len(names & KINDS) > MAX_NAMED:
            yield node.lineno


@pytest.mark.parametrize(
    "source",
    [
        'SAFE = frozenset({"knx", "modbus", "mqtt"})',
        'NEEDS = {"cal": (), "ems": (), "job": ()}',
        "NEEDS = dict(cal=1, ems=2, job=3)",
        'match kind:\n case "knx" | "gpio" | "wago": pass',
    ],
)
def test_a_list_is_noticed(source: str) -> None:
    assert list(lists_of_kinds(source))


@pytest.mark.slow
def test_shared_code_has_no_list_of_kinds() -> None:
    found = []
    for top in ("kvnode", "kvhouse", "agents/kvagents/framework"):
        for file in sorted((ROOT / top).rglob("*.py")):
            name = file.relative_to(ROOT).as_posix()
            if not name.startswith(ABOUT_BUILT_IN_KINDS):
                found += [f"{name}:{line}" for line in lists_of_kinds(file.read_text(encoding="utf-8"))]
    assert found == [], "declare this on each kind instead"
