"""Asks Git whether a folder has held a revision, which tells a revert from a copy that was never brought up to date.

Content alone proves nothing, because a revert restores that of an older commit. So the applied versions of a file are
matched with its commits in order, and the history must have the folder's base before the revision in question::

    applied   A B A    the folder is based on B
    commits   A        the last A was missed: this commit is the first one
    commits   A B      the same
    commits   A B A B  the folder has held the last A, and went back to B on purpose
"""

from __future__ import annotations

import subprocess
from collections.abc import Mapping, Sequence
from itertools import groupby
from pathlib import Path as FilePath
from typing import Final

MAX_COMMITS: Final = 500
TIMEOUT_S: Final = 10.0
_LOG: Final = ("log", "--no-show-signature", "--format=", "--raw", "--no-abbrev", "--no-renames", "--topo-order", "-m")

Version = str | None
"""The hash of a file, or None while it does not exist."""


def has_held_last(folder: FilePath, revisions: Sequence[Mapping[str, str]], base: int) -> bool:
    """Return True if the last of these revisions was committed after the one at the index `base`. Blocks.

    Each revision has the hashes of its files.
    """
    before = revisions[base]
    after = revisions[-1]
    changed = [name for name in sorted({*before, *after}) if before.get(name) != after.get(name)]
    for name in changed:
        applied = [files.get(name) for files in revisions]
        if not is_committed_since(applied, base, _commits(folder, name)):
            return False
    return bool(changed)


def is_committed_since(applied: Sequence[Version], base: int, commits: Sequence[Version]) -> bool:
    """Return True if the commits of a file have its applied version at `base`, and later the last one. Pure."""
    position = 0
    for version, run in groupby(range(len(applied)), key=lambda index: applied[index]):
        if version in commits[position:]:
            position = commits.index(version, position) + 1
        elif not {base, len(applied) - 1}.isdisjoint(run):
            return False
    return True


def _commits(folder: FilePath, name: str) -> list[Version]:
    """Return the committed versions of a file, oldest first. Without Git or a repository, there are none."""
    command = ["git", "--literal-pathspecs", *_LOG, f"--max-count={MAX_COMMITS}", "--reverse", "--", name]
    try:
        done = subprocess.run(command, cwd=folder, capture_output=True, timeout=TIMEOUT_S, check=True)
    except (OSError, subprocess.SubprocessError):
        return []
    changes = [line.split() for line in done.stdout.splitlines() if line.startswith(b":")]
    hashes = [change[3].decode()[:12] for change in changes]
    return [None, *(hash_ if hash_.strip("0") else None for hash_ in hashes)]
