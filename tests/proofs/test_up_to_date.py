"""What the proofs take from the product and the manual still exists. The gate notices that long before a shard runs."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator
from pkgutil import resolve_name

import pytest

from distribution.commands import ROOT
from distribution.shards import own_tests
from tests.package.docker_user import manual
from tests.package.test_one_installation import is_in_manual

LINE_ARGUMENT = {"type": 0, "install": 0, "found": 0, "start": 0, "until": 1, "index": 0, "configure": 1}
"""The calls with which a walk on Docker types or finds a line of the manual, and the position of that argument."""
WALKS_ON_DOCKER = (
    "life_forms.py",
    "test_arm64.py",
    "test_containers_upgrade.py",
    "test_downloads.py",
    "test_machines.py",
    "test_new_router.py",
)


def literal_arguments(file: str, positions: dict[str, int]) -> Iterator[str]:
    """Yield the literal texts that a file in tests/package passes to these functions and methods."""
    for call in ast.walk(ast.parse((ROOT / "tests/package" / file).read_text())):
        match call:
            case ast.Call(func=ast.Attribute(attr=name) | ast.Name(id=name)) if name in positions:
                match call.args[positions[name] :]:
                    case [ast.Constant(value=str(text)), *_]:
                        yield text


@pytest.mark.parametrize("file", WALKS_ON_DOCKER)
def test_the_walks_on_docker_type_lines_of_the_manual(file: str) -> None:
    """A line that only a command prints must be taken from that output, as `User.follow` does."""
    texts = manual()
    commands = re.compile(r"(kv|docker|git|make|cd|tar|alias|sudo) ")
    lines = list(filter(commands.match, literal_arguments(file, LINE_ARGUMENT)))
    assert lines
    assert [line for line in lines if not any(line in text for text in texts)] == []


def test_the_walk_of_one_installation_types_lines_of_the_manual() -> None:
    lines = list(literal_arguments("test_one_installation.py", {"type": 1}))
    assert lines
    assert [line for line in lines if not is_in_manual(line)] == []


@pytest.mark.slow
def test_the_functions_that_proofs_replace_and_the_programs_that_they_start_exist() -> None:
    tests = [file for file in ROOT.glob("tests/**/test_*.py") if file.parent.name != "proofs"]
    files = [str(file.relative_to(ROOT)) for file in tests if re.search(r"mark\.proof|\bPROOF\b", file.read_text())]
    code = "\n".join((ROOT / file).read_text() for file in own_tests(ROOT, files))
    names = set(re.findall(r'"((?:kvnode|kvagents|kvhouse|tests)(?:\.\w+){2,})"', code))
    assert "tests.failover.tour" in names
    for name in names:
        resolve_name(name)
