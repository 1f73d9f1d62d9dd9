"""The agents' reference pages match the schemas and commands."""

from __future__ import annotations

import importlib
import re
from pathlib import Path

import asyncclick as click
import pytest

from kvagents.framework.planning.dependencies import attributes_of, dependencies_of
from kvnode.cli.main import root
from kvnode.data.system.entry_points import AGENTS, COMMANDS, installed

ROOT = Path(__file__).parents[2]
PAGES = sorted((ROOT / "docs/agents").glob("*.md"))
GENERATED = [ROOT / "docs/reference/cli.md", *sorted((ROOT / "docs/reference/agents").glob("*.md"))]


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
def test_a_conditional_attribute_has_its_condition_in_its_own_row(page: Path, make_agents):
    reference = (ROOT / "docs/reference/agents" / page.name).read_text(encoding="utf-8")
    index = (ROOT / "docs/reference/agents/index.md").read_text(encoding="utf-8")
    schemas = ["agent-binding"] if page.stem == "index" else make_agents.schemas_of(page.stem)
    for schema in schemas:
        for key in attributes_of(schema):
            row = re.search(rf"(?m)^\| `{key}` \|.*", reference + index)
            assert row, key
            for dependency in dependencies_of(schema, key):
                terms = [*dependency.in_force, *dependency.beside, *dependency.excluded]
                assert re.search("Applies only|Does not apply", row[0]), row[0]
                assert [term for term in terms if f"`{term}`" not in row[0]] == [], row[0]


@pytest.mark.parametrize(
    ("name", "key", "condition"),
    [
        ("gpio", "t_on", "Applies only with `mode: oneshot` or `mode: pulse`."),
        ("gpio", "idle", "Applies only with `mode: count`. It also needs `rate`."),
        ("knx", "transport", "Applies only in an entry that itself has `host`."),
        ("mqtt", "turn", "Applies only with `src`. Does not apply to an entry that itself has `adopt` or"),
    ],
)
def test_conditions_are_plain_sentences(name: str, key: str, condition: str, make_agents):
    (row,) = re.findall(rf"(?m)^\| `{key}` \|.*", make_agents.text(name))
    assert condition in row


def test_no_generated_page_has_a_double_negative():
    for page in GENERATED:
        assert not re.search(r"no effect\S* (without|unless|outside)", page.read_text(encoding="utf-8")), page.name


def test_each_command_has_all_its_options_in_its_own_section(monkeypatch: pytest.MonkeyPatch):
    monkeypatch.syspath_prepend(ROOT / "docs")
    generate_cli = importlib.import_module("generate_cli")
    text = "\n".join(page.read_text(encoding="utf-8") for page in GENERATED)
    sections = dict(re.findall(r"(?ms)^#+ (kv [^\n]+)\n(.*?)(?=^#+ |\Z)", text))
    cli = root()
    for command in generate_cli.plugins().values():
        cli.add_command(command)
    missing = []
    for heading, section in sections.items():
        command = cli
        for name in heading.split()[1:]:
            command = command.get_command(click.Context(command), name)
        rows = " ".join(re.findall(r"(?m)^\| `(.*?)` \|", section)).replace(",", " ").split()
        for option in command.params:
            if isinstance(option, click.Option) and option.expose_value and not option.hidden:
                missing += [f"{heading} {flag}" for flag in option.opts if flag not in rows]
    assert len(sections) > 100
    assert [flag for flag in missing if not flag.startswith("kv demo ")] == []  # it has one for each installed agent
