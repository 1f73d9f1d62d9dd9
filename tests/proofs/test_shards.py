"""Each proof is in one shard. A shard passes only when all its proofs have, and is due when what it covers changes."""

from __future__ import annotations

import re
import tomllib
from dataclasses import replace
from itertools import chain
from pathlib import Path

import pytest

from distribution.commands import ROOT, BuildError, run
from distribution.shards import (
    RESULTS,
    SHARDS,
    SHIPPED,
    Shard,
    all_proofs,
    divide,
    due_shards,
    files_below,
    proofs_by_shard,
    read_results,
    read_shards,
    save_result,
    shards_for_change,
)
from tests.package.test_release import commit, commit_results
from tests.proofs.running import run_shard

PROJECT = '[project]\nversion = "1.0.0"\n[tool.pytest.ini_options]\nmarkers = ["proof"]\n'
PROOFS = """
import os, pathlib, pytest

FAULT = pathlib.Path("fault").read_text()

@pytest.fixture
def valve():
    yield
    assert FAULT != "teardown"

@pytest.mark.proof
@pytest.mark.parametrize("name", ["a::[1]", "b"])
def test_it(name, request):
    with open("runs", "a") as runs:
        runs.write(name[0])
    if name == "b":
        request.getfixturevalue("valve")
        if FAULT == "skip":
            pytest.skip()
        if FAULT == "crash":
            os._exit(0)
        if FAULT == "edit":
            pathlib.Path("edited").touch()
"""
IDS = ["tests/test_valves.py::test_it[a::[1]]", "tests/test_valves.py::test_it[b]"]


@pytest.mark.slow
@pytest.mark.timeout(300)
@pytest.mark.needs("git:history")
def test_each_proof_is_in_one_shard() -> None:
    proofs = all_proofs(ROOT)
    divided = divide(proofs, read_shards(ROOT))
    assert sorted(chain(*divided.values())) == sorted(proofs)
    assert [shard.name for shard, members in divided.items() if not members] == []


@pytest.mark.needs("git:checkout")
def test_all_that_ships_is_covered_or_left_to_the_gate() -> None:
    files = run("git", "ls-files").splitlines()
    named = {path for shard in read_shards(ROOT) for path in shard.covers}
    named.update(tomllib.loads((ROOT / SHARDS).read_text())["gate_only"])
    assert [path for path in (*named, *SHIPPED) if not files_below([path], files)] == []
    assert set(files_below(SHIPPED, files)) - set(files_below(named, files)) == set()


def test_the_longest_prefix_wins_and_a_stray_proof_is_named() -> None:
    shards = [Shard("rest", ("a/",)), *(Shard(f"b-{part}", ("a/b",), part=part, parts=2) for part in range(2))]
    assert list(divide(["a/b3", "a/c", "a/b1", "a/b2"], shards).values()) == [["a/c"], ["a/b1", "a/b3"], ["a/b2"]]
    with pytest.raises(ValueError, match="new/d is in no shard"):
        divide(["a/c", "new/d"], shards)


