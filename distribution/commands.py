"""Steps that building and releasing share."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Iterable
from hashlib import sha256
from pathlib import Path
from typing import Final

ROOT: Final = Path(__file__).parents[1]
CHECKSUMS: Final = "SHA256SUMS"


class BuildError(Exception):
    """A step failed or was refused. The message is for the user."""


def run(*command: str | Path, cwd: Path = ROOT, **env: str) -> str:
    """Run a program with additional environment variables, and return its output. Raises BuildError."""
    try:
        done = subprocess.run(command, cwd=cwd, env=os.environ | env, capture_output=True, text=True, check=False)
    except FileNotFoundError:
        raise BuildError(f"{command[0]} is not installed") from None
    if done.returncode:
        raise BuildError(f"{' '.join(map(str, command))} failed:\n{done.stdout}{done.stderr}".strip())
    return done.stdout.strip()


def source_date(source: Path) -> str:
    """The timestamp for files in archives: that of the last commit, so that builds are reproducible."""
    return os.environ.get("SOURCE_DATE_EPOCH") or run("git", "log", "-1", "--format=%ct", cwd=source)


def build_python(source: Path, out: Path) -> tuple[Path, Path]:
    """Build the source archive, and the wheel from it, in the empty folder `out`."""
    run(sys.executable, "-m", "build", "--no-isolation", "--outdir", out, source, SOURCE_DATE_EPOCH=source_date(source))
    return next(out.glob("*.tar.gz")), next(out.glob("*.whl"))


def version_of(wheel: Path) -> str:
    """The version in a wheel's file name."""
    return wheel.name.split("-")[1]


def write_checksums(folder: Path, files: Iterable[Path]) -> None:
    """Write the list that ``sha256sum --check`` reads."""
    lines = [f"{sha256(file.read_bytes()).hexdigest()}  {file.name}\n" for file in files]
    (folder / CHECKSUMS).write_text("".join(lines))


def newest_changes(repository: Path) -> tuple[str, str]:
    """Return the heading and the text of the changelog's first section."""
    _, _, sections = (repository / "CHANGELOG.md").read_text().partition("\n## ")
    heading, _, body = sections.partition("\n## ")[0].partition("\n")
    return heading, body
