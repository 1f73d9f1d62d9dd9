"""Each proof is in one shard, and a shard passes only when all its proofs have."""

from __future__ import annotations

from itertools import chain
from pathlib import Path

import pytest

from distribution.commands import ROOT, run
from distribution.shards import RESULTS, SHARDS, Shard, divide, due_shards, read_results, read_shards
from tests.package.test_release import commit
from tests.proofs.running import all_proofs, run_shard

PROJECT = '[project]\nversion = "1.0.0"\n[tool.pytest.ini_options]\nmarkers = ["proof"]\n'
PROOFS = """
import os, pytest

@pytest.fixture
def valve():
    yield
    assert os.environ["FAULT"] != "teardown"

@pytest.mark.proof
@pytest.mark.parametrize("name", ["a::[1]", "b"])
def test_it(name, request):
    with open("runs", "a") as runs:
        runs.write(name[0])
    if name == "b":
        request.getfixturevalue("valve")
        if os.environ["FAULT"] == "skip":
            pytest.skip()
        if os.environ["FAULT"] == "crash":
            os._exit(0)
"""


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


@pytest.mark.slow
def test_a_shard_goes_on_where_it_stopped(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def outcome(fault: str) -> tuple[str, str]:
        monkeypatch.setenv("FAULT", fault)
        (tmp_path / "runs").write_text("")
        return run_shard(tmp_path, shard, proofs).outcome, (tmp_path / "runs").read_text()

    monkeypatch.setenv("PYTHONPATH", str(ROOT))
    run("git", "init", tmp_path)
    commit(tmp_path, "pyproject.toml", PROJECT)
    commit(tmp_path, SHARDS, '[all]\ntests = [""]\n')
    commit(tmp_path, RESULTS, "{}")
    first = commit(tmp_path, "tests/test_valves.py", PROOFS)
    (shard,) = read_shards(tmp_path)
    proofs = all_proofs(tmp_path)

    assert outcome("crash") == ("failed", "ab")
    assert outcome("skip") == ("failed", "b")
    assert due_shards(tmp_path) == ["all"]
    commit(tmp_path, "mended", "")
    assert outcome("none") == ("passed", "b")
    assert due_shards(tmp_path) == []
    assert read_results(tmp_path)["all"].commit == first

    assert outcome("teardown") == ("failed", "ab")
    assert due_shards(tmp_path) == ["all"]
    commit(tmp_path, "pyproject.toml", PROJECT.replace("1.0.0", "1.1.0"))
    assert outcome("none") == ("passed", "ab")
