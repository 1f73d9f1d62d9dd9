"""Files that the pages show are valid: each block in its language, houses as houses, and entries for their agents."""

from __future__ import annotations

import ast
import json
import re
import textwrap
import tomllib
from typing import Any

import pytest

from kvagents.framework.planning.known_names import KnownNames
from kvagents.framework.running.lint import lint
from kvagents.framework.running.survey import survey
from kvhouse.files.compiling import compile_house
from kvhouse.files.folder import merge
from kvhouse.planning.applying import load
from kvhouse.planning.checks import check
from kvnode.core.path import Path
from kvnode.data.text.yaml_text import native_documents
from tests.agents.conftest import kv_here, node
from tests.docs.sources import ROOT

__all__ = ["kv_here", "node"]

PAGES = {
    str(page.relative_to(ROOT)): page.read_text(encoding="utf-8")
    for page in sorted([ROOT / "README.md", *(ROOT / "docs").rglob("*.md")])
    if page.name != "python.md" or page.parent.name != "reference"  # its blocks are signatures
}
BLOCK = re.compile(r"^( *)```(\w*)([^\n]*)\n(.*?)^\1```$", re.MULTILINE | re.DOTALL)


def blocks(text: str, language: str, *, titled: bool = True) -> list[str]:
    found = BLOCK.findall(text)
    return [textwrap.dedent(code) for _, name, title, code in found if name == language and (titled or not title)]


def read_json(text: str) -> Any:
    """Read a value, or some members of an object."""
    return json.loads(f"{{{text}}}" if text.startswith('"') else text)


READERS = {
    "yaml": lambda text: list(native_documents(text)),
    "json": read_json,
    "toml": tomllib.loads,
    "python": ast.parse,
}


@pytest.mark.slow
@pytest.mark.parametrize("language", READERS)
def test_blocks_are_valid_in_their_language(language: str) -> None:
    found = [(name, block) for name, text in PAGES.items() for block in blocks(text, language)]
    assert found
    for name, block in found:
        try:
            READERS[language](block)
        except (ValueError, SyntaxError) as error:
            pytest.fail(f"{name}: {error}\n{block}")


def test_houses_that_no_page_runs_have_no_mistakes() -> None:
    houses = [
        (name, block)
        for name, text in PAGES.items()
        if name != "docs/how-to/heating.md"  # its blocks are one house, which the tests of heat run
        for block in blocks(text, "yaml", titled=False)
        if re.search(r"^(agents|values):", block, re.MULTILINE)
    ]
    assert houses
    for name, block in houses:
        checked = check(compile_house(merge({name: block})), is_complete=False)
        assert lint(checked.survey, KnownNames()) == [], name


@pytest.mark.integration
def test_kv_load_takes_the_entries_that_pages_show(node, kv_here, tmp_path) -> None:
    found = [block for text in PAGES.values() for block in blocks(text, "yaml") if block.startswith("agent.")]
    assert found
    node.start()
    for block in found:
        (tmp_path / "entries.yaml").write_text(block, encoding="utf-8")
        loaded = kv_here("--node", node.address, "load", str(tmp_path / "entries.yaml"))
        assert loaded.code == 0, loaded.err
        (entries,) = native_documents(block)
        surveyed = survey({Path.parse(path): value for path, value in entries.items()})
        assert [*surveyed.problems, *lint(surveyed, KnownNames())] == []


@pytest.mark.slow
def test_no_demo_raises_a_warning() -> None:
    demos = list((ROOT / "agents").rglob("demo.yaml"))
    assert demos
    for demo in demos:
        assert check(compile_house(merge({str(demo): demo.read_text(encoding="utf-8")}))).warnings == []


def test_the_example_house_has_no_mistakes() -> None:
    assert check(load(ROOT / "kvhouse/example")).warnings == []


def test_values_that_pages_show_alone_have_no_mistakes() -> None:
    connections = {"gpio": "{chip: pinctrl-rp1}", "wago": "{host: wago.lan}", "dbus": "{bus: system}"}
    for kind, connection in connections.items():
        values = [one for one in blocks(PAGES[f"docs/agents/{kind}.md"], "yaml") if one.startswith("home.")]
        assert values
        for block in values:
            text = f"agents: {{{kind}: {connection}}}\nvalues:\n{textwrap.indent(block, '  ')}"
            assert check(compile_house(merge({kind: text})), is_complete=False).warnings == []


def test_no_page_installs_the_project_from_an_index() -> None:
    """No index has it. A checkout, a wheel's file and a git URL are fine."""
    from_index = re.compile(r"(?i)\binstall (-\S+ )*['\"`]?kvnode(\[[\w,]+\]['\"`\s](?!@)|['\"`]|$)", re.MULTILINE)
    assert from_index.search("pip install 'kvnode[knx]'") is not None
    assert [name for name, text in PAGES.items() if from_index.search(text)] == []
