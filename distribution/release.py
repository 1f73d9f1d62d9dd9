"""Release a version: set it, record its compatibility fixtures, run the checks, commit and tag. Nothing is pushed.

The work happens in a temporary clone, so a release that fails leaves the repository untouched.
"""

from __future__ import annotations

import argparse
import os
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
from datetime import UTC, datetime
from hashlib import sha256
from pathlib import Path
from typing import Final

from distribution.commands import ROOT, BuildError, build_python, newest_changes, run
from distribution.shards import due_shards, latest_release, proofs_by_shard
from distribution.versions import is_version, sort_key, tagged_versions

FIXTURES: Final = Path("tests/fixtures/releases")


def check_ready(repository: Path, version: str) -> None:
    """Raise BuildError unless the version is new, has a changelog, the proofs have passed, and all is committed."""
    if not is_version(version):
        raise BuildError(
            f"expected VERSION=MAJOR.MINOR.PATCH, or MAJOR.MINOR.PATCHrcN for a candidate, not {version!r}"
        )
    if changed := run("git", "status", "--porcelain", cwd=repository):
        raise BuildError(f"commit or remove these changes first:\n{changed}")
    tags = tagged_versions(run("git", "tag", cwd=repository).split())
    for name in (*tags, *(folder.name for folder in (repository / FIXTURES).iterdir())):
        if is_version(name) and sort_key(name) >= sort_key(version):
            raise BuildError(f"{name} already has a tag or fixtures; choose a higher version")
    current = latest_release(repository)
    if sort_key(version) < sort_key(current):
        raise BuildError(f"pyproject.toml is already at {current}")
    heading, body = newest_changes(repository)
    if heading != f"{version}, not released yet":
        raise BuildError(f"the first section of CHANGELOG.md must be '## {version}, not released yet'")
    if not re.search(r"^[*-] \S", body, re.MULTILINE):
        raise BuildError(f"CHANGELOG.md lists no changes for {version}")
    try:
        due = due_shards(repository, proofs_by_shard(repository))
    except ValueError as error:
        raise BuildError(str(error)) from None
    if due:
        reasons = "".join(f"\n  {name}: {reason}" for name, reason in due.items())
        raise BuildError(f"these shards are due; run make proofs, and commit:{reasons}")


def release(repository: Path, version: str, check: str) -> None:
    """Make the release; `check` is the command that must pass on it. Raises BuildError."""
    check_ready(repository, version)
    author = {key: run("git", "config", key, cwd=repository) for key in ("user.name", "user.email")}
    with tempfile.TemporaryDirectory() as folder:
        clone = Path(folder) / "kvnode"
        run("git", "clone", *(f"--config={key}={value}" for key, value in author.items()), repository, clone)
        print("checking the reference", flush=True)
        _check_reference(clone)
        _replace(clone / "pyproject.toml", r'^version = ".*"', f'version = "{version}"')
        _replace(clone / "CHANGELOG.md", r"^## .*", f"## {version}, {datetime.now(UTC):%Y-%m-%d}")
        run("git", "commit", "--all", "--message", f"Release {version}", cwd=clone)
        print("recording fixtures", flush=True)
        _record_fixtures(clone, version, Path(folder))
        print(f"running {check}", flush=True)
        if subprocess.run(shlex.split(check), cwd=clone, check=False).returncode:
            raise BuildError(f"{check} failed; nothing was released")
        run("git", "fetch", clone, "HEAD", cwd=repository)
    run("git", "merge", "--ff-only", "FETCH_HEAD", cwd=repository)
    # The tag is on the commit that the fixtures were recorded with.
    run("git", "tag", "--annotate", "--message", f"kvnode {version}", f"v{version}", "HEAD^", cwd=repository)


def _check_reference(clone: Path) -> None:
    path = os.pathsep.join(map(str, (clone, clone / "agents", clone / "firmware")))
    run("make", "reference", f"BIN={Path(sys.executable).parent}", "DEV=", cwd=clone, PYTHONPATH=path)
    if stale := run("git", "diff", "--name-only", cwd=clone).split():
        raise BuildError(f"out of date: {', '.join(stale)}; run make reference, and commit")


def _record_fixtures(clone: Path, version: str, work: Path) -> None:
    _, wheel = build_python(clone, work / "dist")
    shutil.unpack_archive(wheel, work / "wheel", "zip")
    fixtures = clone / FIXTURES
    for program in ("make.py", "make_house.py"):
        run(sys.executable, fixtures / program, fixtures / version, PYTHONSAFEPATH="1", PYTHONPATH=str(work / "wheel"))
    commit = run("git", "rev-parse", "HEAD", cwd=clone)
    row = f"| {version} | {commit} | `{sha256(wheel.read_bytes()).hexdigest()}` |\n"
    _replace(fixtures / "README.md", r"^(\| \d.*\n)+", rf"\g<0>{row}")
    run("git", "add", FIXTURES, cwd=clone)
    run("git", "commit", "--message", f"Keep the fixtures of {version}", cwd=clone)


def _replace(file: Path, pattern: str, replacement: str) -> None:
    file.write_text(re.sub(pattern, replacement, file.read_text(), count=1, flags=re.MULTILINE))


def main() -> None:
    """The command line."""
    parser = argparse.ArgumentParser(prog="make release", description=__doc__)
    parser.add_argument("version")
    parser.add_argument("--check", required=True, help="the command that must pass")
    args = parser.parse_args()
    try:
        release(ROOT, args.version, args.check)
    except (BuildError, OSError) as error:
        sys.exit(f"make release: {error}")
    print(f"tagged v{args.version}\nnext: git push origin HEAD v{args.version}, which publishes the downloads")


if __name__ == "__main__":
    main()
