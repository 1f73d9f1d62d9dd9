"""Runs a shard, or the rest of one that has failed or was interrupted."""

from __future__ import annotations

import subprocess
import sys
from dataclasses import replace
from pathlib import Path

from distribution.commands import run
from distribution.shards import Result, Shard, latest_release, read_results, save_result
from tests.proofs.progress import passed_tests

PYTEST = (sys.executable, "-m", "pytest", "-m", "proof")


def all_proofs(repository: Path) -> list[str]:
    """Return the ids of the proofs, including those whose counterparts are missing."""
    listing = run(*PYTEST, "-n0", "--collect-only", "-q", cwd=repository, REQUIRE_COUNTERPARTS="1", PYTEST_ADDOPTS="")
    return [line for line in listing.splitlines() if line.startswith("tests/") and "::" in line]


def run_shard(repository: Path, shard: Shard, proofs: list[str]) -> Result:
    """Run a shard and save its result. A proof that was skipped or left out has not passed."""
    release = latest_release(repository)
    progress = repository / "build/proofs" / release / f"{shard.name}.jsonl"
    progress.parent.mkdir(parents=True, exist_ok=True)
    earlier = read_results(repository).get(shard.name)
    commit = earlier.commit if earlier and progress.exists() else run("git", "rev-parse", "HEAD", cwd=repository)
    result = Result("unfinished", release, commit)
    save_result(repository, shard.name, result)

    if pending := set(proofs).difference(passed_tests(progress)):
        print(f"\n== {shard.name}: running {len(pending)} of {len(proofs)} proofs", flush=True)
        _run_pytest(repository, shard, pending, progress)

    has_passed = set(proofs).issubset(passed_tests(progress))
    result = replace(result, outcome="passed" if has_passed else "failed")
    save_result(repository, shard.name, result)
    if has_passed:
        progress.unlink(missing_ok=True)
    return result


def _run_pytest(repository: Path, shard: Shard, proofs: set[str], progress: Path) -> None:
    listing = progress.with_suffix(".txt")
    listing.write_text("\n".join(proofs))
    files = sorted({proof.partition("::")[0] for proof in proofs})
    options = ["-p", "tests.proofs.progress", f"--only={listing}", f"--progress={progress}"]
    workers = ["-n0"] if shard.is_serial else []
    with subprocess.Popen([*PYTEST, *options, *workers, *files], cwd=repository) as pytest:
        try:
            pytest.wait()
        except KeyboardInterrupt:
            pytest.wait()  # Ctrl-C has reached it too, and it has containers and namespaces to remove
            raise
