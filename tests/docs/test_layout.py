"""The manual's examples fit on a screen, show real output, and work as installed."""

from __future__ import annotations

import re

import yaml

from tests.docs.console import steps_of
from tests.docs.output import WIDTH
from tests.docs.sources import ROOT
from tests.docs.test_files import BLOCK

PAGES = {
    str(page.relative_to(ROOT)): page.read_text(encoding="utf-8")
    for page in [ROOT / "README.md", *sorted((ROOT / "docs").rglob("*.md"))]
}
HOUSES = [ROOT / "kvhouse/starter.yaml", ROOT / "kvhouse/example/house.yaml", *ROOT.glob("agents/**/demo.yaml")]
EXAMPLES = [(str(house.relative_to(ROOT)), "yaml", house.read_text(encoding="utf-8")) for house in HOUSES] + [
    (name, language, re.sub(f"(?m)^{indent}", "", code))
    for name, text in PAGES.items()
    for indent, language, _, code in BLOCK.findall(text)
]


def test_examples_fit_in_80_columns() -> None:
    wide = [f"{name}: {line}" for name, _, code in EXAMPLES for line in code.splitlines() if len(line) > WIDTH]
    assert not wide, "\n".join(wide)


def flow_maps(code: str) -> list[str]:
    """Return the lines that open a map in braces, other than an empty one."""
    starts = [token.start_mark for token in yaml.scan(code) if isinstance(token, yaml.FlowMappingStartToken)]
    return [code.splitlines()[start.line] for start in starts if not code.startswith("{}", start.index)]


def test_yaml_has_one_key_to_a_line() -> None:
    assert flow_maps("a: {}\nb: '{c}'\nd: [{e: 1}]") == ["d: [{e: 1}]"]
    dense = [f"{name}: {line}" for name, language, code in EXAMPLES if language == "yaml" for line in flow_maps(code)]
    assert not dense, "\n".join(dense)


def test_lines_of_output_are_shown_whole() -> None:
    cut = []
    for name in PAGES:
        for step in steps_of(ROOT / name) + steps_of(ROOT / name, without_a_house=True):
            cut += [f"{name}: {line}" for line in step.expected if "..." in line and line != "..."]
    assert not cut, "\n".join(cut)


def test_simulators_are_started_with_kv() -> None:
    assert [name for name, text in PAGES.items() if re.search(r"python3? -m kvagents\b", text)] == []
