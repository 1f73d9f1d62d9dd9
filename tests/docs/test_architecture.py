"""The pages about internals name functions that exist, in the right files, and their code runs."""

from __future__ import annotations

import re

import pytest

import kvnode.core
from tests.docs.sources import ROOT, has

PAGES = {page: (ROOT / f"docs/internals/{page}.md").read_text(encoding="utf-8") for page in ("architecture", "rules")}
PLACE = re.compile(r"((?:`[\w.]+`(?:, | and ))*`[\w.]+`) in `([\w/]+\.py)`")


@pytest.mark.slow
@pytest.mark.parametrize("page", PAGES)
def test_each_function_is_in_the_file_that_the_page_names(page: str) -> None:
    places = PLACE.findall(" ".join(PAGES[page].split()))
    named = [(name, file) for names, file in places for name in re.findall(r"`([\w.]+)`", names)]
    assert len(named) > 15
    assert [where for where in named if not has(ROOT / where[1], where[0].split("."))] == []


def test_the_opening_of_the_core_names_modules_that_exist() -> None:
    named = re.findall(r"``(\w+)``", kvnode.core.__doc__.partition("\nFiles\n")[2])
    assert len(named) > 40
    assert [name for name in named if not (ROOT / f"kvnode/core/{name}.py").exists()] == []


def test_the_loop_runs(capsys: pytest.CaptureFixture[str]) -> None:
    (code,) = re.findall(r"```python\n(.*?)```", PAGES["architecture"], re.DOTALL)
    exec(compile(code, "architecture.md", "exec"), {})
    printed = capsys.readouterr().out.splitlines()
    assert printed[0] == "store 2 rows, then confirm"  # the other one is the node's own record
    assert printed[-1] == "tell watchers of home.temp"


def test_every_package_and_agent_is_on_the_page() -> None:
    packages = [f"kvnode/{file.parent.name}" for file in ROOT.glob("kvnode/*/__init__.py")]
    agents = [
        file.parent.name
        for file in ROOT.glob("agents/kvagents/**/agent.py")
        if not {"simulated", "framework"} & set(file.parts)
    ]
    assert [name for name in packages + agents if f"{name}`" not in PAGES["architecture"]] == []
