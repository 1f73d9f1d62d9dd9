"""`make release`, in scratch repositories."""

from __future__ import annotations

import sys
from pathlib import Path

import pytest

from distribution.commands import ROOT, BuildError, run
from distribution.publish import version_to_publish
from distribution.release import FIXTURES, check_ready
from distribution.shards import RESULTS, SHARDS, Result, checksums, latest_release, proofs_by_shard, save_result

CHANGELOG = "# Changelog\n\n## 90.10.0, not released yet\n\n* A change.\n\n## 90.9.0, 2026-01-01\n\n* Another.\n"


def commit(repository: Path, file: str | Path, text: str) -> str:
    (repository / file).parent.mkdir(parents=True, exist_ok=True)
    (repository / file).write_text(text)
    for words in (("config", "user.name", "Test"), ("config", "user.email", "test@example.org"), ("add", ".")):
        run("git", *words, cwd=repository)
    run("git", "commit", "--message=Change", cwd=repository)
    return run("git", "rev-parse", "HEAD", cwd=repository)


def commit_results(repository: Path, outcome: str, after_release: str) -> None:
    for shard, proofs in proofs_by_shard(repository).items():
        covered = checksums(repository, shard, proofs)
        save_result(repository, shard.name, Result(outcome, after_release, covered=covered))
    run("git", "commit", "--all", "--message=Results", cwd=repository)


def test_unfinished_work_is_refused(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def refuses(version: str, why: str) -> None:
        with pytest.raises(BuildError, match=why):
            check_ready(tmp_path, version)

    proofs = ["tests/houses/a", "tests/houses/b"]
    monkeypatch.setattr("distribution.shards.all_proofs", lambda repository: proofs)
    run("git", "init", tmp_path)
    commit(tmp_path, FIXTURES / "90.9.0/dump.jsonl", "")
    commit(tmp_path, "pyproject.toml", '[project]\nversion = "90.9.5"\n')
    commit(tmp_path, "CHANGELOG.md", CHANGELOG)
    commit(tmp_path, SHARDS, '[twin]\ntests = ["houses/"]\ncovers = ["kvhouse"]\nparts = 2\n')
    commit(tmp_path, RESULTS, "{}")
    refuses("90.10.0", r"twin-1: not run\s+twin-2: not run")
    commit_results(tmp_path, "passed", "90.9.0")
    refuses("90.10.0", "twin-1: not passed since 90.9.5")
    for outcome in ("unfinished", "failed"):
        commit_results(tmp_path, outcome, "90.9.5")
        refuses("90.10.0", f"twin-1: {outcome}")
    commit_results(tmp_path, "passed", "90.9.5")
    check_ready(tmp_path, "90.10.0")
    proofs.append("tests/houses/c")
    refuses("90.10.0", "twin-1: changed since it passed: its tests$")
    for version in ("", "v90.10.0", "90.10", "90.010.0", "90.10.0-rc1", "90.10.0rc", "90.10.0rc01"):
        refuses(version, "MAJOR.MINOR.PATCH")
    refuses("90.9.0", "already has a tag or fixtures")
    refuses("90.9.1", "already at 90.9.5")
    refuses("90.9.5rc1", "already at 90.9.5")
    refuses("91.0.0", "first section of CHANGELOG.md")
    commit(tmp_path, "CHANGELOG.md", CHANGELOG.replace("* A change.", ""))
    refuses("90.10.0", "lists no changes")
    run("git", "tag", "v90.10.0rc10", cwd=tmp_path)
    refuses("90.10.0rc9", "90.10.0rc10 already has a tag")
    refuses("90.10.0", "lists no changes")
    run("git", "tag", "v90.10.0", cwd=tmp_path)
    refuses("90.10.0", "already has a tag")
    (tmp_path / "notes.txt").touch()
    refuses("91.0.0", "notes.txt")


@pytest.mark.proof
@pytest.mark.timeout(1200)
@pytest.mark.needs("git:history")
def test_a_release_is_all_or_nothing(tmp_path: Path) -> None:
    def make(*words: str, version: str = "90.10.0") -> None:
        path = f"{tmp_path}:{tmp_path}/agents"
        run(
            "make",
            *words,
            f"VERSION={version}",
            "DEV=",
            f"BIN={Path(sys.executable).parent}",
            cwd=tmp_path,
            PYTHONPATH=path,
        )

    def git(*words: str) -> str:
        return run("git", *words, cwd=tmp_path)

    git("clone", "--no-tags", str(ROOT), ".")
    commit(tmp_path, "CHANGELOG.md", CHANGELOG)
    commit_results(tmp_path, "passed", latest_release(tmp_path))
    commit(tmp_path, "docs/reference/cli.md", "stale\n")
    with pytest.raises(BuildError, match=r"out of date: .*docs/reference/cli\.md"):
        make("release", "CHECK=true")
    make("reference")
    head = commit(tmp_path, "CHANGELOG.md", CHANGELOG)
    with pytest.raises(BuildError, match="nothing was released"):
        make("release", "CHECK=false")
    assert (git("rev-parse", "HEAD"), git("status", "--porcelain"), git("tag")) == (head, "", "")

    tests = "tests/unit/test_releases.py tests/unit/test_release_houses.py tests/unit/test_history.py"
    check = f'CHECK={sys.executable} -m pytest -n0 -q {tests} -k "90.10.0 or each_release"'
    for version in ("90.10.0rc1", "90.10.0"):  # the final release inherits the candidate's passes
        commit(tmp_path, "CHANGELOG.md", CHANGELOG.replace("90.10.0", version))
        make("release", check, version=version)
        assert f'version = "{version}"' in git("show", f"v{version}:pyproject.toml")
        assert "not released" not in git("show", f"v{version}:CHANGELOG.md")
        assert version_to_publish(tmp_path, f"v{version}") == version
        recorded = {Path(file).name for file in git("ls-files", str(FIXTURES / version)).split()}
        assert {"kv.sqlite", "house.yaml", "host.tar.gz"} <= recorded
        assert not git("ls-files", "*.whl")
        tagged = git("rev-parse", f"v{version}^{{commit}}")
        assert f"| {version} | {tagged} |" in (tmp_path / FIXTURES / "README.md").read_text()
        assert git("status", "--porcelain") == ""
