"""What users read is plain English: the patterns by which translated texts give themselves away are not in it."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.docs.sources import ROOT, SOURCES, walk

WORST = {
    r"(?<![Tt]here )\b(?:is|are|was|were) no (?!longer\b|more\b|different\b|later\b|need\b)": "'x' is not a valid path",
    r"\b(?:is|are) none\b": "is not one, is not valid, is missing",
    r"\b(?:[Tt]ells|(?:is|are|was|were|be|been) told)\b": "shows, says, reports, sends",
    r"\bso (?:many|much|long)\b(?! as\b| that\b)": "show at most N versions",
    r"\ba (?:line|row|record) each\b": "one line for each",
    r"\b(?:[Ww]hoever|[Ss]omebody)\b": "the node, the client, the command; of people: anyone who, someone",
}
"""Patterns, with what to write instead."""
MODULE_DOCSTRING = re.compile(r'\A(?:#[^\n]*\n|\n)*r?"""(.*?)"""', re.DOTALL)
PAGES = sorted([*ROOT.glob("*.md"), *(ROOT / "docs").rglob("*.md"), *(ROOT / "agents").rglob("*.md")])
PROGRAMS = [
    file for file in SOURCES if {"kvnode", "kvagents"} & set(file.parts) and not {"testing", "tests"} & set(file.parts)
]


def found_in(text: str) -> Iterator[str]:
    """What is wrong, with its surroundings and the way out."""
    text = " ".join(text.split())
    for pattern, better in WORST.items():
        for match in re.finditer(pattern, text):
            yield f"...{text[max(match.start() - 30, 0) : match.end() + 30]}... (better: {better})"


def messages(source: str) -> Iterator[str]:
    """The texts of several words that a program may show: help, errors, findings; not its docstrings."""
    hidden: set[int] = set()
    for node in walk(ast.parse(source)):
        if isinstance(node, ast.Expr):
            hidden.add(id(node.value))
        elif isinstance(node, ast.JoinedStr):
            hidden |= {id(part) for part in node.values}
            yield "".join(str(part.value) if isinstance(part, ast.Constant) else "X" for part in node.values)
        elif isinstance(node, ast.Constant) and isinstance(node.value, str) and id(node) not in hidden:
            yield node.value


@pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))
def test_pages(page: Path) -> None:
    text = re.sub(r"```.*?```", "", page.read_text(encoding="utf-8"), flags=re.DOTALL)
    assert list(found_in(text)) == []


def test_help_and_messages() -> None:
    found = [
        f"{file.relative_to(ROOT)}: {wrong}"
        for file in PROGRAMS
        for text in messages(file.read_text(encoding="utf-8"))
        if " " in text or text.lower() in ("tells", "whoever", "somebody")
        for wrong in found_in(text)
    ]
    assert found == []


def test_module_docstrings() -> None:
    found = [
        f"{file.relative_to(ROOT)}: {wrong}"
        for folder in ("kvnode", "agents", "bench")
        for file in sorted((ROOT / folder).rglob("*.py"))
        for docstring in MODULE_DOCSTRING.findall(file.read_text(encoding="utf-8"))
        for wrong in found_in(docstring)
    ]
    assert found == []


@pytest.mark.parametrize(
    ("text", "count"),
    [
        ("'x' is no path", 1),
        ("there is no value at x, and it is no longer as it was read", 0),
        ("the value starts like JSON but is none", 1),
        ("the watch was told of a gap, and whoever waits is told a line each", 4),
        ("At most so many.", 1),
        ("as long as it runs, so long as it lasts", 0),
    ],
)
def test_the_patterns(text: str, count: int) -> None:
    assert len(list(found_in(text))) == count
