"""Runs a shard, or the rest of one that has failed or was interrupted, if nothing that it covers has changed."""

from __future__ import annotations

import subprocess
import time
from pathlib import Path

from distribution.commands import BuildError, run
from distribution.shards import (
    PYTEST,
    RESULTS,
    Outcome,
    Result,
    Shard,
    checksum,
    checksums,
    latest_release,
    read_results,
    save_result,
)
from tests.proofs.progress import passed_tests

MOST_NAMED = 3


def run_shard(repository: Path, shard: Shard, proofs: list[str]) -> Result:
    """Run a shard and save its result. A proof that was skipped or left out has not passed. Raises BuildError."""
    if changes := _uncommitted(repository):
        raise BuildError(f"a shard passes only on a commit, so commit or remove these changes first:\n{changes}")
    source = _source(repository)
    commit = run("git", "rev-parse", "HEAD", cwd=repository)
    release = latest_release(repository)
    covered = checksums(repository, shard, proofs)
    progress = repository / "build/proofs" / checksum([release, *covered.values()]) / f"{shard.name}.jsonl"
    progress.parent.mkdir(parents=True, exist_ok=True)
    earlier = read_results(repository)[shard.name]
    attempts = earlier.attempts if earlier.after_release == release else []
    earlier_minutes = (earlier.minutes or 0) if progress.exists() else 0
    began = time.monotonic()

    def save(outcome: Outcome, detail: str = "") -> Result:
        minutes = (time.monotonic() - began) / 60
        attempt = f"{commit[:8]} {outcome} after {minutes:.0f} min{detail}"
        result = Result(outcome, release, commit, round(earlier_minutes + minutes, 1), covered, [*attempts, attempt])
        save_result(repository, shard.name, result)
        return result

    save("unfinished")  # in case this process is killed
    try:
        if pending := set(proofs).difference(passed_tests(progress)):
            print(f"\n== {shard.name}: running {len(pending)} of {len(proofs)} proofs", flush=True)
            _run_pytest(repository, shard, pending, progress)
    finally:
        has_changed = bool(_uncommitted(repository)) or _source(repository) != source
        if has_changed:
            progress.unlink(missing_ok=True)
        save("unfinished", ": the checkout has changed" if has_changed else ": interrupted")
    if has_changed:
        raise BuildError(f"the checkout has changed while {shard.name} ran, so that run does not count")
    if failed := sorted(set(proofs).difference(passed_tests(progress))):
        return save("failed", f", {len(failed)} of {len(proofs)}: {', '.join(failed[:MOST_NAMED])}")
    progress.unlink(missing_ok=True)
    return save("passed")


def _uncommitted(repository: Path) -> str:
    return run("git", "status", "--porcelain", "--", ".", f":!{RESULTS}", cwd=repository)


def _source(repository: Path) -> str:
    """Return a checksum of the committed files, apart from the results."""
    files = run("git", "ls-tree", "-r", "HEAD", cwd=repository).splitlines()
    return checksum(line for line in files if not line.endswith(f"\t{RESULTS}"))


def _run_pytest(repository: Path, shard: Shard, proofs: set[str], progress: Path) -> None:
    listing = progress.with_suffix(".txt")
    listing.write_text("\n".join(proofs))
    files = sorted({proof.partition("::")[0] for proof in proofs})
    options = ["-p", "tests.proofs.progress", f"--only={listing}", f"--progress={progress}", "--durations=10"]
    workers = ["-n0"] if shard.is_serial else []
    with subprocess.Popen([*PYTEST, *options, *workers, *files], cwd=repository) as pytest:
        try:
            pytest.wait()
        except KeyboardInterrupt:
            pytest.wait()  # Ctrl-C has reached it too, and it has containers and namespaces to remove
            raise
