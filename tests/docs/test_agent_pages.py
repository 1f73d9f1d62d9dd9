"""The agents' reference pages match the schemas and commands."""

from __future__ import annotations

import importlib
import re
from pathlib import Path

import pytest

from kvnode.data.system.entry_points import AGENTS, COMMANDS, installed

ROOT = Path(__file__).parents[2]
PAGES = sorted((ROOT / "docs/agents").glob("*.md"))


@pytest.fixture
def make_agents(monkeypatch: pytest.MonkeyPatch):
    monkeypatch.syspath_prepend(ROOT / "docs")
    return importlib.import_module("make_agents")


@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.stem)
def test_its_reference_is_current_and_linked(page: Path, make_agents):
    reference = (ROOT / "docs/reference/agents" / page.name).read_text(encoding="utf-8")
    assert make_agents.text(page.stem) == reference, "run `make reference`"
    assert f"](../reference/agents/{page.name}" in page.read_text(encoding="utf-8")


def test_every_schema_and_command_has_a_page(make_agents):
    schemas = {file.name.removesuffix(".schema.json") for file in (ROOT / "schema").glob("agent-*.schema.json")}
    documented = {schema for name in make_agents.names() for schema in make_agents.schemas_of(name)}
    assert schemas - {"agent-binding"} == documented
    entries = [*installed(AGENTS), *installed(COMMANDS)]
    commands = {entry.name for entry in entries if entry.module.startswith("kvagents.")} - {"agent"}
    assert commands <= set(make_agents.names())


@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.stem)
def test_every_option_is_named_on_its_page_and_explained_there_or_in_the_index(page: Path, make_agents):
    reference = (ROOT / "docs/reference/agents" / page.name).read_text(encoding="utf-8")
    index = (ROOT / "docs/reference/agents/index.md").read_text(encoding="utf-8")
    explanations = (reference + index).replace("\\|", "|")
    for option in make_agents.options_of(page.stem):
        assert all(flag in reference for flag in re.findall(r"--[\w-]+", option.names))
        assert option.meaning in explanations
