"""Runs a shard, or the rest of one that has failed or was interrupted on the same source."""

from __future__ import annotations

import subprocess
from pathlib import Path

from distribution.commands import BuildError, run
from distribution.shards import PYTEST, RESULTS, Result, Shard, checksum, latest_release, read_results, save_result
from tests.proofs.progress import passed_tests

MOST_NAMED = 3


def run_shard(repository: Path, shard: Shard, proofs: list[str]) -> Result:
    """Run a shard and save its result. A proof that was skipped or left out has not passed. Raises BuildError."""
    if changes := _uncommitted(repository):
        raise BuildError(f"a shard passes only on a commit, so commit or remove these changes first:\n{changes}")
    source = _source(repository)
    progress = repository / "build/proofs" / source / f"{shard.name}.jsonl"
    progress.parent.mkdir(parents=True, exist_ok=True)
    release = latest_release(repository)
    earlier = read_results(repository).get(shard.name)
    attempts = earlier.attempts if earlier and earlier.after_release == release else []
    commit = run("git", "rev-parse", "HEAD", cwd=repository)

    def save(outcome: str, detail: str = "") -> Result:
        result = Result(outcome, release, commit, checksum(proofs), [*attempts, f"{commit[:8]} {outcome}{detail}"])
        save_result(repository, shard.name, result)
        return result

    save("unfinished")
    try:
        if pending := set(proofs).difference(passed_tests(progress)):
            print(f"\n== {shard.name}: running {len(pending)} of {len(proofs)} proofs", flush=True)
            _run_pytest(repository, shard, pending, progress)
    finally:
        has_changed = bool(_uncommitted(repository)) or _source(repository) != source
        if has_changed:
            progress.unlink(missing_ok=True)
    if has_changed:
        raise BuildError(f"the source has changed while {shard.name} ran, so that run does not count")
    if failed := sorted(set(proofs).difference(passed_tests(progress))):
        return save("failed", f" {len(failed)} of {len(proofs)}: {', '.join(failed[:MOST_NAMED])}")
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
    options = ["-p", "tests.proofs.progress", f"--only={listing}", f"--progress={progress}"]
    workers = ["-n0"] if shard.is_serial else []
    with subprocess.Popen([*PYTEST, *options, *workers, *files], cwd=repository) as pytest:
        try:
            pytest.wait()
        except KeyboardInterrupt:
            pytest.wait()  # Ctrl-C has reached it too, and it has containers and namespaces to remove
            raise
