"""Asks Git whether a folder has held a revision, which tells a revert from a copy that was never brought up to date."""

from __future__ import annotations

import subprocess
from collections.abc import Mapping
from pathlib import Path as FilePath
from typing import Final

MAX_COMMITS: Final = 500
TIMEOUT_S: Final = 10.0
_LOG: Final = ("log", "--no-show-signature", "--format=", "--raw", "--no-abbrev", "--no-renames", "--topo-order", "-m")


def has_committed(folder: FilePath, files: Mapping[str, str], after: Mapping[str, str]) -> bool:
    """Return True if each file whose hash differs from that in `after` has been committed since. Blocks."""
    changed = {name: hash_ for name, hash_ in files.items() if after.get(name) != hash_}
    return bool(changed) and all(_follows(_hashes(folder, name), new, after.get(name)) for name, new in changed.items())


def _follows(hashes: list[str], new: str, old: str | None) -> bool:
    return new in hashes[hashes.index(old) :] if old in hashes else new in hashes


def _hashes(folder: FilePath, name: str) -> list[str]:
    """Return the committed versions of a file, oldest first. Without Git or a repository, there are none."""
    command = ["git", "--literal-pathspecs", *_LOG, f"--max-count={MAX_COMMITS}", "--reverse", "--", name]
    try:
        done = subprocess.run(command, cwd=folder, capture_output=True, timeout=TIMEOUT_S, check=True)
    except (OSError, subprocess.SubprocessError):
        return []
    return [line.split()[3].decode()[:12] for line in done.stdout.splitlines() if line.startswith(b":")]
