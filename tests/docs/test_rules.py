"""The page of rules defines what code, tests and documentation cite, and names code and tests that exist."""

from __future__ import annotations

import re
from functools import cache
from pathlib import Path

import pytest

from tests.docs.sources import PAGES, ROOT, SOURCES, read
from tests.harness.sim.mutants.catalogue import MUTANTS

PAGE = (ROOT / "docs/internals/rules.md").read_text(encoding="utf-8")
RULES = dict(re.findall(r"^### (R\d+) (.*?)(?=^##|\Z)", PAGE, re.MULTILINE | re.DOTALL))
LAWS = set(re.findall(r"^(\d+)\. \*\*", PAGE, re.MULTILINE))
SCENARIOS = {file.name[:2] for file in (ROOT / "tests/sim/scenarios").glob("*.txt")}
NOT_AGENTS = [file for file in [*PAGES, *SOURCES] if not {"kvagents", "how-to"} & set(file.parts)]
"""Refrigerants of heat pumps have such names, too."""


@cache
def texts_of(file: Path) -> list[str]:
    """A page, or the comments and docstrings of a source."""
    return [file.read_text(encoding="utf-8")] if file.suffix == ".md" else [text for _, text in read(file).texts]


def cited(pattern: str) -> set[str]:
    """What all texts together cite."""
    return {name for file in NOT_AGENTS for text in texts_of(file) for name in re.findall(pattern, text)}


@pytest.mark.slow
def test_every_rule_that_is_cited_is_defined() -> None:
    assert cited(r"\bR\d{1,2}\b") == set(RULES)


@pytest.mark.slow
def test_every_law_and_trace_that_is_cited_exists() -> None:
    assert cited(r"\b[Ll]aw (\d+)") <= LAWS
    assert {number.zfill(2) for number in cited(r"\b[Tt]race (\d+)")} <= SCENARIOS


def test_the_scenarios_and_planted_bugs_of_the_rules_exist() -> None:
    for name, text in RULES.items():
        scenarios = " ".join(re.findall(r"Scenarios? ([\d, and]+)", text))
        assert set(re.findall(r"\d+", scenarios)) <= SCENARIOS, name
        bugs = " ".join(re.findall(r"[Pp]lanted bugs? (.*)", text, re.DOTALL))
        assert set(re.findall(r"`([a-z-]+)`", bugs)) <= {mutant.name for mutant in MUTANTS}, name
