"""Builds earlier versions of kvnode from the repository's history.

A test that does so declares ``@pytest.mark.needs("git:history")``, and is left out in a copy that has none.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Final

ROOT: Final = Path(__file__).parents[2]
WHEELS: Final = ROOT / "build/releases"
FIRST_RELEASE: Final = "7c2c8c6bdaf6e039ae949280aff8b9493c2d7a29"
UNDECLARED: Final = "TEST_WITHOUT_HISTORY"
"""This variable is 1 during a test that has not declared that it needs the history."""


def is_checkout(root: Path = ROOT) -> bool:
    """Return True if git can list the tracked files, as it can in a shallow clone, but not in an unpacked archive."""
    return (root / ".git").exists() and _answer(root, "rev-parse", "--is-inside-work-tree") == "true"


def has_history(root: Path = ROOT) -> bool:
    """Return True in a full clone, with or without tags."""
    if not is_checkout(root) or _answer(root, "rev-parse", "--is-shallow-repository") != "false":
        return False
    return _answer(root, "cat-file", "-t", FIRST_RELEASE) == "commit"


def _answer(root: Path, *words: str) -> str:
    if shutil.which("git") is None:
        return ""
    return subprocess.run(["git", *words], cwd=root, capture_output=True, text=True, check=False).stdout.strip()


def git(*words: str | Path) -> str:
    """Run a git command that reads the history, and return its output."""
    assert os.environ.get(UNDECLARED) != "1", 'this test lacks @pytest.mark.needs("git:history")'
    return subprocess.check_output(["git", *words], cwd=ROOT, text=True).strip()


def built_wheel(commit: str, cache: Path = WHEELS) -> Path:
    """Return the wheel of a commit. The first call builds it, in about a second and without the network."""
    folder = cache / git("rev-parse", "--verify", f"{commit}^{{commit}}")
    if not folder.exists():
        cache.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=cache) as work:
            built = _build(commit, Path(work))
            try:
                built.rename(folder)  # atomic, so that no other process sees half a wheel
            except OSError:
                if not folder.exists():  # otherwise, another process was quicker
                    raise
    (wheel,) = folder.glob("*.whl")
    return wheel


def _build(commit: str, work: Path) -> Path:
    """Build the wheel of a commit, and return the folder that holds it."""
    source = work / "source"
    source.mkdir()
    git("archive", "--output", work / "source.tar", commit)
    subprocess.run(["tar", "--extract", "--file", work / "source.tar"], cwd=source, check=True)
    environment = os.environ | {"SOURCE_DATE_EPOCH": git("log", "-1", "--format=%ct", commit)}
    command = [sys.executable, "-m", "hatchling", "build", "--target", "wheel", "--directory", work / "dist"]
    subprocess.run(command, cwd=source, env=environment, check=True)
    return work / "dist"
