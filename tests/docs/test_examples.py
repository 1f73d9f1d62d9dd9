"""Every example of these pages does what the page says."""

from __future__ import annotations

import json
import re
import shlex
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from kvagents.framework.running.survey import survey
from kvnode.core.path import Path as TreePath
from tests.docs.console import Session, Step, steps_of, unwrapped

ROOT = Path(__file__).parents[2]
PAGES = sorted(
    str(page.relative_to(ROOT)) for page in [ROOT / "README.md", *(ROOT / "docs").rglob("*.md")] if steps_of(page)
)


def test_the_pages_for_beginners_have_examples() -> None:
    assert {"README.md", "docs/tutorial.md", "docs/agents/onewire.md"} <= set(PAGES)


@pytest.mark.parametrize("name", ["README.md", "docs/tutorial.md", "docs/store-tutorial.md"])
def test_nothing_to_type_is_left_out(name: str) -> None:
    """There, whatever stands in a block is a step: each block is a session or a file, and none is skipped."""
    text = (ROOT / name).read_text(encoding="utf-8")
    fences = re.findall(r"^ *```+(.*)$", text, re.MULTILINE)
    assert all(fence.startswith(("console", "yaml title=", "sh title=")) for fence in fences[::2])
    assert set(fences[1::2]) == {""}
    typed = [line.strip() for line in text.splitlines() if re.match(r" *(\$ |\^C)", line)]
    assert len([step for step in steps_of(ROOT / name) if step.command and step.terminal != "editor"]) == len(typed)


MARKS = {
    "README.md": pytest.mark.smoke,
    "docs/tutorial.md": pytest.mark.smoke,
    "docs/agents/dbus.md": pytest.mark.needs("dbus-daemon"),
    **{f"docs/agents/{kind}.md": pytest.mark.proof for kind in ("akumuli", "battery", "schedule")},
}


@pytest.fixture
def home() -> Iterator[Path]:
    """A short path, since ``kv up`` keeps sockets below it."""
    with tempfile.TemporaryDirectory(prefix="kv-") as folder:
        yield Path(folder)


@pytest.mark.integration
@pytest.mark.parametrize("name", [pytest.param(name, marks=MARKS.get(name, ())) for name in PAGES])
def test_examples(name: str, home: Path) -> None:
    run_steps(name, steps_of(ROOT / name), home)
    if "$ kv up" in (ROOT / name).read_text(
        encoding="utf-8"
    ):  # a sample must stay apart from the keys and data of a real house
        assert not (home / ".config").exists()
        assert not (home / ".local/state").exists()


KINDS = sorted(page.stem for page in (ROOT / "docs/agents").glob("*.md") if page.stem != "index")


@pytest.mark.parametrize("kind", KINDS)
def test_each_agent_shows_valid_entries_for_use_without_a_house(kind: str) -> None:
    steps = steps_of(ROOT / f"docs/agents/{kind}.md", without_a_house=True)
    writes = [shlex.split(unwrapped(step.command))[2:] for step in steps if step.command.startswith("kv set ")]
    assert writes
    assert survey({TreePath.parse(path): json.loads(value) for path, value in writes}).problems == []


@pytest.mark.proof
@pytest.mark.parametrize("kind", [pytest.param(kind, marks=MARKS.get(f"docs/agents/{kind}.md", ())) for kind in KINDS])
def test_without_a_house(kind: str, home: Path) -> None:
    name = f"docs/agents/{kind}.md"
    run_steps(name, steps_of(ROOT / name, without_a_house=True), home)


def run_steps(name: str, steps: list[Step], home: Path) -> None:
    session = Session(ROOT / name, home)
    try:
        for step in steps:
            wrong = session.run(step)
            assert wrong is None, f"{name}:{step.line}: {step.command}\n{wrong}"
    finally:
        session.close()
