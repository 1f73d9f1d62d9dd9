"""The shards that the proofs are divided into, what each one covers, and which ones a release still needs."""

from __future__ import annotations

import hashlib
import json
import re
import sys
import tomllib
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Final, Literal

from distribution.commands import newest_changes, run
from distribution.versions import is_candidate, sort_key

SHARDS: Final = Path("tests/proofs/shards.toml")
RESULTS: Final = Path("tests/proofs/results.json")
PYTEST: Final = (sys.executable, "-m", "pytest", "-m", "proof")
SHIPPED: Final = (
    "agents",
    "compose",
    "distribution",
    "firmware/kvsat",
    "kvhouse",
    "kvnode",
    "schema",
    "docs/examples/kvnode-agent-dimmer",
    "docker-compose.yml",
    "Dockerfile",
    "pyproject.toml",
)
"""The source of a release."""

Outcome = Literal["not run", "unfinished", "failed", "passed"]


@dataclass(frozen=True)
class Shard:
    """The proofs whose ids begin with one of `prefixes`, or one part of them."""

    name: str
    prefixes: tuple[str, ...]
    covers: tuple[str, ...] = ()
    """The folders and files whose behaviour it proves."""
    is_serial: bool = False
    part: int = 0
    parts: int = 1


@dataclass(frozen=True)
class Result:
    """The latest run of a shard, with the release before it and its commit."""

    outcome: Outcome = "not run"
    after_release: str = ""
    commit: str = ""
    minutes: float | None = None
    """The time that it took, including the runs that it has resumed."""
    covered: dict[str, str] = field(default_factory=dict)
    """The checksums of the paths that the shard covered in this run."""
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
    tables = tomllib.loads((repository / SHARDS).read_text())
    tables.pop("gate_only", None)
    shards = []
    for name, table in tables.items():
        prefixes = tuple(f"tests/{prefix}" for prefix in table["tests"])
        parts = table.get("parts", 1)
        for part in range(parts):
            numbered = name if parts == 1 else f"{name}-{part + 1}"
            shards.append(Shard(numbered, prefixes, tuple(table["covers"]), table.get("serial", False), part, parts))
    return shards


def divide(proofs: Iterable[str], shards: Sequence[Shard]) -> dict[Shard, list[str]]:
    """Return the proofs of each shard. The longest prefix wins. Raises ValueError if a proof is in no shard."""
    prefixes = {prefix for shard in shards for prefix in shard.prefixes}
    prefix_of = {proof: max(filter(proof.startswith, prefixes), key=len, default="") for proof in sorted(proofs)}
    if strays := [proof for proof, prefix in prefix_of.items() if not prefix]:
        raise ValueError(f"{strays[0]} is in no shard; add its file to {SHARDS}")
    divided = {}
    for shard in shards:
        of_all_parts = [proof for proof, prefix in prefix_of.items() if prefix in shard.prefixes]
        divided[shard] = of_all_parts[shard.part :: shard.parts]
    return divided


def proofs_by_shard(repository: Path) -> dict[Shard, list[str]]:
    """Collect the proofs, and divide them. Raises BuildError and ValueError."""
    return divide(all_proofs(repository), read_shards(repository))


def own_tests(repository: Path, proofs: Iterable[str]) -> set[str]:
    """Return the files of the proofs, the conftest.py of their folders, and the test modules that these use."""
    pending = {proof.partition("::")[0] for proof in proofs}
    pending |= {f"{folder}/conftest.py" for file in pending for folder in Path(file).parents[:-2]}
    files: set[str] = set()
    while pending:
        file = pending.pop()
        if (repository / file).is_file():
            files.add(file)
            pending |= _named_modules((repository / file).read_text()) - files
    return files


def _named_modules(code: str) -> set[str]:
    """Return the files that a test may import, or start with ``python -m``. Not all of them exist."""
    modules = re.findall(r"\btests(?:\.\w+)+", code)
    for package, names in re.findall(r"from (tests[\w.]*) import (\([^)]*|.*)", code):
        modules += [f"{package}.{name}" for name in re.findall(r"\w+", names)]
    return {module.replace(".", "/") + ending for module in modules for ending in (".py", "/__init__.py")}