@pytest.fixture
def repository(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("PYTHONPATH", str(ROOT))
    run("git", "init", tmp_path)
    commit(tmp_path, ".gitignore", "build\nruns\nfault\n__pycache__\n.hypothesis\n")
    commit(tmp_path, "pyproject.toml", PROJECT)
    commit(tmp_path, "CHANGELOG.md", "# Changelog\n\n## 1.0.0, 2026-01-01\n")
    commit(tmp_path, SHARDS, '[all]\ntests = [""]\ncovers = ["valves"]\n')
    commit(tmp_path, RESULTS, "{}")
    commit(tmp_path, "tests/test_valves.py", PROOFS)
    return tmp_path


def outcome(repository: Path, fault: str) -> tuple[str, str]:
    (repository / "fault").write_text(fault)
    (repository / "runs").write_text("")
    (shard,) = read_shards(repository)
    return run_shard(repository, shard, IDS).outcome, (repository / "runs").read_text()


def is_due(repository: Path) -> bool:
    return "all" in due_shards(repository, divide(IDS, read_shards(repository)))


@pytest.mark.slow
def test_a_shard_resumes_until_what_it_covers_changes(repository: Path) -> None:
    assert outcome(repository, "crash") == ("failed", "ab")
    commit(repository, "lamps/unrelated.py", "")
    assert outcome(repository, "skip") == ("failed", "b")
    mended = commit(repository, "valves/mended.py", "")
    assert outcome(repository, "teardown") == ("failed", "ab")
    assert is_due(repository)
    save_result(repository, "all", replace(read_results(repository)["all"], minutes=20))
    assert outcome(repository, "none") == ("passed", "b")
    assert not is_due(repository)

    result = read_results(repository)["all"]
    assert result.commit == mended
    assert result.minutes >= 20
    attempts = [re.sub(r" after \d+ min", "", attempt) for attempt in result.attempts[2:]]
    assert attempts == [f"{mended[:8]} failed, 1 of 2: {IDS[1]}", f"{mended[:8]} passed"]


@pytest.mark.slow
def test_nothing_passes_on_a_dirty_tree(repository: Path) -> None:
    with pytest.raises(BuildError, match="has changed while all ran"):
        outcome(repository, "edit")
    assert is_due(repository)
    with pytest.raises(BuildError, match="edited"):
        outcome(repository, "none")
    (repository / "edited").unlink()
    assert outcome(repository, "none") == ("passed", "ab")


class Project:
    """A repository in which the shards `valves` and `lamps` have passed after the release 1.0.0."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.proofs = ["tests/valves/test_a.py::test_it[from 1.0.0]", "tests/lamps/test_b.py::test_it"]
        tables = """
            valves = {tests = ["valves/"], covers = ["kvnode/valves", "docs/valves.md"]}
            lamps = {tests = ["lamps/"], covers = ["kvnode/lamps", "pyproject.toml"]}
        """
        commit(folder, SHARDS, tables)
        commit(
            folder, "tests/valves/test_a.py", 'from tests.support import (\n    pipes,\n)\nRUN = "tests.valves.tour"'
        )
        commit(folder, "tests/support/pipes.py", "from tests.support.taps import Tap")

    def announce(self, version: str) -> None:
        commit(self.folder, "CHANGELOG.md", f"# Changelog\n\n## {version}, not released yet\n")

    def release(self, version: str) -> None:
        commit(self.folder, "pyproject.toml", PROJECT.replace("1.0.0", version))
        commit(self.folder, f"tests/fixtures/releases/{version}/dump.jsonl", "")
        self.proofs.append(f"tests/valves/test_a.py::test_it[from {version}]")

    def due(self) -> dict[str, str]:
        return due_shards(self.folder, proofs_by_shard(self.folder))


@pytest.fixture
def project(repository: Path, monkeypatch: pytest.MonkeyPatch) -> Project:
    project = Project(repository)
    monkeypatch.setattr("distribution.shards.all_proofs", lambda repository: project.proofs)
    commit_results(repository, "passed", "1.0.0")
    return project


@pytest.mark.slow
@pytest.mark.parametrize(
    ("file", "shards"),
    [
        ("kvnode/valves/seat.py", ["valves"]),
        ("kvnode/valves_old/seat.py", []),
        ("docs/valves.md", ["valves"]),
        ("docs/lamps.md", []),
        ("tests/lamps/test_b.py", ["lamps"]),
        ("tests/lamps/conftest.py", ["lamps"]),
        ("tests/lamps/test_quick.py", []),
        ("tests/valves/tour.py", ["valves"]),
        ("tests/support/taps.py", ["valves"]),
        ("tests/support/bulbs.py", []),
    ],
)
def test_a_change_needs_the_shards_that_cover_it(project: Project, file: str, shards: list[str]) -> None:
    project.announce("1.1.0")
    (project.folder / file).parent.mkdir(parents=True, exist_ok=True)
    (project.folder / file).touch()
    needed = shards_for_change(project.folder, proofs_by_shard(project.folder), "HEAD~1")
    assert needed == dict.fromkeys(shards, f"covers {file}")
    commit(project.folder, file, "# changed")
    assert shards_for_change(project.folder, proofs_by_shard(project.folder), "HEAD~1") == needed
    assert list(project.due()) == shards


@pytest.mark.slow
def test_a_patch_release_needs_what_has_changed_and_a_minor_one_all(project: Project) -> None:
    project.release("1.0.1")
    project.announce("1.0.2")
    assert project.due() == {}
    commit(project.folder, "pyproject.toml", PROJECT.replace("1.0.0", "1.0.1") + "# a new dependency")
    assert project.due() == {"lamps": "changed since it passed: pyproject.toml"}
    for version in ("1.1.0rc1", "1.1.0", "2.0.0"):
        project.announce(version)
        assert project.due() == dict.fromkeys(("valves", "lamps"), "not passed since 1.0.1")


@pytest.mark.slow
def test_a_final_release_inherits_from_a_candidate_with_the_same_source(project: Project) -> None:
    project.release("1.1.0rc1")
    project.announce("1.1.0")
    assert project.due() == {}
    commit(project.folder, "docs/valves.md", "")
    assert project.due() == {"valves": "changed since it passed: docs/valves.md"}
    commit(project.folder, "kvnode/covered_by_no_shard.py", "")
    assert project.due() == dict.fromkeys(("valves", "lamps"), "not passed since 1.1.0rc1")
