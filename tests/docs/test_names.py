"""Files, modules and names that documentation, docstrings and comments mention exist, under their current names."""

from __future__ import annotations

import re
import tomllib
from collections.abc import Iterator
from functools import cache
from importlib.util import find_spec
from pathlib import Path

import pytest

from tests.docs.sources import PACKAGES, PAGES, ROOT, SOURCES, exists, package_of, read

FILES = {file.name for file in SOURCES} | {file.name for file in (ROOT / "schema").iterdir()}
PROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))
GROUPS = set(PROJECT["project"]["entry-points"])
"""Entry point groups, whose names look like modules."""
IN_WHEEL = set(PROJECT["tool"]["hatch"]["build"]["targets"]["wheel"]["force-include"].values())

FILE = re.compile(r"(?<![\w/.~<-])(?:[\w.-]+/)*[\w-]+(?:\.py|\.cddl|\.schema\.json)\b")
FOLDER = re.compile(r"(?<![\w/.~-])(?:kvnode|agents|bench|tests|schema|docs)/[\w./-]*\w")
DOTTED = re.compile(r"(?<![\w@./~-])(?:kvnode|kvagents)(?:\.[A-Za-z_]\w*)+(?![\w/-])")
ROLE = re.compile(r":(?:mod|class|func|meth|data|attr):`~?(\.?)([\w.]+)`")


def missing_in(text: str, folder: Path = ROOT) -> set[str]:
    """The files and full names that a text in this folder mentions and that are not there."""
    named = {name for name in FILE.findall(text) + FOLDER.findall(text) if is_ours(name)}
    modules = {name for name in DOTTED.findall(text) if not name.endswith((".yml", ".json")) and name not in GROUPS}
    return {name for name in named if not is_file(name, folder)} | {name for name in modules if not exists(name)}


def is_ours(name: str) -> bool:
    """Whether a path means a file of this project. Others are those of other projects, and topics of MQTT."""
    return "/" not in name or any((start / name).parent.is_dir() for start in (ROOT, ROOT / "agents"))


def is_file(name: str, folder: Path) -> bool:
    """Whether there is such a file or folder: anywhere, if it is named alone. Capitals stand for a name to fill in."""
    stands_for_many = any(part.isupper() and part != "README" for part in re.split(r"[/._-]", name))
    there = any((start / name).exists() for start in (ROOT, ROOT / "agents", folder))
    return there or stands_for_many or name in FILES or name in IN_WHEEL


@cache
def all_names() -> frozenset[str]:
    """Every name that a source defines, those of members with their class and alone."""
    return frozenset(name for file in SOURCES for name in _names_in(file))


def _names_in(file: Path) -> Iterator[str]:
    module = read(file)
    yield from module.names
    for kind, members in module.members.items():
        yield from members
        yield from (f"{kind}.{member}" for member in members)


def leads_somewhere(reference: str, relative: bool, file: Path) -> bool:
    """Whether a cross-reference in a docstring does: one that begins with a dot from the package it is in."""
    top = reference.partition(".")[0]
    if relative or top in PACKAGES:
        return exists(f"{package_of(file)}.{reference}" if relative else reference)
    return reference in all_names() or find_spec(top) is not None


@pytest.mark.slow
def test_pages_name_what_there_is() -> None:
    missing = {str(page.relative_to(ROOT)): missing_in(page.read_text(encoding="utf-8"), page.parent) for page in PAGES}
    assert {page: names for page, names in missing.items() if names} == {}


@pytest.mark.slow
def test_docstrings_and_comments_name_what_there_is() -> None:
    missing = []
    for file in SOURCES:
        for line, text in read(file).texts:
            names = missing_in(text, file.parent)
            names |= {name for dot, name in ROLE.findall(text) if not leads_somewhere(name, bool(dot), file)}
            missing += [f"{file.relative_to(ROOT)}:{line}: {name}" for name in sorted(names)]
    assert missing == []


@pytest.mark.parametrize(
    ("text", "missing"),
    [
        ("see kvnode/core/gc.py and `kvnode.core.gc.GarbageCollector.explain`", set()),
        (
            "see kvnode/core/forget.py, forget.py, kvnode.core.forget",
            {"kvnode/core/forget.py", "forget.py", "kvnode.core.forget"},
        ),
        ("kvnode.client.Client.set, kvnode.client.Client.sett", {"kvnode.client.Client.sett"}),
    ],
)
def test_former_names_are_noticed(text: str, missing: set[str]) -> None:
    assert missing_in(text) == missing