def checksums(repository: Path, shard: Shard, proofs: Sequence[str]) -> dict[str, str]:
    """Return a checksum for each path that the shard covers, and one for its own tests."""
    files = _committed_files(repository, "HEAD", [*shard.covers, "tests"])
    by_path = {path: checksum(files[file] for file in files_below([path], files)) for path in shard.covers}
    # Each release adds a proof of the upgrade from it, which is no reason to repeat the shard.
    ids = {re.sub(r"\d+\.\d+\.\d+(rc\d+)?", "", proof) for proof in proofs}
    tests = [files.get(file, file) for file in own_tests(repository, proofs)]
    return by_path | {"its tests": checksum([*ids, *tests])}


def files_below(paths: Iterable[str], files: Iterable[str]) -> list[str]:
    """Return the files that are among the paths, or in one of those folders."""
    prefixes = tuple(f"{path}/" for path in paths)
    return [file for file in files if f"{file}/".startswith(prefixes)]


def _committed_files(repository: Path, commit: str, paths: Sequence[str]) -> dict[str, str]:
    """Return a text for each file that changes with its name and content, but not with the project's version."""
    lines = run("git", "ls-tree", "-r", "-z", commit, "--", *paths, cwd=repository).split("\0")
    files = {line.partition("\t")[2]: line for line in lines if line}
    if "pyproject.toml" in files:
        project = run("git", "show", f"{commit}:pyproject.toml", cwd=repository)
        files["pyproject.toml"] = re.sub(r"(?m)^version = .*", "", project)
    return files


def latest_release(repository: Path) -> str:
    """Return the version in pyproject.toml, which only a release changes."""
    return str(tomllib.loads((repository / "pyproject.toml").read_text())["project"]["version"])


def read_results(repository: Path) -> dict[str, Result]:
    """Return the latest result of each shard."""
    saved = json.loads((repository / RESULTS).read_text())
    return {shard.name: Result(**saved.get(shard.name, {})) for shard in read_shards(repository)}


def save_result(repository: Path, name: str, result: Result) -> None:
    """Replace the result of a shard. Each shard has an entry, so that git can merge the results of two checkouts."""
    results = read_results(repository) | {name: result}
    (repository / RESULTS).write_text(json.dumps(results, default=asdict, indent=2) + "\n")


def due_shards(repository: Path, proofs: Mapping[Shard, Sequence[str]]) -> dict[str, str]:
    """Return the shards that must pass before the release that the changelog announces, each with the reason."""
    release = latest_release(repository)
    results = read_results(repository)
    needs_all = _needs_all_shards(repository)
    due: dict[str, str] = {}
    for shard, ids in proofs.items():
        result = results[shard.name]
        if result.outcome != "passed":
            due[shard.name] = result.outcome
        elif needs_all and result.after_release != release:
            due[shard.name] = f"not passed since {release}"
        elif changed := checksums(repository, shard, ids).items() - result.covered.items():
            due[shard.name] = f"changed since it passed: {', '.join(sorted(path for path, _ in changed))}"
    return due


def shards_for_change(repository: Path, proofs: Mapping[Shard, Sequence[str]], since: str) -> dict[str, str]:
    """Return the shards that cover the work since a commit, committed or not, each with the reason."""
    changed = run("git", "diff", "--name-only", "--no-renames", "--merge-base", since, cwd=repository).splitlines()
    changed += run("git", "ls-files", "--others", "--exclude-standard", cwd=repository).splitlines()
    needed = {}
    for shard, ids in proofs.items():
        if files := files_below([*shard.covers, *own_tests(repository, ids)], changed):
            more = f" and {len(files) - 1} more" if len(files) > 1 else ""
            needed[shard.name] = f"covers {files[0]}{more}"
    return needed


def _needs_all_shards(repository: Path) -> bool:
    """Return True if the changelog announces a minor or major release, unless a candidate had the same source."""
    upcoming, _, date = newest_changes(repository)[0].partition(", ")
    release = latest_release(repository)
    if date != "not released yet":
        return False
    if sort_key(upcoming)[:2] != sort_key(release)[:2]:
        return True
    is_patch = sort_key(upcoming)[2] > 0
    return not is_patch and not (is_candidate(release) and _has_source_of_latest_release(repository))


def _has_source_of_latest_release(repository: Path) -> bool:
    if run("git", "rev-parse", "--is-shallow-repository", cwd=repository) == "true":
        return False
    # A clone may lack the tag, so look for the commit that set the version.
    released = run("git", "log", "-1", "--format=%H", "-G^version = ", "--", "pyproject.toml", cwd=repository)
    return _committed_files(repository, released, SHIPPED) == _committed_files(repository, "HEAD", SHIPPED)


if __name__ == "__main__":
    print(json.dumps([shard.name for shard in read_shards(Path.cwd())]))  # the matrix of the weekly workflow
