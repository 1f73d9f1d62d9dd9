"""The shards that the proofs are divided into, and the latest result of each. A release needs all to have passed."""

from __future__ import annotations

import hashlib
import json
import sys
import tomllib
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Final, Literal

from distribution.commands import run

SHARDS: Final = Path("tests/proofs/shards.toml")
RESULTS: Final = Path("tests/proofs/results.json")
PYTEST: Final = (sys.executable, "-m", "pytest", "-m", "proof")


@dataclass(frozen=True)
class Shard:
    """The proofs whose ids begin with one of `prefixes`, or one part of them."""

    name: str
    prefixes: tuple[str, ...]
    is_serial: bool = False
    part: int = 0
    parts: int = 1


@dataclass(frozen=True)
class Result:
    """A run of a shard, with the latest release and the commit on which all of it ran."""

    outcome: Literal["unfinished", "failed", "passed"]
    after_release: str
    commit: str
    proofs: str = ""
    """The checksum of the ids of its proofs."""
    attempts: list[str] = field(default_factory=list)
    """The commit and the outcome of each run since that release, ending with this one."""


def checksum(lines: Iterable[str]) -> str:
    """Return a short checksum that does not depend on the order."""
    return hashlib.sha256("\n".join(sorted(lines)).encode()).hexdigest()[:16]


def all_proofs(repository: Path) -> list[str]:
    """Return the ids of the proofs, including those whose counterparts are missing."""
    listing = run(*PYTEST, "-n0", "--collect-only", "-q", cwd=repository, REQUIRE_COUNTERPARTS="1", PYTEST_ADDOPTS="")
    return [line for line in listing.splitlines() if line.startswith("tests/") and "::" in line]


def read_shards(repository: Path) -> list[Shard]:
    """Return the shards in the order of their file. A table with `parts = 2` gives NAME-1 and NAME-2."""
    shards = []
    for name, table in tomllib.loads((repository / SHARDS).read_text()).items():
        prefixes = tuple(f"tests/{prefix}" for prefix in table["tests"])
        parts = table.get("parts", 1)
        for part in range(parts):
            numbered = name if parts == 1 else f"{name}-{part + 1}"
            shards.append(Shard(numbered, prefixes, table.get("serial", False), part, parts))
    return shards


def divide(proofs: Iterable[str], shards: Sequence[Shard]) -> dict[str, list[str]]:
    """Return the proofs of each shard. The longest prefix wins. Raises ValueError if a proof is in no shard."""
    prefixes = {prefix for shard in shards for prefix in shard.prefixes}
    prefix_of = {proof: max(filter(proof.startswith, prefixes), key=len, default="") for proof in sorted(proofs)}
    if strays := [proof for proof, prefix in prefix_of.items() if not prefix]:
        raise ValueError(f"{strays[0]} is in no shard; add its file to {SHARDS}")
    divided = {}
    for shard in shards:
        of_all_parts = [proof for proof, prefix in prefix_of.items() if prefix in shard.prefixes]
        divided[shard.name] = of_all_parts[shard.part :: shard.parts]
    return divided


def proofs_by_shard(repository: Path) -> dict[str, list[str]]:
    """Collect the proofs, and divide them. Raises BuildError and ValueError."""
    return divide(all_proofs(repository), read_shards(repository))


def latest_release(repository: Path) -> str:
    """Return the version in pyproject.toml, which only a release changes."""
    return str(tomllib.loads((repository / "pyproject.toml").read_text())["project"]["version"])


def read_results(repository: Path) -> dict[str, Result]:
    """Return the latest result of each shard that has one."""
    return {name: Result(**fields) for name, fields in json.loads((repository / RESULTS).read_text()).items()}


def save_result(repository: Path, name: str, result: Result) -> None:
    """Replace the result of a shard, and drop those of shards that no longer exist."""
    results = read_results(repository) | {name: result}
    kept = {shard.name: asdict(results[shard.name]) for shard in read_shards(repository) if shard.name in results}
    (repository / RESULTS).write_text(json.dumps(kept, indent=2) + "\n")


def due_shards(repository: Path, proofs: Mapping[str, Sequence[str]]) -> list[str]:
    """Return the shards that have not passed since the latest release, with the `proofs` that they have now."""
    release = latest_release(repository)
    passed = {
        name: result.proofs
        for name, result in read_results(repository).items()
        if result.outcome == "passed" and result.after_release == release
    }
    return [name for name, ids in proofs.items() if passed.get(name) != checksum(ids)]


if __name__ == "__main__":
    print(json.dumps([shard.name for shard in read_shards(Path.cwd())]))  # the matrix of the weekly workflow
