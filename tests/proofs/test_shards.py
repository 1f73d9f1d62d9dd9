"""Each proof is in one shard, and a shard passes only when all its proofs have."""

from __future__ import annotations

from itertools import chain
from pathlib import Path

import pytest

from distribution.commands import ROOT, BuildError, run
from distribution.shards import RESULTS, SHARDS, Shard, all_proofs, divide, due_shards, read_results, read_shards
from tests.package.test_release import commit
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
    assert [name for name, members in divided.items() if not members] == []


def test_the_longest_prefix_wins_and_a_stray_proof_is_named() -> None:
    shards = [Shard("rest", ("a/",)), *(Shard(f"b-{part}", ("a/b",), part=part, parts=2) for part in range(2))]
    assert divide(["a/b3", "a/c", "a/b1", "a/b2"], shards) == {
        "rest": ["a/c"],
        "b-0": ["a/b1", "a/b3"],
        "b-1": ["a/b2"],
    }
    with pytest.raises(ValueError, match="new/d is in no shard"):
        divide(["a/c", "new/d"], shards)


@pytest.fixture
def repository(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("PYTHONPATH", str(ROOT))
    run("git", "init", tmp_path)
    commit(tmp_path, ".gitignore", "build\nruns\nfault\n__pycache__\n.hypothesis\n")
    commit(tmp_path, "pyproject.toml", PROJECT)
    commit(tmp_path, SHARDS, '[all]\ntests = [""]\n')
    commit(tmp_path, RESULTS, "{}")
    commit(tmp_path, "tests/test_valves.py", PROOFS)
    return tmp_path


def outcome(repository: Path, fault: str) -> tuple[str, str]:
    (repository / "fault").write_text(fault)
    (repository / "runs").write_text("")
    (shard,) = read_shards(repository)
    return run_shard(repository, shard, IDS).outcome, (repository / "runs").read_text()


@pytest.mark.slow
def test_a_shard_resumes_only_on_the_same_source(repository: Path) -> None:
    assert outcome(repository, "crash") == ("failed", "ab")
    run("git", "commit", "--all", "--message=Results", cwd=repository)
    assert outcome(repository, "skip") == ("failed", "b")
    mended = commit(repository, "mended", "")
    assert outcome(repository, "teardown") == ("failed", "ab")
    assert due_shards(repository, {"all": IDS}) == ["all"]
    assert outcome(repository, "none") == ("passed", "b")
    assert due_shards(repository, {"all": IDS}) == []
    assert due_shards(repository, {"all": [*IDS, "tests/test_new.py::test_it"]}) == ["all"]

    result = read_results(repository)["all"]
    assert result.commit == mended
    assert result.attempts[2:] == [f"{mended[:8]} failed 1 of 2: {IDS[1]}", f"{mended[:8]} passed"]
    commit(repository, "pyproject.toml", PROJECT.replace("1.0.0", "1.1.0"))
    assert due_shards(repository, {"all": IDS}) == ["all"]


@pytest.mark.slow
def test_nothing_passes_on_a_dirty_tree(repository: Path) -> None:
    with pytest.raises(BuildError, match="has changed while all ran"):
        outcome(repository, "edit")
    assert due_shards(repository, {"all": IDS}) == ["all"]
    with pytest.raises(BuildError, match="edited"):
        outcome(repository, "none")
    (repository / "edited").unlink()
    assert outcome(repository, "none") == ("passed", "ab")
