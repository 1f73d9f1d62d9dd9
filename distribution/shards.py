"""The shards that the proofs are divided into, and the latest result of each. A release needs all to have passed."""

from __future__ import annotations

import json
import tomllib
from collections.abc import Iterable, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Final, Literal

SHARDS: Final = Path("tests/proofs/shards.toml")
RESULTS: Final = Path("tests/proofs/results.json")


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
    """A run of a shard, with the latest release and the commit at its beginning."""

    outcome: Literal["unfinished", "failed", "passed"]
    after_release: str
    commit: str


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


def due_shards(repository: Path) -> list[str]:
    """Return the shards that have not passed since the latest release."""
    release = latest_release(repository)
    results = read_results(repository).items()
    passed = {name for name, result in results if result.outcome == "passed" and result.after_release == release}
    return [shard.name for shard in read_shards(repository) if shard.name not in passed]


if __name__ == "__main__":
    print(json.dumps([shard.name for shard in read_shards(Path.cwd())]))  # the matrix of the nightly workflow
